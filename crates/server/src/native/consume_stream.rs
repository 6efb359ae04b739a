//! `log.v1.ConsumeStream`, a tail: sends the records from an offset on, then each new record.
//!
//! The stream has no task. It reads when the transport asks for more, so flow control slows it to the speed of its
//! reader, and a slow reader holds at most one read in memory ([`AHEAD_BYTES`] or one batch). At the end of the log
//! the stream waits until an entry is applied. It does not poll.
//!
//! The stream ends only with an error: OUT_OF_RANGE with the new start if a trim removed the next record, NOT_FOUND if
//! the topic is deleted, and UNAVAILABLE when the node stops or is out of service. An offset past the end is no error:
//! the stream waits until the partition reaches it.

use crate::diagnostics::traffic::OpenTail;
use crate::native::consume::{Fetched, Field, Shape, is_start_trimmed};
use crate::read::{Reader, while_serving};
use futures_util::Stream;
use futures_util::stream::unfold;
use seedlog_api::ApiError;
use seedlog_api::v1::{ConsumeRequest, ConsumeResponse, Record, Start};
use seedlog_runtime::buggify;
use seedlog_runtime::memory::Charge;
use std::collections::VecDeque;

/// How much one read fetches, and one message carries if the request sets `max_records` but no `max_bytes`. A larger
/// message costs less per record; a smaller one limits what a slow reader holds in memory.
const AHEAD_BYTES: usize = 64 << 10;
const AHEAD_RECORDS: usize = 512;

struct Tail {
    reader: Reader,
    request: ConsumeRequest,
    shape: Shape,
    /// The next offset to read. None until the start is found.
    next: Option<u64>,
    /// Whether a trim may move the start. It may only while the stream has neither waited for a record nor read one.
    may_move: bool,
    /// Records that are read and not sent yet, for the shape with one record per message.
    ahead: VecDeque<Record>,
    /// The memory of `ahead`.
    charge: Charge,
    ended: bool,
    open: OpenTail,
}

/// A stream from the end gets its offset at once, so it has each record that its client appends after the headers.
///
/// # Errors
/// If the request is invalid, or if no leader confirms the end. Nothing is read then.
pub(crate) async fn consume_stream(
    reader: Reader,
    request: ConsumeRequest,
) -> Result<impl Stream<Item = Result<ConsumeResponse, ApiError>> + Send + 'static, ApiError> {
    let shape = Shape::of(&request, AHEAD_BYTES)?;
    let next = if request.start() == Start::Latest { Some(reader.start(&request).await?) } else { None };
    let open = reader.service.traffic().begin_tail(reader.partition.id());
    let ahead = VecDeque::new();
    let tail =
        Tail { reader, request, shape, next, may_move: false, ahead, charge: Charge::default(), ended: false, open };

    Ok(unfold(tail, |mut tail| async move {
        let item = tail.next_item().await?;
        Some((item, tail))
    }))
}

impl Tail {
    /// `None` after an error.
    async fn next_item(&mut self) -> Option<Result<ConsumeResponse, ApiError>> {
        if self.ended {
            return None;
        }
        let response = self.response().await;
        self.ended = response.is_err();

        if self.ahead.is_empty() {
            // An idle tail keeps no buffer.
            self.ahead = VecDeque::new();
            self.charge = Charge::default();
        }
        if let Some(next) = self.position() {
            self.open.is_at(next);
        }
        Some(response)
    }

    /// Where the client continues after the messages that were sent.
    fn position(&self) -> Option<u64> {
        self.ahead.front().map(|record| record.offset).or(self.next)
    }

    async fn response(&mut self) -> Result<ConsumeResponse, ApiError> {
        if self.shape.field != Field::Record {
            return self.read(self.shape).await;
        }
        while self.ahead.is_empty() {
            let shape =
                Shape { field: Field::Records, records_max: AHEAD_RECORDS, bytes_max: AHEAD_BYTES, ..self.shape };
            self.ahead = self.read(shape).await?.records.into();
        }

        let record = self.ahead.pop_front();
        Ok(ConsumeResponse {
            record,
            next_offset: self.position().unwrap_or_default(),
            topic_id: self.reader.topic_id,
            bookmark: self.reader.service.bookmark(),
            ..ConsumeResponse::default()
        })
    }

    /// Advances by at least one offset, and waits for it if necessary.
    async fn read(&mut self, shape: Shape) -> Result<ConsumeResponse, ApiError> {
        let stopping = self.reader.service.stopping().clone();
        seedlog_runtime::select! {
            () = stopping.wait() => Err(ApiError::ShuttingDown),
            records = self.wait_and_read(shape) => records,
        }
    }

    async fn wait_and_read(&mut self, shape: Shape) -> Result<ConsumeResponse, ApiError> {
        let mut from = match self.next {
            Some(next) => next,
            None => self.begin().await?,
        };
        loop {
            // Records that this node has applied can be read without asking the leader. For later ones, wait.
            if self.reader.end() <= from && !buggify!("woken_for_nothing") {
                self.reader.wait(from).await?;
            }
            match self.reader.fetch(from, shape).await {
                Ok(Fetched { response, charge }) => {
                    self.charge = charge;
                    self.next = Some(response.next_offset);
                    self.may_move = false;
                    return Ok(response);
                }
                Err(error) if self.may_move && is_start_trimmed(&error, &self.request) => from = self.begin().await?,
                // Woken too early: wait again.
                Err(ApiError::OffsetOutOfRange { next, .. }) if next <= from => {}
                Err(error) => return Err(error),
            }
        }
    }

    /// Sets and returns the offset to start from. Waits if the log has no record of the requested time yet.
    async fn begin(&mut self) -> Result<u64, ApiError> {
        let Tail { reader, request, .. } = self;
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
            _ => reader.start(request).await?,
        };

        self.next = Some(start);
        self.may_move = has_records;
        Ok(start)
    }
}
