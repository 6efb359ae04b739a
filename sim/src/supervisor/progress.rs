//! Feeds the check [`progress`](crate::checks::progress), which requires the cluster to advance while disks are stalled
//! or full.

use super::{SupervisedNode, Supervisor};
use crate::workload::conditional::Conditional;
use crate::workload::native::Native;
use crate::world::now_ns;

impl Supervisor {
    pub(super) fn check_progress(&mut self) {
        match self.progress.observe(now_ns(), self.progress_position()) {
            Ok(true) => self.world.count("progress_despite_disks"),
            Ok(false) => {}
            Err(what) => self.world.fail("liveness", what),
        }
    }

    /// The number that must keep growing: the acknowledged records if a minority of the disks is affected, and
    /// otherwise the commit index. `None` if no progress is required, or if another fault could prevent it.
    fn progress_position(&self) -> Option<u64> {
        let disturbed: Vec<&SupervisedNode> = self.nodes.iter().filter(|node| !node.is_healthy()).collect();
        let only_disks = disturbed.iter().all(|node| node.machine.is_up() && (node.stalled || node.full));
        if disturbed.is_empty() || !only_disks || !self.links.are_all_intact() || self.storms > 0 {
            return None;
        }
        if disturbed.len() * 2 < self.nodes.len() {
            let workloads = &self.plan.workloads;
            let writes = workloads.get::<Native>().is_some_and(|it| it.producers > 0)
                && workloads.get::<Conditional>().is_none_or(|it| it.fencers == 0);
            if !writes || self.world.full_membership_since().is_none() {
                return None;
            }
            return Some(self.world.lock().history.acked_records());
        }

        let leader = self.world.leader()?.1.node().monitor().observe();
        let must_commit = leader.committed < leader.last && disturbed.iter().all(|node| !node.stalled);
        if must_commit { leader.committed.map(|committed| committed.index) } else { None }
    }
}
