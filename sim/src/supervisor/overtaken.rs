//! `Fault::Overtaken`: the other nodes have the leader's last entries, but the leader does not learn this. Another
//! leader commits the entries and trims them. Then no log has the entries any more for which the first leader waits.

use super::faults::directed;
use super::{Action, Supervisor};
use crate::client::local;
use crate::histories::Place;
use crate::links::{Link, between};
use crate::plan::Way;
use crate::world::{now_ns, range};
use std::collections::BTreeMap;

/// How often the supervisor checks whether the next step can begin.
const POLL_EVERY_MS: u64 = 20;

pub(super) struct Overtaking {
    number: u32,
    out: Vec<Link>,
    heard_until_ns: u64,
    until_ns: u64,
    /// Whether the other nodes no longer hear the leader.
    silent: bool,
    /// The new leader's last entry when it was first seen to lead; the first leader's last entries are before it.
    last_index: Option<u64>,
    trimmed: BTreeMap<Place, u64>,
}

impl Supervisor {
    pub(super) fn overtaken(&mut self, heard_ms: u64, for_ms: u64) {
        let Some((number, _)) = self.world.leader() else { return };
        self.world.fired("overtaken");
        let (here, others) = self.sides(&[number]);
        let out = between(&here, &others);
        self.links.cut(&directed(out.clone(), Way::In));
        let here = self.nodes[number as usize - 1].machine.id;
        drop(seedlog_runtime::spawn(local::produce_there(self.world.clone(), number, here, 0)));
        let now_ns = now_ns();
        self.overtaking(Overtaking {
            number,
            out,
            heard_until_ns: now_ns + heard_ms * 1_000_000,
            until_ns: now_ns + for_ms * 1_000_000,
            silent: false,
            last_index: None,
            trimmed: BTreeMap::new(),
        });
    }

    pub(super) fn overtaking(&mut self, mut overtaking: Overtaking) {
        let silence = now_ns() >= overtaking.heard_until_ns && !overtaking.silent;
        if silence {
            self.links.cut(&overtaking.out);
            overtaking.silent = true;
        }

        let has_trimmed = self.trim_away(&mut overtaking);
        if has_trimmed || now_ns() >= overtaking.until_ns {
            let last_index = overtaking.last_index;
            let trimmed = overtaking.trimmed.values().sum::<u64>();
            self.world.event(format!(
                "overtaken ends: the new leader's log ended at {last_index:?} and {trimmed} records are trimmed; the \
                 old leader's last entries are trimmed: {has_trimmed}"
            ));
            self.links.restore(&directed(overtaking.out.clone(), Way::In));
            if overtaking.silent {
                self.links.restore(&overtaking.out);
            }
            return;
        }
        self.after_ms(POLL_EVERY_MS, Action::Overtaking(overtaking));
    }

    /// Asks the new leader to trim its log. Returns whether it has trimmed all entries for which the first leader may
    /// wait.
    fn trim_away(&self, overtaking: &mut Overtaking) -> bool {
        let Some((leader, agent)) = self.world.leader().filter(|(leader, _)| *leader != overtaking.number) else {
            return false;
        };
        let node = agent.node();
        let asked = self.nodes[leader as usize - 1].machine.id;
        let last_index = *overtaking.last_index.get_or_insert_with(|| {
            // A trim removes whole segments, so new records must fill the segment with these entries, and the next one.
            let bytes = self.plan.config.segment_bytes_max as usize;
            drop(seedlog_runtime::spawn(local::produce_there(self.world.clone(), leader, asked, bytes)));
            node.monitor().status().last_index.unwrap_or(0)
        });
        let seen = node.monitor().observe();
        if seen.purged.is_some_and(|purged| purged.index >= last_index) {
            self.world.fired("overtaken_and_trimmed");
            return true;
        }

        for place in self.world.living() {
            let trimmed = overtaking.trimmed.entry(place).or_default();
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
