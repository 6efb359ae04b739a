//! Consumer groups: a generation gives each partition one owner. Neither a delivery nor a committed offset passes a
//! record that the group has not processed.

use crate::histories::TopicPartition;
use seedlog_client::kafka::consumer::{self, Assignment};
use seedlog_state::groups::Generation;
use std::collections::{BTreeMap, BTreeSet};

#[derive(Default)]
pub struct ProcessedOffsets {
    /// For the groups of `Consumer`s: all records before this offset were processed or trimmed.
    processed: BTreeMap<(&'static str, TopicPartition), u64>,
}

impl ProcessedOffsets {
    /// The offset after the processed records.
    pub fn processed_end(&self, group: &'static str, place: TopicPartition) -> u64 {
        self.processed.get(&(group, place)).copied().unwrap_or(0)
    }

    pub fn mark_processed(&mut self, group: &'static str, place: TopicPartition, end: u64) {
        self.processed.insert((group, place), end.max(self.processed_end(group, place)));
    }

    /// Checks that the group skips no record by delivering or committing `offset`. The records before `first_offset`
    /// have been trimmed.
    pub fn check_position(
        &self,
        group: &'static str,
        place: TopicPartition,
        offset: u64,
        first_offset: u64,
    ) -> Result<(), String> {
        let end = self.processed_end(group, place).max(first_offset);
        if offset > end {
            return Err(format!("group {group} has not processed offset {end} of {place}, and is already at {offset}"));
        }
        Ok(())
    }
}

/// # Errors
/// Names a partition that is assigned twice.
pub fn check_owners(group: &str, generation: &Generation) -> Result<(), String> {
    let mut owned = BTreeSet::new();
    let assignments = generation.members.iter().filter_map(|it| consumer::decode::<Assignment>(&it.assignment));
    for topic in assignments.flat_map(|assignment| assignment.topics) {
        if let Some(twice) = topic.partitions.iter().find(|it| !owned.insert((topic.name.clone(), **it))) {
            let number = generation.number;
            return Err(format!(
                "in generation {number} of group {group}, partition {twice} of {} has two owners",
                topic.name
            ));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedlog_client::kafka::messages::ByTopic;
    use seedlog_state::groups::GroupMember;

    #[test]
    fn canary_two_owners() {
        let member = |partition| {
            let topics = vec![ByTopic { name: "t".to_owned(), partitions: vec![partition] }];
            GroupMember {
                assignment: Assignment { topics, ..Default::default() }.to_bytes().into(),
                ..Default::default()
            }
        };
        let check = |owned: [i32; 2]| {
            check_owners("g", &Generation { members: owned.map(member).into(), ..Default::default() })
        };
        assert!(check([0, 1]).is_ok());
        assert!(check([1, 1]).is_err());
    }

    #[test]
    fn canary_an_offset_past_the_processed_and_the_trimmed_records() {
        let mut groups = ProcessedOffsets::default();
        groups.mark_processed("g", TopicPartition::DEFAULT, 5);
        let reached = [(5, 0), (6, 0), (7, 7), (8, 7)]
            .map(|(at, first)| groups.check_position("g", TopicPartition::DEFAULT, at, first));
        assert_eq!(reached.map(|it| it.is_ok()), [true, false, true, false]);
    }
}
