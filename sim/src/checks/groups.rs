//! Consumer groups: a generation has the same members on all nodes and at all times, and gives each partition one
//! owner. Neither a delivery nor a committed offset passes a record that the group has not processed.

use crate::histories::Place;
use seedlog_client::kafka::consumer::{self, Assignment};
use seedlog_log::Generation;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

#[derive(Default)]
pub struct Groups {
    /// By group and number: the most complete state that a node has applied.
    generations: BTreeMap<String, BTreeMap<u32, Arc<Generation>>>,
    /// For the groups of `Consumer`s: all records before this offset were processed or trimmed.
    processed: BTreeMap<(&'static str, Place), u64>,
}

impl Groups {
    /// A node has applied this generation.
    pub fn see(&mut self, group: &str, generation: &Arc<Generation>) -> Result<(), String> {
        let number = generation.number;
        if !self.generations.contains_key(group) {
            self.generations.insert(group.to_owned(), BTreeMap::new());
        }
        let all = self.generations.get_mut(group).expect("it was inserted");
        let known =
            all.entry(number).or_insert_with(|| Arc::new(Generation { is_assigned: false, ..(**generation).clone() }));
        if known.is_assigned && known == generation {
            return Ok(());
        }
        let with_assignments = known.is_assigned && generation.is_assigned;
        if members(known, with_assignments) != members(generation, with_assignments) {
            return Err(format!("generation {number} of {group} was {known:?}, and is {generation:?}"));
        }
        if generation.is_assigned {
            *known = generation.clone();
        }
        let mut owned = BTreeSet::new();
        let assignments = generation.members.iter().filter_map(|it| consumer::decode::<Assignment>(&it.assignment));
        for topic in assignments.flat_map(|assignment| assignment.topics) {
            if let Some(twice) = topic.partitions.iter().find(|it| !owned.insert((topic.name.clone(), **it))) {
                return Err(format!(
                    "in generation {number} of {group}, partition {twice} of {} has two owners",
                    topic.name
                ));
            }
        }
        Ok(())
    }

    /// Whether a node has applied the assignments of this generation.
    pub fn is_assigned(&self, group: &str, number: u32) -> bool {
        self.generations.get(group).and_then(|all| all.get(&number)).is_some_and(|it| it.is_assigned)
    }

    /// The offset after the processed records.
    pub fn processed(&self, group: &'static str, place: Place) -> u64 {
        self.processed.get(&(group, place)).copied().unwrap_or(0)
    }

    pub fn process(&mut self, group: &'static str, place: Place, end: u64) {
        self.processed.insert((group, place), end.max(self.processed(group, place)));
    }

    /// The group delivers or commits `offset`. No record before `first_offset` is left.
    pub fn reaches(&self, group: &'static str, place: Place, offset: u64, first_offset: u64) -> Result<(), String> {
        match self.processed(group, place).max(first_offset) {
            end if offset > end => {
                Err(format!("{group} is at offset {offset} of {place}, and has processed only {end}"))
            }
            _ => Ok(()),
        }
    }
}

/// A static member keeps its place with another id.
fn members(generation: &Generation, with_assignments: bool) -> BTreeMap<&str, Option<&[u8]>> {
    let members = generation.members.iter();
    members
        .map(|it| (it.instance_id.as_deref().unwrap_or(&it.id), with_assignments.then_some(&*it.assignment)))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedlog_client::kafka::messages::ByTopic;
    use seedlog_log::GroupMember;

    fn generation(number: u32, owners: &[(&str, i32)]) -> Arc<Generation> {
        let member = |(id, partition): &(&str, i32)| {
            let topics = vec![ByTopic { name: "t".to_owned(), partitions: vec![*partition] }];
            let assignment = Assignment { topics, ..Default::default() }.to_bytes().into();
            GroupMember { id: id.to_string(), assignment, ..Default::default() }
        };
        Arc::new(Generation {
            number,
            members: owners.iter().map(member).collect(),
            is_assigned: true,
            ..Default::default()
        })
    }

    #[test]
    fn canaries_other_members_other_partitions_and_two_owners() {
        for (number, owners, is_ok) in [
            (1, [("a", 0), ("b", 1)], true),
            (2, [("a", 1), ("c", 0)], true),
            (1, [("a", 0), ("c", 1)], false),
            (1, [("a", 1), ("b", 0)], false),
            (2, [("a", 1), ("b", 1)], false),
        ] {
            let mut groups = Groups::default();
            assert_eq!(groups.see("g", &generation(1, &[("a", 0), ("b", 1)])), Ok(()));
            assert_eq!(groups.see("g", &generation(number, &owners)).is_ok(), is_ok, "{number} {owners:?}");
        }
    }

    #[test]
    fn canary_an_offset_past_the_processed_and_the_trimmed_records() {
        let mut groups = Groups::default();
        groups.process("g", Place::DEFAULT, 5);
        let reached =
            [(5, 0), (6, 0), (7, 7), (8, 7)].map(|(at, first)| groups.reaches("g", Place::DEFAULT, at, first));
        assert_eq!(reached.map(|it| it.is_ok()), [true, false, true, false]);
    }
}
