//! An optional last phase of a run: one synced bit flips on a node's disk, and the node restarts. Depending on the
//! file, the node must serve again or refuse to start.

use super::Supervisor;
use crate::machine::Machine;
use crate::world::now_ns;
use std::path::PathBuf;
use std::time::Duration;

/// How a node reacts when it starts with a flipped bit on its disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BitRotReaction {
    Serves,
    Refuses,
    Neither,
}

/// The kind of file in which a bit flips.
#[derive(Clone, Copy)]
enum RotTarget {
    State,
    VoteOrIdentity,
    Store,
}

impl RotTarget {
    fn of(seed: u64) -> RotTarget {
        match seed >> 62 {
            3 => RotTarget::State,
            2 => RotTarget::VoteOrIdentity,
            _ => RotTarget::Store,
        }
    }

    fn choose_file(self, machine: &Machine, seed: u64) -> PathBuf {
        let mut files = machine.disk.paths();
        files.retain(|path| match self {
            RotTarget::State => path.extension().is_some_and(|it| it == "state"),
            RotTarget::VoteOrIdentity => path.ends_with("vote") || path.ends_with("identity"),
            RotTarget::Store => path.extension().is_some_and(|it| it == "store"),
        });

        // Each start reads the files of the newest segment, and damage there can look like a torn tail.
        let is_newest = seed >> 61 & 1 == 1;
        let chosen = if is_newest { files.len() - 1 } else { seed as usize % files.len() };
        files.swap_remove(chosen)
    }

    fn allows(self, reaction: BitRotReaction) -> bool {
        match self {
            // The node can compute each state file again.
            RotTarget::State => reaction == BitRotReaction::Serves,
            // These files are the only record of the node's vote and identity, so they cannot be repaired.
            RotTarget::VoteOrIdentity => reaction == BitRotReaction::Refuses,
            RotTarget::Store => reaction != BitRotReaction::Neither,
        }
    }
}

impl Supervisor {
    /// Flips a synced bit in a node's log while the node is down, and restarts it. Returns the node's number and what
    /// it did.
    pub async fn flip_bit_and_restart(&mut self, seed: u64, wait_max: Duration) -> (u32, BitRotReaction) {
        let node_index = if self.nodes.len() > 1 { seed as usize / 7 % self.nodes.len() } else { 0 };
        // Damage in a batch without a seal looks like a torn tail. A node seals its last batch after 100 ms.
        self.wait_for_idle_disk(node_index, wait_max).await;
        self.crash(node_index, None);

        let machine = &self.nodes[node_index].machine;
        let target = RotTarget::of(seed);
        let path = target.choose_file(machine, seed);
        let position = machine.disk.rot(&path, seed);
        let number = machine.number;
        self.world.event(format!("a bit flips in {} of node {number}, at {position:?}", path.display()));

        self.bit_rot_node = Some(node_index);
        self.restart(node_index);
        let serves = self.wait_until_ready(wait_max).await;
        let reaction = if self.refused_after_bit_rot {
            BitRotReaction::Refuses
        } else if serves {
            BitRotReaction::Serves
        } else {
            BitRotReaction::Neither
        };

        if path.extension().is_none() {
            self.world.count("small_file_rotten");
        }
        if reaction != BitRotReaction::Neither && !target.allows(reaction) {
            let what =
                format!("node {number} has a flipped bit in {}, and its start was: {reaction:?}", path.display());
            self.world.fail("recovery", what);
        }
        (number, reaction)
    }

    async fn wait_for_idle_disk(&mut self, node_index: usize, wait_max: Duration) {
        let end_ns = now_ns() + wait_max.as_nanos() as u64;
        while now_ns() < end_ns {
            let operations_before = self.nodes[node_index].machine.disk.operations();
            self.run_for(Duration::from_millis(500)).await;
            if self.nodes[node_index].machine.disk.operations() == operations_before {
                return;
            }
        }
    }

    /// Whether the node refused to start, or stopped, because of the flipped bit.
    pub fn has_refused(&mut self) -> bool {
        while let Ok(notification) = self.signals.try_recv() {
            self.on_signal(notification);
        }
        self.refused_after_bit_rot
    }
}
