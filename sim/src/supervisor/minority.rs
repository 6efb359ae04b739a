//! Heals a majority of the nodes, and gives the others faults that last.

use super::Supervisor;
use crate::plan::{FaultTarget, FaultyMinority};
use std::time::Duration;

impl Supervisor {
    /// Returns the numbers of the healthy nodes. `None` if the cluster had to become whole first, and did not do so
    /// within `wait_max`.
    pub async fn heal_majority(&mut self, minority: &FaultyMinority, wait_max: Duration) -> Option<Vec<u32>> {
        // A node that lacks its entries or its vote may need the minority to get them back.
        let is_whole = self.intact_since().is_some();
        self.end_faults();
        if !is_whole && !self.wait_until_ready(wait_max).await {
            return None;
        }

        let mut majority: Vec<u32> = (1..=self.plan.nodes).collect();
        let leader = self.world.leader().map_or(1, |(number, _)| number);
        majority.rotate_left(leader as usize - 1);
        if minority.has_leader {
            majority.rotate_left(1);
        }
        for fault in minority.faults.iter().take((majority.len() - 1) / 2) {
            let faulty = majority.pop()?;
            self.begin_fault(FaultTarget::Node(faulty), fault.to_fault(majority[0]));
        }
        Some(majority)
    }
}
