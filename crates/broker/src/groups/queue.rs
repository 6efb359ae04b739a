//! [`CoordinatorQueue`]: passes the requests of group members to the coordinator task, and limits their memory.

use seedlog_groups::{Event, Request, Response};
use seedlog_raft::ReadError;
use seedlog_runtime::memory::Budget;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};

/// The memory limit for queued requests, per GiB of the node's memory budget. The queue needs its own limit because a
/// request can outlive the connection to which it was charged.
const QUEUED_BYTES_MAX: usize = 8 << 20;

/// The estimated memory of one call forwarded by another node. Together, these calls may use an eighth of the budget.
const FORWARDED_CALL_BYTES: usize = 24 << 10;

/// Delivers the response to a member's request. It is dropped without a response if this node is not the coordinator.
pub type ReplySender = oneshot::Sender<Response>;
/// A request with the permit for its memory.
pub type QueuedRequest = (Event<ReplySender>, OwnedSemaphorePermit);

/// The requests that wait for the coordinator.
pub struct CoordinatorQueue {
    requests: mpsc::UnboundedSender<QueuedRequest>,
    bytes: Arc<Semaphore>,
    /// Limits the number of concurrent forwarded calls, whose memory is not charged to any client connection.
    pub forwarded_call_permits: Arc<Semaphore>,
}

impl CoordinatorQueue {
    pub fn new() -> (CoordinatorQueue, mpsc::UnboundedReceiver<QueuedRequest>) {
        let (requests, received) = mpsc::unbounded_channel();
        let forwarded_call_permits = Arc::new(Semaphore::new(Budget::current().bytes() / 8 / FORWARDED_CALL_BYTES));
        let bytes = Arc::new(Semaphore::new(Budget::current().per_gib(QUEUED_BYTES_MAX)));
        (CoordinatorQueue { requests, bytes, forwarded_call_permits }, received)
    }

    /// Queues a request, and returns the receiver for its response.
    ///
    /// # Errors
    /// If the queue has no memory for the request.
    pub fn push(&self, request: Request) -> Result<oneshot::Receiver<Response>, ReadError> {
        let wanted = request.bytes().min(QUEUED_BYTES_MAX) as u32;
        let Ok(bytes) = self.bytes.clone().try_acquire_many_owned(wanted) else {
            let max = Budget::current().per_gib(QUEUED_BYTES_MAX);
            let reason = format!("the group coordinator's request queue has reached its limit of {max} bytes");
            return Err(ReadError::NoQuorum { reason });
        };

        let (reply, response) = oneshot::channel();
        // If the task has ended, the reply is dropped.
        let _ = self.requests.send((Event::Request(request, reply), bytes));
        Ok(response)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_count_while_they_wait_even_if_their_callers_have_left() {
        let (queue, mut received) = CoordinatorQueue::new();
        let push = || queue.push(Request::waits_for_joins(&"g".repeat(30_000))).is_ok();
        assert_eq!((0..1000).filter(|_| push()).count(), 274);
        drop(received.try_recv());
        assert!(push());
    }
}
