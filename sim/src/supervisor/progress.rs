//! Tells the check [`progress`](crate::checks::progress) which position must move.

use super::{Supervisor, Watched};
use crate::workload::conditional::Conditional;
use crate::workload::native::Native;
use crate::world::now_ns;

impl Supervisor {
    pub(super) fn see_progress(&mut self) {
        match self.progress.see(now_ns(), self.position()) {
            Ok(true) => self.world.fired("progress_despite_disks"),
            Ok(false) => {}
            Err(what) => self.world.complain("liveness", what),
        }
    }

    /// `None` if nothing must move, or if another fault may be the reason.
    fn position(&self) -> Option<u64> {
        let disturbed: Vec<&Watched> = self.nodes.iter().filter(|node| !node.is_healthy()).collect();
        let only_disks = disturbed.iter().all(|node| node.machine.is_up() && (node.stalled || node.full));
        if disturbed.is_empty() || !only_disks || !self.links.are_whole() || self.storms > 0 {
            return None;
        }
        if disturbed.len() * 2 < self.nodes.len() {
            let workloads = &self.plan.workloads;
            let writes = workloads.get::<Native>().is_some_and(|it| it.producers > 0)
                && workloads.get::<Conditional>().is_none_or(|it| it.fencers == 0);
            if !writes || self.world.whole_since().is_none() {
                return None;
            }
            return Some(self.world.lock().history.acked_records());
        }

        let leader = self.world.leader()?.1.node().monitor().observe();
        let must_commit = leader.committed < leader.last && disturbed.iter().all(|node| !node.stalled);
        if must_commit { leader.committed.map(|committed| committed.index) } else { None }
    }
}
