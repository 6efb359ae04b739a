//! The sending half of `seedlog produce`: converts the input into records and hands them to the client library's
//! producer. Each record is then queued in [`PendingRecords`], from which the command reads the outcomes in input
//! order.

use super::input::InputReader;
use super::lines::{LINE_BYTES_MAX, LineSplitter, LineTooLong};
use super::record::{ParsedLine, RecordTemplate};
use super::resume::ResumeTracker;
use super::summary::{InputLine, StopReason};
use bytes::{Bytes, BytesMut};
use seedlog_api::v1::DescribeTopicResponse;
use seedlog_client::{ApiError, Compression, Delivered, Delivery, Error, Producer};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::sync::mpsc;

/// A record that was sent, or that the log had already.
pub struct SentRecord {
    /// Resolves to the outcome. `None` if the record was not sent, because an earlier run appended it.
    delivery: Option<Delivery>,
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

    /// Waits for the outcome of the next record. Returns the outcome, which is `Ok(None)` for a record that was not
    /// sent because the log had it, and where the record was in the input. Dropping the future loses no record.
    pub async fn next(&mut self) -> Option<(Result<Option<Delivered>, Error>, InputLine)> {
        if self.next.is_none() {
            self.next = Some(self.sent.recv().await?);
        }

        let SentRecord { delivery, input_line } = self.next.as_mut()?;
        let outcome = match delivery {
            Some(delivery) => match delivery.await {
                Err(Error::Server(ApiError::SequenceTooOld { .. })) if self.resumes => Ok(None),
                outcome => outcome.map(Some),
            },
            None => Ok(None),
        };

        let outcome = (outcome, *input_line);
        self.next = None;
        Some(outcome)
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
    pub producer: Producer,
    pub template: RecordTemplate,
    /// The values of `--message`. If there are any, they are sent instead of the input.
    pub messages: Vec<Bytes>,
    /// The whole input is one record.
    pub whole: bool,
    /// The size limits of the topic. `None` leaves the check to the node.
    pub limits: Option<DescribeTopicResponse>,
    /// The partition count against which a line's `partition` field is checked, or `None` to ignore that field.
    pub partitions: Option<u32>,
    pub compression: Compression,
    /// Skips lines that cannot be records.
    pub skips_invalid_lines: bool,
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
        sender.send(message, number, message.len() as u64, None, sent).await?;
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
    let input_bytes = all.len() as u64;
    sender.send(&all.freeze(), 1, input_bytes, None, sent).await
}

async fn send_lines(
    mut input: InputReader,
    sender: &RecordSender,
    mut tracker: Option<&mut ResumeTracker>,
    sent: &SentQueue,
) -> Result<(), StopReason> {
    let mut lines = LineSplitter::default();
    while let Some(chunk) = input.next().await.map_err(StopReason::Input)? {
        let (complete, too_long) = lines.push(chunk);
        let first = lines.next_number() - complete.len() as u64;
        if let Some(tracker) = &mut tracker {
            // A line that cannot be a record is not announced, so the user may still correct it.
            let old = (first..lines.next_number()).take_while(|number| !tracker.is_new(*number)).count();
            let new = (first..).zip(&complete).skip(old);
            let new = new.map_while(|(number, line)| Some((&**line, sender.record(line, number, false).ok()?)));
            tracker.announce(new).await.map_err(StopReason::State)?;
        }
        for (number, line) in (first..).zip(complete) {
            sender.send(&line, number, line.len() as u64 + 1, tracker.as_deref_mut(), sent).await?;
        }
        if let Some(too_long) = too_long {
            sender.skip_or_stop(StopReason::Line(too_long))?;
            lines.skip();
        }
    }

    let number = lines.next_number();
    match lines.end() {
        Some(_) if tracker.is_some() => Err(StopReason::NoNewline { number }),
        Some(line) => sender.send(&line, number, line.len() as u64, None, sent).await,
        None => Ok(()),
    }
}

impl RecordSender {
    /// Parses and validates line `number`. `is_checked` skips the size check for a line that passed it earlier, because
    /// the limit may have been lowered since.
    fn record(&self, line: &Bytes, number: u64, is_checked: bool) -> Result<ParsedLine, StopReason> {
        let mut parsed = self.template.record(line, number).map_err(StopReason::Record)?;
        match (parsed.partition, self.partitions) {
            (Some(partition), Some(count)) if partition >= count => {
                return Err(StopReason::NoPartition { number, partition, last: count - 1 });
            }
            (_, None) => parsed.partition = None,
            _ => {}
        }

        let Some(limits) = &self.limits else { return Ok(parsed) };
        if is_checked || limits.has_room_for(&parsed.record, self.compression) {
            return Ok(parsed);
        }

        let max = limits.record_bytes_max as usize;
        if self.whole { Err(StopReason::TooLarge { max }) } else { Err(StopReason::Line(LineTooLong { number, max })) }
    }

    /// Skips a line that cannot be a record, or ends the command.
    fn skip_or_stop(&self, why: StopReason) -> Result<(), StopReason> {
        if !self.skips_invalid_lines {
            return Err(why);
        }
        eprintln!("seedlog: skipped: {why}");
        self.skipped.fetch_add(1, Ordering::Relaxed);
        Ok(())
    }

    /// Sends line `number` as soon as the producer's buffer has space for it.
    async fn send(
        &self,
        line: &Bytes,
        number: u64,
        input_bytes: u64,
        tracker: Option<&mut ResumeTracker>,
        sent: &SentQueue,
    ) -> Result<(), StopReason> {
        let is_checked = tracker.as_ref().is_some_and(|tracker| !tracker.is_new(number));
        let parsed = match self.record(line, number, is_checked) {
            Ok(parsed) => parsed,
            Err(why) => return self.skip_or_stop(why),
        };

        let delivery = match tracker {
            None => match parsed.partition {
                Some(partition) => Some(self.producer.send_to(partition, parsed.record).await),
                None => Some(self.producer.send(parsed.record).await),
            },
            Some(tracker) => match tracker.route(number, &parsed) {
                Some(partition) => Some(self.producer.send_to(partition, parsed.record).await),
                None => None,
            },
        };

        let delivery = delivery.transpose().map_err(StopReason::Response)?;
        // After an interrupt the receiver may be gone, because the command no longer waits for outcomes.
        _ = sent.send(SentRecord { delivery, input_line: InputLine { line: number, bytes: input_bytes } });
        Ok(())
    }
}
