//! Reports deleted records that miss the deadline of their erasure. Only the leader does, which knows why.

use super::held_back::held_back;
use super::program::finding;
use crate::service::Service;
use seedlog_api::v1::{Certainty, Finding};

/// A finding if the deadline has passed, or if the erasure that is due cannot begin.
pub fn overdue_erasure(service: &Service) -> Option<Finding> {
    service.monitor().leads()?;
    let (erasures, now_ms) = service.monitor().erasures();
    if erasures.overdue_ms(now_ms) == 0 && service.broker_status().erasure_obstacle().is_none() {
        return None;
    }

    let what = "the erasure of deleted records is overdue, so they may still be on a disk".to_owned();
    let advice = erasure_obstacle(service).unwrap_or_else(|| {
        "`seedlog cluster erasure` names the members that have them; start or remove those that are down".to_owned()
    });
    Some(finding("ERASURE_OVERDUE", Certainty::Certain, what, &advice))
}

/// What keeps the leader from erasing, with the remedy.
pub fn erasure_obstacle(service: &Service) -> Option<String> {
    let held_back = || held_back(service).map(|held| format!("{}; {}", held.what, held.advice));
    service.broker_status().erasure_obstacle().map(|too_few| too_few.to_string()).or_else(held_back)
}
