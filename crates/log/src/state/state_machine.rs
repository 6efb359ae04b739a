//! The fold: computes the state of the log from its entries, in order. [`State::apply`] uses no clock, no I/O and no
//! randomness, so all replicas get the same state.

use crate::state::ages::Ages;
use crate::state::batch::{Append, Conditions, ProducerSequence};
use crate::state::command::{Command, Fence, Retention};
use crate::state::entry::{BadPayload, Entry, Kind};
use crate::state::level::FeatureLevel;
use crate::state::producers::{Producers, Verdict};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct State {
    /// Offset of the next record.
    pub next_offset: u64,
    /// The trim point: the log has given up all records before it.
    pub first_offset: u64,
    /// Append time of the last entry, in milliseconds since 1970.
    pub time_ms: u64,
    /// Which formats the nodes may write.
    pub level: FeatureLevel,
    pub fence: Fence,
    pub retention: Retention,
    pub ages: Ages,
    /// Copies of a state share the producers until one of them changes.
    pub producers: Arc<Producers>,
}

/// What the fold did with an entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    /// The entry is blank, a membership, or a void command.
    Nothing,
    Appended {
        first_offset: u64,
        count: u32,
    },
    /// The log already contains this batch of the producer. Nothing was appended.
    Repeated {
        first_offset: u64,
        count: u32,
    },
    /// A condition did not hold. Nothing was appended or changed.
    Refused(Refusal),
    Trimmed {
        first_offset: u64,
    },
    Fenced(Fence),
    RetentionSet(Retention),
    TimeCounted {
        ms: u64,
    },
    LevelRaised {
        level: FeatureLevel,
    },
}

/// The condition that did not hold, and the current value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Refusal {
    #[error("expected offset {expected}, the next offset is {next}")]
    ExpectedOffset { expected: u64, next: u64 },
    #[error("fencing token {}: the log has token {current}", given.map_or("(none)".into(), |given| given.to_string()))]
    Fenced { given: Option<u64>, current: u64 },
    #[error("sequence {sequence} is too old: sequence {expected} is next")]
    SequenceTooOld { sequence: u64, expected: u64 },
    #[error("sequence {sequence} leaves a gap: sequence {expected} is next")]
    SequenceGap { sequence: u64, expected: u64 },
    /// The fold does not remember the producer. It has forgotten producers with records before `forgotten_end`, and the
    /// batch may be one of theirs.
    #[error("the log may have forgotten this producer: known end {known_end}, forgotten up to {forgotten_end}")]
    ProducerForgotten { known_end: u64, forgotten_end: u64, log_end: u64 },
}

impl Outcome {
    /// Number of offsets that the entry takes.
    pub fn count(self) -> u32 {
        match self {
            Outcome::Appended { count, .. } => count,
            _ => 0,
        }
    }
}

/// The effect of an entry on a state, computed but not applied yet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Step {
    pub outcome: Outcome,
    /// Append time of the entry.
    pub time_ms: u64,
    appended_by: Option<ProducerSequence>,
}

impl State {
    /// The offset before which all records have reached the age limit. 0 if there is no limit.
    pub fn aged_offset(&self) -> u64 {
        match self.retention.age_ms_max {
            0 => 0,
            age_ms_max => self.ages.older_than(age_ms_max),
        }
    }

    /// Applies the next entry.
    ///
    /// # Errors
    /// If the payload does not decode. The state is unchanged then. Servers check a payload before they propose it, so
    /// this means damage, or an entry from a newer version.
    pub fn apply(&mut self, entry: &Entry) -> Result<Outcome, BadPayload> {
        let step = self.decide(entry)?;
        let outcome = step.outcome;
        self.apply_step(step);
        Ok(outcome)
    }

    /// Computes the effect of the entry without applying it.
    pub(crate) fn decide(&self, entry: &Entry) -> Result<Step, BadPayload> {
        let mut appended_by = None;
        let outcome = match entry.kind {
            Kind::Blank | Kind::Membership => Outcome::Nothing,
            Kind::Records => {
                let (conditions, count) = Append::inspect(&entry.payload)?;
                let outcome = self.decide_records(&conditions, count);
                appended_by = conditions.producer.filter(|_| matches!(outcome, Outcome::Appended { .. }));
                outcome
            }
            Kind::Command => match Command::decode(&entry.payload)? {
                // The trim point never decreases, and never exceeds the end of the log.
                Command::Trim { first_offset } => {
                    Outcome::Trimmed { first_offset: first_offset.clamp(self.first_offset, self.next_offset) }
                }
                Command::Fence(Fence { token, .. }) if token < self.fence.token => {
                    Outcome::Refused(Refusal::Fenced { given: Some(token), current: self.fence.token })
                }
                Command::Fence(fence) => Outcome::Fenced(fence),
                Command::SetRetention(retention) => Outcome::RetentionSet(retention),
                Command::CountTime { term, .. } if term != entry.id.term => Outcome::Nothing,
                Command::CountTime { ms, .. } => Outcome::TimeCounted { ms },
                Command::RaiseLevel { term, .. } if term != entry.id.term => Outcome::Nothing,
                Command::RaiseLevel { level, .. } => Outcome::LevelRaised { level: level.max(self.level) },
                #[cfg(feature = "next_version")]
                Command::Next => Outcome::Nothing,
            },
        };
        Ok(Step { outcome, time_ms: self.time_ms.max(entry.time_ms), appended_by })
    }

    /// Checks for a repeated batch first: a batch that was appended stays appended, whatever has changed since.
    fn decide_records(&self, conditions: &Conditions, count: u32) -> Outcome {
        let judge = |one| self.producers.judge(one, count, self.next_offset);
        let verdict = conditions.producer.as_ref().map_or(Verdict::New, judge);
        if let Verdict::Repeated { first_offset } = verdict {
            return Outcome::Repeated { first_offset, count };
        }
        let (given, current) = (conditions.fencing_token, self.fence.token);
        if given.map_or(self.fence.required, |token| token < current) {
            return Outcome::Refused(Refusal::Fenced { given, current });
        }
        if let Verdict::Refused(refusal) = verdict {
            return Outcome::Refused(refusal);
        }
        match conditions.expected_offset {
            Some(expected) if expected != self.next_offset => {
                Outcome::Refused(Refusal::ExpectedOffset { expected, next: self.next_offset })
            }
            _ => Outcome::Appended { first_offset: self.next_offset, count },
        }
    }

    /// Applies a step that [`State::decide`] computed from this state.
    pub(crate) fn apply_step(&mut self, step: Step) {
        self.time_ms = step.time_ms;
        match step.outcome {
            Outcome::Nothing | Outcome::Repeated { .. } | Outcome::Refused(_) => {}
            Outcome::Appended { first_offset, count } => {
                self.next_offset += u64::from(count);
                if let Some(producer) = step.appended_by {
                    Arc::make_mut(&mut self.producers).note(&producer, first_offset, count);
                }
            }
            Outcome::Trimmed { first_offset } => self.first_offset = first_offset,
            Outcome::LevelRaised { level } => self.level = level,
            Outcome::Fenced(fence) => self.fence = fence,
            Outcome::RetentionSet(retention) => self.retention = retention,
            Outcome::TimeCounted { ms } => self.ages.count(ms, self.next_offset, self.retention.age_ms_max),
        }
    }
}

#[cfg(test)]
mod tests;
