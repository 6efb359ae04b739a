//! Tracks whether each node reports itself as ready, and since when the cluster has been healthy. Checks use this to
//! decide whether a fault can explain a slow or failed request.

use super::{World, now_ns};
use crate::health::RECOVERY_NS;
use seedlog_raft::NotReadyReason;

impl World {
    /// Since when no fault can have delayed or failed a request.
    pub fn healthy_since_ns(&self) -> Option<u64> {
        let since_ns = self.lock().health.healthy_since()? + RECOVERY_NS;
        (since_ns <= now_ns()).then_some(since_ns)
    }

    pub fn is_healthy_since(&self, at_ns: u64) -> bool {
        self.healthy_since_ns().is_some_and(|healthy_ns| healthy_ns <= at_ns)
    }

    /// Whether no disk has had damage or an error since `at_ns`. This is unknown for real processes.
    pub fn are_disks_sound_since(&self, at_ns: u64) -> bool {
        cfg!(madsim) && self.lock().health.disks_sound_since().is_some_and(|since_ns| since_ns + RECOVERY_NS <= at_ns)
    }

    /// Records and checks the readiness that a running node reports. `why_not` is `None` if the node is ready.
    pub fn record_readiness(&self, number: u32, why_not: Option<NotReadyReason>, heartbeat_ms: u64) {
        let mut state = self.lock();
        let ready = why_not.is_none();
        let was_ready = state.reported_readiness.insert(number, why_not) == Some(None);
        if ready && !was_ready {
            state.ready_ns.insert(number, now_ns());
        }
        let checked = state.readiness.check_report(now_ns(), number, ready, heartbeat_ms);
        for _ in 0..state.readiness.take_noticed_count() {
            state.count("noticed_no_majority");
        }
        drop(state);

        if let Err(what) = checked {
            self.fail("readiness", what);
        }
    }

    /// Whether the node says that it is ready.
    pub fn is_ready(&self, number: u32) -> bool {
        self.lock().reported_readiness.get(&number) == Some(&None)
    }

    /// Whether the cluster has been healthy and the node ready, without an interruption, since `at_ns`.
    pub fn is_undisturbed_since(&self, number: u32, at_ns: u64) -> bool {
        self.is_healthy_since(at_ns) && self.is_ready_since(number, at_ns)
    }

    /// As [`World::is_undisturbed_since`], and no damaged message can have delayed the node either.
    pub fn is_prompt_since(&self, number: u32, at_ns: u64) -> bool {
        self.is_undisturbed_since(number, at_ns) && self.lock().backoff_end_ns <= at_ns
    }

    /// Whether the node has been ready, without an interruption, since `at_ns`.
    pub fn is_ready_since(&self, number: u32, at_ns: u64) -> bool {
        self.is_ready(number) && self.lock().ready_ns[&number] <= at_ns
    }

    /// Whether the node says that the cluster has removed it.
    pub fn reports_removal(&self, number: u32) -> bool {
        matches!(self.lock().reported_readiness.get(&number), Some(Some(NotReadyReason::Removed { .. })))
    }

    /// Records that a client that knows all nodes begins to wait for a response, or has received it.
    pub fn set_waiting(&self, client: u32, begins: bool) {
        self.lock().served.set_waiting(client, begins.then(now_ns));
    }
}
