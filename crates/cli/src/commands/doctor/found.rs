//! What the command learns about the nodes.

use seedlog_client::{DiagnoseResponse, Finding};

/// A finding, and the node that it is about.
#[derive(Debug, Clone, PartialEq)]
pub struct Located {
    /// `None`: it is about the whole cluster or about this client.
    pub node: Option<String>,
    pub finding: Finding,
}

/// What a node reports about itself.
#[derive(Debug, Default)]
pub struct Response {
    pub node: String,
    pub diagnosis: DiagnoseResponse,
    /// By how many milliseconds the node's clock is ahead of this machine's, and how wrong this number can be.
    pub ahead_ms: i64,
    pub error_ms: i64,
}
