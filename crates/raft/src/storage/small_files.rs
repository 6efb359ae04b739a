//! Checks the small files that are read only at start-up, so that damage is found before it prevents a restart. The
//! crate `log` verifies their checksums; this file adds the check of the vote, whose format only this crate knows.

use super::vote::VoteFile;
use seedlog_log::{DataDir, OpenError};
use seedlog_runtime::disk::Disk;
use std::path::Path;
use std::sync::Arc;

/// Checks the small files of the data directory `root` that a running node never reads again, and that its next start
/// needs. Blocks.
///
/// # Errors
/// If `identity`, `vote`, `start` or a marker is damaged or cannot be read, or if a needed one is missing.
pub fn check_small_files(disk: Arc<dyn Disk>, root: &Path) -> Result<(), OpenError> {
    let (identity, was_member) = DataDir::read_member(&*disk, root)?;
    let dir = DataDir::raft_dir_of(root);
    seedlog_log::verify_small_files(&*disk, &dir)?;
    let file = VoteFile::new(disk, &dir, identity);
    // A member has entries of an elected leader, so their term is at least 1.
    file.check(file.read()?.as_ref(), was_member.into())
}
