//! `Fault::Misled`: a node's disk lost committed entries, and for a while the node reaches only a former leader, which
//! has other, uncommitted entries at the same place.

use super::damage::SEE_SOUND_MS;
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
const ALONE: &str = "alone_with_an_outvoted_leader";

pub(super) struct Misleading {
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
    pub(super) fn misled(&mut self, for_ms: u64, alone_ms: u64, down_ms: u64) {
        let Some((number, agent)) = self.world.leader() else { return };
        if self.untouched().is_none() {
            return;
        }

        let first_uncommitted = agent.node().monitor().observe().last.map_or(0, |last| last.index + 1);
        self.world.fired("misled");
        self.misleading = true;

        let (here, others) = self.sides(&[number]);
        let links = both_ways(between(&here, &others));
        self.links.cut(&links);
        // Each of these tasks makes three calls.
        for _ in 0..UNCOMMITTED_ENTRIES / 3 {
            drop(seedlog_runtime::spawn(local::produce_there(self.world.clone(), number, here[0], 0)));
        }

        let until_ns = now_ns() + for_ms * 1_000_000;
        self.misleading(Misleading {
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

    pub(super) fn misleading(&mut self, mut misleading: Misleading) {
        if now_ns() >= misleading.until_ns {
            self.links.restore(&misleading.links);
            self.misleading = false;
            return;
        }
        if !misleading.alone
            && let Some(at) = self.lose_what_was_outvoted(&mut misleading)
        {
            let (here, others) = self.sides(&[misleading.number, self.nodes[at].machine.number]);
            self.links.restore(&misleading.links);
            misleading.links = both_ways(between(&here, &others));
            self.links.cut(&misleading.links);
            misleading.until_ns = now_ns() + (misleading.down_ms + misleading.alone_ms) * 1_000_000;
            misleading.alone = true;
        }
        self.after_ms(POLL_EVERY_MS, Action::Misleading(misleading));
    }

    /// Damages a follower of the new leader: it loses the segment with the committed entries that replace the first
    /// leader's uncommitted ones.
    fn lose_what_was_outvoted(&mut self, misleading: &mut Misleading) -> Option<usize> {
        self.world.agent(misleading.number)?;
        let (leader, _) = self.world.leader().filter(|(leader, _)| *leader != misleading.number)?;
        if !misleading.filled {
            misleading.filled = true;
            let machine = self.nodes[leader as usize - 1].machine.id;
            let bytes = self.plan.config.segment_bytes_max;
            drop(seedlog_runtime::spawn(local::produce_there(self.world.clone(), leader, machine, bytes as usize)));
        }

        let follows = |number: u32| number != leader && number != misleading.number;
        let at = self.nodes.iter().position(|node| follows(node.machine.number) && node.machine.is_up())?;
        self.world.whole_since()?;
        let settled =
            self.settled(at).into_iter().find(|settled| settled.entries.contains(&misleading.first_uncommitted))?;

        self.crash(at, None);
        self.lose(at, &settled.store, Damage::Lost, &mut keyed(self.plan.seed, &["misled".into()]));
        self.world.fired(ALONE);
        self.after_ms(misleading.down_ms, Action::Restart { at });
        self.after_ms(misleading.down_ms + SEE_SOUND_MS, Action::SeeSound { at, was_sound: false });
        Some(at)
    }
}
