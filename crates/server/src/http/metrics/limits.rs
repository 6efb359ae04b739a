//! The limits of the log's state that follow from this node's memory.

use super::page::Page;
use seedlog_raft::Monitor;
use seedlog_state::limits::Usage;

pub fn add(page: &mut Page, node: &Monitor) {
    let usage = node.limits().usage(&node.state());
    let each = |value: fn(Usage) -> usize| usage.map(|it| ([it.limit.to_string()], value(it) as u64));
    page.gauges("limit_used", "How much of a limit the cluster uses", ["limit"], each(|it| it.used));
    page.gauges("limit_max", "The limit that this node enforces as the leader", ["limit"], each(|it| it.max));
    page.bytes("checkpoint", "Approximate size of the state that each segment stores", node.checkpoint_bytes());
}
