//! `Fault::Overtaken`: the other nodes have the leader's last entries, but the leader does not learn this. Another
//! leader commits the entries and trims them. Then no log has the entries any more for which the first leader waits.

use super::faults::directed;
use super::{Action, Supervisor};
use crate::client::local;
use crate::histories::TopicPartition;
use crate::links::{Link, between};
use crate::plan::LinkDirection;
use crate::world::{now_ns, range};
use std::collections::BTreeMap;

/// How often the supervisor checks whether the next step can begin.
const POLL_EVERY_MS: u64 = 20;

pub(super) struct OvertakenFault {
    number: u32,
    out: Vec<Link>,
    heard_until_ns: u64,
    until_ns: u64,
    /// Whether the other nodes no longer hear the leader.
    silent: bool,
    /// The new leader's last entry when it was first seen to lead; the first leader's last entries are before it.
    last_index: Option<u64>,
    trimmed: BTreeMap<TopicPartition, u64>,
}

impl Supervisor {
    pub(super) fn begin_overtaken(&mut self, heard_ms: u64, for_ms: u64) {
        let Some((number, _)) = self.world.leader() else { return };
        self.world.count("overtaken");
        let (here, others) = self.sides(&[number]);
        let out = between(&here, &others);
        self.links.cut(&directed(out.clone(), LinkDirection::In));
        let here = self.nodes[number as usize - 1].machine.id;
        drop(seedlog_runtime::spawn(local::produce_on_node(self.world.clone(), number, here, 0)));
        let now_ns = now_ns();
        self.advance_overtaken(OvertakenFault {
            number,
            out,
            heard_until_ns: now_ns + heard_ms * 1_000_000,
            until_ns: now_ns + for_ms * 1_000_000,
            silent: false,
            last_index: None,
            trimmed: BTreeMap::new(),
        });
    }

    pub(super) fn advance_overtaken(&mut self, mut fault: OvertakenFault) {
        let silence = now_ns() >= fault.heard_until_ns && !fault.silent;
        if silence {
            self.links.cut(&fault.out);
            fault.silent = true;
        }

        let has_trimmed = self.trim_on_new_leader(&mut fault);
        if has_trimmed || now_ns() >= fault.until_ns {
            let last_index = fault.last_index;
            let trimmed = fault.trimmed.values().sum::<u64>();
            self.world.event(format!(
                "overtaken ends: the new leader's log ended at {last_index:?} and {trimmed} records are trimmed; the \
                 old leader's last entries are trimmed: {has_trimmed}"
            ));
            self.links.restore(&directed(fault.out.clone(), LinkDirection::In));
            if fault.silent {
                self.links.restore(&fault.out);
            }
            return;
        }
        self.schedule_after_ms(POLL_EVERY_MS, Action::OvertakenFault(fault));
    }

    /// Asks the new leader to trim its log. Returns whether it has trimmed all entries for which the first leader may
    /// wait.
    fn trim_on_new_leader(&self, fault: &mut OvertakenFault) -> bool {
        let Some((leader, agent)) = self.world.leader().filter(|(leader, _)| *leader != fault.number) else {
            return false;
        };
        let node = agent.node();
        let asked = self.nodes[leader as usize - 1].machine.id;
        let last_index = *fault.last_index.get_or_insert_with(|| {
            // A trim removes whole segments, so new records must fill the segment with these entries, and the next one.
            let bytes = self.plan.config.segment_bytes_max as usize;
            drop(seedlog_runtime::spawn(local::produce_on_node(self.world.clone(), leader, asked, bytes)));
            node.monitor().status().last_index.unwrap_or(0)
        });
        let observation = node.monitor().observe();
        if observation.purged.is_some_and(|purged| purged.index >= last_index) {
            self.world.count("overtaken_and_trimmed");
            return true;
        }

        for place in self.world.existing_partitions() {
            let trimmed = fault.trimmed.entry(place).or_default();
            let (_, next) = range(&agent, place);
            if next > *trimmed {
                let records = *trimmed..next;
                *trimmed = next;
                drop(seedlog_runtime::spawn(local::read_and_trim(self.world.clone(), leader, asked, place, records)));
            }
        }
        false
    }
}
