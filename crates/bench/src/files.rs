//! The directories and files that a benchmark creates.

use crate::error::{BenchError, io};
use serde::Serialize;
use std::path::Path;
use tempfile::TempDir;

/// A new directory in `parent`, which is deleted when the result is dropped.
pub fn scratch(parent: &Path) -> Result<TempDir, BenchError> {
    let dir = std::fs::create_dir_all(parent).and_then(|()| TempDir::with_prefix_in("seedlog-bench-", parent));
    dir.map_err(io(format!("a directory in {}", parent.display())))
}

pub fn write_json(path: &Path, value: &impl Serialize) -> Result<(), BenchError> {
    let json = serde_json::to_vec_pretty(value).expect("numbers and strings always encode");
    std::fs::write(path, json).map_err(io(path.display()))
}
