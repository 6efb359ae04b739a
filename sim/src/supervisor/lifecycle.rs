//! Crashes, restarts and resumes the nodes' processes. A crash with a `power_seed` is a power loss, in which the seed
//! decides which unsynced writes survive. Without one, only the process is killed and the page cache survives.

use super::{Action, ArmedCrash, Supervisor};
use madsim::runtime::Handle;
use rand::Rng as _;
use seedlog_agent::LiveRepairs;
use seedlog_runtime::rng::keyed;
use seedlog_runtime::sim;

impl Supervisor {
    pub(super) fn crash_all(&mut self, power_seed: Option<u64>, down_ms: u64, spread_ms: u64) {
        let all: Vec<u32> = self.machines().map(|machine| machine.number).collect();
        self.crash_some(&all, power_seed, down_ms, spread_ms);
    }

    pub(super) fn crash_some(&mut self, side: &[u32], power_seed: Option<u64>, down_ms: u64, spread_ms: u64) {
        let count = self.nodes.len() as u64;
        for node_index in (0..self.nodes.len()).filter(|node_index| side.contains(&(*node_index as u32 + 1))) {
            self.crash(node_index, power_seed.map(|seed| self.power_seed_of(node_index, seed)));
            // The node that returns first differs from time to time.
            let turn = (node_index as u64 + down_ms) % count;
            self.schedule_after_ms(down_ms + spread_ms * turn / count, Action::Restart { node_index });
        }
    }

    /// Derives a seed for each machine, so that the machines lose different writes.
    pub(super) fn power_seed_of(&self, node_index: usize, seed: u64) -> u64 {
        if node_index == 0 { seed } else { keyed(seed, &["power".into(), (node_index as u64).into()]).next_u64() }
    }

    /// Crashes a node that has reached its armed crash point, and schedules its restart.
    pub(super) fn fire_armed_crash(&mut self, node_index: usize, armed: ArmedCrash) {
        let ArmedCrash { power_seed, down_ms, counts_as } = armed;
        self.world.count(counts_as);
        self.crash(node_index, power_seed);
        self.schedule_after_ms(down_ms, Action::Restart { node_index });
    }

    pub(super) fn crash(&mut self, node_index: usize, power_seed: Option<u64>) {
        self.world.event(format!("node {} crashes, power loss: {power_seed:?}", node_index + 1));
        let node = &mut self.nodes[node_index];
        node.ready = false;
        node.stopping = None;
        node.paused = false;
        node.repairs = LiveRepairs::default();
        node.machine.crash(&self.world, power_seed);
    }

    pub(super) fn restart(&mut self, node_index: usize) {
        let node = &mut self.nodes[node_index];
        if node.machine.is_up() {
            return;
        }
        node.ready = false;
        self.apply_pending_version(node_index);
        let node = &mut self.nodes[node_index];
        node.machine.restart(&self.world);
        sim::set_skew(node.machine.id, node.skew);
    }

    pub(super) fn resume(&mut self, node_index: usize) {
        let node = &mut self.nodes[node_index];
        if std::mem::take(&mut node.paused) {
            self.world.event(format!("node {} continues", node_index + 1));
            Handle::current().resume(node.machine.id);
        }
    }
}
