//! The text of ids.

/// A node's id in the API: 16 hex digits.
pub fn format_node_id(node_id: u64) -> String {
    format!("{node_id:016x}")
}

/// A cluster's id in the API: 32 hex digits.
pub fn format_cluster_id(cluster_id: u128) -> String {
    format!("{cluster_id:032x}")
}
