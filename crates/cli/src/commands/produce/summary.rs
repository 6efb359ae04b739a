//! Counts the outcomes of the records of `seedlog produce`, and reports them to the user.

use super::lines::LineTooLong;
use super::record::BadRecord;
use crate::failure::{AFTER_ROLLBACK, FAILED, Failure, INTERRUPTED, UNKNOWN_OUTCOME};
use crate::output::{self, Output};
use indicatif::ProgressBar;
use seedlog_client::{ApiError, Delivered, Error, Outcome};
use serde::Serialize;
use std::collections::BTreeSet;
use std::io;

/// The records of the input, counted by their outcome.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize)]
pub struct ProduceSummary {
    /// The number of acknowledged records.
    pub acked: u64,
    /// The first and last offset of the records that this run sent, if they all went to one partition.
    pub first_offset: Option<u64>,
    pub last_offset: Option<u64>,
    /// The partitions in which this run's records were acknowledged.
    pub partitions: BTreeSet<u32>,
    /// Acknowledged records that an earlier run with `--resume` had already appended.
    pub repeated: u64,
    /// The number of rejected records, which were certainly not written.
    pub not_written: u64,
    /// The number of records that got no response, and may or may not be in the log.
    pub unknown: u64,
    /// The size of all these records in the input.
    #[serde(skip)]
    pub input_bytes: u64,
    /// The line number of the last counted record. It exceeds the record count if lines were skipped.
    #[serde(skip)]
    pub last_line: u64,
    /// The first line that was sent and not acknowledged.
    #[serde(skip)]
    pub failed_line: Option<u64>,
    /// The number of invalid lines that `--continue-on-error` has skipped.
    #[serde(skip)]
    pub skipped: u64,
    /// Whether every line of the input was sent.
    #[serde(skip)]
    pub sent_all: bool,
    /// Whether the topic has more than one partition.
    #[serde(skip)]
    pub has_several_partitions: bool,
    /// Whether the command has `--resume`.
    #[serde(skip)]
    pub resumes: bool,
}

pub enum RecordOutcome {
    Delivered(Delivered),
    /// An earlier run with `--resume` appended the record, at an unknown offset.
    AlreadyInLog,
    Failed(Error),
}

impl ProduceSummary {
    pub fn count_unknown(&mut self, input_line: InputLine) {
        self.unknown += 1;
        self.advance_past(input_line);
    }

    fn advance_past(&mut self, InputLine { line, bytes }: InputLine) {
        self.input_bytes += bytes;
        self.last_line = line;
    }

    /// Counts a record. Returns the error if the record was not acknowledged.
    pub fn count(&mut self, outcome: RecordOutcome, input_line: InputLine, progress: &ProgressBar) -> Option<Error> {
        self.advance_past(input_line);
        match outcome {
            RecordOutcome::Delivered(Delivered { offset, partition, repeated, .. }) => {
                // Without --resume, duplicates come only from this run's own retries, which are not worth reporting.
                self.repeated += u64::from(repeated && self.resumes);
                self.partitions.insert(partition);
                self.last_offset = (self.partitions.len() == 1).then_some(offset);
                self.first_offset = self.last_offset.map(|last| self.first_offset.unwrap_or(last));
            }
            RecordOutcome::AlreadyInLog => self.repeated += 1,
            RecordOutcome::Failed(error) => {
                self.failed_line.get_or_insert(input_line.line);
                match error.outcome() {
                    Outcome::NotWritten => self.not_written += 1,
                    Outcome::Unknown => self.unknown += 1,
                }
                return Some(error);
            }
        }
        self.acked += 1;
        progress.inc(input_line.bytes);
        None
    }

    pub fn print(&self, format: Output) -> Result<(), Failure> {
        let partitions = match self.partitions.first() {
            Some(_) if self.partitions.len() > 1 => format!(", in {} partitions", self.partitions.len()),
            Some(only) if self.has_several_partitions => format!(", partition {only}"),
            _ => String::new(),
        };

        let offsets = match (self.first_offset, self.last_offset) {
            (Some(first), Some(last)) if first == last => format!(", offset {first}"),
            (Some(first), Some(last)) => format!(", offsets {first}..{}", last + 1),
            _ => String::new(),
        };

        let repeated = match self.repeated {
            0 => String::new(),
            1 => " (1 was already in the log)".to_owned(),
            repeated => format!(" ({repeated} were already in the log)"),
        };
        let text = format!("{} acknowledged{partitions}{offsets}{repeated}\n", output::counted(self.acked, "record"));
        output::change(format, self, &text).map(drop)
    }
}

/// Where a record was in the input.
#[derive(Debug, Clone, Copy)]
pub struct InputLine {
    pub line: u64,
    /// The length of the line, including its newline.
    pub bytes: u64,
}

/// Why the command stopped before the whole input was in the log.
#[derive(Debug, thiserror::Error)]
pub enum StopReason {
    #[error("{0}")]
    Response(Error),
    #[error("interrupted")]
    Interrupted,
    #[error("cannot read the input: {0}")]
    Input(io::Error),
    #[error(
        "the input is {0}, not lines of UTF-8; convert it first, as with `iconv -f UTF-16 -t UTF-8` or `gunzip -c`, or \
         send it as one record with --whole"
    )]
    Format(&'static str),
    #[error(
        "the lines of the input end with CR only; convert them with `tr '\\r' '\\n'`, or send one record with --whole"
    )]
    CarriageReturns,
    #[error("{0}")]
    Line(LineTooLong),
    #[error("{0}")]
    Record(BadRecord),
    #[error("line {number} names partition {partition}, but the last partition is {last}")]
    NoPartition { number: u64, partition: u32, last: u32 },
    #[error("the input has more than {max} bytes, which is too much for one record")]
    TooLarge { max: usize },
    #[error("line {number} has no newline, so it may be incomplete; --resume sends it once it has its newline")]
    NoNewline { number: u64 },
    /// The state of `--resume` cannot be saved.
    #[error("{0}")]
    State(Failure),
}

/// What to do about a line that is too long.
fn long_line_advice(line: u64, resumes: bool) -> String {
    if resumes {
        return "shorten or remove this line".to_owned();
    }
    format!("continue with line {} (`tail -n +{}`), or skip such lines with --continue-on-error", line + 1, line + 1)
}

/// Says why the command has stopped, and what the user can do about it.
fn explain(why: &StopReason, summary: &ProduceSummary) -> String {
    let &ProduceSummary { acked, resumes, failed_line, .. } = summary;
    let line = failed_line.unwrap_or(acked + 1);
    match why {
        // The node names the record's place in the batch, but the user knows lines.
        StopReason::Response(Error::Server(ApiError::RecordTooLarge { bytes, max, .. })) => {
            format!("line {line} has {bytes} bytes, the limit is {max}; {}", long_line_advice(line, resumes))
        }
        StopReason::Response(error) if error.is_other_history() => format!("{why}; {AFTER_ROLLBACK}"),
        StopReason::Response(Error::Server(ApiError::KeyRequired { .. })) => {
            format!("line {line} has no key, but the topic is compacted; use --key or --key-delimiter")
        }
        StopReason::Line(too_long) => format!("{too_long}; {}", long_line_advice(too_long.number, resumes)),
        StopReason::NoPartition { .. } if resumes && acked > 0 => {
            format!("{why}; correct this line, because --resume uses the partitions that the topic had at first")
        }
        StopReason::NoPartition { .. } => format!("{why}; add partitions to the topic, or use --repartition"),
        why => why.to_string(),
    }
}

/// Builds the error message and exit code after an early stop.
pub fn failure(why: &StopReason, summary: &ProduceSummary) -> Failure {
    let ProduceSummary { acked, not_written, unknown, resumes, .. } = summary;
    let exit_code = match why {
        _ if *unknown > 0 => UNKNOWN_OUTCOME,
        StopReason::Interrupted => INTERRUPTED,
        _ => FAILED,
    };

    let is_forgotten = matches!(why, StopReason::Response(Error::Server(ApiError::ProducerForgotten { .. })));
    let is_lost = matches!(why, StopReason::Response(error) if error.is_other_history());
    let written = if is_lost { "acknowledged, maybe lost since then:" } else { "acknowledged, in the log:" };
    let refused = if *resumes { "refused in this run:" } else { "refused, not in the log:" };
    let why = explain(why, summary);
    let mut message = format!(
        "{why}\n  {written:43}{acked}\n  {refused:43}{not_written}\n  sent with no response, maybe in the log:   \
         {unknown}"
    );
    if !summary.sent_all {
        let first = summary.last_line + 1;
        message += &format!("\n  not sent: line {first} and all lines after it");
    }
    if *resumes && !is_forgotten && !is_lost {
        message += "\n  run the same command again to append the missing lines";
    } else if let Some(line) = summary.failed_line.filter(|_| summary.has_several_partitions) {
        message += &format!("\n  line {line} is the first that failed; other partitions may have later lines");
    }
    Failure::with_exit_code(exit_code, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_line_that_was_not_sent_is_right_after_a_skipped_line() {
        let mut summary = ProduceSummary::default();
        // Line 2 was skipped.
        for line in [1, 3] {
            summary.count(RecordOutcome::AlreadyInLog, InputLine { line, bytes: 5 }, &ProgressBar::hidden());
        }
        let message = failure(&StopReason::Interrupted, &summary).to_string();
        assert!(message.contains("not sent: line 4 and all lines after it"), "{message}");
    }
}
