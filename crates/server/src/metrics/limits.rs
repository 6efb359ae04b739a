//! Metrics about the limits of the replicated state and of this node, and about quotas.

use super::page::MetricsPage;
use crate::service::Service;
use crate::usage::{ThrottleCounters, node_limits};
use seedlog_shares::ShareUsage;
use std::sync::atomic::Ordering::Relaxed;

pub fn add(page: &mut MetricsPage, service: &Service) {
    let node = service.monitor();
    let mut usage: Vec<(String, ShareUsage<()>)> = Vec::new();
    for of_state in node.limits().usage(&node.state()) {
        usage.push((of_state.limit.to_string(), of_state.share.map_owner(drop)));
    }
    for (limit, of_node) in node_limits::usage_by_owner(node) {
        usage.push((limit.label().to_owned(), of_node.closest_to_refusal().map_owner(drop)));
    }

    let per_limit = |value: fn(&ShareUsage<()>) -> usize| {
        usage.iter().map(move |(limit, share)| ([limit.clone()], value(share) as u64))
    };
    let help = "How much of a limit is used, by all applications or by the largest one";
    page.gauges("limit_used", help, ["limit"], per_limit(|it| it.used));
    let help = "The limit or share that this node enforces for its own clients, or as the leader";
    page.gauges("limit_max", help, ["limit"], per_limit(|it| it.max));
    add_owners(page, service);

    let ThrottleCounters { writes, reads } = &service.usage().throttle_counters;
    let rows = [("produce", writes), ("consume", reads)].map(|(name, count)| ([name.to_owned()], count.load(Relaxed)));
    let help = "Requests that a quota has delayed. The direction is `produce` or `consume`";
    page.counters("throttled_requests", help, ["direction"], rows);
    page.bytes("checkpoint", "Approximate size of the state that each segment stores", node.checkpoint_bytes());
}

/// Lets an alert name the owner. There is at most one series for each limit, however many applications there are.
fn add_owners(page: &mut MetricsPage, service: &Service) {
    // A caller without an identity uses the monitoring port, which also shows all topics and groups.
    let may_see_owners = service.caller().identity.is_none() || service.may_see_owners();
    let warnings = service.usage().limit_warnings.current(service.monitor(), service.acl(), may_see_owners, |_| false);
    let owners = warnings.into_iter().filter(|it| !it.owner.is_empty()).map(|it| ([it.limit, it.owner], 1));
    let help = "1 for the largest application, while it uses at least 80 % of its share of a limit";
    page.gauges("limit_owner", help, ["limit", "owner"], owners);
}
