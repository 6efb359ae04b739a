//! The results that the checks of `seedlog doctor` share: findings, and the diagnosis that each node returns.

use seedlog_client::{DiagnoseResponse, Finding};

/// A finding, and the node that it is about.
#[derive(Debug, Clone, PartialEq)]
pub struct LocatedFinding {
    /// The node's name and id, or `None` if the finding concerns the whole cluster or this client.
    pub node: Option<String>,
    pub finding: Finding,
}

/// What a node reports about itself.
#[derive(Debug, Default)]
pub struct NodeDiagnosis {
    pub node: String,
    pub diagnosis: DiagnoseResponse,
    /// An estimate of how far the node's clock is ahead of this machine's.
    pub clock_ahead_ms: i64,
    /// The maximum error of that estimate: half the round-trip time.
    pub clock_error_ms: i64,
}
