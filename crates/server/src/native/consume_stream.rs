//! `log.v1.ConsumeStream`, a tail: sends the records from an offset on, then each new record.
//!
//! The stream reads only when the transport asks for more, so flow control slows it to the speed of its client, and a
//! slow client holds at most one read in memory ([`READ_AHEAD_BYTES`] or one batch). At the end of the partition, the
//! stream sleeps until an entry is applied.
//!
//! The stream ends only with an error: OUT_OF_RANGE with the new start if a trim removed the next record, NOT_FOUND if
//! the topic is deleted, and UNAVAILABLE when the node stops or is out of service. An offset past the end is no error:
//! the stream waits until the partition reaches it.

use super::consume::{ChargedResponse, PartitionConsumer, ResponseField, ResponseShape, is_start_trimmed};
use crate::read::while_serving;
use crate::usage::traffic::OpenTail;
use futures_util::Stream;
use futures_util::stream::unfold;
use seedlog_api::ApiError;
use seedlog_api::v1::{ConsumeRequest, ConsumeResponse, Record, Start};
use seedlog_runtime::buggify;
use seedlog_runtime::memory::Charge;
use std::collections::VecDeque;

/// How much one read fetches, and one message carries if the request sets `max_records` but no `max_bytes`. A larger
/// message costs less per record; a smaller one limits what a slow reader holds in memory.
const READ_AHEAD_BYTES: usize = 64 << 10;
const READ_AHEAD_RECORDS: usize = 512;

struct Tail {
    consumer: PartitionConsumer,
    request: ConsumeRequest,
    shape: ResponseShape,
    /// The next offset to read. None until the start is found.
    next: Option<u64>,
    /// Whether the start is looked up again if a trim removes it. Once the stream has read or waited for a record, that
    /// would skip records, so the trim is reported as an error instead.
    may_move_start: bool,
    /// Records that are read and not sent yet, for the shape with one record per message.
    buffered: VecDeque<Record>,
    /// The memory of `buffered`.
    charge: Charge,
    ended: bool,
    metrics: OpenTail,
}

/// Starts a tail. `Start::Latest` is resolved before this returns, so the stream includes every record that is appended
/// after the client has received the response headers.
///
/// # Errors
/// If the request is invalid, or if no leader confirms the end. Nothing is read then.
pub(crate) async fn consume_stream(
    consumer: PartitionConsumer,
    request: ConsumeRequest,
) -> Result<impl Stream<Item = Result<ConsumeResponse, ApiError>> + Send + 'static, ApiError> {
    let shape = ResponseShape::of(&request, READ_AHEAD_BYTES)?;
    let next = if request.start() == Start::Latest { Some(consumer.start(&request).await?) } else { None };
    let reader = &consumer.reader;
    let metrics = reader.service.usage().traffic.begin_tail(reader.partition.id());
    let buffered = VecDeque::new();
    let tail = Tail {
        consumer,
        request,
        shape,
        next,
        may_move_start: false,
        buffered,
        charge: Charge::default(),
        ended: false,
        metrics,
    };

    Ok(unfold(tail, |mut tail| async move {
        let item = tail.next_item().await?;
        Some((item, tail))
    }))
}

impl Tail {
    /// Returns the next response, or `None` once an error has ended the stream.
    async fn next_item(&mut self) -> Option<Result<ConsumeResponse, ApiError>> {
        if self.ended {
            return None;
        }
        let response = self.next_response().await;
        self.ended = response.is_err();

        if self.buffered.is_empty() {
            // An idle tail keeps no buffer.
            self.buffered = VecDeque::new();
            self.charge = Charge::default();
        }
        if let Some(next) = self.position() {
            self.metrics.set_next_offset(next);
        }
        Some(response)
    }

    /// Where the client continues after the messages that were sent.
    fn position(&self) -> Option<u64> {
        self.buffered.front().map(|record| record.offset).or(self.next)
    }

    async fn next_response(&mut self) -> Result<ConsumeResponse, ApiError> {
        if self.shape.field != ResponseField::Record {
            return self.read(self.shape).await;
        }
        while self.buffered.is_empty() {
            let shape = ResponseShape {
                field: ResponseField::Records,
                records_max: READ_AHEAD_RECORDS,
                bytes_max: READ_AHEAD_BYTES,
                ..self.shape
            };
            self.buffered = self.read(shape).await?.records.into();
        }

        let record = self.buffered.pop_front();
        Ok(ConsumeResponse {
            record,
            next_offset: self.position().unwrap_or_default(),
            topic_id: self.consumer.reader.topic_id,
            bookmark: self.consumer.reader.service.bookmark(),
            ..ConsumeResponse::default()
        })
    }

    /// Reads the next records or gap, waiting for them if necessary. Fails when the node shuts down.
    async fn read(&mut self, shape: ResponseShape) -> Result<ConsumeResponse, ApiError> {
        let stopping = self.consumer.reader.service.stopping().clone();
        seedlog_runtime::select! {
            () = stopping.wait() => Err(ApiError::ShuttingDown),
            records = self.wait_and_read(shape) => records,
        }
    }

    async fn wait_and_read(&mut self, shape: ResponseShape) -> Result<ConsumeResponse, ApiError> {
        let mut from = match self.next {
            Some(next) => next,
            None => self.find_start().await?,
        };
        loop {
            // Records that this node has applied can be read without asking the leader. For later ones, wait.
            if self.consumer.reader.end() <= from && !buggify!("woken_for_nothing") {
                self.consumer.reader.wait(from).await?;
            }
            match self.consumer.fetch(from, shape).await {
                Ok(ChargedResponse { response, charge }) => {
                    self.charge = charge;
                    self.next = Some(response.next_offset);
                    self.may_move_start = false;
                    return Ok(response);
                }
                Err(error) if self.may_move_start && is_start_trimmed(&error, &self.request) => {
                    from = self.find_start().await?
                }
                // Woken too early: wait again.
                Err(ApiError::OffsetOutOfRange { next, .. }) if next <= from => {}
                Err(error) => return Err(error),
            }
        }
    }

    /// Sets and returns the offset to start from. Waits if the log has no record of the requested time yet.
    async fn find_start(&mut self) -> Result<u64, ApiError> {
        let Tail { consumer, request, .. } = self;
        let reader = &consumer.reader;
        let mut has_records = false;
        let start = match request.start() {
            Start::Time => {
                let time_ms = request.start_time_ms;
                let offsets = reader.offsets_since(time_ms).await?;
                has_records = !offsets.is_empty();
                if has_records { offsets.start } else { reader.wait_for_time(offsets.end, time_ms).await? }
            }
            Start::Earliest => {
                // A lagging node would wait at an offset that was trimmed long ago, so it first tries to catch up. If
                // that fails, the tail starts anyway: it also works without a leader.
                if reader.offsets()?.is_empty() {
                    _ = while_serving(&reader.service, reader.confirmed_end()).await?;
                }
                let offsets = reader.offsets()?;
                has_records = !offsets.is_empty();
                offsets.start
            }
            _ => consumer.start(request).await?,
        };

        self.next = Some(start);
        self.may_move_start = has_records;
        Ok(start)
    }
}
