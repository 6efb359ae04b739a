//! Reports deleted records that miss the deadline of their erasure. Only the leader does, which knows why.

use crate::diagnostics::program::finding;
use crate::service::Service;
use seedlog_api::v1::{Certainty, Finding};

impl Service {
    /// A finding if the deadline has passed, or if the erasure that is due cannot begin.
    pub(crate) fn overdue_erasure(&self) -> Option<Finding> {
        self.monitor().leads()?;
        let (erasures, now_ms) = self.monitor().erasures();
        if erasures.overdue_ms(now_ms) == 0 && self.broker_status().erasure_obstacle().is_none() {
            return None;
        }

        let what = "the erasure of deleted records is overdue, so they may still be on a disk".to_owned();
        let advice = self.erasure_obstacle().unwrap_or_else(|| {
            "`seedlog cluster erasure` names the members that have them; start or remove those that are down".to_owned()
        });
        Some(finding("ERASURE_OVERDUE", Certainty::Certain, what, &advice))
    }

    /// What keeps the leader from erasing, with the remedy.
    pub(crate) fn erasure_obstacle(&self) -> Option<String> {
        let held_back = || self.held_back().map(|held| format!("{}; {}", held.what, held.advice));
        self.broker_status().erasure_obstacle().map(|too_few| too_few.to_string()).or_else(held_back)
    }
}
