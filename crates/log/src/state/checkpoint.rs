//! A checkpoint: the value of the fold after an entry. A `.state` file contains one, and it is also the Raft snapshot.

use crate::segment::format::NUMBER_MAX;
use crate::state::codec;
use crate::state::command::Command;
use crate::state::entry::{BadPayload, Entry, EntryId, Kind};
use crate::state::extents::Extents;
use crate::state::level::FeatureLevel;
use crate::state::partition::PartitionId;
use crate::state::state_machine::{Outcome, State, Step};
use bytes::Bytes;

/// The value of the fold, and the membership, after the entry `last`. `last` is `None` before the first entry.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Checkpoint {
    pub last: Option<EntryId>,
    /// Payload of the last [`Kind::Membership`] entry; empty if there was none. This crate does not interpret it.
    pub membership: Bytes,
    pub membership_id: Option<EntryId>,
    pub state: State,
}

impl Checkpoint {
    /// Applies the next entry.
    ///
    /// # Errors
    /// As [`State::apply`]. The checkpoint is unchanged then.
    pub fn apply(&mut self, entry: &Entry) -> Result<Outcome, BadPayload> {
        Ok(self.apply_step(entry, self.state.decide(entry)?))
    }

    /// Applies a step that [`State::decide`] computed from this state and `entry`.
    pub fn apply_step(&mut self, entry: &Entry, step: Step) -> Outcome {
        self.last = Some(entry.id);
        if entry.kind == Kind::Membership {
            // The payload may be a part of a whole store in memory.
            self.membership = Bytes::copy_from_slice(&entry.payload);
            self.membership_id = Some(entry.id);
        }
        self.state.apply_step(entry, step)
    }

    /// The partitions that lack records if the log begins after `start`, each with the offset from which it has all. The
    /// purge that made `start` the beginning relied on later entries, so a log that lost these lacks records.
    pub fn lacking(&self, start: &Checkpoint) -> Vec<(PartitionId, u64)> {
        let topics = &self.state.topics;
        let lacking = topics.partitions().filter_map(|partition| {
            let in_place = start.state.topics.partition(partition.id).map(|before| before.next_offset);
            let spans = topics.extents_of(partition.id).into_iter().flat_map(Extents::spans);
            let relocated = spans.filter(|(it, ..)| it.index < start.next_index()).map(|(_, offsets, _)| offsets.end);
            Some((partition.id, relocated.chain(in_place.filter(|end| *end > topics.first_in_place(partition))).max()?))
        });
        lacking.collect()
    }

    /// The next entry, which trims the [`Checkpoint::lacking`] records. A new cluster begins with it, so that it offers no
    /// record that is in none of its files.
    pub fn trim_of_lacking(&self, start: &Checkpoint) -> Option<Entry> {
        let trims = self.lacking(start);
        let last = self.last.filter(|_| !trims.is_empty())?;
        let (id, payload) = (EntryId { index: last.index + 1, ..last }, Command::Trim(trims).encode().into());
        Some(Entry { id, kind: Kind::Command, time_ms: self.state.time_ms, payload })
    }

    /// Index of the next entry to apply.
    pub fn next_index(&self) -> u64 {
        self.last.map_or(0, |last| last.index + 1)
    }

    /// ```text
    /// | version u8 | feature level u32, little endian | in postcard's encoding: last, membership id, membership, state |
    /// ```
    /// Each feature level has these fields, and perhaps more at the end. Any version can read the level, to say that it
    /// is too old.
    pub fn encode(&self) -> Bytes {
        let fields = codec::encode(&(self.last, self.membership_id, &self.membership[..], &self.state));
        [&[VERSION][..], &self.state.level.0.to_le_bytes(), &fields].concat().into()
    }

    /// The feature level of an encoded checkpoint. This version may be too old for the other fields.
    pub fn level(bytes: &[u8]) -> Option<FeatureLevel> {
        Some(FeatureLevel(u32::from_le_bytes(*bytes.strip_prefix(&[VERSION])?.first_chunk()?)))
    }

    /// # Errors
    /// If the bytes are not a valid checkpoint.
    pub fn decode(bytes: &[u8]) -> Result<Checkpoint, BadPayload> {
        let bad = || BadPayload { what: "checkpoint", length: bytes.len() };
        let level = Checkpoint::level(bytes).filter(|level| *level <= FeatureLevel::SUPPORTED).ok_or_else(bad)?;
        let (last, membership_id, membership, state): (_, _, Vec<u8>, _) =
            codec::decode(&bytes[5..]).ok_or_else(bad)?;
        let checkpoint = Checkpoint { last, membership: membership.into(), membership_id, state };
        (checkpoint.state.level == level && checkpoint.is_consistent()).then_some(checkpoint).ok_or_else(bad)
    }

    /// After any other checkpoint, an entry could overflow a number or miss its partition.
    fn is_consistent(&self) -> bool {
        let State { topics, ages, appended_records, .. } = &self.state;
        let numbers = [self.last.map_or(0, |last| last.index), *appended_records, topics.kept_records()];
        numbers.into_iter().all(|number| number <= NUMBER_MAX) && topics.is_consistent() && ages.is_consistent()
    }
}

const VERSION: u8 = 8;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Append, ConfigKey, Relocation, TopicChange};
    use seedlog_records::{Batch, ProducerSequence};

    fn entries() -> impl Iterator<Item = Entry> {
        let settings = TopicChange { partitions: Some(2), ..TopicChange::default() }.with(ConfigKey::RetentionBytes, 7);
        let batch = Batch::from_iter(["a", "b"]).with_producer(Some(ProducerSequence { id: 9, epoch: 1, sequence: 0 }));
        let payloads = [
            (Kind::Membership, Bytes::from("abc")),
            (Kind::Command, Command::DeleteTopic { topic: 1 }.encode()),
            (Kind::Command, Command::CreateTopic { name: "t".into(), settings }.encode()),
            (Kind::Command, Command::RegisterProducer { id: 9 }.encode()),
            (Kind::Records, Append { partition: 2, conditions: Default::default(), batch }.encode()),
            (Kind::Command, Relocation { partition: 2, to: 2, ..Relocation::default() }.payload(&[])),
            (Kind::Command, Command::Trim(vec![(0, 1), (2, 1)]).encode()),
            (Kind::Command, Command::CountTime { term: 1, ms: 8 }.encode()),
        ];
        let entry = |(index, (kind, payload)): (u64, (Kind, Bytes))| Entry {
            id: EntryId { term: 1, index },
            kind,
            time_ms: 5,
            payload: payload.into(),
        };
        (0..).zip(payloads).map(entry)
    }

    fn after_entries(mut checkpoint: Checkpoint) -> Checkpoint {
        entries().for_each(|entry| drop(checkpoint.apply(&entry).unwrap()));
        checkpoint
    }

    #[test]
    fn a_checkpoint_with_a_changed_byte_is_refused_or_takes_further_entries() {
        let bytes = after_entries(Checkpoint::default()).encode();
        for (at, byte) in (0..bytes.len()).flat_map(|at| [0, 1, 2, 3, 127, 255].map(|byte| (at, byte))) {
            let mut changed = bytes.to_vec();
            changed[at] = byte;
            assert!(Checkpoint::decode(&changed).map_or(true, |it| after_entries(it).is_consistent()), "{at} {byte}");
        }
        let last = Some(EntryId { term: 1, index: u64::MAX });
        assert!(Checkpoint::decode(&Checkpoint { last, ..Checkpoint::default() }.encode()).is_err());
    }

    #[test]
    fn a_checkpoint_round_trips_and_no_prefix_of_it_does() {
        let full = after_entries(Checkpoint::default());
        let mut of_a_level = full.clone();
        of_a_level.state.level = FeatureLevel(FeatureLevel::SUPPORTED.0 + 1);
        assert_eq!(Checkpoint::level(&of_a_level.encode()), Some(of_a_level.state.level));
        assert!(Checkpoint::decode(&of_a_level.encode()).is_err());
        for checkpoint in [Checkpoint::default(), full] {
            let bytes = checkpoint.encode();
            assert_eq!(Checkpoint::decode(&bytes), Ok(checkpoint));
            assert!((0..bytes.len()).all(|end| Checkpoint::decode(&bytes[..end]).is_err()));
        }
    }
}
