//! Faults that repeat for a while: restart loops, a disk that fills up and has space again, broken connections.

use super::{Action, Supervisor};
use crate::machine::Machine;
use crate::world::now_ns;
use rand::RngExt as _;
use rand_chacha::ChaCha12Rng;
use seedlog_runtime::rng::keyed;
use seedlog_runtime::sim;
use std::net::IpAddr;

pub(super) struct RestartLoop {
    pub(super) node_index: usize,
    pub(super) times_left: u64,
    pub(super) up_ms: u64,
    pub(super) down_ms: u64,
    pub(super) power_seed: Option<u64>,
}

pub(super) struct FlakySpace {
    node_index: usize,
    free_bytes: u64,
    until_ns: u64,
    rng: ChaCha12Rng,
}

pub(super) struct ConnectionBreaks {
    pub(super) node_index: usize,
    pub(super) other: Option<u32>,
    pub(super) times_left: u64,
    pub(super) every_ms: u64,
}

impl Supervisor {
    pub(super) fn advance_restart_loop(&mut self, mut fault: RestartLoop) {
        let RestartLoop { node_index, times_left, up_ms, down_ms, power_seed } = fault;
        // If the node is already down, another fault will restart it.
        if self.nodes[node_index].machine.is_up() {
            self.world.count("restart_loop");
            self.crash(node_index, power_seed.map(|seed| seed.wrapping_add(times_left)));
            self.schedule_after_ms(down_ms, Action::Restart { node_index });
        }
        fault.times_left -= 1;
        if fault.times_left > 0 {
            self.schedule_after_ms(down_ms + up_ms, Action::RestartLoop(fault));
        }
    }

    pub(super) fn begin_flaky_space(&mut self, node_index: usize, free_bytes: u64, for_ms: u64) {
        let now_ns = now_ns();
        let rng = keyed(self.plan.seed, &["space".into(), now_ns.into()]);
        self.nodes[node_index].full = true;
        self.flip_space(FlakySpace { node_index, free_bytes, until_ns: now_ns + for_ms * 1_000_000, rng }, true);
    }

    pub(super) fn flip_space(&mut self, mut space: FlakySpace, full: bool) {
        let node = &mut self.nodes[space.node_index];
        let disk = &node.machine.disk;
        if now_ns() >= space.until_ns {
            disk.set_space_bytes(None);
            node.full = false;
            return;
        }
        if full {
            self.world.count("flaky_space");
            self.fill_disk(space.node_index, space.free_bytes);
        } else {
            disk.set_space_bytes(None);
        }

        let next_ns = now_ns() + space.rng.random_range(5_000_000..500_000_000);
        self.schedule_at(next_ns, Action::FlipSpace(Box::new(space), !full));
    }

    /// Fills the disk so that only `free_bytes` remain, in addition to the space that the node has reserved for
    /// accepted entries. No node could cope with losing that space.
    pub(super) fn fill_disk(&self, node_index: usize, free_bytes: u64) {
        let Machine { disk, number, .. } = &self.nodes[node_index].machine;
        let reserved = self.world.agent(*number).map_or(0, |agent| agent.node().monitor().reserved_bytes());
        disk.set_space_bytes(Some(disk.used_bytes() + reserved + free_bytes));
    }

    pub(super) fn break_connections(&mut self, mut fault: ConnectionBreaks) {
        let ConnectionBreaks { node_index, other, times_left, every_ms } = fault;
        let this = &self.nodes[node_index].machine;
        let number = this.number;
        let here = this.ip();
        let others = self
            .machines()
            .filter(|machine| machine.number != number && other.is_none_or(|other| machine.number == other));
        let others: Vec<(u32, IpAddr)> = others.map(|machine| (machine.number, machine.ip())).collect();
        let broken: usize = match other {
            None => sim::break_connections(here, None),
            Some(_) => others.iter().map(|(_, there)| sim::break_connections(here, Some(*there))).sum(),
        };
        if broken > 0 {
            self.world.event(format!("node {number} has {broken} connections broken"));
            self.world.count("broken_connections");
        }

        // The nodes must connect again, so their links count as disturbed.
        let now_ns = now_ns();
        let mut world = self.world.lock();
        for (other, _) in &others {
            world.health.set_link_intact(number, *other, false, now_ns);
        }
        if other.is_none() {
            world.health.set_reachable(number, false, now_ns);
        }
        drop(world);
        fault.times_left -= 1;
        if times_left > 1 {
            self.schedule_after_ms(every_ms, Action::BreakConnections(fault));
        }
    }
}
