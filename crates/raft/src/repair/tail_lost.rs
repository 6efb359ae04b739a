//! The 'tail lost' marker: the file `tail_lost` of a node that lost the end of its log.
//!
//! The node may have acknowledged entries that it no longer has. So it writes the marker before it cuts its log. While
//! the marker exists:
//!
//! - The node does not stand for election and does not take over the leadership.
//! - The node gives no vote: it cannot tell whether a candidate has every entry that the node acknowledged.
//! - A leader may append to this log only after the node has told it of the loss. Otherwise openraft would treat the
//!   shorter log as a fault of the disk.
//!
//! `tail_recovery.rs` sets the marker while the node runs, and removes it.

use crate::error::StartError;
use crate::types::Vote;
use seedlog_log::{Identity, OpenError, atomic_file};
use seedlog_runtime::disk::Disk;
use seedlog_runtime::watch;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tonic::Status;

const MAGIC: [u8; 8] = *b"SLTAILL1";

/// The marker file. Its body identifies the node to which it belongs:
///
/// ```text
/// | cluster id u128 | node id u64 of its owner |
/// ```
#[derive(Clone)]
pub struct TailLostFile {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    owner: Identity,
}

impl TailLostFile {
    pub fn new(disk: Arc<dyn Disk>, dir: &Path, owner: Identity) -> TailLostFile {
        TailLostFile { disk, path: dir.join("tail_lost"), owner }
    }

    /// Whether the marker exists. A damaged file counts as a marker.
    ///
    /// # Errors
    /// If the file cannot be read or belongs to another node.
    pub fn exists(&self) -> Result<bool, OpenError> {
        match atomic_file::read(&*self.disk, &self.path, MAGIC) {
            Ok(None) => Ok(false),
            Err(OpenError::DamagedFile { .. }) => Ok(true),
            Ok(Some(body)) => {
                if let Some(owner) = Identity::decode(&body) {
                    self.owner.check_owner(&self.path, owner)?;
                }
                Ok(true)
            }
            Err(error) => Err(error),
        }
    }

    /// Writes the marker. It is durable when this function returns.
    ///
    /// # Errors
    /// The file and the reason.
    pub fn set(&self) -> Result<(), StartError> {
        let written = atomic_file::replace(&*self.disk, &self.path, MAGIC, &self.owner.encode());
        written.map_err(|error| OpenError::Io { what: "write", path: self.path.clone(), error }.into())
    }

    /// Removes the marker. After a power loss it may come back; then the node goes through the recovery again.
    ///
    /// # Errors
    /// If the file cannot be removed durably.
    pub fn clear(&self) -> io::Result<()> {
        self.disk.remove(&self.path)?;
        self.disk.sync_dir(self.path.parent().unwrap_or(Path::new("/")))
    }
}

/// The state of the marker in a running node.
pub struct TailLostMarker {
    pub(super) file: TailLostFile,
    pub(super) is_tail_lost: watch::Sender<bool>,
    /// The last leader whose appends were refused because it does not know of the loss.
    pub(super) refused_leader: watch::Sender<Option<Vote>>,
    /// The leader that knows of the loss and may append.
    pub(super) informed_leader: watch::Sender<Option<Vote>>,
    pub(super) silently_lost_entries: AtomicU64,
}

impl TailLostMarker {
    pub fn new(file: TailLostFile, is_tail_lost: bool) -> TailLostMarker {
        let none = || watch::channel(None).0;
        TailLostMarker {
            file,
            is_tail_lost: watch::channel(is_tail_lost).0,
            refused_leader: none(),
            informed_leader: none(),
            silently_lost_entries: AtomicU64::new(0),
        }
    }

    pub fn is_tail_lost(&self) -> bool {
        *self.is_tail_lost.borrow()
    }

    pub fn silently_lost_entries(&self) -> u64 {
        self.silently_lost_entries.load(Ordering::Relaxed)
    }

    /// Sets the state, and returns whether it changed. `tail_recovery::run` writes the file before it tells any
    /// leader, so no leader appends earlier.
    pub(super) fn set(&self) -> bool {
        self.is_tail_lost.send_if_modified(|is_tail_lost| {
            let begins = !*is_tail_lost;
            if begins {
                // Forget the leaders that were recorded during an earlier loss.
                self.refused_leader.send(None);
                self.informed_leader.send(None);
            }
            *is_tail_lost = true;
            begins
        })
    }

    /// # Errors
    /// If the marker is set.
    pub fn check_may_vote(&self) -> Result<(), Status> {
        if self.is_tail_lost() {
            return Err(Status::unavailable("this node has lost the end of its log, and does not vote"));
        }
        Ok(())
    }

    /// # Errors
    /// If the marker is set and `leader` does not know of the loss.
    pub fn check_may_append(&self, leader: &Vote) -> Result<(), Status> {
        if !self.is_tail_lost() || self.informed_leader.borrow().as_ref() == Some(leader) {
            return Ok(());
        }
        self.refused_leader.send(Some(*leader));
        Err(Status::unavailable("this node has lost the end of its log, and must tell the leader first"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedlog_runtime::disk::{OpenMode, SimDisk};
    use seedlog_runtime::ids::ClusterId;
    use seedlog_runtime::ids::NodeId;

    fn file() -> (SimDisk, TailLostFile) {
        let disk = SimDisk::new(1);
        disk.create_dir_all("/raft/0".as_ref()).unwrap();
        disk.sync_dir("/raft".as_ref()).unwrap();
        let owner = Identity { cluster_id: ClusterId(7), node_id: NodeId(1) };
        (disk.clone(), TailLostFile::new(Arc::new(disk), "/raft/0".as_ref(), owner))
    }

    #[test]
    fn a_marker_that_was_set_survives_a_power_loss_and_one_that_was_cleared_does_not_come_back() {
        let (disk, file) = file();
        assert!(!file.exists().unwrap());
        file.set().unwrap();
        disk.power_loss(1);
        assert!(file.exists().unwrap());
        file.clear().unwrap();
        disk.power_loss(2);
        assert!(!file.exists().unwrap());
    }

    #[test]
    fn one_that_cannot_be_understood_counts_and_another_nodes_does_not() {
        let (disk, file) = file();
        let damaged = disk.open("/raft/0/tail_lost".as_ref(), OpenMode::CreateNew).unwrap();
        damaged.write_all_at(b"nonsense", 0).unwrap();
        assert!(file.exists().unwrap());
        file.set().unwrap();
        let other = TailLostFile { owner: Identity { cluster_id: ClusterId(7), node_id: NodeId(2) }, ..file };
        assert!(other.exists().is_err());
    }

    #[test]
    fn a_node_with_a_lost_tail_gives_no_vote_and_only_an_informed_leader_appends() {
        let tail_lost = TailLostMarker::new(file().1, true);
        let leader = Vote::new_committed(3, NodeId(2));
        assert!(tail_lost.check_may_vote().is_err() && tail_lost.check_may_append(&leader).is_err());
        assert_eq!(*tail_lost.refused_leader.borrow(), Some(leader));
        tail_lost.informed_leader.send(Some(leader));
        assert!(tail_lost.check_may_vote().is_err() && tail_lost.check_may_append(&leader).is_ok());
        assert!(tail_lost.check_may_append(&Vote::new_committed(4, NodeId(2))).is_err());
        let whole = TailLostMarker::new(file().1, false);
        assert!(whole.check_may_vote().is_ok() && whole.check_may_append(&leader).is_ok());
    }
}
