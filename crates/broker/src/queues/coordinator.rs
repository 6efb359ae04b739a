//! The task that drives the [`QueueCoordinator`] while this node is the leader. It is separate from that of the
//! consumer groups, so that a busy queue cannot delay their heartbeats.

use crate::groups::coordinator::{PausingClock, coordinated_term, proposal_result};
use crate::status::BrokerStatus;
use futures_util::future::{BoxFuture, OptionFuture};
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use seedlog_groups::queues::{QueueAction, QueueCall, QueueCoordinator, QueueEvent, QueueReply};
use seedlog_raft::{Node, ReadError};
use seedlog_runtime::{clock, select};
use seedlog_state::Command;
use seedlog_state::groups::queue::{QueueChange, Verdict};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Mutex, mpsc, oneshot};

const TICK_INTERVAL: Duration = Duration::from_millis(100);
/// Without a call, the task looks for share groups this often.
const IDLE_TICK_INTERVAL: Duration = Duration::from_secs(2);

/// It is dropped without a reply if this node is not the coordinator.
type ReplySender = oneshot::Sender<QueueReply>;
/// The channel needs no limit, because a connection has one call at a time.
pub type CallSender = mpsc::UnboundedSender<(QueueCall, ReplySender)>;
pub type CallReceiver = mpsc::UnboundedReceiver<(QueueCall, ReplySender)>;

/// The coordinator of one term.
struct TermCoordinator {
    term: u64,
    coordinator: QueueCoordinator<ReplySender>,
    clock: PausingClock,
    /// Only a settlement has an event.
    proposals: FuturesUnordered<BoxFuture<'static, Option<QueueEvent<ReplySender>>>>,
    /// Completes when one of `watched_count` awaited partitions has changed.
    new_records: Option<BoxFuture<'static, ()>>,
    watched_count: usize,
}

/// Passes a call to this node's coordinator, and waits for the reply.
///
/// # Errors
/// If this node does not lead, or stops leading before the reply.
pub(crate) async fn call_here(node: &Node, calls: &CallSender, call: QueueCall) -> Result<QueueReply, ReadError> {
    let (sender, reply) = oneshot::channel();
    _ = calls.send((call, sender));
    let reply = reply.await.map_err(|_| ReadError::NotLeader { leader: None })?;
    if !reply.grants.is_empty() && !reply.is_confirmed {
        // A deposed leader would deliver records that its successor has finished.
        node.confirm_leadership().await?;
    }
    Ok(reply)
}

/// Never returns; the caller drops the future when the node stops.
pub async fn run(node: Node, status: Arc<BrokerStatus>, calls: Arc<Mutex<CallReceiver>>) {
    let mut calls = calls.lock().await;
    let mut running: Option<TermCoordinator> = None;
    let mut ticked_at = clock::now();
    loop {
        let is_idle = running.as_ref().is_none_or(|running| running.coordinator.is_idle());
        let tick = async {
            if is_idle {
                node.progress().sleep_until(|applied| applied.has_groups).await;
            }
            clock::sleep_until(ticked_at + if is_idle { IDLE_TICK_INTERVAL } else { TICK_INTERVAL }).await;
        };
        let (proposals, new_records) = running.as_mut().map(|it| (&mut it.proposals, &mut it.new_records)).unzip();
        let event = select! {
            Some(finished) = async { proposals?.next().await } => finished,
            () = tick => Some(QueueEvent::Tick),
            Some(()) = OptionFuture::from(new_records.and_then(Option::as_mut)) => Some(QueueEvent::PartitionsChanged),
            Some((call, reply)) = calls.recv() => Some(QueueEvent::Call(call, reply)),
        };
        let Some(event) = event else { continue };
        if matches!(event, QueueEvent::Tick) {
            ticked_at = clock::now();
        }

        let term = coordinated_term(&node);
        if running.as_ref().map(|running| running.term) != term {
            running = term.map(|term| TermCoordinator::new(&node, term));
            status.queue_locks.lock().clear();
        }
        if let Some(running) = &mut running {
            running.handle(&node, &status, event);
        }
    }
}

impl TermCoordinator {
    fn new(node: &Node, term: u64) -> TermCoordinator {
        TermCoordinator {
            term,
            coordinator: QueueCoordinator::new(&node.config().limits),
            clock: PausingClock::start(),
            proposals: FuturesUnordered::new(),
            new_records: None,
            watched_count: 0,
        }
    }

    fn handle(&mut self, node: &Node, status: &Arc<BrokerStatus>, event: QueueEvent<ReplySender>) {
        let is_tick = matches!(event, QueueEvent::Tick);
        let has_watch_ended = matches!(event, QueueEvent::PartitionsChanged);
        let handled_index = node.monitor().applied_index();
        for action in self.coordinator.handle(self.clock.now(), &node.monitor().state(), event) {
            match action {
                // After a failure, the session's node ends it.
                QueueAction::Reply(sender, reply) => drop(sender.send(reply)),
                QueueAction::Propose { group, change } => {
                    self.proposals.push(propose(node.clone(), status.clone(), group, change).boxed());
                }
            }
        }
        if is_tick {
            let counts = self.coordinator.lock_counts().map(|(group, count)| (group.to_owned(), count));
            *status.queue_locks.lock() = counts.collect();
        }

        // Between two ticks, the set only grows.
        let awaited = self.coordinator.awaited_partitions();
        if is_tick || has_watch_ended || awaited.len() != self.watched_count {
            self.watched_count = awaited.len();
            let watch = node.progress().watch_partitions(awaited.iter().copied());
            let may_have_missed = !awaited.is_empty() && node.monitor().applied_index() != handled_index;
            self.new_records =
                Some(if may_have_missed { std::future::ready(()).boxed() } else { watch.changed().boxed() });
        }
    }
}

async fn propose(
    node: Node,
    status: Arc<BrokerStatus>,
    group: String,
    change: QueueChange,
) -> Option<QueueEvent<ReplySender>> {
    let is_settlement = matches!(change, QueueChange::Settle { .. });
    let may_give_up = match &change {
        QueueChange::Settle { marks, .. } => marks.values().flatten().any(|mark| mark.verdict != Verdict::Finished),
        QueueChange::Leave { member_ids } => {
            for member in member_ids {
                tracing::warn!(group, member, "removed a member: its session has expired");
            }
            false
        }
        _ => false,
    };

    let draft = node.draft_command(Command::Queue { name: group.clone(), change });
    let result = proposal_result(&group, async { node.propose_here(None, &draft).await?.applied().await }.await);
    if may_give_up {
        status.failed_deliveries.send(());
    }
    is_settlement.then_some(QueueEvent::Settled { group, result })
}
