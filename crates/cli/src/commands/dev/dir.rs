//! Chooses where `seedlog dev` stores its data: in `--data-dir`, or else in a new temporary directory.

use crate::failure::Failure;
use seedlog_log::DataDir;
use seedlog_runtime::blocking;
use seedlog_runtime::disk::RealDisk;
use std::path::{Path, PathBuf};
use tempfile::TempDir;

/// The highest value of `--nodes`.
const NODES_MAX: u16 = 5;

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
        chosen.map_err(|error| Failure::new(format!("cannot create a data directory: {error}; see --data-dir")))
    }

    /// Rejects a directory that was created with an incompatible `--nodes`. A single node and a cluster use different
    /// directory layouts, and a cluster restarted with fewer nodes may lack a majority. Adding nodes is allowed.
    pub async fn check_node_count(&self, nodes: u16) -> Result<(), Failure> {
        let root = self.path.clone();
        let existing_count = blocking(move || {
            // If the directory cannot be read, the node reports the error when it starts.
            let exists = |dir: &Path| DataDir::exists(&RealDisk::new(), dir).unwrap_or(false);
            let alone = exists(&root).then_some(1);
            // If the first start failed, some of the directories may be missing.
            let several = (1..=NODES_MAX).rev().find(|number| exists(&root.join(format!("node-{number}"))));
            if nodes > 1 {
                alone.or(several.filter(|existing_count| *existing_count > nodes))
            } else {
                several.map(|existing_count| existing_count.max(3))
            }
        });
        let Some(existing_count) = existing_count.await else { return Ok(()) };
        let dir = self.path.display();
        Err(Failure::usage(format!(
            "{dir} was made with --nodes {existing_count} and cannot be used with --nodes {nodes}: use the same number or \
             another directory"
        )))
    }
}
