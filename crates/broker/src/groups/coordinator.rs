//! The task that drives the consumer group coordinator while this node is the leader.
//!
//! The [`Coordinator`] itself does no I/O. This task passes it requests, timer ticks and the results of proposals, and
//! carries out the actions that it returns. Each Raft term gets a new coordinator.

use crate::groups::queue::{CoordinatorQueue, QueuedRequest, ReplySender};
use crate::status::BrokerStatus;
use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use seedlog_groups::{Action, Coordinator, Event, ProposalResult, Request, Response};
use seedlog_raft::{AppliedEntry, KnownLeader, Node, ProposeError, ReadError};
use seedlog_runtime::clock::{self, Instant};
use seedlog_runtime::{buggify, probe, select};
use seedlog_state::groups::GroupChange;
use seedlog_state::refusal::Refusal;
use seedlog_state::{Command, Outcome};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Mutex, mpsc};

const TICK_INTERVAL: Duration = Duration::from_millis(100);
/// The most that the coordinator's clock advances between two events. A longer gap means that the process was paused
/// and could not receive heartbeats, which must not expire the members' sessions.
const PAUSE_COUNTED_MAX: Duration = Duration::from_millis(400);

/// The coordinator of one term.
struct TermCoordinator {
    term: u64,
    coordinator: Coordinator<ReplySender>,
    proposals: FuturesUnordered<BoxFuture<'static, Event<ReplySender>>>,
    clock: PausingClock,
}

/// A coordinator's own clock, which starts at zero and skips long pauses.
pub(crate) struct PausingClock {
    now: Duration,
    read_at: Instant,
}

impl PausingClock {
    pub fn start() -> PausingClock {
        PausingClock { now: Duration::ZERO, read_at: clock::now() }
    }

    pub fn now(&mut self) -> Duration {
        let read_at = std::mem::replace(&mut self.read_at, clock::now());
        self.now += (self.read_at - read_at).min(PAUSE_COUNTED_MAX);
        self.now
    }
}

/// Passes a request to this node's coordinator, and waits for the response.
///
/// # Errors
/// If this node does not lead, or stops leading before the response.
pub(super) async fn coordinate_here(
    node: &Node,
    queue: &CoordinatorQueue,
    request: Request,
) -> Result<Response, ReadError> {
    check_is_fresh(node, &request)?;
    let is_join = request.is_join();
    let pending = queue.push(request)?;
    let response = pending.await.map_err(|_| ReadError::NotLeader { leader: None })?;
    if response.forces_rejoin() || (is_join && response.is_success_of_consumer_group()) {
        // Confirm the leadership first. A partitioned leader sees all sessions expire, and its errors would cause a
        // needless rebalance on the next leader. It could also give a member partitions that have moved since.
        node.confirm_leadership().await?;
    }
    Ok(response)
}

/// Refuses a request that may have waited through a pause, because it could undo its member's later work.
pub(super) fn check_is_fresh(node: &Node, request: &Request) -> Result<(), ReadError> {
    if request.must_be_fresh() && node.check_request_is_fresh().is_err() {
        return Err(ReadError::NotLeader { leader: None });
    }
    Ok(())
}

/// The term, if this node leads and has applied all entries of earlier leaders.
pub(crate) fn coordinated_term(node: &Node) -> Option<u64> {
    let leads = node.known_leader() == KnownLeader::ThisNode && node.monitor().is_ready();
    node.progress().now().last.filter(|_| leads).map(|last| last.term)
}

/// Runs the coordinator's event loop. Never returns; the caller drops the future when the node stops.
pub async fn run(node: Node, status: Arc<BrokerStatus>, requests: Arc<Mutex<mpsc::UnboundedReceiver<QueuedRequest>>>) {
    let mut requests = requests.lock().await;
    let mut running: Option<TermCoordinator> = None;
    let mut tick_at = clock::now();
    loop {
        let is_idle = running.as_ref().is_none_or(|running| running.coordinator.is_idle());
        let tick = async {
            node.progress().sleep_until(move |applied| applied.has_groups || !is_idle).await;
            clock::sleep_until(tick_at).await;
        };

        let event = select! {
            Some(proposed) = async { running.as_mut()?.proposals.next().await } => proposed,
            () = tick => Event::Tick,
            Some((request, _)) = requests.recv() => request,
        };
        if matches!(event, Event::Tick) {
            tick_at = clock::now() + TICK_INTERVAL;
        }

        let term = coordinated_term(&node);
        if running.as_ref().map(|running| running.term) != term {
            running = term.map(|term| TermCoordinator::new(&node, term));
            *status.waiting_for_joins.lock() = Default::default();
            // The proposal belonged to the previous term's coordinator.
            if matches!(event, Event::ProposalFinished { .. }) {
                continue;
            }
        }
        if let Some(running) = &mut running {
            running.handle(&node, &status, event);
        }
    }
}

impl TermCoordinator {
    fn new(node: &Node, term: u64) -> TermCoordinator {
        let config = node.config();
        let coordinator = Coordinator::new(&node.monitor().state().groups, config.limits, config.group_session_timeout);
        TermCoordinator { term, coordinator, proposals: FuturesUnordered::new(), clock: PausingClock::start() }
    }

    fn handle(&mut self, node: &Node, status: &BrokerStatus, event: Event<ReplySender>) {
        let actions = self.coordinator.handle(self.clock.now(), &node.monitor().state(), event);
        probe(|| self.coordinator.check_invariants());
        *status.waiting_for_joins.lock() = self.coordinator.waiting_for_joins();
        for action in actions {
            match action {
                // Sending fails if the member has disconnected, which is harmless.
                Action::Respond(reply, response) => drop(reply.send(response)),
                Action::Propose { group, change, principal } => {
                    self.proposals.push(propose(node.clone().with_principal(principal), group, change).boxed());
                }
                Action::LogRemoval { group, member, reason } => {
                    tracing::warn!(group, member, "removed a member: {reason}")
                }
            }
        }
    }
}

async fn propose(node: Node, group: String, change: GroupChange) -> Event<ReplySender> {
    if let GroupChange::BeginGeneration(next) = &change {
        tracing::debug!(group, generation = next.number, members = next.members.len(), "starting a new generation");
    }
    let is_member_update = matches!(change, GroupChange::UpdateMembers(_));
    let draft = node.draft_command(Command::Group { name: group.clone(), change });
    let outcome = match node.propose_here(None, &draft).await {
        // As after a timeout, the entry may be applied after the coordinator has computed the next update.
        Ok(_) if is_member_update && buggify!("abandoned_member_update") => {
            let result = ProposalResult::Failed("the outcome of the update is unknown".to_owned());
            return Event::ProposalFinished { group, result };
        }
        Ok(pending) => pending.applied().await,
        Err(error) => Err(error),
    };

    let result = proposal_result(&group, outcome);
    Event::ProposalFinished { group, result }
}

pub(crate) fn proposal_result(group: &str, applied: Result<AppliedEntry, ProposeError>) -> ProposalResult {
    match applied.map(|applied| applied.outcome) {
        Ok(Outcome::Refused(Refusal::Group(refusal))) | Err(ProposeError::Refused(Refusal::Group(refusal))) => {
            ProposalResult::Refused(refusal)
        }
        Ok(_) => ProposalResult::Applied,
        Err(error) => {
            tracing::debug!(group, %error, "cannot change the group; its members try again");
            ProposalResult::Failed(error.to_string())
        }
    }
}
