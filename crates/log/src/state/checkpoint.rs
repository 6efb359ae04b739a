//! A checkpoint: the value of the fold after an entry. A `.state` file contains one, and it is also the Raft snapshot.

use crate::segment::format::NUMBER_MAX;
use crate::state::ages::Ages;
use crate::state::command::{Fence, Retention};
use crate::state::entry::{BadPayload, Entry, EntryId, Kind};
use crate::state::level::FeatureLevel;
use crate::state::producers::Producers;
use crate::state::state_machine::{Outcome, State, Step};
use bytes::{Buf, BufMut, Bytes, BytesMut};
use std::sync::Arc;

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
        let step = self.state.decide(entry)?;
        let outcome = step.outcome;
        self.apply_step(entry, step);
        Ok(outcome)
    }

    /// Applies a step that [`State::decide`] computed from this state and `entry`.
    pub(crate) fn apply_step(&mut self, entry: &Entry, step: Step) {
        self.state.apply_step(step);
        self.last = Some(entry.id);
        if entry.kind == Kind::Membership {
            // The payload may be a part of a whole store in memory.
            self.membership = Bytes::copy_from_slice(&entry.payload);
            self.membership_id = Some(entry.id);
        }
    }

    /// Index of the next entry to apply.
    pub fn next_index(&self) -> u64 {
        self.last.map_or(0, |last| last.index + 1)
    }

    /// ```text
    /// | version u8 | feature level u32 | last: flag u8, term u64, index u64 | membership id: the same |
    /// | next offset u64 | first offset u64 | time u64 |
    /// | fencing token u64 | token required u8 | retention bytes u64 | retention age u64 |
    /// | producers | ages | membership length u32 | membership |
    /// ```
    /// Each feature level has these fields, and perhaps more at the end. Any version can read the level, to say that it
    /// is too old.
    pub fn encode(&self) -> Bytes {
        let State { next_offset, first_offset, time_ms, level, fence, retention, ages, producers } = &self.state;
        let mut out = BytesMut::with_capacity(128 + self.membership.len());
        out.put_u8(VERSION);
        out.put_u32_le(level.0);
        for id in [self.last, self.membership_id] {
            out.put_u8(u8::from(id.is_some()));
            out.put_u64_le(id.unwrap_or_default().term);
            out.put_u64_le(id.unwrap_or_default().index);
        }
        out.put_u64_le(*next_offset);
        out.put_u64_le(*first_offset);
        out.put_u64_le(*time_ms);
        out.put_u64_le(fence.token);
        out.put_u8(fence.required.into());
        out.put_u64_le(retention.bytes_max);
        out.put_u64_le(retention.age_ms_max);
        producers.encode(&mut out);
        ages.encode(&mut out);
        out.put_u32_le(self.membership.len() as u32);
        out.put_slice(&self.membership);
        out.freeze()
    }

    /// The feature level of an encoded checkpoint. This version may be too old for the other fields.
    pub fn level(bytes: &[u8]) -> Option<FeatureLevel> {
        Some(FeatureLevel(u32::from_le_bytes(*bytes.strip_prefix(&[VERSION])?.first_chunk()?)))
    }

    /// # Errors
    /// If the bytes are not a valid checkpoint.
    pub fn decode(bytes: &[u8]) -> Result<Checkpoint, BadPayload> {
        let bad = || BadPayload { what: "checkpoint", length: bytes.len() };
        let mut rest = bytes;
        let level = Checkpoint::level(bytes).filter(|level| *level <= FeatureLevel::SUPPORTED).ok_or_else(bad)?;
        rest.advance(5);
        if rest.len() < FIXED_BYTES {
            return Err(bad());
        }
        let mut id = || match (rest.get_u8(), rest.get_u64_le(), rest.get_u64_le()) {
            (0, 0, 0) => Ok(None),
            (1, term, index) => Ok(Some(EntryId { term, index })),
            _ => Err(bad()),
        };
        let (last, membership_id) = (id()?, id()?);
        let (next_offset, first_offset, time_ms) = (rest.get_u64_le(), rest.get_u64_le(), rest.get_u64_le());
        let (token, required) = (rest.get_u64_le(), rest.get_u8());
        if required > 1 {
            return Err(bad());
        }
        let fence = Fence { token, required: required == 1 };
        let retention = Retention { bytes_max: rest.get_u64_le(), age_ms_max: rest.get_u64_le() };
        let producers = Arc::new(Producers::decode(&mut rest).ok_or_else(bad)?);
        let ages = Ages::decode(&mut rest).ok_or_else(bad)?;
        let state = State { next_offset, first_offset, time_ms, level, fence, retention, ages, producers };
        let numbers = [last.map_or(0, |last| last.index), state.next_offset];
        let (first_offset, aged_offset) = (state.first_offset, state.ages.older_than(0));
        if first_offset.max(aged_offset) > state.next_offset || numbers.into_iter().any(|number| number > NUMBER_MAX) {
            return Err(bad());
        }
        if rest.try_get_u32_le().map_err(|_| bad())? as usize != rest.len() {
            return Err(bad());
        }
        Ok(Checkpoint { last, membership: Bytes::copy_from_slice(rest), membership_id, state })
    }
}

const VERSION: u8 = 4;
/// Length of the fields between the version and the producers.
const FIXED_BYTES: usize = 2 * 17 + 3 * 8 + 9 + 2 * 8;

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::batch::ProducerSequence;

    #[test]
    fn a_checkpoint_that_no_log_can_have_is_refused() {
        // After such a checkpoint, the next entry would overflow a number, or a trim would have an empty range.
        let with = |index, first_offset, next_offset| {
            let state = State { first_offset, next_offset, ..State::default() };
            let last = Some(EntryId { term: 1, index });
            Checkpoint::decode(&Checkpoint { last, state, ..Checkpoint::default() }.encode())
        };
        assert!(with(7, 2, 2).is_ok());
        assert!(with(7, 3, 2).is_err());
        assert!(with(7, 0, u64::MAX).is_err());
        assert!(with(u64::MAX, 2, 2).is_err());
    }

    #[test]
    fn a_checkpoint_round_trips_and_no_prefix_of_it_does() {
        let mut producers = Producers::default();
        for (id, sequence, first_offset, count) in [("p", 3, 1, 2), ("p", 5, 3, 1), ("q", 0, 0, 1)] {
            let producer = ProducerSequence { id: id.into(), sequence, known_end: Some(1), ..Default::default() };
            producers.note(&producer, first_offset, count);
        }
        let mut ages = Ages::default();
        ages.count(8, 4, 7);
        let full = Checkpoint {
            last: Some(EntryId { term: 1, index: 2 }),
            membership: Bytes::from_static(b"abc"),
            membership_id: Some(EntryId { term: 1, index: 0 }),
            state: State {
                next_offset: 4,
                first_offset: 3,
                time_ms: 9,
                level: FeatureLevel::FIRST,
                fence: Fence { token: 5, required: true },
                retention: Retention { bytes_max: 6, age_ms_max: 7 },
                ages,
                producers: Arc::new(producers),
            },
        };
        let mut without_ages = full.clone();
        without_ages.state.ages = Ages::default();
        let mut of_a_level = full.clone();
        of_a_level.state.level = FeatureLevel(FeatureLevel::SUPPORTED.0 + 1);
        assert_eq!(Checkpoint::level(&of_a_level.encode()), Some(of_a_level.state.level));
        assert!(Checkpoint::decode(&of_a_level.encode()).is_err());
        for checkpoint in [Checkpoint::default(), without_ages, full] {
            let bytes = checkpoint.encode();
            assert_eq!(Checkpoint::decode(&bytes), Ok(checkpoint));
            for end in 0..bytes.len() {
                assert!(Checkpoint::decode(&bytes[..end]).is_err());
            }
        }
    }
}
