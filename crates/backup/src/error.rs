//! The errors of all backup operations.

/// Why a backup was not taken, not read or not restored.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A file operation failed. `file` is the full path or URL.
    #[error("cannot {what} {file}: {error}")]
    File { what: &'static str, file: String, error: Box<dyn std::error::Error + Send + Sync> },
    #[error("{file} is damaged: {what}")]
    Damaged { file: String, what: String },
    #[error("{file} is missing")]
    Missing { file: String },
    #[error("{target} is not a valid backup target: {why}")]
    BadTarget { target: String, why: String },
    #[error("{target} has no backup")]
    NoBackup { target: String },
    #[error("{target} has the chunks of a backup, but its manifest is missing: put it back, or use another target")]
    NoManifest { target: String },
    #[error("the first backup to {target} was interrupted: run `seedlog backup create` again to complete it")]
    Unfinished { target: String },
    #[error("another backup to {target} is in progress: wait for it to finish, then run this command again")]
    Busy { target: String },
    #[error(
        "{target} has the backup of cluster {found}, and the node belongs to cluster {cluster}: use another target"
    )]
    OtherCluster { target: String, found: String, cluster: String },
    #[error("the node belongs to no cluster yet")]
    NoCluster,
    /// The node's log is shorter than the backup, but it may merely be lagging: it could not reach a leader.
    #[error(
        "the backup has entries up to index {}, and the node knows only those before {end_index}: ask another node",
        backup_end - 1
    )]
    Behind { backup_end: u64, end_index: u64 },
    /// The cluster's log is not a continuation of the log in the backup.
    #[error(
        "the cluster has lost committed entries: the backup has entries up to index {}, and the log does not; the \
         backup was not changed",
        backup_end.saturating_sub(1)
    )]
    Diverged { backup_end: u64 },
    /// The node's log is damaged or too new, or a response was damaged.
    #[error("cannot copy the node's log: {what}")]
    Log { what: String },
    #[error("the call to the node failed: {0}")]
    Call(#[from] seedlog_client::Error),
    /// The backup cannot be restored to the requested point.
    #[error("the backup has no log that ends {until}: {why}")]
    NotCovered { until: String, why: String },
    #[error(transparent)]
    Open(#[from] seedlog_log::OpenError),
    #[error(transparent)]
    Write(#[from] seedlog_log::WriteError),
}
