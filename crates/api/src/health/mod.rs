//! Whether a cluster is healthy. The web UI, `seedlog status` and `seedlog doctor` show this one verdict.
//!
//! Its input is each node's response to `GetServers`, which a node or a command has collected. `nodes.rs` merges them
//! into one [`NodeStatus`] for each node, and `verdict.rs` judges these. A node counts as good only if it has said so.

mod access_drift;
mod nodes;
#[cfg(test)]
mod tests;
mod verdict;

pub use access_drift::access_findings;
pub use nodes::{NoReport, NodeRole, NodeStatus, merge_reports, merge_survey};
pub use verdict::{HealthState, HealthVerdict, has_two_voters};
