//! Creates a new cluster from the log of an old one, to recover from a lost majority or to restore a backup. The result
//! is the data directory of its first node.

use crate::ids::{new_cluster_id, new_node_id};
use seedlog_log::{DataDir, Identity, OpenError};
use seedlog_raft::{FoundClusterError, found_cluster};
use seedlog_runtime::disk::Disk;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// A data directory under construction. Call [`NewCluster::begin`], put the log into [`NewCluster::log_dir`], and call
/// [`NewCluster::finish`]. Until then, the directory is marked as incomplete, so that no node starts in it even after a
/// crash.
///
/// The cluster and its only node get new ids. Nodes of different clusters do not accept each other's calls, so a node
/// of the old cluster that still runs can neither change the new one nor join it.
///
/// All functions block.
pub struct NewCluster {
    disk: Arc<dyn Disk>,
    data_dir: DataDir,
    voters: Option<u32>,
}

pub struct FoundedCluster {
    /// Of the cluster and its first node.
    pub identity: Identity,
    /// The cluster accepts writes once a majority of this many nodes votes.
    pub voters: u32,
}

impl NewCluster {
    /// Creates the data directory `root`, and locks it.
    ///
    /// # Errors
    /// If `root` already has the data of a node, or cannot be written.
    pub fn begin(disk: &Arc<dyn Disk>, root: &Path) -> Result<NewCluster, OpenError> {
        let identity = Identity { cluster_id: new_cluster_id(), node_id: new_node_id() };
        Ok(NewCluster { disk: disk.clone(), data_dir: DataDir::create_unfinished(disk, root, identity)?, voters: None })
    }

    /// Sets [`FoundedCluster::voters`]. The default is the number of the old cluster.
    pub fn with_voters(self, voters: Option<u32>) -> NewCluster {
        NewCluster { voters, ..self }
    }

    /// The directory for the log, which is empty at first. The log that the caller puts there may come from any node,
    /// and may have been written with the default [`seedlog_log::Config`].
    pub fn log_dir(&self) -> PathBuf {
        self.data_dir.raft_dir()
    }

    /// Copies the log of a stopped node, whose data directory is `from`. Changes nothing there.
    ///
    /// # Errors
    /// If a file cannot be read or written.
    pub fn copy_log(&self, from: &Path) -> Result<(), OpenError> {
        let from = DataDir::raft_dir_of(from);
        let to = self.log_dir();
        let io = |what, path: &Path| {
            let path = path.to_owned();
            move |error| OpenError::Io { what, path, error }
        };

        for name in self.disk.list(&from).map_err(io("list", &from))? {
            let file = from.join(&name);
            self.disk.copy(&file, &to.join(&name)).map_err(io("copy", &file))?;
        }
        self.disk.sync_dir(&to).map_err(io("sync", &to))
    }

    /// Makes the node of this directory the first and only voter of the new cluster. The log's records keep their
    /// offsets and times; the trim point, the retention and the producers stay, too. The next start of a node in the
    /// directory needs no flag that bootstraps a cluster.
    ///
    /// The membership shows the node under `node_name` and `rpc_addr` until it starts with others.
    ///
    /// # Errors
    /// If the log is damaged, or if a file cannot be read or written. The directory stays incomplete.
    pub fn finish(mut self, node_name: &str, rpc_addr: &str) -> Result<FoundedCluster, FoundClusterError> {
        let identity = self.data_dir.identity();
        let voters = found_cluster(&self.disk, &self.log_dir(), identity, node_name, rpc_addr, self.voters)?;
        self.data_dir.finish()?;
        Ok(FoundedCluster { identity, voters })
    }
}
