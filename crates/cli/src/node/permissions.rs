//! Detects a data directory or a backup that every account on the machine can read. Version 0.1.0 created its files
//! with such permissions.

#![allow(clippy::disallowed_methods, reason = "the simulated disk has no permissions")]

use seedlog_agent::finding;
use seedlog_client::{Certainty, Finding};
use seedlog_runtime::text::shell_word;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

const OTHERS_READ: u32 = 0o004;
const OTHERS_SEARCH: u32 = 0o001;
/// The files with records or password keys are at most this deep in a data directory or a backup.
const DEPTH_MAX: u32 = 3;
const PRIVATE_EXTENSIONS: [&str; 3] = ["store", "state", "chunk"];

/// Returns a finding if other accounts can read the data in `dir`. This function does blocking I/O.
pub fn open_to_others(dir: &Path) -> Option<Finding> {
    let path = dir.display();
    let what = format!("every account on this machine may read the records and password keys in {path}");
    let advice = format!("run `chmod -R o-rwx {}`", shell_word(path));
    has_readable_data(dir, DEPTH_MAX).then(|| finding("DATA_READABLE", Certainty::Certain, what, advice))
}

fn has_readable_data(path: &Path, depth_max: u32) -> bool {
    let Ok(metadata) = path.metadata() else { return false };
    let mode = metadata.permissions().mode();
    if !metadata.is_dir() {
        let is_data = path.extension().is_some_and(|extension| PRIVATE_EXTENSIONS.iter().any(|it| extension == *it));
        return is_data && mode & OTHERS_READ != 0;
    }
    if mode & OTHERS_SEARCH == 0 || depth_max == 0 {
        return false;
    }
    let Ok(entries) = path.read_dir() else { return false };
    entries.flatten().any(|entry| has_readable_data(&entry.path(), depth_max - 1))
}
