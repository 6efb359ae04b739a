//! [`StartError`]: why a node did not start.

use crate::config::{BadConfig, Config};
use seedlog_runtime::text::shell_word;
use std::io;
use std::net::SocketAddr;
use std::path::PathBuf;

/// Why a node did not start, and how to fix it if that is known. When the caller gets the error, all tasks of the node
/// have ended, and its ports and data directory are free.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    #[error("configuration: {0}")]
    Config(#[from] BadConfig),
    #[error("data directory: {0}")]
    DataDir(#[from] seedlog_log::OpenError),
    #[error("{dir} is a backup, not a data directory: `seedlog backup restore {} DIR` creates one from it", shell_word(dir.display()))]
    Backup { dir: PathBuf },
    #[error("cannot listen on {addr} for {what}: {error}{}", hint(error))]
    Listen { what: &'static str, addr: SocketAddr, error: io::Error },
    #[error(
        "{} holds no log, and there is no cluster to join: to bootstrap a new cluster, start with --bootstrap, or \
         beyond loopback with --bootstrap-expect and the names of its nodes; to join a cluster, name some of its nodes \
         with --start-join-addrs",
        data_dir.display()
    )]
    NothingToJoin { data_dir: PathBuf },
    #[error(
        "another process, whose gossip address is {gossip_addr}, uses a copy of this data directory: the cluster takes \
         both for one node, and could lose records. Keep the directory that has been in use longer, and delete the \
         other one; a node with an empty directory joins as a new node"
    )]
    Copied { gossip_addr: SocketAddr },
    #[error(
        "{name} runs version {version}, which cannot share a cluster with this one; upgrade all nodes to 0.3 first"
    )]
    PeerTooOld { name: String, version: String },
    #[error(
        "the running node at {gossip_addr} has the name {name:?}, too: give this node its own name with --node-name \
         (the default is the host name). To replace that node, stop it first"
    )]
    NameTaken { name: String, gossip_addr: SocketAddr },
    /// Gossip or a listener has failed while the node waited for a cluster.
    #[error(transparent)]
    Stopped(seedlog_raft::StopReason),
    #[error(transparent)]
    Gossip(#[from] seedlog_gossip::StartError),
    #[error(transparent)]
    Node(#[from] seedlog_raft::StartError),
}

impl StartError {
    pub(crate) fn nothing_to_join(config: &Config) -> StartError {
        StartError::NothingToJoin { data_dir: config.data_dir.clone() }
    }
}

fn hint(error: &io::Error) -> &'static str {
    match error.kind() {
        io::ErrorKind::AddrInUse => "; choose another port, or stop the program that uses this port",
        io::ErrorKind::AddrNotAvailable => "; this machine does not have this address: choose one that it has",
        io::ErrorKind::PermissionDenied => "; ports below 1024 require privileges",
        _ => "",
    }
}
