//! Metrics about the size limits of the replicated state, which are derived from the node's `memory` setting.

use super::page::MetricsPage;
use seedlog_raft::Monitor;
use seedlog_state::limits::LimitUsage;

pub fn add(page: &mut MetricsPage, node: &Monitor) {
    let usage = node.limits().usage(&node.state());
    let per_limit =
        |value: fn(&LimitUsage) -> usize| usage.each_ref().map(|it| ([it.limit.to_string()], value(it) as u64));
    page.gauges(
        "limit_used",
        "How much of a limit the cluster or its largest application uses",
        ["limit"],
        per_limit(|it| it.used),
    );
    page.gauges(
        "limit_max",
        "The limit or share that this node enforces as the leader",
        ["limit"],
        per_limit(|it| it.max),
    );
    page.bytes("checkpoint", "Approximate size of the state that each segment stores", node.checkpoint_bytes());
}
