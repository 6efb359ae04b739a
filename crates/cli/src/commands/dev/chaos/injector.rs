//! Carries out a fault that the schedule has chosen.

use super::kinds::{self, FaultKind};
use super::leader::LeaderFaults;
use super::schedule::Fault;
use super::{FaultOutcome, Verdict, interventions, refusals};
use crate::commands::dev::kafka_frame::KafkaRequest;
use rand::RngExt as _;
use seedlog_kafka::messages::EndTxnRequest;
use seedlog_kafka::{Api, ErrorCode};
use seedlog_runtime::Mutex;
use seedlog_runtime::clock::{self, Instant};
use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::time::Duration;
use tokio::sync::mpsc;

const DELAY_MS: RangeInclusive<u64> = 50..=1_000;
/// While the client waits for the refusal of a write, it sends the next ones.
const OVERTAKEN_FOR: Duration = Duration::from_millis(200);
const OUTAGE: Duration = Duration::from_secs(10);
/// After an outage, the seed causes no other for this long. Clients wait up to 10 s before they connect again.
const QUIET_AFTER_OUTAGE: Duration = Duration::from_secs(30);

pub struct Injector {
    pub leader_faults: LeaderFaults,
    /// When the current or the last outage ends.
    outage_end: Mutex<Option<Instant>>,
    kill_sender: mpsc::UnboundedSender<CommandKill>,
    kills: tokio::sync::Mutex<mpsc::UnboundedReceiver<CommandKill>>,
}

/// The result of a fault.
pub struct Injection {
    pub verdict: Verdict,
    pub outcome: FaultOutcome,
}

/// An order to kill the user's command, and to start it again.
pub struct CommandKill {
    node: SocketAddr,
}

impl CommandKill {
    /// Call this between the kill and the restart. If it fails, the sessions expire by themselves.
    pub async fn end_sessions(self) {
        let _ = interventions::remove_all_members(self.node).await;
    }
}

impl Injector {
    pub fn new() -> Injector {
        let (kill_sender, kills) = mpsc::unbounded_channel();
        Injector { leader_faults: LeaderFaults::new(), outage_end: Mutex::new(None), kill_sender, kills: kills.into() }
    }

    pub fn is_in_outage(&self) -> bool {
        self.outage_end.lock().is_some_and(|end| clock::now() < end)
    }

    pub async fn next_kill(&self) -> CommandKill {
        self.kills.lock().await.recv().await.expect("this value has a sender")
    }

    /// Ends an outage, and waits until all nodes run.
    pub async fn recover(&self) {
        *self.outage_end.lock() = None;
        self.leader_faults.wait_until_recovered().await;
    }

    /// Returns `None` if the fault is left out.
    pub async fn inject(&self, fault: &mut Fault, request: &KafkaRequest<'_>, node: SocketAddr) -> Option<Injection> {
        let respond = |error, delay| Some(Verdict::Respond { response: refusals::refuse(request, error)?, delay });
        Some(match fault.placed.kind {
            FaultKind::LostResponse => {
                injected(Verdict::LoseResponse, "delivered the request, and dropped its response")
            }
            FaultKind::Disconnect => injected(Verdict::Disconnect, "dropped the request and its connection"),
            FaultKind::Delay => {
                let delay = Duration::from_millis(fault.rng.random_range(DELAY_MS));
                injected(Verdict::Forward { delay }, format!("delayed the response by {delay:?}"))
            }
            FaultKind::RetriableError => {
                let error = refusals::error_of_leader_change(request.api);
                // Like a former leader, the proxy lets no later write of the connection overtake a refused one.
                let verdict = match request.api {
                    Api::Produce => Verdict::RespondAndDisconnect(refusals::refuse(request, error)?),
                    _ => respond(error, Duration::ZERO)?,
                };
                injected(verdict, format!("responded with {}", error.name()))
            }
            FaultKind::OvertakenWrite => injected(
                respond(ErrorCode::NOT_ENOUGH_REPLICAS, OVERTAKEN_FOR)?,
                "responded with NOT_ENOUGH_REPLICAS, and accepted the next writes",
            ),
            FaultKind::RefusedWrite => injected(
                respond(ErrorCode::INVALID_TIMESTAMP, Duration::ZERO)?,
                "refused the write for good with INVALID_TIMESTAMP, as after a jump of a clock",
            ),
            FaultKind::Outage => self.begin_outage(fault.is_triggered)?,
            FaultKind::Rebalance if request.api == Api::Heartbeat => {
                injected(respond(ErrorCode::REBALANCE_IN_PROGRESS, Duration::ZERO)?, "told the member to rejoin")
            }
            FaultKind::Rebalance => {
                forwarded(interventions::visit_group(node, kinds::heartbeat_member(request)?).await)
            }
            FaultKind::LostPartitions => {
                forwarded(interventions::remove_member(node, kinds::heartbeat_member(request)?).await)
            }
            FaultKind::ExpireMember => {
                let removal = interventions::remove_member(node, kinds::committing_member(request)?).await;
                forwarded(removal.map(|what| what + " before its commit"))
            }
            FaultKind::TransactionTimeout => {
                let commit: EndTxnRequest = request.decode()?;
                forwarded(interventions::abort_transaction(node, &commit.transactional_id).await)
            }
            FaultKind::KillLeader | FaultKind::PauseLeader => {
                let outcome = self.leader_faults.begin_if_quiet(fault.placed.kind).await?;
                Injection { verdict: Verdict::FORWARD, outcome }
            }
            FaultKind::KillCommand => {
                let is_delivered = fault.rng.random_bool(0.5) && interventions::deliver(node, request).await.is_ok();
                let _ = self.kill_sender.send(CommandKill { node });
                let when = if is_delivered { "after" } else { "before" };
                injected(
                    Verdict::Disconnect,
                    format!("killed the command just {when} its commit, and started it again"),
                )
            }
        })
    }

    fn begin_outage(&self, is_triggered: bool) -> Option<Injection> {
        let mut outage_end = self.outage_end.lock();
        if !is_triggered && outage_end.is_some_and(|end| clock::now() < end + QUIET_AFTER_OUTAGE) {
            return None;
        }
        *outage_end = Some(clock::now() + OUTAGE);
        Some(injected(Verdict::Disconnect, format!("dropped all Kafka requests and their connections for {OUTAGE:?}")))
    }
}

fn injected(verdict: Verdict, what: impl Into<String>) -> Injection {
    Injection { verdict, outcome: FaultOutcome::Injected { what: what.into() } }
}

/// The request goes on to the node, and meets the consequences of the intervention there.
fn forwarded(intervention: Result<String, String>) -> Injection {
    match intervention {
        Ok(what) => injected(Verdict::FORWARD, what),
        Err(why) => Injection { verdict: Verdict::FORWARD, outcome: FaultOutcome::Failed { why } },
    }
}
