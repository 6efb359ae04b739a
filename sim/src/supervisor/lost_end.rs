//! `Fault::LostEnd`: a follower's disk loses the end of its log, which the follower and the leader had acknowledged and
//! the other nodes had not. When the follower is back, it hears only these other nodes. If it voted, one of them could
//! lead, and acknowledged records would be gone.

use super::damage::{POLL_REPAIR_MS, newest_store};
use super::{Action, Supervisor};
use crate::client::local;
use crate::links::{Link, between, both_ways};
use rand::RngExt as _;
use rand_chacha::ChaCha12Rng;
use seedlog_runtime::rng::keyed;

/// The size of the records that only the leader and some of the followers get.
const LAST_RECORDS_BYTES: usize = 2 << 10;
/// The size of a segment's header.
const SEGMENT_HEADER_BYTES: usize = 64;

/// The state for the fault's second step, which begins after `hidden_ms`.
pub(super) struct LostEndFault {
    leader: u32,
    node_index: usize,
    links: Vec<Link>,
    pub away_ms: u64,
    pub down_ms: u64,
    /// The machine loses power this long after its restart.
    pub again_ms: Option<u64>,
    seed: u64,
}

impl Supervisor {
    pub(super) fn begin_lost_end(
        &mut self,
        hidden_ms: u64,
        away_ms: u64,
        down_ms: u64,
        again_ms: Option<u64>,
        seed: u64,
    ) {
        let Some((leader, _)) = self.world.leader() else { return };
        let mut rng = keyed(seed, &["lost_end".into()]);
        let numbers: Vec<u32> = self.machines().map(|machine| machine.number).collect();
        let mut others: Vec<u32> = numbers.iter().copied().filter(|number| *number != leader).collect();
        if others.len() < 2 {
            return;
        }
        let number = others.swap_remove(rng.random_range(0..others.len()));
        // Leaves the smallest majority connected: the leader, this follower, and as many more as they need.
        others.truncate(numbers.len() - (numbers.len() / 2 + 1));

        self.world.count("lost_end");
        let (hidden, hearing) = self.sides(&others);
        let links = both_ways(between(&hidden, &hearing));
        self.links.cut(&links);

        let machine = self.nodes[leader as usize - 1].machine.id;
        drop(seedlog_runtime::spawn(local::produce_on_node(self.world.clone(), leader, machine, LAST_RECORDS_BYTES)));
        let node_index = number as usize - 1;
        self.schedule_after_ms(
            hidden_ms,
            Action::LoseEnd(LostEndFault { leader, node_index, links, away_ms, down_ms, again_ms, seed }),
        );
    }

    pub(super) fn lose_end(&mut self, fault: LostEndFault) {
        let LostEndFault { leader, node_index, links, away_ms, down_ms, again_ms, seed } = fault;
        self.links.restore(&links);
        let still_leads = self.world.leader().is_some_and(|(now, _)| now == leader);
        let is_up = |node_index: usize| self.nodes[node_index].machine.is_up();
        if !still_leads || !is_up(node_index) || self.intact_since().is_none() {
            return;
        }
        self.crash(node_index, None);
        let mut rng = keyed(seed, &["lost_end".into(), "disk".into()]);
        if self.lose_newest_segment(node_index, &mut rng) {
            let (leader, others) = self.sides(&[leader]);
            let links = both_ways(between(&leader, &others));
            self.links.cut(&links);
            self.schedule_after_ms(down_ms + away_ms, Action::RestoreLinks(links));
            self.schedule_after_ms(down_ms + POLL_REPAIR_MS, Action::PollRepair { node_index, was_sound: false });
            if let Some(again_ms) = again_ms {
                let power_seed = rng.random();
                self.schedule_after_ms(
                    down_ms + again_ms,
                    Action::PowerLoss { node_index, power_seed, counts_as: "lost_end_and_power" },
                );
            }
        }
        self.schedule_after_ms(down_ms, Action::Restart { node_index });
    }

    /// Removes the newest segment, or overwrites its header.
    fn lose_newest_segment(&mut self, node_index: usize, rng: &mut ChaCha12Rng) -> bool {
        let disk = self.nodes[node_index].machine.disk.clone();
        let Some(store) = newest_store(&disk) else { return false };
        let number = self.nodes[node_index].machine.number;
        self.world.event(format!("node {number} has lost the end of its log, {}", store.display()));
        self.damaged_node = Some(node_index);
        if rng.random_bool(0.5) {
            disk.lose(&store);
            return true;
        }

        let mut bytes = disk.cached_bytes(&store).unwrap_or_default();
        for byte in bytes.iter_mut().take(SEGMENT_HEADER_BYTES) {
            *byte = rng.random();
        }
        disk.tamper(&store, bytes)
    }
}
