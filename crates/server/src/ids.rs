//! The text of a node's id in the API.

/// 16 hex digits.
pub fn format_node_id(node_id: u64) -> String {
    format!("{node_id:016x}")
}
