//! What became of the records of a `seedlog produce`: counted, and told to the user.

use super::lines::TooLong;
use super::send::Place;
use crate::failure::{FAILED, Failure, INTERRUPTED, UNKNOWN_OUTCOME};
use crate::output::{self, Output};
use indicatif::ProgressBar;
use seedlog_client::{ApiError, Delivered, Error, Outcome};
use serde::Serialize;
use std::io;

/// The records of the input, counted by their outcome.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize)]
pub struct Summary {
    /// In the log, on the disks of a majority. `first_offset` and `last_offset` are those of the records that this run
    /// sent.
    pub acked: u64,
    pub first_offset: Option<u64>,
    pub last_offset: Option<u64>,
    /// Acknowledged records that an earlier run with the same producer id had already appended.
    pub repeated: u64,
    /// Refused: certainly not in the log.
    pub not_written: u64,
    /// Sent but not answered: maybe in the log.
    pub unknown: u64,
    /// The size of all these records in the input.
    #[serde(skip)]
    pub input_bytes: u64,
    /// The line of the last of them. Lines before it may have been skipped.
    #[serde(skip)]
    pub last_line: u64,
}

impl Summary {
    pub fn count_unknown(&mut self, place: Place) {
        self.unknown += 1;
        self.passed(place);
    }

    fn passed(&mut self, Place { line, bytes }: Place) {
        self.input_bytes += bytes;
        self.last_line = line;
    }

    /// Counts a record. Returns the error if the record was not acknowledged.
    pub fn count(
        &mut self,
        settled: Result<Option<Delivered>, Error>,
        place: Place,
        progress: &ProgressBar,
    ) -> Option<Error> {
        self.passed(place);
        let error = match settled.map_err(without_retries) {
            Ok(delivered) => {
                self.acked += 1;
                self.repeated += u64::from(delivered.is_none_or(|delivered| delivered.repeated));
                if let Some(Delivered { offset, .. }) = delivered {
                    self.first_offset.get_or_insert(offset);
                    self.last_offset = Some(offset);
                }
                progress.inc(place.bytes);
                return None;
            }
            Err(error) => error,
        };
        match error.outcome() {
            Outcome::NotWritten => self.not_written += 1,
            Outcome::Unknown => self.unknown += 1,
        }
        Some(error)
    }

    pub fn print(&self, format: Output) -> Result<(), Failure> {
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
        let text = format!("{} acknowledged{offsets}{repeated}\n", output::counted(self.acked, "record"));
        output::change(format, self, &text).map(drop)
    }
}

/// A sequence that is too old was used by an earlier run. This run has written nothing then, even after several tries.
/// The same is true if the log has forgotten the producer.
fn without_retries(error: Error) -> Error {
    match error {
        Error::Unsettled { last, .. } if is_of_an_earlier_run(&last) => *last,
        error => error,
    }
}

fn is_of_an_earlier_run(error: &Error) -> bool {
    matches!(error, Error::Server(ApiError::SequenceTooOld { .. } | ApiError::ProducerForgotten { .. }))
}

/// Why the command stopped before the whole input was in the log.
#[derive(Debug, thiserror::Error)]
pub enum Why {
    #[error("{0}")]
    Answer(Error),
    #[error("interrupted")]
    Interrupted,
    #[error("cannot read the input: {0}")]
    Input(io::Error),
    #[error("{0}")]
    Line(TooLong),
    #[error("{0}")]
    Record(super::record::BadRecord),
    #[error("the input has more than {max} bytes, which is too much for one record")]
    TooLarge { max: usize },
}

/// What to do about a line that is too long.
fn go_on(line: u64) -> String {
    format!("go on with line {} (`tail -n +{}`), or skip such lines with --continue-on-error", line + 1, line + 1)
}

/// The failure of a command that stopped early. `sent_all`: every line was sent.
pub fn failure(why: &Why, summary: &Summary, sent_all: bool) -> Failure {
    let Summary { acked, not_written, unknown, .. } = summary;
    let exit_code = match why {
        _ if *unknown > 0 => UNKNOWN_OUTCOME,
        Why::Interrupted => INTERRUPTED,
        _ => FAILED,
    };
    let refused = match why {
        Why::Answer(error) if is_of_an_earlier_run(error) => "refused, maybe written by an earlier run:",
        _ => "refused, not in the log:",
    };
    let why = match why {
        // The server names the record's place in the batch, but the user knows lines.
        Why::Answer(Error::Server(ApiError::RecordTooLarge { bytes, max, .. })) => {
            let line = acked + 1;
            format!("line {line} has {bytes} bytes, the limit is {max}; {}", go_on(line))
        }
        Why::Answer(Error::Server(error @ (ApiError::SequenceTooOld { .. } | ApiError::SequenceGap { .. }))) => {
            format!("{error}: continue with --sequence and the line that belongs to it")
        }
        Why::Answer(Error::Server(error @ ApiError::ProducerForgotten { log_end, .. })) => format!(
            "{error}. If the log cannot have these records, for example because the producer id is new, begin anew with \
             --known-end {log_end}"
        ),
        Why::Line(too_long) => format!("{too_long}; {}", go_on(too_long.number)),
        why => why.to_string(),
    };
    let mut message = format!(
        "{why}\n  acknowledged, in the log:                  {acked}\n  {refused:43}{not_written}\n  sent and not \
         answered, maybe in the log:   {unknown}"
    );
    if !sent_all {
        let first = summary.last_line + 1;
        message += &format!("\n  not sent: line {first} and all lines after it");
    }
    Failure::with_exit_code(exit_code, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_line_that_was_not_sent_is_right_after_a_skipped_line() {
        let mut summary = Summary::default();
        // Line 2 was skipped.
        for line in [1, 3] {
            summary.count(Ok(None), Place { line, bytes: 5 }, &ProgressBar::hidden());
        }
        let message = failure(&Why::Interrupted, &summary, false).to_string();
        assert!(message.contains("not sent: line 4 and all lines after it"), "{message}");
    }
}
