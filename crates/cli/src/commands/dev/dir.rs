//! Chooses where `seedlog dev` stores its data: in `--data-dir`, or else in a new temporary directory.

use crate::failure::Failure;
use std::path::{Path, PathBuf};
use tempfile::TempDir;

/// The data directory of `seedlog dev`. A temporary directory is deleted when this value is dropped.
pub struct DevDataDir {
    pub path: PathBuf,
    /// `None` if the directory stays.
    pub temporary: Option<TempDir>,
}

impl DevDataDir {
    pub fn choose(given: Option<&Path>, keep: bool) -> Result<DevDataDir, Failure> {
        let temporary = || TempDir::with_prefix("seedlog-dev-");
        let chosen = match given {
            Some(path) => std::path::absolute(path).map(|path| DevDataDir { path, temporary: None }),
            None if keep => temporary().map(|dir| DevDataDir { path: dir.keep(), temporary: None }),
            None => temporary().map(|dir| DevDataDir { path: dir.path().to_owned(), temporary: Some(dir) }),
        };
        chosen.map_err(|error| Failure::new(format!("cannot create a data directory: {error}")))
    }
}
