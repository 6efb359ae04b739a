//! Turns the problems of tiered storage into findings, which tell an operator what is at stake.

use super::program::finding;
use crate::service::Service;
use seedlog_api::v1::{Certainty, Finding};
use seedlog_broker::{TierDuty, TierStatus};

const DISKS_FILL: &str = "the disks fill up meanwhile, and then all topics refuse writes";
const BUCKET_GROWS: &str = "remove this cause; until then, they stay in the bucket";

/// The status without the problems of a bucket that no topic needs.
pub fn relevant_status(service: &Service) -> TierStatus {
    let mut status = service.broker_status().tier();
    status.access.take_if(|access| access.is_err() && !service.monitor().state().topics.uses_tier());
    status
}

pub fn findings(service: &Service) -> Vec<Finding> {
    let status = relevant_status(service);
    if let Some(Err(error)) = status.access {
        let what = format!("tiered storage cannot be used: {error}");
        let advice = format!("this node may be unable to serve evicted records; if it leads, {DISKS_FILL}");
        return vec![finding("TIER_UNAVAILABLE", Certainty::Certain, what, &advice)];
    }

    let describe = |(duty, failure)| {
        let (reason, what, advice) = match duty {
            TierDuty::Read => ("TIER_READ_FAILED", "a read of evicted records has failed", "its consumer waits"),
            TierDuty::Upload => ("TIER_UPLOAD_BLOCKED", "records wait for their upload", DISKS_FILL),
            TierDuty::Expiry => ("TIER_EVICTION_BLOCKED", "objects cannot be evicted or trimmed", DISKS_FILL),
            TierDuty::Deletion => ("TIER_DELETION_BLOCKED", "trimmed objects cannot be deleted", BUCKET_GROWS),
        };
        finding(reason, Certainty::Certain, format!("{what}: {failure}"), advice)
    };
    status.failures.into_iter().map(describe).collect()
}
