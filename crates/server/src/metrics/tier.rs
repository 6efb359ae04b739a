//! Metrics about tiered storage. Only the leader uploads, evicts and deletes, so these gauges are 0 on a follower.

use super::page::MetricsPage;
use crate::diagnostics::tier::relevant_status;
use crate::service::Service;
use seedlog_broker::TierDuty;

pub fn add(page: &mut MetricsPage, service: &Service) {
    let status = relevant_status(service);
    let has_failed = |duty| status.failures.contains_key(&duty);
    let evicted_bytes: u64 = service.monitor().state().topics.partitions().map(|it| it.evicted.bytes).sum();

    page.bytes("tier_evicted", "Size of the records that only tiered storage has. An estimate", evicted_bytes);
    page.bytes("tier_backlog", "On the leader: size of the records whose upload is due", status.backlog_bytes);
    let help = "Whether this node cannot use the bucket, or has just failed to read evicted records";
    page.flag("tier_unavailable", help, matches!(status.access, Some(Err(_))) || has_failed(TierDuty::Read));
    let help = "On the leader: whether the last upload or eviction has failed, or the backlog keeps growing";
    page.flag("tier_eviction_blocked", help, has_failed(TierDuty::Upload) || has_failed(TierDuty::Expiry));
    let help = "On the leader: whether trimmed objects cannot be deleted, for example because of another cluster";
    page.flag("tier_deletion_blocked", help, has_failed(TierDuty::Deletion));
}
