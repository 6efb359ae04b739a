//! The sending half of `seedlog produce`: converts the input into records and hands them to the client library's
//! producer. Each record is then queued in [`PendingRecords`], from which the command reads the outcomes in input
//! order.

use super::ProduceArgs;
use super::destination::Destination;
use super::input::{InputReader, unsupported_format};
use super::lines::{LINE_BYTES_MAX, LineSplitter, LineTooLong};
use super::record::{ParsedLine, RecordTemplate};
use super::resume::{LineRoute, ResumeTracker};
use super::summary::{InputLine, RecordOutcome, StopReason};
use crate::printable;
use bytes::{Bytes, BytesMut};
use seedlog_api::v1::DescribeTopicResponse;
use seedlog_client::{ApiError, Compression, Delivery, Error, Producer};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::sync::mpsc;

/// A record that was sent, or that the log had already.
pub struct SentRecord {
    /// Resolves to the outcome. `None` if the record was not sent, because an earlier run appended it.
    delivery: Option<Delivery>,
    pub input_line: InputLine,
}

/// A record whose outcome is known.
pub struct SettledRecord {
    pub outcome: RecordOutcome,
    pub input_line: InputLine,
}

/// Takes the sent records to [`PendingRecords`].
type SentQueue = mpsc::UnboundedSender<SentRecord>;

/// The sent records whose outcome the command has not read yet, in the order of the input.
pub struct PendingRecords {
    sent: mpsc::UnboundedReceiver<SentRecord>,
    next: Option<SentRecord>,
    /// Whether `--resume` is set. `SequenceTooOld` then means that an earlier run appended the record.
    resumes: bool,
}

impl PendingRecords {
    pub fn new(sent: mpsc::UnboundedReceiver<SentRecord>, resumes: bool) -> PendingRecords {
        PendingRecords { sent, next: None, resumes }
    }

    /// Waits for the outcome of the next record. Dropping the future loses no record.
    pub async fn next(&mut self) -> Option<SettledRecord> {
        if self.next.is_none() {
            self.next = Some(self.sent.recv().await?);
        }

        let SentRecord { delivery, input_line } = self.next.as_mut()?;
        let outcome = match delivery {
            Some(delivery) => match delivery.await {
                Ok(delivered) => RecordOutcome::Delivered(delivered),
                Err(Error::Server(ApiError::SequenceTooOld { .. })) if self.resumes => RecordOutcome::AlreadyInLog,
                Err(error) => RecordOutcome::Failed(error),
            },
            None => RecordOutcome::AlreadyInLog,
        };

        let settled = SettledRecord { outcome, input_line: *input_line };
        self.next = None;
        Some(settled)
    }

    /// Whether the command has read the outcome of fewer records than it has sent.
    pub fn has_more(&self) -> bool {
        self.next.is_some() || !self.sent.is_empty()
    }

    /// Returns the records whose outcome the command has not read, without waiting for them.
    pub fn rest(mut self) -> impl Iterator<Item = SentRecord> {
        let next = self.next.take();
        next.into_iter().chain(std::iter::from_fn(move || self.sent.try_recv().ok()))
    }
}

pub struct RecordSender {
    producer: Producer,
    template: RecordTemplate,
    /// The values of `--message`. If there are any, they are sent instead of the input.
    messages: Vec<Bytes>,
    /// The whole input is one record.
    pub whole: bool,
    /// The size limits of the topic. `None` leaves the check to the node.
    limits: Option<DescribeTopicResponse>,
    /// The partition count against which a line's `partition` field is checked, or `None` to ignore that field.
    partitions: Option<u32>,
    compression: Compression,
    skips_invalid_lines: bool,
    /// The number of invalid lines that were skipped. The command reads it after it has dropped the sender.
    pub skipped: Arc<AtomicU64>,
}

/// Sends the input. Ends early at a line that cannot be a record, and when the producer takes no more records.
pub async fn send(
    input: InputReader,
    sender: RecordSender,
    tracker: Option<&mut ResumeTracker>,
    sent: SentQueue,
) -> Result<(), StopReason> {
    let sending = async {
        if !sender.messages.is_empty() {
            send_messages(&sender, &sent).await
        } else if sender.whole {
            send_whole_input(input, &sender, &sent).await
        } else {
            send_lines(input, &sender, tracker, &sent).await
        }
    };
    seedlog_runtime::select! {
        ended = sending => ended,
        why = sender.producer.ended() => Err(StopReason::Response(why)),
    }
}

async fn send_messages(sender: &RecordSender, sent: &SentQueue) -> Result<(), StopReason> {
    for (number, message) in (1..).zip(&sender.messages) {
        sender.send_value(message.clone(), number, sent).await?;
    }
    Ok(())
}

async fn send_whole_input(mut input: InputReader, sender: &RecordSender, sent: &SentQueue) -> Result<(), StopReason> {
    let mut all = BytesMut::new();
    while let Some(chunk) = input.next().await.map_err(StopReason::Input)? {
        all.extend_from_slice(&chunk);
        if all.len() > LINE_BYTES_MAX {
            return Err(StopReason::TooLarge { max: LINE_BYTES_MAX });
        }
    }
    sender.send_value(all.freeze(), 1, sent).await
}

async fn send_lines(
    mut input: InputReader,
    sender: &RecordSender,
    mut tracker: Option<&mut ResumeTracker>,
    sent: &SentQueue,
) -> Result<(), StopReason> {
    let mut lines = LineSplitter::default();
    let mut is_first_chunk = true;
    while let Some(chunk) = input.next().await.map_err(StopReason::Input)? {
        if is_first_chunk && let Some(format) = unsupported_format(&chunk) {
            return Err(StopReason::Format(format));
        }
        is_first_chunk = false;

        let (complete, too_long) = lines.push(chunk);
        let first_number = lines.next_number() - complete.len() as u64;
        let numbered = (first_number..).zip(&complete);
        match &mut tracker {
            Some(tracker) => send_tracked(numbered, sender, tracker, sent).await?,
            None => {
                for (number, line) in numbered {
                    sender.send_line(line, InputLine { line: number, bytes: line.len() as u64 + 1 }, sent).await?;
                }
            }
        }
        if let Some(too_long) = too_long {
            sender.skip_or_stop(StopReason::Line(too_long))?;
            lines.skip();
        }
    }

    // The last line may lack its newline.
    let number = lines.next_number();
    match lines.end().filter(|line| !sender.template.skips(line, number)) {
        Some(line) if number == 1 && line.trim_ascii_end().contains(&b'\r') => Err(StopReason::CarriageReturns),
        Some(_) if tracker.is_some() => Err(StopReason::NoNewline { number }),
        Some(line) => sender.send_line(&line, InputLine { line: number, bytes: line.len() as u64 }, sent).await,
        None => Ok(()),
    }
}

/// Announces the lines, and sends those that the log lacks. A line that cannot be a record is not announced, so the user
/// may still correct it.
async fn send_tracked(
    lines: impl Iterator<Item = (u64, &Bytes)>,
    sender: &RecordSender,
    tracker: &mut ResumeTracker,
    sent: &SentQueue,
) -> Result<(), StopReason> {
    let mut routed = Vec::new();
    let route_all = || {
        for (number, line) in lines {
            if sender.template.skips(line, number) {
                tracker.pass_blank(line);
                continue;
            }
            let parsed = sender.parse(line, number)?;
            // The limit may have been lowered since an earlier run checked the line.
            if tracker.is_at_new_line() {
                sender.check_size(&parsed, number)?;
            }
            let route = tracker.route(line, &parsed).map_err(StopReason::State)?;
            routed.push((parsed, route, InputLine { line: number, bytes: line.len() as u64 + 1 }));
        }
        Ok(())
    };
    let all_routed = route_all();

    // The lines before an invalid one are still sent.
    tracker.announce().await.map_err(StopReason::State)?;
    for (parsed, route, input_line) in routed {
        match route {
            LineRoute::To(partition) => {
                sender.send(ParsedLine { partition: Some(partition), ..parsed }, input_line, sent).await?
            }
            LineRoute::InTheLog => _ = sent.send(SentRecord { delivery: None, input_line }),
        }
    }
    all_routed
}

impl RecordSender {
    pub fn new(args: &ProduceArgs, template: RecordTemplate, destination: Destination) -> RecordSender {
        RecordSender {
            producer: destination.producer,
            template,
            messages: args.messages.iter().map(|message| Bytes::copy_from_slice(message.as_bytes())).collect(),
            whole: args.whole,
            limits: destination.limits,
            partitions: args.lines_choose_partitions().then_some(destination.partitions),
            compression: args.compression,
            skips_invalid_lines: args.continue_on_error,
            skipped: Arc::default(),
        }
    }

    fn parse(&self, line: &Bytes, number: u64) -> Result<ParsedLine, StopReason> {
        let parsed = self.template.record_of_line(line, number).map_err(StopReason::Record)?;
        let Some(count) = self.partitions else { return Ok(ParsedLine { partition: None, ..parsed }) };
        match parsed.partition {
            Some(partition) if partition >= count => {
                Err(StopReason::NoPartition { number, partition, last: count - 1 })
            }
            _ => Ok(parsed),
        }
    }

    fn check_size(&self, parsed: &ParsedLine, number: u64) -> Result<(), StopReason> {
        let Some(limits) = self.limits.as_ref().filter(|it| !it.has_room_for(&parsed.record, self.compression)) else {
            return Ok(());
        };
        let max = limits.record_bytes_max as usize;
        if self.whole { Err(StopReason::TooLarge { max }) } else { Err(StopReason::Line(LineTooLong { number, max })) }
    }

    /// Skips a line that cannot be a record, or ends the command.
    fn skip_or_stop(&self, why: StopReason) -> Result<(), StopReason> {
        if !self.skips_invalid_lines {
            return Err(why);
        }
        eprintln!("seedlog: skipped: {}", printable::line(printable::shortened(why)));
        self.skipped.fetch_add(1, Ordering::Relaxed);
        Ok(())
    }

    async fn send_line(&self, line: &Bytes, input_line: InputLine, sent: &SentQueue) -> Result<(), StopReason> {
        if self.template.skips(line, input_line.line) {
            return Ok(());
        }
        match self.parse(line, input_line.line) {
            Ok(parsed) => self.send_if_it_fits(parsed, input_line, sent).await,
            Err(why) => self.skip_or_stop(why),
        }
    }

    async fn send_value(&self, value: Bytes, number: u64, sent: &SentQueue) -> Result<(), StopReason> {
        let input_line = InputLine { line: number, bytes: value.len() as u64 };
        self.send_if_it_fits(self.template.record_of_value(value), input_line, sent).await
    }

    async fn send_if_it_fits(
        &self,
        parsed: ParsedLine,
        input_line: InputLine,
        sent: &SentQueue,
    ) -> Result<(), StopReason> {
        match self.check_size(&parsed, input_line.line) {
            Ok(()) => self.send(parsed, input_line, sent).await,
            Err(why) => self.skip_or_stop(why),
        }
    }

    /// Sends a record as soon as the producer's buffer has space for it.
    async fn send(&self, parsed: ParsedLine, input_line: InputLine, sent: &SentQueue) -> Result<(), StopReason> {
        let delivery = match parsed.partition {
            Some(partition) => self.producer.send_to(partition, parsed.record).await,
            None => self.producer.send(parsed.record).await,
        };
        // After an interrupt the receiver may be gone, because the command no longer waits for outcomes.
        _ = sent.send(SentRecord { delivery: Some(delivery.map_err(StopReason::Response)?), input_line });
        Ok(())
    }
}
