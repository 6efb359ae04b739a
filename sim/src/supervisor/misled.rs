//! `Fault::Misled`: a node's disk lost committed entries, and for a while the node reaches only a former leader, which
//! has other, uncommitted entries at the same place.

use super::damage::POLL_REPAIR_MS;
use super::{Action, Supervisor};
use crate::client::local;
use crate::links::{Link, between, both_ways};
use crate::plan::Damage;
use crate::world::now_ns;
use seedlog_runtime::rng::keyed;

/// How often the supervisor checks whether the next step can begin.
const POLL_EVERY_MS: u64 = 20;
/// How many entries only the first leader gets. They are more than a small segment has, so that a repair could take a
/// whole segment from this leader.
const UNCOMMITTED_ENTRIES: usize = 42;
/// Counted when the two nodes are alone.
const ALONE_COUNTER: &str = "alone_with_an_outvoted_leader";

pub(super) struct MisledFault {
    /// The number of the first leader.
    number: u32,
    /// The index of its first entry that no other node gets.
    first_uncommitted: u64,
    links: Vec<Link>,
    until_ns: u64,
    alone_ms: u64,
    down_ms: u64,
    /// Whether the new leader got enough records to fill a segment.
    filled: bool,
    alone: bool,
}

impl Supervisor {
    pub(super) fn begin_misled(&mut self, for_ms: u64, alone_ms: u64, down_ms: u64) {
        let Some((number, agent)) = self.world.leader() else { return };
        if self.intact_since().is_none() {
            return;
        }

        let first_uncommitted = agent.node().monitor().observe().last.map_or(0, |last| last.index + 1);
        self.world.count("misled");
        self.is_misled_running = true;

        let (here, others) = self.sides(&[number]);
        let links = both_ways(between(&here, &others));
        self.links.cut(&links);
        // Each of these tasks makes three calls.
        for _ in 0..UNCOMMITTED_ENTRIES / 3 {
            drop(seedlog_runtime::spawn(local::produce_on_node(self.world.clone(), number, here[0], 0)));
        }

        let until_ns = now_ns() + for_ms * 1_000_000;
        self.advance_misled(MisledFault {
            number,
            first_uncommitted,
            links,
            until_ns,
            alone_ms,
            down_ms,
            filled: false,
            alone: false,
        });
    }

    pub(super) fn advance_misled(&mut self, mut fault: MisledFault) {
        if now_ns() >= fault.until_ns {
            self.links.restore(&fault.links);
            self.is_misled_running = false;
            return;
        }
        if !fault.alone
            && let Some(node_index) = self.lose_what_was_outvoted(&mut fault)
        {
            let (here, others) = self.sides(&[fault.number, self.nodes[node_index].machine.number]);
            self.links.restore(&fault.links);
            fault.links = both_ways(between(&here, &others));
            self.links.cut(&fault.links);
            fault.until_ns = now_ns() + (fault.down_ms + fault.alone_ms) * 1_000_000;
            fault.alone = true;
        }
        self.schedule_after_ms(POLL_EVERY_MS, Action::MisledFault(fault));
    }

    /// Damages a follower of the new leader: it loses the segment with the committed entries that replace the first
    /// leader's uncommitted ones.
    fn lose_what_was_outvoted(&mut self, fault: &mut MisledFault) -> Option<usize> {
        self.world.agent(fault.number)?;
        let (leader, _) = self.world.leader().filter(|(leader, _)| *leader != fault.number)?;
        if !fault.filled {
            fault.filled = true;
            let machine = self.nodes[leader as usize - 1].machine.id;
            let bytes = self.plan.config.segment_bytes_max;
            drop(seedlog_runtime::spawn(local::produce_on_node(self.world.clone(), leader, machine, bytes as usize)));
        }

        let follows = |number: u32| number != leader && number != fault.number;
        let node_index = self.nodes.iter().position(|node| follows(node.machine.number) && node.machine.is_up())?;
        self.world.full_membership_since()?;
        let segment = self
            .committed_segments(node_index)
            .into_iter()
            .find(|segment| segment.entries.contains(&fault.first_uncommitted))?;

        self.crash(node_index, None);
        self.damage_segment(node_index, &segment.store, Damage::Lost, &mut keyed(self.plan.seed, &["misled".into()]));
        self.world.count(ALONE_COUNTER);
        self.schedule_after_ms(fault.down_ms, Action::Restart { node_index });
        self.schedule_after_ms(fault.down_ms + POLL_REPAIR_MS, Action::PollRepair { node_index, was_sound: false });
        Some(node_index)
    }
}
