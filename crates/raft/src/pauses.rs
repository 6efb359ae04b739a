//! Refuses the commands that may have waited through a pause of this process.
//!
//! While a process is frozen, requests collect in its sockets. Their clients time out, repeat them at another node and
//! move on. If the node then carried out "delete all records", it would delete records that were written since. A term
//! cannot identify these requests, because a follower can pause without an election. So each request carries the time
//! at which the node received it.

use crate::error::{ChangeError, ProposeError};
use crate::monitor::Monitor;
use crate::node::Node;
use seedlog_runtime::Mutex;
use seedlog_runtime::clock::{self, Instant};
use std::time::Duration;

/// The request may have been sent before the end of a pause. It has had no effect.
#[derive(Debug, thiserror::Error)]
#[error("the node was paused for {paused_for:.1?}, so this request may be stale; send it again")]
pub struct StaleRequest {
    paused_for: Duration,
}

pub(crate) const TICK_INTERVAL: Duration = Duration::from_millis(250);
/// A longer gap between two ticks is a pause.
const TICK_GAP_MAX: Duration = Duration::from_secs(1);
/// How long the node may need after a pause to accept the waiting connections and read their requests.
pub(crate) const BACKLOG_READ_MAX: Duration = Duration::from_secs(1);

/// Detects pauses of the process as gaps between the ticks of a periodic task.
pub(crate) struct PauseDetector(Mutex<TickHistory>);

struct TickHistory {
    last_at: Instant,
    last_pause: Option<Pause>,
}

#[derive(Clone, Copy)]
pub(crate) struct Pause {
    pub ended_at: Instant,
    pub length: Duration,
}

impl PauseDetector {
    pub fn new() -> PauseDetector {
        PauseDetector(Mutex::new(TickHistory { last_at: clock::now(), last_pause: None }))
    }

    /// Returns the last pause, if a request received at `received_at` may have been waiting during it.
    pub fn pause_affecting(&self, received_at: Instant) -> Option<Pause> {
        // After a pause, the request's task may run before the one that ticks.
        self.tick().filter(|pause| received_at < pause.ended_at + BACKLOG_READ_MAX)
    }

    /// Notes that the process is running, and returns its last pause.
    pub fn tick(&self) -> Option<Pause> {
        let mut ticks = self.0.lock();
        let now = clock::now();
        let gap = now - std::mem::replace(&mut ticks.last_at, now);
        if gap > TICK_GAP_MAX {
            ticks.last_pause = Some(Pause { ended_at: now, length: gap });
            tracing::warn!("this process was paused for {gap:.1?}; clients must repeat the commands that were waiting");
        }
        ticks.last_pause
    }
}

impl From<StaleRequest> for ProposeError {
    /// Only the client knows whether it still wants the command, so this must be an error that no node retries.
    fn from(stale: StaleRequest) -> ProposeError {
        ProposeError::Busy { reason: stale.to_string() }
    }
}

impl From<StaleRequest> for ChangeError {
    fn from(_: StaleRequest) -> ChangeError {
        ChangeError::NotLeader { leader: None }
    }
}

/// Ticks the pause detector periodically. The caller drops this future when the node stops.
pub(crate) async fn detect(node: Node) {
    loop {
        clock::sleep(TICK_INTERVAL).await;
        node.group.process.pauses.tick();
    }
}

impl Node {
    /// The same node for one request. This handle, and the topics, partitions and groups that it opens, refuse commands
    /// if the process has paused since `received_at`, or just before. Records and transactions are not affected.
    #[must_use]
    pub fn for_request(&self, received_at: Instant) -> Node {
        Node { request_received_at: Some(received_at), ..self.clone() }
    }

    /// Checks that the request of this handle (see [`Node::for_request`]) has not waited through a pause. Call this
    /// after names and relative offsets are resolved, right before a command is appended or forwarded.
    ///
    /// # Errors
    /// [`StaleRequest`] if it may have.
    pub fn check_request_is_fresh(&self) -> Result<(), StaleRequest> {
        let Some(received_at) = self.request_received_at else { return Ok(()) };
        let pause = self.group.process.pauses.pause_affecting(received_at);
        pause.map_or(Ok(()), |pause| Err(StaleRequest { paused_for: pause.length }))
    }
}

impl Monitor {
    /// Whether a request that this node received at this time may have waited through a pause.
    pub fn may_be_stale(&self, received_at: Instant) -> bool {
        self.node.group.process.pauses.pause_affecting(received_at).is_some()
    }

    /// Returns when this node accepts new commands again after a pause: at once, or within a second.
    pub async fn recovered_from_pause(&self) {
        if let Some(pause) = self.node.group.process.pauses.pause_affecting(clock::now()) {
            clock::sleep_until(pause.ended_at + BACKLOG_READ_MAX).await;
        }
    }
}
