//! The offsets that a mirror with [`ends_at_end`](super::MirrorOptions::ends_at_end) must reach before it finishes.
//! These are the ends of the source partitions when the mirror started, extended where compaction requires it. A
//! continuous mirror has no goals.

use crate::MirrorError;
use crate::failures::RoundFailures;
use crate::pair::TopicPair;
use crate::source::SourceTopic;
use seedlog_api::v1::Partition;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};

/// The goal of each source topic, by topic id.
pub(crate) struct CopyGoals(BTreeMap<u128, TopicGoal>);

struct TopicGoal {
    /// The source topic when the mirror started.
    initial: SourceTopic,
    /// For each partition of `initial`, the offset that its copy must reach.
    ends: Vec<AtomicU64>,
    /// For each partition, the end of the copy when `ends` was last extended for the gaps in that copy.
    examined_ends: Vec<AtomicU64>,
    /// The copy had reached the `ends` at the last check.
    is_copied: bool,
}

fn next_offset_of(partitions: &[Partition], partition: u32) -> u64 {
    partitions.get(partition as usize).map_or(0, |it| it.next_offset)
}

fn copy_end_of(pair: &TopicPair, partition: u32) -> u64 {
    pair.copy.as_ref().map_or(0, |copy| next_offset_of(&copy.partitions, partition))
}

impl CopyGoals {
    pub fn of(topics: impl IntoIterator<Item = SourceTopic>) -> CopyGoals {
        let goals = topics.into_iter().map(|initial| {
            let ends = initial.partitions.iter().map(|partition| partition.next_offset.into()).collect();
            let examined_ends = initial.partitions.iter().map(|_| 0.into()).collect();
            (initial.id, TopicGoal { initial, ends, examined_ends, is_copied: false })
        });
        CopyGoals(goals.collect())
    }

    /// The topic needs no copying, because it has been released.
    pub fn remove(&mut self, topic: &str) {
        self.0.retain(|_, goal| goal.initial.name != topic);
    }

    /// The offset that the copy of the partition must reach.
    pub fn end(&self, topic_id: u128, partition: u32) -> u64 {
        self.goal(topic_id, partition).map_or(0, |end| end.load(Ordering::Relaxed))
    }

    /// Raises the goal of a compacted partition to `end_offset`, its end at the time of a read. The read may lack
    /// records that compaction has removed, and the newer records with their keys can be anywhere before this offset.
    pub fn extend(&self, topic_id: u128, partition: u32, end_offset: u64) {
        if let Some(end) = self.goal(topic_id, partition) {
            end.fetch_max(end_offset, Ordering::Relaxed);
        }
    }

    fn goal(&self, topic_id: u128, partition: u32) -> Option<&AtomicU64> {
        self.0.get(&topic_id)?.ends.get(partition as usize)
    }

    /// This mirror has written the copy up to `end_offset`, so its own reads have extended the goal.
    pub fn note_written(&self, topic_id: u128, partition: u32, end_offset: u64) {
        if let Some(end) = self.0.get(&topic_id).and_then(|goal| goal.examined_ends.get(partition as usize)) {
            end.store(end_offset, Ordering::Relaxed);
        }
    }

    /// Extends the goals of a compacted topic where another mirror has written a part of the copy that they need. That
    /// part may have gaps, like a read.
    fn extend_after_other_mirrors(&self, pair: &TopicPair) {
        let Some(goal) = self.0.get(&pair.source.id).filter(|_| pair.source.is_compacted) else { return };
        for (partition, examined_end) in (0..).zip(&goal.examined_ends) {
            let copy_end = copy_end_of(pair, partition);
            let examined_end = examined_end.swap(copy_end, Ordering::Relaxed);
            if examined_end < copy_end.min(self.end(pair.source.id, partition)) {
                self.extend(pair.source.id, partition, next_offset_of(&pair.source.partitions, partition));
            }
        }
    }

    /// Checks that each topic is copied, or can still be copied. Adds those that the source has deleted, or whose
    /// ends are unknown, to `failures`.
    ///
    /// # Errors
    /// If a partition of the source has become shorter.
    pub fn update(&mut self, pairs: &[TopicPair], failures: &RoundFailures) -> Result<(), MirrorError> {
        for pair in pairs {
            self.extend_after_other_mirrors(pair);
        }

        let pairs: BTreeMap<u128, &TopicPair> = pairs.iter().map(|pair| (pair.source.id, pair)).collect();
        for (id, TopicGoal { initial, ends, is_copied, .. }) in &mut self.0 {
            let topic = initial.name.clone();
            let pair = match pairs.get(id).filter(|pair| pair.source.name == topic) {
                Some(pair) => pair,
                None if *is_copied => continue,
                None => {
                    failures.add(&initial.name, MirrorError::Unfinished { topic });
                    continue;
                }
            };

            if let Err(error) = initial.check_available().and(pair.source.check_available()) {
                failures.add(&topic, error);
                continue;
            }

            *is_copied = true;
            for (partition, before) in (0..).zip(ends.iter_mut().map(|end| *end.get_mut())) {
                let now = next_offset_of(&pair.source.partitions, partition);
                if now < before {
                    return Err(MirrorError::SourceWentBack { topic, partition, before, now });
                }
                *is_copied &= before <= copy_end_of(pair, partition);
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::seedlog_source::source_topic;
    use seedlog_api::v1::Topic;

    #[test]
    fn the_goal_of_a_compacted_partition_grows_when_another_mirror_has_written_the_copy() {
        let topic = |next_offset| Topic {
            cleanup_policy: "compact".to_owned(),
            partitions: vec![Partition { next_offset, ..Partition::default() }],
            ..Topic::default()
        };
        for (written_end, expected_goal) in [(5, 5), (2, 9)] {
            let mut goals = CopyGoals::of([source_topic(topic(5))]);
            goals.note_written(0, 0, written_end);
            goals
                .update(&[TopicPair::new("a", source_topic(topic(9)), Some(topic(6)), "")], &RoundFailures::default())
                .unwrap();
            assert_eq!(goals.end(0, 0), expected_goal);
        }
    }

    #[test]
    fn a_topic_whose_end_was_unknown_at_the_start_has_failed() {
        let cause = MirrorError::SourceUnavailable { what: "no leader".to_owned() }.into();
        let error = Some(MirrorError::TopicUnavailable { topic: String::new(), cause });
        let mut goals = CopyGoals::of([SourceTopic { error: error.clone(), ..SourceTopic::default() }]);
        let failures = RoundFailures::default();
        goals.update(&[TopicPair::new("a", SourceTopic::default(), None, "")], &failures).unwrap();
        assert_eq!(failures.topics().remove(""), error);
    }

    #[test]
    fn the_source_must_keep_the_records_that_the_copy_lacks() {
        let topic = |id, next_offset| Topic {
            id,
            partitions: vec![Partition { next_offset, ..Partition::default() }],
            ..Topic::default()
        };
        // The end of the copy in the first round, and the source in the second round.
        for (copied, later, wanted) in [
            (None, Some(topic(7, 9)), "Ok"),
            (Some(5), None, "Ok"),
            (Some(4), None, "Unfinished"),
            (None, None, "Unfinished"),
            (None, Some(topic(8, 5)), "Unfinished"),
            (None, Some(topic(7, 4)), "SourceWentBack"),
        ] {
            let pair = |source| TopicPair::new("a", source_topic(source), copied.map(|end| topic(1, end)), "");
            let initial = [pair(topic(7, 5))];
            let mut ends = CopyGoals::of([source_topic(topic(7, 5))]);
            let failures = RoundFailures::default();
            ends.update(&initial, &failures).unwrap();
            let updated = ends.update(later.map(pair).as_slice(), &failures);
            let updated = failures.topics().pop_first().map_or(updated, |(_, error)| Err(error));
            assert!(format!("{updated:?}").contains(wanted), "{wanted}: {updated:?}");
        }
    }
}
