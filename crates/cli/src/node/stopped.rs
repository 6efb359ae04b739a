//! Locks the data directory of a stopped node for the commands that read it directly: `node verify` and `cluster
//! recover`.

use seedlog_log::DataDir;
use seedlog_runtime::disk::{Disk, Lock, RealDisk};
use std::io;
use std::path::Path;

/// Locks the data directory `root`, so that no node starts in it. Changes nothing on the disk.
///
/// # Errors
/// Why the directory cannot be used.
pub fn lock(disk: &RealDisk, root: &Path) -> Result<Box<dyn Lock>, String> {
    let exists = |path: &Path| disk.exists(path).map_err(|error| error.to_string());
    if !exists(&root.join("identity"))? && !exists(&DataDir::raft_dir_of(root))? {
        return Err("it is not a seedlog data directory".to_owned());
    }
    match disk.lock_dir(root) {
        Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
            Err("it is in use by a running node: stop the node first".to_owned())
        }
        lock => lock.map_err(|error| error.to_string()),
    }
}
