//! A client that knows the whole cluster gets a response soon after a majority works. It must not keep waiting for a
//! node that no longer leads.
//!
//! This file does not depend on the simulation: [`ResponseTimeCheck::observe`] gets the observed states and
//! returns what is wrong.

use crate::health::Health;
use std::collections::BTreeMap;

/// A call gets its response within this time, counted while a majority is settled and all clients reach it.
pub const RESPONSE_NS_MAX: u64 = 3_000_000_000;

#[derive(Debug, Default)]
pub struct ResponseTimeCheck {
    /// By client: when its current call began.
    waiting: BTreeMap<u32, u64>,
    /// The term of the settled majority, and since when it is settled.
    settled: Option<(u64, u64)>,
}

impl ResponseTimeCheck {
    /// A client starts to wait (`Some`), or has its response (`None`).
    pub fn set_waiting(&mut self, client: u32, since_ns: Option<u64>) {
        match since_ns {
            Some(since_ns) => _ = self.waiting.insert(client, since_ns),
            None => _ = self.waiting.remove(&client),
        }
    }

    /// Checks that no client has waited too long. `settled` has the term and the nodes of the settled majority, if
    /// there is one (see [`availability`](super::availability)).
    ///
    /// # Errors
    /// A description of what is wrong.
    pub fn observe(
        &mut self,
        now_ns: u64,
        health: &Health,
        settled: Option<(u64, impl Iterator<Item = u32>)>,
    ) -> Result<(), String> {
        let Some((term, nodes)) = settled else {
            self.settled = None;
            return Ok(());
        };
        let since_ns = match self.settled {
            Some((before, since_ns)) if before == term => since_ns,
            _ => now_ns,
        };
        self.settled = Some((term, since_ns));
        // All nodes of the majority must be reachable: the client may try any of them.
        let mut reached = since_ns;
        for node in nodes {
            let Some(node_reached_ns) = health.reachable_since(node) else { return Ok(()) };
            reached = reached.max(node_reached_ns);
        }

        let is_late = |began_ns: u64| began_ns.max(reached) + RESPONSE_NS_MAX <= now_ns;
        match self.waiting.iter().find(|(_, began_ns)| is_late(**began_ns)) {
            Some((client, began_ns)) => Err(format!(
                "client {client} has waited for {} ms for a response, although a majority in term {term} works and all clients have reached it for {} ms",
                (now_ns - began_ns) / 1_000_000,
                (now_ns - reached) / 1_000_000,
            )),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: u64 = 1_000_000;

    /// The result after `ms`, checked every 10 ms, for a client that started to wait at 100 ms.
    fn after(ms: u64, settled: impl Fn(u64) -> Option<u64>, health: &Health) -> Result<(), String> {
        let mut served = ResponseTimeCheck::default();
        let mut said = Ok(());
        for at in (0..=ms).step_by(10) {
            if at == 100 {
                served.set_waiting(1, Some(at * MS));
            }
            said = served.observe(at * MS, health, settled(at).map(|term| (term, [1, 2].into_iter())));
        }
        said
    }

    #[test]
    fn an_answer_within_the_time_or_a_majority_that_changes_is_no_complaint() {
        assert!(after(3_090, |_| Some(1), &Health::default()).is_ok());
        assert!(after(5_000, |at| Some(at / 2_500), &Health::default()).is_ok());
        assert!(after(9_000, |_| None, &Health::default()).is_ok());
    }

    #[test]
    fn canary_a_client_that_waits_while_a_majority_is_at_work() {
        assert!(after(3_100, |_| Some(1), &Health::default()).is_err());
        assert!(after(5_500, |at| Some(u64::from(at > 2_400)), &Health::default()).is_err());
    }

    #[test]
    fn a_client_that_is_cut_off_waits_by_right() {
        let mut health = Health::default();
        health.set_reachable(2, false, 0);
        assert!(after(9_000, |_| Some(1), &health).is_ok());
        health.set_reachable(2, true, 7_000 * MS);
        assert!(after(9_000, |_| Some(1), &health).is_ok());
        assert!(after(10_000, |_| Some(1), &health).is_err());
    }
}
