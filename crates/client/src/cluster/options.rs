//! Options of a [`Cluster`](super::Cluster).

use seedlog_runtime::rpc::Dialer;
use std::time::Duration;

/// Options of a [`Cluster`](super::Cluster).
#[derive(Debug, Clone)]
pub struct ClusterOptions {
    /// How to connect: without TLS by default.
    pub dialer: Dialer,
    /// How long a call may take with all its tries. Zero: the call tries each address once.
    pub call_timeout: Duration,
    /// How long a server may take to answer, before the client tries another server. This should be longer than a
    /// server waits for a leader (5 s by default): the server then answers that nothing was written.
    pub try_max: Duration,
    /// How often the client asks the servers for the members and the leader. After a failure it asks at once.
    pub refresh_every: Duration,
    /// As [`Options::tail_records_max`](crate::Options::tail_records_max).
    pub tail_records_max: u32,
    /// After this long without a record, a [`ClusterTail`](super::ClusterTail) asks another server whether there are
    /// new records.
    pub idle_timeout: Duration,
}

impl Default for ClusterOptions {
    fn default() -> ClusterOptions {
        ClusterOptions {
            dialer: Dialer::default(),
            call_timeout: Duration::from_secs(30),
            try_max: Duration::from_secs(6),
            refresh_every: Duration::from_secs(30),
            tail_records_max: 1024,
            idle_timeout: Duration::from_secs(5),
        }
    }
}
