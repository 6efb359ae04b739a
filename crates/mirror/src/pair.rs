//! A topic of the source and its copy, and whether the mirror may continue this copy. This module does no I/O.

use crate::error::MirrorError;
use crate::seedlog_source::source_topic;
use crate::source::{SourceKind, SourceTopic};
use seedlog_api::ApiError;
use seedlog_api::v1::{Fencing, Partition, Topic};
use seedlog_client::Error;
use std::ops::Range;
use std::sync::OnceLock;

/// In a `mirror_of`, this character begins the suffix that marks a topic as *closing*: a cutover has taken it from all
/// other mirrors.
pub(crate) const CLOSING_MARK: char = '#';

/// How far the copy of one partition is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartitionStatus {
    pub topic: String,
    pub partition: u32,
    /// The offsets that the source has, up to its oldest open transaction.
    pub source: Range<u64>,
    /// The number of later offsets at the source. They can be copied when that transaction has ended.
    pub held_back: u64,
    /// The offsets that the destination has. Their end is the position of the mirror.
    pub destination: Range<u64>,
}

impl PartitionStatus {
    /// The offsets that the source deleted before they were copied.
    pub fn trimmed(&self) -> Option<Range<u64>> {
        Some(self.destination.end..self.source.start).filter(|trimmed| !trimmed.is_empty())
    }

    /// The number of offsets that are still to be copied.
    pub fn lag(&self) -> u64 {
        self.source.end.saturating_sub(self.destination.end.max(self.source.start)) + self.held_back
    }
}

/// The description of a source topic, and that of the topic with the same name at the destination, if it exists.
#[derive(Debug)]
pub(crate) struct TopicPair {
    pub source: SourceTopic,
    pub copy: Option<Topic>,
    /// `CLUSTER_ID/TOPIC_ID` of the source.
    pub origin: String,
    /// What the copy has in `mirror_of` while this mirror owns it: the origin, with a suffix in a cutover.
    pub mirror_of: String,
    copy_as_source: OnceLock<SourceTopic>,
}

impl TopicPair {
    pub fn new(source_id: &str, source: SourceTopic, copy: Option<Topic>, closing_suffix: &str) -> TopicPair {
        let origin = format!("{source_id}/{}", source.id);
        TopicPair {
            mirror_of: format!("{origin}{closing_suffix}"),
            origin,
            source,
            copy,
            copy_as_source: OnceLock::new(),
        }
    }

    pub fn set_copy(&mut self, copy: Topic) {
        self.copy = Some(copy);
        self.copy_as_source.take();
    }

    /// The copy, which must exist, in the form that readers take.
    pub fn copy_as_source(&self) -> &SourceTopic {
        self.copy_as_source.get_or_init(|| source_topic(self.existing_copy().clone()))
    }

    pub fn partitions(&self) -> impl Iterator<Item = PartitionStatus> {
        let offsets = |partition: &Partition| partition.first_offset..partition.next_offset;
        self.source.partitions.iter().enumerate().map(move |(number, source)| PartitionStatus {
            topic: self.source.name.clone(),
            partition: number as u32,
            source: source.first_offset..source.stable_end(),
            held_back: source.next_offset.saturating_sub(source.stable_end()),
            destination: self.copy.as_ref().and_then(|copy| copy.partitions.get(number)).map_or(0..0, offsets),
        })
    }

    /// The source's clean end when the copy of the partition began.
    pub fn source_clean_end(&self, partition: u32) -> u64 {
        let copy = self.copy.as_ref().and_then(|copy| copy.partitions.get(partition as usize));
        copy.map_or(0, |copy| copy.source_clean_end)
    }

    /// Whether a copy that ends at `position` may have missed a deletion, given that the source has expired tombstones
    /// up to `tombstones_end`. Tombstones before [`TopicPair::source_clean_end`] do not matter, because the values that
    /// they delete were removed before the copy began.
    pub fn has_missed_deletions(&self, partition: u32, position: u64, tombstones_end: u64) -> bool {
        tombstones_end > position.max(self.source_clean_end(partition))
    }

    /// The copy, if it does not name this source yet.
    pub fn foreign_copy(&self) -> Option<&Topic> {
        self.copy.as_ref().filter(|copy| origin_of(&copy.mirror_of) != self.origin)
    }

    /// Whether the copy names the source's cluster, perhaps with an earlier topic of this name.
    pub fn is_copied_from_this_cluster(&self) -> bool {
        self.copy.as_ref().is_some_and(|copy| cluster_of(&copy.mirror_of) == cluster_of(&self.mirror_of))
    }

    /// The copy, which must exist.
    pub fn existing_copy(&self) -> &Topic {
        self.copy.as_ref().expect("the copy exists")
    }

    /// Whether no mirror has begun the copy yet.
    pub fn is_new_copy(&self) -> bool {
        self.copy.as_ref().is_none_or(|copy| copy.mirror_of.is_empty() && !was_written(&copy.partitions))
    }

    /// Whether the copy has been taken from its mirror and made writable. Its claim number shows this even if it has no
    /// records.
    pub fn is_released(&self) -> bool {
        self.copy.as_ref().is_some_and(|copy| copy.mirror_of.is_empty() && copy.mirror_claim > 0)
    }

    /// Whether a cutover has taken the copy of this source.
    pub fn is_closing(&self) -> bool {
        self.copy.as_ref().is_some_and(|copy| copy.mirror_of != self.origin) && self.foreign_copy().is_none()
    }

    /// Whether this is the topic `default`, never written at the source and not mirrored yet. Every cluster has this
    /// topic, so the mirror leaves an unused one alone.
    pub fn is_unused_default(&self) -> bool {
        let is_mirrored = self.copy.as_ref().is_some_and(|copy| !copy.mirror_of.is_empty());
        self.source.name == seedlog_client::DEFAULT_TOPIC && !was_written(&self.source.partitions) && !is_mirrored
    }

    /// Checks the mirror's fencing token as the state machine does, so that a mirror with nothing to write exits, too.
    pub fn check_fence(&self, given: Option<u64>) -> Result<(), MirrorError> {
        let Fencing { token: current, required } = self.copy.as_ref().and_then(|it| it.fencing).unwrap_or_default();
        let is_fenced = match given {
            Some(token) => token < current,
            None => required,
        };
        if is_fenced {
            let error = Error::Server(ApiError::Fenced { given, current });
            return Err(MirrorError::Fenced { topic: self.source.name.clone(), error });
        }
        Ok(())
    }

    /// Checks that the mirror may continue this copy, as far as the topics' descriptions show; `compare.rs` checks the
    /// records. `claimed` is the id of the copy that this run has claimed earlier, if any.
    pub fn check(
        &self,
        source_kind: SourceKind,
        destination_id: &str,
        claimed: Option<u32>,
    ) -> Result<(), MirrorError> {
        if let Some(error) = &self.source.error {
            return Err(error.clone());
        }
        let topic = self.source.name.clone();
        let Some(copy) = &self.copy else { return Ok(()) };
        if origin_of(&self.source.mirror_of) == format!("{destination_id}/{}", copy.id) {
            return Err(MirrorError::MirroredBack { topic });
        }
        self.check_owner(copy, claimed)?;

        // The copy of a Kafka topic is about to follow its new cleanup policy.
        if copy.is_compacted() && !self.source.is_compacted && source_kind == SourceKind::Seedlog {
            return Err(MirrorError::OnlyCopyCompacted { topic });
        }

        let at_source = self.source.partitions.len();
        let at_destination = copy.partitions.len();
        if at_destination > at_source {
            return Err(MirrorError::MorePartitions { topic, at_source, at_destination });
        }
        match self.partitions().find(|it| it.destination.end > it.source.end) {
            Some(PartitionStatus { partition, source, destination, .. }) => Err(MirrorError::SourceIsShorter {
                topic,
                partition,
                position: destination.end,
                source_end: source.end,
            }),
            None => self.check_deletions(),
        }
    }

    /// Checks that the `mirror_of` of `copy` names this mirror, or an owner from which it may take the copy.
    fn check_owner(&self, copy: &Topic, claimed: Option<u32>) -> Result<(), MirrorError> {
        let topic = self.source.name.clone();
        // A run claims a copy only once. If it has another owner by now, that one keeps it.
        let was_claimed = claimed == Some(copy.id);
        let is_cutover = self.mirror_of != self.origin;
        match &*copy.mirror_of {
            same if same == self.mirror_of => {}
            "" if was_written(&copy.partitions) => return Err(MirrorError::Writable { topic }),
            // A cutover takes over from a mirror, and from an earlier cutover that may have crashed.
            other if origin_of(other) == self.origin && is_cutover && !was_claimed => {}
            other if origin_of(other) == self.origin => return Err(MirrorError::Closing { topic }),
            other if cluster_of(other) == cluster_of(&self.mirror_of) => {
                return Err(MirrorError::TopicReplaced { topic, mirror_of: other.to_owned() });
            }
            other if was_claimed => return Err(MirrorError::OtherSource { topic, mirror_of: other.to_owned() }),
            // A restored source has another cluster id. The last records decide whether the copy continues.
            _ => {}
        }
        Ok(())
    }

    fn check_deletions(&self) -> Result<(), MirrorError> {
        for (status, &Partition { tombstones_end, .. }) in self.partitions().zip(&self.source.partitions) {
            let keeps_records = !status.destination.is_empty() && status.trimmed().is_none();
            let PartitionStatus { topic, partition, destination, .. } = status;
            let position = destination.end;
            if keeps_records && self.has_missed_deletions(partition, position, tombstones_end) {
                return Err(MirrorError::MissedDeletions { topic, partition, position, tombstones_end });
            }
        }
        Ok(())
    }
}

/// A `mirror_of` without the suffix of a cutover.
pub(crate) fn origin_of(mirror_of: &str) -> &str {
    mirror_of.split_once(CLOSING_MARK).map_or(mirror_of, |(origin, _)| origin)
}

/// The suffix of a cutover in a `mirror_of`, or an empty text.
pub(crate) fn closing_suffix_of(mirror_of: &str) -> &str {
    &mirror_of[origin_of(mirror_of).len()..]
}

/// The cluster id in a `mirror_of`.
pub(crate) fn cluster_of(mirror_of: &str) -> &str {
    mirror_of.split_once('/').map_or(mirror_of, |(cluster_id, _)| cluster_id)
}

pub(crate) fn was_written(partitions: &[Partition]) -> bool {
    partitions.iter().any(|partition| partition.next_offset > 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn topic(mirror_of: &str, ends: &[u64]) -> Topic {
        let partitions = ends.iter().map(|&next_offset| Partition { next_offset, ..Partition::default() }).collect();
        Topic { name: "t".into(), id: 7, partitions, mirror_of: mirror_of.into(), ..Topic::default() }
    }

    fn check(source: Topic, copy: Topic, closing_suffix: &str, claimed: Option<u32>) -> Result<(), MirrorError> {
        TopicPair::new("a", source_topic(source), Some(copy), closing_suffix).check(SourceKind::Seedlog, "b", claimed)
    }

    #[test]
    fn a_copy_continues_only_if_it_can_be_a_prefix_of_the_source() {
        for (copy, claimed, wanted) in [
            (topic("a/7", &[5]), Some(7), "Ok"),
            (topic("", &[0]), None, "Ok"),
            (topic("c/7", &[5, 5]), None, "Ok"),
            (topic("a/7#1f", &[5]), None, "Closing"),
            (topic("", &[0, 1]), None, "Writable"),
            (topic("a/6", &[0]), None, "TopicReplaced"),
            (topic("c/7", &[5]), Some(7), "OtherSource"),
            (topic("a/7", &[0, 0, 0]), None, "MorePartitions"),
            (topic("c/7", &[5, 6]), None, "SourceIsShorter"),
        ] {
            let checked = check(topic("", &[5, 5]), copy, "", claimed);
            assert!(format!("{checked:?}").contains(wanted), "{wanted}: {checked:?}");
        }
    }

    #[test]
    fn a_cutover_takes_a_copy_from_its_mirror_or_another_cutover_only_once() {
        for mirror_of in ["a/7", "a/7#1f"] {
            let check = |claimed| check(topic("", &[5]), topic(mirror_of, &[5]), "#2e", claimed);
            assert_eq!(check(None), Ok(()));
            assert_eq!(check(Some(7)), Err(MirrorError::Closing { topic: "t".into() }));
        }
    }

    #[test]
    fn an_expired_tombstone_matters_only_if_the_copy_lacks_it_and_may_have_its_value() {
        for (position, source_clean_end, has_missed) in [(4, 4, true), (5, 0, false), (4, 5, false), (0, 0, false)] {
            let mut source = topic("", &[9]);
            source.partitions[0].tombstones_end = 5;
            let mut copy = topic("a/7", &[position]);
            copy.partitions[0].source_clean_end = source_clean_end;

            let checked = check(source, copy, "", None);
            assert_eq!(checked.is_err(), has_missed, "{position}, {source_clean_end}: {checked:?}");
        }
    }

    #[test]
    fn only_records_trimmed_before_they_were_copied_count_as_trimmed() {
        let at = |source| PartitionStatus { topic: "t".into(), partition: 0, source, held_back: 0, destination: 0..3 };
        let found = [0..9, 3..9, 5..9].map(at).map(|it| (it.trimmed(), it.lag()));
        assert_eq!(found, [(None, 6), (None, 6), (Some(3..5), 4)]);
    }
}
