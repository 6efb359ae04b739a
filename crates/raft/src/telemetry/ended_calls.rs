//! The queue of traced calls that have ended but whose spans are not exported yet.
//!
//! A call ends as soon as a majority has its entry. The task in `span_export.rs` takes it from this queue and waits for
//! the slower nodes, so that the trace shows them, too.

use super::trace_events::TraceEvent;
use seedlog_runtime::clock::Instant;
use seedlog_state::entry::EntryId;
use seedlog_trace::{KeptCall, Tracer};
use tokio::sync::{mpsc, oneshot};

/// How many calls wait at most. The spans of further calls are dropped.
const CALLS_MAX: usize = 1024;
/// About how many spans a dropped call would have had.
const SPANS_PER_CALL: usize = 8;

/// A call that the tracer has selected for export, and whose entry this node committed as the leader.
pub struct EndedCall {
    pub kept: KeptCall,
    pub proposed: Instant,
    pub entry: EntryId,
    /// The trace events of the entry that had been recorded when the call ended.
    pub events: Vec<TraceEvent>,
}

pub enum ExportMessage {
    Call(Box<EndedCall>),
    /// The export task drops `_done` when it has exported all earlier calls.
    Flush {
        _done: oneshot::Sender<()>,
    },
}

#[derive(Clone)]
pub struct EndedCallQueue {
    queue: mpsc::Sender<ExportMessage>,
    tracer: Tracer,
}

impl EndedCallQueue {
    /// Returns the queue, and the receiver to pass to [`run`](super::span_export::run).
    pub fn new(tracer: Tracer) -> (EndedCallQueue, mpsc::Receiver<ExportMessage>) {
        let (queue, receiver) = mpsc::channel(CALLS_MAX);
        (EndedCallQueue { queue, tracer }, receiver)
    }

    pub fn add(&self, call: EndedCall) {
        if self.queue.try_send(ExportMessage::Call(Box::new(call))).is_err() {
            self.tracer.count_dropped(SPANS_PER_CALL);
        }
    }

    /// Returns when all calls so far have their spans.
    pub async fn flush(&self) {
        let (done, flushed) = oneshot::channel();
        if self.queue.send(ExportMessage::Flush { _done: done }).await.is_ok() {
            // Completion is signalled by dropping the sender, so the error is expected.
            let _ = flushed.await;
        }
    }
}
