//! [`Queue`]: the requests of members on their way to the coordinator, and the limits of their memory.

use seedlog_groups::{Event, Request, Response};
use seedlog_raft::ReadError;
use seedlog_runtime::memory::Budget;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};

/// The memory of the requests that wait for the coordinator, for each GiB. Their connections may have closed, and count
/// nothing.
const QUEUED_BYTES_MAX: usize = 8 << 20;

/// The memory of a call of another node. These calls may take an eighth of the memory.
const FORWARDED_CALL_BYTES: usize = 24 << 10;

/// For the request of a member. A dropped reply means that this node does not coordinate.
pub type Reply = oneshot::Sender<Response>;
pub type Queued = (Event<Reply>, OwnedSemaphorePermit);

/// The requests that wait for the coordinator.
pub struct Queue {
    requests: mpsc::UnboundedSender<Queued>,
    bytes: Arc<Semaphore>,
    /// Has a permit for each call that other nodes may have open. No connection counts their memory.
    pub forwarded: Arc<Semaphore>,
}

impl Queue {
    pub fn new() -> (Queue, mpsc::UnboundedReceiver<Queued>) {
        let (requests, received) = mpsc::unbounded_channel();
        let forwarded = Arc::new(Semaphore::new(Budget::current().bytes() / 8 / FORWARDED_CALL_BYTES));
        let bytes = Arc::new(Semaphore::new(Budget::current().per_gib(QUEUED_BYTES_MAX)));
        (Queue { requests, bytes, forwarded }, received)
    }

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
        let (queue, mut received) = Queue::new();
        let push = || queue.push(Request::waits_for_joins(&"g".repeat(30_000))).is_ok();
        assert_eq!((0..1000).filter(|_| push()).count(), 274);
        drop(received.try_recv());
        assert!(push());
    }
}
