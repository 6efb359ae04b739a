//! Limits the calls that clients cause at a node that does not respond.
//!
//! A cancelled call stays in the queue of its connection while the other node reads nothing. It no longer counts for
//! its client, so clients could fill the memory with such calls.

use seedlog_runtime::Mutex;
use seedlog_runtime::clock::{self, Instant};
use seedlog_runtime::ids::NodeId;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tonic::Status;

/// How many calls may begin without any response from the node.
const CALLS_MAX: usize = 2048;
/// Beyond the limit, the node makes one call in each such interval. A response resets the count.
const PROBE_EVERY: Duration = Duration::from_millis(50);

/// By node: how many calls have begun since its last response, and when the last one began.
#[derive(Clone, Default)]
pub struct CallLimit(Arc<Mutex<BTreeMap<NodeId, (usize, Instant)>>>);

impl CallLimit {
    /// Counts a new call to the node.
    ///
    /// # Errors
    /// If the limit is reached and the next probe is not due yet. The call must not be made then.
    pub fn begin(&self, node_id: NodeId) -> Result<(), Status> {
        self.begin_at(node_id, clock::now())
    }

    fn begin_at(&self, node_id: NodeId, now: Instant) -> Result<(), Status> {
        let mut nodes = self.0.lock();
        let (calls, last) = nodes.entry(node_id).or_insert((0, now));
        if *calls >= CALLS_MAX && now < *last + PROBE_EVERY {
            return Err(Status::unavailable(format!("the node has not responded to the last {calls} calls")));
        }
        *calls += 1;
        *last = now;
        Ok(())
    }

    pub fn note_response(&self, node_id: NodeId) {
        self.0.lock().remove(&node_id);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_silent_node_gets_only_probes_until_it_responds() {
        let call_limit = CallLimit::default();
        let start = clock::now();
        let passed = |node_id, now| (0..2 * CALLS_MAX).filter(|_| call_limit.begin_at(node_id, now).is_ok()).count();
        let later = start + PROBE_EVERY;
        assert_eq!(
            [passed(NodeId(1), start), passed(NodeId(1), later), passed(NodeId(2), later)],
            [CALLS_MAX, 1, CALLS_MAX]
        );
        call_limit.note_response(NodeId(1));
        assert_eq!([passed(NodeId(1), later), passed(NodeId(2), later)], [CALLS_MAX, 0]);
    }
}
