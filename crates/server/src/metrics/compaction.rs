//! Metrics about compaction and erasures. Only the leader compacts, so a follower's gauges of compaction are 0.

use super::page::MetricsPage;
use crate::diagnostics::compaction::is_blocking;
use seedlog_broker::BrokerStatus;
use seedlog_raft::Monitor;
use std::time::Duration;

pub fn add(page: &mut MetricsPage, broker: &BrokerStatus) {
    let status = broker.compaction();
    page.counter("compaction_passes", "Compaction passes that this node has completed as leader", status.passes);
    page.byte_counter("compaction_removed", "Bytes that this node's compaction has removed", status.removed_bytes);

    let help = "On the leader: the longest time for which a partition has needed compaction without catching up";
    page.seconds("compaction_delay", help, status.delay().as_secs_f64());
    let blocked = status.problems.values().filter(|problem| is_blocking(**problem)).count();
    let help = "On the leader: topics that cannot be compacted because of damage, a full disk or the limit of extents";
    page.gauge("compaction_blocked_topics", help, blocked as u64);
}

pub fn add_erasure(page: &mut MetricsPage, node: &Monitor) {
    let (erasures, now_ms) = node.erasures();
    let help = "By how long the oldest deleted records have missed the deadline for their erasure from the disks";
    page.seconds("erasure_overdue", help, Duration::from_millis(erasures.overdue_ms(now_ms)).as_secs_f64());
}
