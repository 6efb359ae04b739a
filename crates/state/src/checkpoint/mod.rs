//! A checkpoint: the state after an entry. A `.state` file contains one, and it is also the Raft snapshot.

mod lazy;
pub(crate) mod pieces;
pub(crate) mod sections;

pub use lazy::LazyCheckpoint;
pub use pieces::{BadPiece, CheckpointPieces, ReceivedPieces};

use crate::access::Effect;
use crate::cleaner::{ErasureChange, Extents};
use crate::entry::{BadPayload, Entry, EntryId, EntryKind};
use crate::groups::Groups;
use crate::groups::queue::SettingsTable;
use crate::producers::Producers;
use crate::tier::{Tier, TierChange, TierSection};
use crate::topics::{NUMBER_MAX, PartitionId, Topics};
use crate::transactions::Transactions;
use crate::{Command, EntryDecision, FeatureLevel, Outcome, State};
use bytes::Bytes;
use sections::SectionTag;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// The state, and the membership, after the entry `last`. `last` is `None` before the first entry.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Checkpoint {
    pub last: Option<EntryId>,
    /// Payload of the last [`EntryKind::Membership`] entry; empty if there was none. This crate does not interpret it.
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
        let decision = self.state.decide(entry)?;
        Ok(self.apply_decision(entry, decision))
    }

    /// Applies the decision that [`State::decide`] computed from this state and `entry`.
    pub fn apply_decision(&mut self, entry: &Entry, decision: EntryDecision) -> Outcome {
        self.last = Some(entry.id);
        if entry.kind == EntryKind::Membership {
            // Copy the payload, because it may be a slice that keeps a whole store file in memory.
            self.membership = Bytes::copy_from_slice(&entry.payload);
            self.membership_id = Some(entry.id);
        }
        self.state.apply_decision(entry, decision)
    }

    /// Finds the partitions whose records are not all present in a log that begins after `start`. Returns each with the
    /// offset from which it is complete.
    ///
    /// This happens when the end of a log is cut off: the purge up to `start` relied on trims and relocations that may
    /// have been in the lost part.
    pub fn missing_records(&self, start: &Checkpoint) -> Vec<(PartitionId, u64)> {
        let topics = &self.state.topics;
        let mut lacking = Vec::new();
        for partition in topics.partitions() {
            let purged_end = start.state.topics.partition(partition.id).map(|before| before.next_offset);
            let in_place_end = purged_end.filter(|end| *end > topics.first_unrelocated_offset(partition));

            let spans = topics.extents_of(partition.id).into_iter().flat_map(Extents::spans);
            let purged_spans = spans.filter(|span| span.extent.index() < start.next_index());
            let relocated_end = purged_spans.map(|span| span.offsets.end).max();

            if let Some(end) = in_place_end.max(relocated_end) {
                lacking.push((partition.id, end));
            }
        }
        lacking
    }

    /// Builds the entry that trims the [`Checkpoint::missing_records`], if there are any. A restored or recovered
    /// cluster appends it at the start, so that it does not advertise records that it cannot read.
    pub fn trim_missing_records_entry(&self, start: &Checkpoint) -> Option<Entry> {
        let trims = self.missing_records(start);
        if trims.is_empty() {
            return None;
        }
        let topics = &self.state.topics;
        if trims.iter().filter_map(|(id, _)| topics.partition(*id)).any(|it| topics.has_tiered_records(it)) {
            return self.next_entry(&Command::Tier(TierChange::GiveUp(trims)));
        }
        self.next_entry(&Command::Trim(trims))
    }

    /// Builds the entry that aborts all transactions and forgets all transactional ids, if there are any.
    ///
    /// A restored or recovered cluster appends it first, because its log may end in the middle of a transaction, and a
    /// surviving client could commit the incomplete part. It must precede [`Checkpoint::trim_missing_records_entry`],
    /// because a trim stops at an open transaction.
    pub fn reset_transactions_entry(&self) -> Option<Entry> {
        if self.state.transactions.is_empty() {
            return None;
        }
        self.next_entry(&Command::ResetTransactions)
    }

    /// Builds the entry that schedules another erasure, if a log that begins after `start` has entries that the cluster
    /// had already erased. A restored cluster appends it.
    pub fn erase_again_entry(&self, start: &Checkpoint) -> Option<Entry> {
        if start.next_index() >= self.state.erasures.erased_end {
            return None;
        }
        self.next_entry(&Command::Erasure(ErasureChange::NoteRestore))
    }

    fn next_entry(&self, command: &Command) -> Option<Entry> {
        let last = self.last?;
        let id = EntryId { index: last.index + 1, ..last };
        Some(Entry { id, kind: EntryKind::Command, time_ms: self.state.time_ms, payload: command.encode().into() })
    }

    /// Index of the next entry to apply.
    pub fn next_index(&self) -> u64 {
        self.last.map_or(0, |last| last.index + 1)
    }

    /// ```text
    /// | version u8 | feature level u32, little endian |
    /// | sections: head, ages, topics, producers, groups, history, transactions, access | from level 6 on: creators, quotas |
    /// | from level 7 on: erasures, tier, queue settings | from level 8 on: denials |
    /// ```
    /// `sections.rs` describes the format of a section. The level has a fixed position, so that an older version can
    /// read it and report that it needs an upgrade.
    pub fn encode(&self) -> Bytes {
        let state = &self.state;
        let head = HeadSection {
            last: self.last,
            membership_id: self.membership_id,
            membership: self.membership.to_vec(),
            time_ms: state.time_ms,
            appended_records: state.appended_records,
            appended_end: state.appended_end,
            deleted_end: state.deleted_end,
            relocated_end: state.relocated_end,
            relocated_bytes: state.relocated_bytes,
        };

        let mut out = [&[VERSION][..], &state.level.0.to_le_bytes()].concat();
        sections::put(&mut out, SectionTag::Head, &head);
        sections::put(&mut out, SectionTag::Ages, &state.ages);
        sections::put(&mut out, SectionTag::Topics, &state.topics);
        sections::put(&mut out, SectionTag::Producers, &state.producers);
        sections::put(&mut out, SectionTag::Groups, &state.groups);
        sections::put(&mut out, SectionTag::History, &state.history);
        sections::put(&mut out, SectionTag::Transactions, &state.transactions);
        sections::put(&mut out, SectionTag::Access, &state.access);
        if state.level >= FeatureLevel::V0_2 {
            sections::put(&mut out, SectionTag::Creators, &state.creators_section());
            sections::put(&mut out, SectionTag::Quotas, &state.quotas);
        }
        if state.level >= FeatureLevel::V0_3 {
            sections::put(&mut out, SectionTag::Erasures, &state.erasures);
            let tier = TierSection { tier: Tier::clone(&state.tier), partitions: state.topics.tiered_rows() };
            sections::put(&mut out, SectionTag::Tier, &tier);
            sections::put(&mut out, SectionTag::QueueSettings, &state.queue_settings);
        }
        if state.level >= FeatureLevel::V0_4 {
            sections::put(&mut out, SectionTag::Denials, state.access.bindings(Effect::Deny));
        }
        out.into()
    }

    /// Reads the feature level of an encoded checkpoint, even if this version cannot decode the rest.
    pub fn level(bytes: &[u8]) -> Option<FeatureLevel> {
        Some(FeatureLevel(u32::from_le_bytes(*bytes.strip_prefix(&[VERSION])?.first_chunk()?)))
    }

    /// # Errors
    /// If the bytes are not a valid checkpoint. A missing or unknown section is an error.
    pub fn decode(bytes: &[u8]) -> Result<Checkpoint, BadPayload> {
        let bad = || BadPayload { what: "checkpoint", length: bytes.len() };
        let level = Checkpoint::level(bytes).filter(|level| *level <= FeatureLevel::SUPPORTED).ok_or_else(bad)?;
        Checkpoint::from_sections(level, &bytes[PREFIX_BYTES..]).filter(Checkpoint::is_consistent).ok_or_else(bad)
    }

    fn from_sections(level: FeatureLevel, mut rest: &[u8]) -> Option<Checkpoint> {
        let head: HeadSection = sections::take(&mut rest, SectionTag::Head)?;
        let mut state = State {
            level,
            time_ms: head.time_ms,
            appended_records: head.appended_records,
            appended_end: head.appended_end,
            deleted_end: head.deleted_end,
            relocated_end: head.relocated_end,
            relocated_bytes: head.relocated_bytes,
            ages: sections::take(&mut rest, SectionTag::Ages)?,
            topics: sections::take::<Topics>(&mut rest, SectionTag::Topics)?.with_derived().into(),
            producers: sections::take::<Producers>(&mut rest, SectionTag::Producers)?.with_derived().into(),
            groups: sections::take::<Groups>(&mut rest, SectionTag::Groups)?.with_derived()?.into(),
            history: sections::take(&mut rest, SectionTag::History)?,
            transactions: sections::take::<Transactions>(&mut rest, SectionTag::Transactions)?.with_derived()?.into(),
            access: sections::take(&mut rest, SectionTag::Access)?,
            ownership: Default::default(),
            quotas: Default::default(),
            erasures: Default::default(),
            tier: Default::default(),
            queue_settings: Default::default(),
        };
        let mut creators = None;
        if level >= FeatureLevel::V0_2 {
            creators = Some(sections::take(&mut rest, SectionTag::Creators)?);
            state.quotas = sections::take(&mut rest, SectionTag::Quotas)?;
        }
        if level >= FeatureLevel::V0_3 {
            state.erasures = sections::take(&mut rest, SectionTag::Erasures)?;
            let TierSection { tier, partitions } = sections::take(&mut rest, SectionTag::Tier)?;
            state.tier = tier.into();
            state.topics = Arc::unwrap_or_clone(state.topics).with_tiered_rows(partitions)?.into();
            state.queue_settings =
                sections::take::<SettingsTable>(&mut rest, SectionTag::QueueSettings)?.with_derived().into();
        }
        if level >= FeatureLevel::V0_4 {
            let denials = sections::take(&mut rest, SectionTag::Denials)?;
            state.access = Arc::unwrap_or_clone(state.access).with_denials(denials).into();
        }
        let state = state.with_ownership(creators)?;
        let HeadSection { last, membership, membership_id, .. } = head;
        rest.is_empty().then(|| Checkpoint { last, membership: membership.into(), membership_id, state })
    }

    /// Like [`Checkpoint::decode`], but ignores the section checksums. Only for fuzzing.
    #[doc(hidden)]
    pub fn decode_unchecked(bytes: &[u8]) -> Result<Checkpoint, BadPayload> {
        let mut bytes = bytes.to_vec();
        sections::correct_checksums(bytes.get_mut(PREFIX_BYTES..).unwrap_or_default());
        Checkpoint::decode(&bytes)
    }

    /// Validates a decoded checkpoint. Applying entries to an inconsistent one could overflow a number or look up a
    /// partition that does not exist.
    fn is_consistent(&self) -> bool {
        let State { topics, ages, appended_records, .. } = &self.state;
        let numbers = [self.last.map_or(0, |last| last.index), *appended_records, topics.kept_records()];
        numbers.into_iter().all(|number| number <= NUMBER_MAX) && topics.is_consistent() && ages.is_consistent()
    }
}

const VERSION: u8 = 12;
/// The version and the feature level.
const PREFIX_BYTES: usize = 5;

/// The section with the small fields of [`Checkpoint`] and [`State`].
#[derive(Serialize, Deserialize)]
#[serde(rename = "Head")]
pub(super) struct HeadSection {
    last: Option<EntryId>,
    membership_id: Option<EntryId>,
    membership: Vec<u8>,
    time_ms: u64,
    appended_records: u64,
    appended_end: u64,
    deleted_end: u64,
    relocated_end: u64,
    relocated_bytes: u64,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cleaner::Relocation;
    use crate::entry::Append;
    use crate::settings::{ConfigKey, TopicChange};
    use seedlog_records::{Batch, ProducerSequence};

    fn entries() -> impl Iterator<Item = Entry> {
        let settings = TopicChange { partitions: Some(2), ..TopicChange::default() }.with(ConfigKey::RetentionBytes, 7);
        let batch = Batch::from_iter(["a", "b"]).with_producer(Some(ProducerSequence { id: 9, epoch: 1, sequence: 0 }));
        let payloads = [
            (EntryKind::Membership, Bytes::from("abc")),
            (EntryKind::Command, Command::DeleteTopic { topic: 1 }.encode()),
            (EntryKind::Command, Command::CreateTopic { name: "t".into(), settings }.encode()),
            (EntryKind::Command, Command::RegisterProducer { id: 9 }.encode()),
            (EntryKind::Records, Append { partition: 2, conditions: Default::default(), gap: 0, batch }.encode()),
            (EntryKind::Command, Relocation { partition: 2, to: 2, ..Relocation::default() }.payload(&[])),
            (EntryKind::Command, Command::Trim(vec![(0, 1), (2, 1)]).encode()),
            (EntryKind::Command, Command::CountTime { term: 1, ms: 8 }.encode()),
        ];
        let entry = |(index, (kind, payload)): (u64, (EntryKind, Bytes))| Entry {
            id: EntryId { term: 1, index },
            kind,
            time_ms: 5,
            payload: payload.into(),
        };
        (0..).zip(payloads).map(entry)
    }

    fn after_entries(mut checkpoint: Checkpoint) -> Checkpoint {
        for entry in entries() {
            drop(checkpoint.apply(&entry).unwrap());
        }
        checkpoint
    }

    #[test]
    fn a_checkpoint_with_a_changed_byte_is_refused_or_takes_further_entries() {
        let bytes = after_entries(Checkpoint::default()).encode();
        for (at, byte) in (0..bytes.len()).flat_map(|at| [0, 1, 2, 3, 127, 255].map(|byte| (at, byte))) {
            let mut changed = bytes.to_vec();
            changed[at] = byte;
            assert!(at < PREFIX_BYTES || changed == bytes || Checkpoint::decode(&changed).is_err(), "{at} {byte}");
            assert!(
                Checkpoint::decode_unchecked(&changed).map_or(true, |it| after_entries(it).is_consistent()),
                "{at} {byte}"
            );
        }
        let last = Some(EntryId { term: 1, index: u64::MAX });
        assert!(Checkpoint::decode(&Checkpoint { last, ..Checkpoint::default() }.encode()).is_err());
    }

    #[test]
    fn a_lazy_checkpoint_decodes_only_its_outline_and_keeps_the_rest() {
        let full = after_entries(Checkpoint::default());
        let lazy = LazyCheckpoint::from_verified(full.encode()).unwrap();
        assert_eq!((lazy.outline().last, &lazy.outline().membership), (full.last, &full.membership));
        assert_eq!(lazy.outline().state.topics, full.state.topics);
        assert!(!lazy.outline().state.producers.contains(9) && full.state.producers.contains(9));
        assert_eq!(lazy.encode(), full.encode());
        assert_eq!(lazy.decode(), full);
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
            let unknown_section = [99, 0, 0, 0, 0, 0, 0, 0, 0, 0];
            assert!(Checkpoint::decode(&[&bytes[..], &unknown_section].concat()).is_err());
        }
    }
}
