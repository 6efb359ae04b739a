//! The records that a mirror must copy before it may finish successfully.

use super::MirrorError;
use super::failures::Failures;
use super::pair::Pair;
use seedlog_api::v1::Topic;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};

/// The source topics as the mirror first saw them, by id.
pub(super) struct FirstEnds(BTreeMap<u32, Goal>);

struct Goal {
    first: Topic,
    /// For each partition of `first`, the offset that its copy must reach.
    ends: Vec<AtomicU64>,
    /// The copy had reached the `ends` at the last check.
    is_copied: bool,
}

fn end(topic: Option<&Topic>, partition: u32) -> u64 {
    topic.and_then(|topic| topic.partitions.get(partition as usize)).map_or(0, |it| it.next_offset)
}

impl FirstEnds {
    pub fn of(topics: impl IntoIterator<Item = Topic>) -> FirstEnds {
        let goals = topics.into_iter().map(|first| {
            let ends = first.partitions.iter().map(|partition| partition.next_offset.into()).collect();
            (first.id, Goal { first, ends, is_copied: false })
        });
        FirstEnds(goals.collect())
    }

    /// The offset that the copy of the partition must reach.
    pub fn end(&self, topic_id: u32, partition: u32) -> u64 {
        self.find(topic_id, partition).map_or(0, |end| end.load(Ordering::Relaxed))
    }

    /// Notes that a compacted partition ended at `end_offset` when it was read. The copy must get that far: any record
    /// before this offset may have replaced one that the read lacks.
    pub fn extend(&self, topic_id: u32, partition: u32, end_offset: u64) {
        if let Some(end) = self.find(topic_id, partition) {
            end.fetch_max(end_offset, Ordering::Relaxed);
        }
    }

    fn find(&self, topic_id: u32, partition: u32) -> Option<&AtomicU64> {
        self.0.get(&topic_id)?.ends.get(partition as usize)
    }

    /// Checks that each topic is copied, or can still be copied. Adds those that the source has deleted to `failures`.
    ///
    /// # Errors
    /// If a partition of the source has become shorter.
    pub fn update(&mut self, pairs: &[Pair], failures: &Failures) -> Result<(), MirrorError> {
        let pairs: BTreeMap<u32, &Pair> = pairs.iter().map(|pair| (pair.source.id, pair)).collect();
        for (id, Goal { first, ends, is_copied }) in &mut self.0 {
            let topic = first.name.clone();
            let pair = match pairs.get(id).filter(|pair| pair.source.name == topic) {
                Some(pair) => pair,
                None if *is_copied => continue,
                None => {
                    failures.add(&first.name, MirrorError::Unfinished { topic });
                    continue;
                }
            };

            *is_copied = true;
            for (partition, before) in (0..).zip(ends.iter_mut().map(|end| *end.get_mut())) {
                let now = end(Some(&pair.source), partition);
                if now < before {
                    return Err(MirrorError::SourceWentBack { topic, partition, before, now });
                }
                *is_copied &= before <= end(pair.copy.as_ref(), partition);
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedlog_api::v1::Partition;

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
            let pair = |source| Pair::new("a", source, copied.map(|end| topic(1, end)));
            let first = [pair(topic(7, 5))];
            let mut ends = FirstEnds::of([topic(7, 5)]);
            let failures = Failures::default();
            ends.update(&first, &failures).unwrap();
            let updated = ends.update(later.map(pair).as_slice(), &failures);
            let updated = failures.topics().pop_first().map_or(updated, |(_, error)| Err(error));
            assert!(format!("{updated:?}").contains(wanted), "{wanted}: {updated:?}");
        }
    }
}
