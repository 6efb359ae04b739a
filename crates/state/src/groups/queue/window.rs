//! [`Window`]: the state of the records after a share group's start offset in one partition.

use std::ops::Range;

pub const WINDOW_RECORDS_MAX: usize = 4000;
/// The windows of one group together cover this many offsets, but each at least [`WINDOW_RECORDS_MIN`].
const GROUP_RECORDS_MAX: usize = 64_000;
const WINDOW_RECORDS_MIN: usize = 32;

const COUNT_MASK: u8 = 0x3f;
const REJECTED: u8 = 0x40;
const LETTER_DUE: u8 = 0x80;
const FINISHED: u8 = 0xff;

/// A record only ever moves to a state with a larger byte, so it is harmless to repeat a change.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RecordState {
    Available {
        failures: u8,
    },
    /// The record is given up, and waits for its dead letter.
    LetterDue {
        deliveries: u8,
        is_rejected: bool,
    },
    Finished,
}

impl RecordState {
    pub(super) fn of(byte: u8) -> RecordState {
        match byte {
            FINISHED => RecordState::Finished,
            LETTER_DUE.. => RecordState::LetterDue { deliveries: byte & COUNT_MASK, is_rejected: byte & REJECTED != 0 },
            _ => RecordState::Available { failures: byte & COUNT_MASK },
        }
    }

    fn byte(self) -> u8 {
        let count = |count: u8| count.min(COUNT_MASK - 1);
        match self {
            RecordState::Available { failures } => count(failures),
            RecordState::LetterDue { deliveries, is_rejected } => {
                LETTER_DUE | if is_rejected { REJECTED } else { 0 } | count(deliveries)
            }
            RecordState::Finished => FINISHED,
        }
    }

    pub fn is_letter_due(self) -> bool {
        matches!(self, RecordState::LetterDue { .. })
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Window {
    /// The first unfinished offset.
    pub start: u64,
    /// One for each offset from the start on. Later records have never failed.
    pub(super) bytes: Vec<u8>,
}

impl Window {
    pub(super) fn new(start: u64, bytes: Vec<u8>) -> Window {
        Window { start, bytes }
    }

    /// How many offsets a window may cover in a group with this many partitions.
    pub fn length_max(partitions: usize) -> usize {
        (GROUP_RECORDS_MAX / partitions.max(1)).clamp(WINDOW_RECORDS_MIN, WINDOW_RECORDS_MAX)
    }

    pub fn state(&self, offset: u64) -> RecordState {
        let Some(at) = offset.checked_sub(self.start) else { return RecordState::Finished };
        RecordState::of(self.bytes.get(at as usize).copied().unwrap_or(0))
    }

    /// The offsets up to the last one that has been settled, with their states.
    pub fn states(&self) -> impl Iterator<Item = (u64, RecordState)> {
        (self.start..).zip(self.bytes.iter().copied().map(RecordState::of))
    }

    /// The number of unfinished offsets before `end`.
    pub fn lag(&self, end: u64) -> u64 {
        let finished = self.bytes.iter().filter(|byte| **byte == FINISHED).count();
        end.saturating_sub(self.start + finished as u64)
    }

    /// Moves the records forward to `state`, as far as the largest window reaches. Returns how many have changed, apart
    /// from those that were given up already.
    pub(super) fn raise(&mut self, offsets: Range<u64>, state: RecordState) -> u64 {
        let position = |offset: u64| offset.saturating_sub(self.start).min(WINDOW_RECORDS_MAX as u64) as usize;
        let positions = position(offsets.start)..position(offsets.end);
        if positions.is_empty() {
            return 0;
        }
        self.bytes.resize(self.bytes.len().max(positions.end), 0);

        let mut changed = 0;
        for byte in &mut self.bytes[positions] {
            changed += u64::from(*byte < state.byte().min(LETTER_DUE));
            *byte = state.byte().max(*byte);
        }
        changed
    }

    /// Moves the start past the finished records, and past those before `end` that need no letter. Returns how many of
    /// the latter were unfinished.
    pub(super) fn advance(&mut self, end: u64) -> u64 {
        let is_passed = |(offset, state): &(u64, RecordState)| {
            *state == RecordState::Finished || (*offset < end && !state.is_letter_due())
        };
        let count = self.states().take_while(is_passed).count();
        let mut unfinished = self.bytes.drain(..count).filter(|byte| *byte != FINISHED).count() as u64;
        self.start += count as u64;
        if self.bytes.is_empty() {
            unfinished += end.saturating_sub(self.start);
            self.start = self.start.max(end);
        }
        unfinished
    }
}
