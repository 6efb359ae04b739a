//! Splits the input into records and gives them to the client library's producer.

use super::input::Input;
use super::lines::{LINE_BYTES_MAX, Lines, TooLong};
use super::record::{Parsed, Template};
use super::resume::Progress;
use super::summary::{Place, Why};
use bytes::{Bytes, BytesMut};
use seedlog_api::v1::DescribeTopicResponse;
use seedlog_client::{ApiError, Compression, Delivered, Delivery, Error, Producer};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::sync::mpsc;

/// A record that was sent, or that the log had already.
pub struct Sent {
    /// `None`: the log had the record before this run, and no longer knows the offset.
    delivery: Option<Delivery>,
    pub place: Place,
}

/// Takes the sent records to [`Unsettled`].
type Queue = mpsc::UnboundedSender<Sent>;

/// The sent records whose outcome the command has not read yet, in the order of the input.
pub struct Unsettled {
    sent: mpsc::UnboundedReceiver<Sent>,
    next: Option<Sent>,
    /// The log may have some records from an earlier run, and then refuses them as too old.
    resumes: bool,
}

impl Unsettled {
    pub fn new(sent: mpsc::UnboundedReceiver<Sent>, resumes: bool) -> Unsettled {
        Unsettled { sent, next: None, resumes }
    }

    /// Waits for the outcome of the next record. Returns the outcome, which is `Ok(None)` for a record that was not
    /// sent because the log had it, and where the record was in the input. Dropping the future loses no record.
    pub async fn next(&mut self) -> Option<(Result<Option<Delivered>, Error>, Place)> {
        if self.next.is_none() {
            self.next = Some(self.sent.recv().await?);
        }

        let Sent { delivery, place } = self.next.as_mut()?;
        let settled = match delivery {
            Some(delivery) => match delivery.await {
                Err(Error::Server(ApiError::SequenceTooOld { .. })) if self.resumes => Ok(None),
                settled => settled.map(Some),
            },
            None => Ok(None),
        };

        let settled = (settled, *place);
        self.next = None;
        Some(settled)
    }

    /// Whether the command has read the outcome of fewer records than it has sent.
    pub fn has_more(&self) -> bool {
        self.next.is_some() || !self.sent.is_empty()
    }

    /// Returns the records whose outcome the command has not read, without waiting for them.
    pub fn rest(mut self) -> impl Iterator<Item = Sent> {
        let next = self.next.take();
        next.into_iter().chain(std::iter::from_fn(move || self.sent.try_recv().ok()))
    }
}

pub struct Sender {
    pub producer: Producer,
    pub template: Template,
    /// These are the records, and there is no input.
    pub messages: Vec<Bytes>,
    /// The whole input is one record.
    pub whole: bool,
    /// The size limits of the topic. `None` leaves the check to the node.
    pub limits: Option<DescribeTopicResponse>,
    /// A line may name one of this many partitions. `None` ignores the partitions that lines name.
    pub partitions: Option<u32>,
    pub compression: Compression,
    /// Skips lines that cannot be records.
    pub skips: bool,
    pub skipped: Arc<AtomicU64>,
}

/// Sends the input. Ends early at a line that cannot be a record, and when the producer takes no more records.
pub async fn send(input: Input, sender: Sender, resumed: Option<&mut Progress>, sent: Queue) -> Result<(), Why> {
    let sending = async {
        if !sender.messages.is_empty() {
            messages(&sender, &sent).await
        } else if sender.whole {
            whole(input, &sender, &sent).await
        } else {
            lines(input, &sender, resumed, &sent).await
        }
    };
    seedlog_runtime::select! {
        ended = sending => ended,
        why = sender.producer.ended() => Err(Why::Response(why)),
    }
}

async fn messages(sender: &Sender, sent: &Queue) -> Result<(), Why> {
    for (number, message) in (1..).zip(&sender.messages) {
        sender.send(message, number, message.len() as u64, None, sent).await?;
    }
    Ok(())
}

async fn whole(mut input: Input, sender: &Sender, sent: &Queue) -> Result<(), Why> {
    let mut all = BytesMut::new();
    while let Some(chunk) = input.next().await.map_err(Why::Input)? {
        all.extend_from_slice(&chunk);
        if all.len() > LINE_BYTES_MAX {
            return Err(Why::TooLarge { max: LINE_BYTES_MAX });
        }
    }
    let input_bytes = all.len() as u64;
    sender.send(&all.freeze(), 1, input_bytes, None, sent).await
}

async fn lines(mut input: Input, sender: &Sender, mut resumed: Option<&mut Progress>, sent: &Queue) -> Result<(), Why> {
    let mut lines = Lines::default();
    while let Some(chunk) = input.next().await.map_err(Why::Input)? {
        let (complete, too_long) = lines.push(chunk);
        let first = lines.next_number() - complete.len() as u64;
        if let Some(progress) = &mut resumed {
            // A line that cannot be a record is not announced, so the user may still correct it.
            let old = (first..lines.next_number()).take_while(|number| !progress.is_new(*number)).count();
            let new = (first..).zip(&complete).skip(old);
            let new = new.map_while(|(number, line)| Some((&**line, sender.record(line, number, false).ok()?)));
            progress.announce(new).await.map_err(Why::State)?;
        }
        for (number, line) in (first..).zip(complete) {
            sender.send(&line, number, line.len() as u64 + 1, resumed.as_deref_mut(), sent).await?;
        }
        if let Some(too_long) = too_long {
            sender.skip(Why::Line(too_long))?;
            lines.skip();
        }
    }

    let number = lines.next_number();
    match lines.end() {
        Some(_) if resumed.is_some() => Err(Why::NoNewline { number }),
        Some(line) => sender.send(&line, number, line.len() as u64, None, sent).await,
        None => Ok(()),
    }
}

impl Sender {
    /// Makes a record of line `number`. `is_checked`: the line has passed the limit before, which may be lower by now.
    fn record(&self, line: &Bytes, number: u64, is_checked: bool) -> Result<Parsed, Why> {
        let mut parsed = self.template.record(line, number).map_err(Why::Record)?;
        match (parsed.partition, self.partitions) {
            (Some(partition), Some(count)) if partition >= count => {
                return Err(Why::NoPartition { number, partition, last: count - 1 });
            }
            (_, None) => parsed.partition = None,
            _ => {}
        }

        let Some(limits) = &self.limits else { return Ok(parsed) };
        if is_checked || limits.has_room_for(&parsed.record, self.compression) {
            return Ok(parsed);
        }

        let max = limits.record_bytes_max as usize;
        if self.whole { Err(Why::TooLarge { max }) } else { Err(Why::Line(TooLong { number, max })) }
    }

    /// Skips a line that cannot be a record, or ends the command.
    fn skip(&self, why: Why) -> Result<(), Why> {
        if !self.skips {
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
        resumed: Option<&mut Progress>,
        sent: &Queue,
    ) -> Result<(), Why> {
        let is_checked = resumed.as_ref().is_some_and(|progress| !progress.is_new(number));
        let parsed = match self.record(line, number, is_checked) {
            Ok(parsed) => parsed,
            Err(why) => return self.skip(why),
        };

        let delivery = match resumed {
            None => match parsed.partition {
                Some(partition) => Some(self.producer.send_to(partition, parsed.record).await),
                None => Some(self.producer.send(parsed.record).await),
            },
            Some(progress) => match progress.route(number, &parsed) {
                Some(partition) => Some(self.producer.send_to(partition, parsed.record).await),
                None => None,
            },
        };

        let delivery = delivery.transpose().map_err(Why::Response)?;
        // After an interrupt the receiver may be gone, because the command no longer waits for outcomes.
        _ = sent.send(Sent { delivery, place: Place { line: number, bytes: input_bytes } });
        Ok(())
    }
}
