//! The calls that are over and wait for their spans. `late.rs` takes them.

use super::journal::Step;
use seedlog_runtime::clock::Instant;
use seedlog_state::entry::EntryId;
use seedlog_trace::{Kept, Tracer};
use tokio::sync::{mpsc, oneshot};

/// How many calls wait at most. The spans of further calls are dropped.
const CALLS_MAX: usize = 1024;
/// About how many spans a dropped call would have had.
const SPANS_PER_CALL: usize = 8;

/// A call of which this node committed the entry, and that the tracer keeps.
pub struct EndedCall {
    pub kept: Kept,
    pub proposed: Instant,
    pub entry: EntryId,
    /// The steps that had ended when the call was over.
    pub steps: Vec<Step>,
}

pub enum Message {
    Call(Box<EndedCall>),
    /// Dropped when all calls before it have their spans.
    Flush {
        _done: oneshot::Sender<()>,
    },
}

#[derive(Clone)]
pub struct EndedCalls {
    queue: mpsc::Sender<Message>,
    tracer: Tracer,
}

impl EndedCalls {
    /// [`run`](super::journal::run) takes the receiver.
    pub fn new(tracer: Tracer) -> (EndedCalls, mpsc::Receiver<Message>) {
        let (queue, receiver) = mpsc::channel(CALLS_MAX);
        (EndedCalls { queue, tracer }, receiver)
    }

    pub fn add(&self, call: EndedCall) {
        if self.queue.try_send(Message::Call(Box::new(call))).is_err() {
            self.tracer.count_dropped(SPANS_PER_CALL);
        }
    }

    /// Returns when all calls so far have their spans.
    pub async fn flush(&self) {
        let (done, flushed) = oneshot::channel();
        if self.queue.send(Message::Flush { _done: done }).await.is_ok() {
            // The sender is only dropped.
            let _ = flushed.await;
        }
    }
}
