//! Runs the coordinator of the consumer groups while this node leads and is ready. The crate `groups` has the rules.

use crate::groups::queue::{Queue, Queued, Reply};
use crate::status::BrokerStatus;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use seedlog_groups::{Action, Coordinator, Event, Proposed, Request, Response};
use seedlog_raft::{Leading, Node, ProduceError, ReadError};
use seedlog_runtime::clock::{self, Instant};
use seedlog_runtime::{probe, select};
use seedlog_state::groups::GroupChange;
use seedlog_state::refusal::Refusal;
use seedlog_state::{Command, Outcome};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;

const TICK: Duration = Duration::from_millis(100);
/// If the task has not run for longer, the process was paused, and heard no heartbeats. The rest of the pause does not
/// count for the sessions.
const PAUSE_COUNTED_MAX: Duration = Duration::from_millis(400);

/// The coordinator of one term.
struct Running {
    term: u64,
    coordinator: Coordinator<Reply>,
    proposals: FuturesUnordered<BoxFuture<'static, Event<Reply>>>,
    /// The time of the coordinator, and when it was read.
    now: Duration,
    read_at: Instant,
}

/// # Errors
/// If this node does not lead, or stops leading before the response.
pub(super) async fn coordinate_here(node: &Node, queue: &Queue, request: Request) -> Result<Response, ReadError> {
    check_join_is_fresh(node, &request)?;
    let pending = queue.push(request)?;
    let response = pending.await.map_err(|_| ReadError::NotLeader { leader: None })?;
    if response.makes_the_member_join() {
        // A leader that was cut off sees all sessions end. Its refusals would start a rebalance at the next leader.
        node.read_log_id_here().await?;
    }
    Ok(response)
}

/// A stale join would start a rebalance, or fence the next instance of a static member.
pub(super) fn check_join_is_fresh(node: &Node, request: &Request) -> Result<(), ReadError> {
    if matches!(request, Request::Join(..)) && node.check_request_is_fresh().is_err() {
        return Err(ReadError::NotLeader { leader: None });
    }
    Ok(())
}

/// The term, if this node leads and has applied all entries of earlier leaders.
fn coordinated_term(node: &Node) -> Option<u64> {
    let leads = node.leader_now() == Leading::ThisNode && node.monitor().is_ready();
    node.progress().now().last.filter(|_| leads).map(|last| last.term)
}

/// The caller drops this future when the node stops.
pub async fn run(node: Node, status: Arc<BrokerStatus>, mut requests: mpsc::UnboundedReceiver<Queued>) {
    let mut running: Option<Running> = None;
    let mut tick_at = clock::now();
    loop {
        let is_idle = running.as_ref().is_none_or(|running| running.coordinator.is_idle());
        let tick = async {
            node.progress().wait_for(|applied| applied.has_groups || !is_idle).await;
            clock::sleep_until(tick_at).await;
        };

        let event = select! {
            Some(proposed) = async { running.as_mut()?.proposals.next().await } => proposed,
            () = tick => Event::Tick,
            Some((request, _)) = requests.recv() => request,
        };
        if matches!(event, Event::Tick) {
            tick_at = clock::now() + TICK;
        }

        let term = coordinated_term(&node);
        if running.as_ref().map(|running| running.term) != term {
            running = term.map(|term| Running::new(&node, term));
            *status.waiting_for_joins.lock() = Default::default();
            if matches!(event, Event::Proposed { .. }) {
                continue;
            }
        }
        if let Some(running) = &mut running {
            running.handle(&node, &status, event);
        }
    }
}

impl Running {
    fn new(node: &Node, term: u64) -> Running {
        let coordinator = Coordinator::new(&node.monitor().state().groups, node.config().limits);
        Running { term, coordinator, proposals: FuturesUnordered::new(), now: Duration::ZERO, read_at: clock::now() }
    }

    fn handle(&mut self, node: &Node, status: &BrokerStatus, event: Event<Reply>) {
        let read_at = std::mem::replace(&mut self.read_at, clock::now());
        self.now += (self.read_at - read_at).min(PAUSE_COUNTED_MAX);
        let actions = self.coordinator.handle(self.now, &node.monitor().state(), event);
        probe(|| self.coordinator.check_invariants());
        *status.waiting_for_joins.lock() = self.coordinator.waiting_for_joins();
        for action in actions {
            match action {
                // The member may be gone.
                Action::Respond(reply, response) => drop(reply.send(response)),
                Action::Propose { group, change } => self.proposals.push(propose(node.clone(), group, change).boxed()),
                Action::Removed { group, member, reason } => {
                    tracing::warn!(group, member, "removed a member: {reason}")
                }
            }
        }
    }
}

async fn propose(node: Node, group: String, change: GroupChange) -> Event<Reply> {
    if let GroupChange::BeginGeneration(next) = &change {
        tracing::debug!(group, generation = next.number, members = next.members.len(), "starting a new generation");
    }
    let draft = Command::Group { name: group.clone(), change }.into();
    let outcome = match node.propose_here(None, &draft).await {
        Ok(pending) => pending.applied().await.map(|applied| applied.outcome),
        Err(error) => Err(error),
    };

    let result = match outcome {
        Ok(Outcome::Refused(Refusal::Group(refusal))) | Err(ProduceError::Refused(Refusal::Group(refusal))) => {
            Proposed::Refused(refusal)
        }
        Ok(_) => Proposed::Applied,
        Err(error) => {
            tracing::debug!(group, %error, "cannot change the group; its members try again");
            Proposed::Failed(error.to_string())
        }
    };
    Event::Proposed { group, result }
}
