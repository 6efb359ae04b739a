//! `seedlog dev --chaos`: does to Kafka clients, often, what a correct cluster does rarely.
//!
//! The proxy passes each request to [`Chaos::intercept`]. The nodes know nothing of it, and run unchanged. Each fault
//! is something that a network, a leader change, a timeout or another client can cause, so none breaks a guarantee.
//!
//! `kinds.rs` lists the faults, and `schedule.rs` decides when they happen.

mod interventions;
mod kinds;
pub mod leader;
mod refusals;
mod schedule;

use super::kafka_frame::KafkaRequest;
use crate::failure::Failure;
use crate::logs::print_message;
use crate::output::counted;
pub use kinds::FaultKind;
use leader::LeaderFaults;
use rand::RngExt as _;
use refusals::Refusal;
use schedule::{Fault, Schedule, TRIGGERS_MAX, Trigger};
use seedlog_kafka::messages::{EndTxnRequest, HeartbeatResponse};
use seedlog_kafka::{Api, ErrorCode};
use seedlog_runtime::Mutex;
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::time::Duration;

const DELAY_MS: RangeInclusive<u64> = 50..=1_000;

pub struct ChaosOptions {
    /// `None` picks a random one.
    pub seed: Option<u64>,
    /// Empty stands for all kinds that the number of nodes allows.
    pub kinds: Vec<FaultKind>,
    /// `None` stands for the default of each kind.
    pub rate: Option<f64>,
}

pub struct Chaos {
    seed: u64,
    is_cluster: bool,
    schedule: Mutex<Schedule>,
    /// The number of faults so far.
    injected: Mutex<BTreeMap<FaultKind, u64>>,
    pub leader_faults: LeaderFaults,
}

/// What the proxy does with a request.
pub enum Verdict {
    /// Forward it, and hold its response back for `delay`.
    Forward {
        delay: Duration,
    },
    /// Forward it, and close the connection when its response arrives.
    LoseResponse,
    /// Close the connection without forwarding it.
    Disconnect,
    /// Send this response without forwarding it.
    Respond(Vec<u8>),
    RespondAndDisconnect(Vec<u8>),
}

impl Verdict {
    pub const FORWARD: Verdict = Verdict::Forward { delay: Duration::ZERO };
}

/// The result of a fault.
struct Injection {
    verdict: Verdict,
    outcome: FaultOutcome,
}

pub enum FaultOutcome {
    Injected { what: String },
    Failed { why: String },
}

impl Chaos {
    /// # Errors
    /// If a kind needs more nodes.
    pub fn new(options: ChaosOptions, node_count: u16) -> Result<Chaos, Failure> {
        let is_cluster = node_count > 1;
        let mut kinds = options.kinds;
        kinds.iter().try_for_each(|kind| check_possible(*kind, is_cluster)).map_err(Failure::usage)?;
        if kinds.is_empty() {
            kinds.extend(FaultKind::all().filter(|kind| check_possible(*kind, is_cluster).is_ok()));
        }

        // A short seed is easy to copy, and JSON libraries keep it exact.
        let seed = options.seed.unwrap_or_else(|| seedlog_runtime::rng("chaos seed").random::<u32>().into());
        let rates = kinds.into_iter().map(|kind| (kind, options.rate.unwrap_or(kind.default_rate()))).collect();
        Ok(Chaos {
            seed,
            is_cluster,
            schedule: Mutex::new(Schedule::new(seed, rates)),
            injected: Mutex::default(),
            leader_faults: LeaderFaults::new(),
        })
    }

    pub fn seed(&self) -> u64 {
        self.seed
    }

    /// Injects the fault of a request for the node at `node`, if it has one.
    pub async fn intercept(&self, request: &KafkaRequest<'_>, node: SocketAddr) -> Verdict {
        let applicable: Vec<FaultKind> = FaultKind::all().filter(|kind| kind.applies_to(request)).collect();
        if applicable.is_empty() {
            return Verdict::FORWARD;
        }
        let client_id = request.client_id();
        let fault = self.schedule.lock().next(client_id, request.api, &applicable);
        let Some(mut fault) = fault else { return Verdict::FORWARD };
        let Some(injection) = self.inject(&mut fault, request, node).await else { return Verdict::FORWARD };

        let cause = format!("at {:?} #{} of {client_id:?}", request.api, fault.request_number);
        self.record(fault.kind, &cause, &injection.outcome);
        injection.verdict
    }

    /// Returns `None` if the fault is left out.
    async fn inject(&self, fault: &mut Fault, request: &KafkaRequest<'_>, node: SocketAddr) -> Option<Injection> {
        let injected = |verdict, what: String| Injection { verdict, outcome: FaultOutcome::Injected { what } };
        let in_cluster = |intervention: Result<String, String>| match intervention {
            Ok(what) => injected(Verdict::FORWARD, what),
            Err(why) => Injection { verdict: Verdict::FORWARD, outcome: FaultOutcome::Failed { why } },
        };
        Some(match fault.kind {
            FaultKind::LostResponse => {
                injected(Verdict::LoseResponse, "delivered the request, and dropped its response".to_owned())
            }
            FaultKind::Disconnect => injected(Verdict::Disconnect, "dropped the request and its connection".to_owned()),
            FaultKind::Delay => {
                let delay = Duration::from_millis(fault.rng.random_range(DELAY_MS));
                injected(Verdict::Forward { delay }, format!("delayed the response by {delay:?}"))
            }
            FaultKind::RetriableError => {
                let Refusal { error, response } = refusals::refuse(request)?;
                // Like a former leader, the proxy lets no later write of the connection overtake a refused one.
                let is_write = request.api == Api::Produce;
                let verdict =
                    if is_write { Verdict::RespondAndDisconnect(response) } else { Verdict::Respond(response) };
                injected(verdict, format!("responded with {}", error.name()))
            }
            FaultKind::Rebalance if request.api == Api::Heartbeat => {
                let response = HeartbeatResponse { error: ErrorCode::REBALANCE_IN_PROGRESS, ..Default::default() };
                injected(Verdict::Respond(request.response(&response)), "told the member to rejoin".to_owned())
            }
            FaultKind::Rebalance => {
                in_cluster(interventions::visit_group(node, kinds::heartbeat_member(request)?).await)
            }
            FaultKind::ExpireMember => {
                in_cluster(interventions::remove_member(node, kinds::committing_member(request)?).await)
            }
            FaultKind::TransactionTimeout => {
                let commit: EndTxnRequest = request.decode()?;
                in_cluster(interventions::abort_transaction(node, &commit.transactional_id).await)
            }
            FaultKind::KillLeader | FaultKind::PauseLeader => {
                Injection { verdict: Verdict::FORWARD, outcome: self.leader_faults.begin_if_quiet(fault.kind).await? }
            }
        })
    }

    fn record(&self, kind: FaultKind, cause: &str, outcome: &FaultOutcome) {
        match outcome {
            FaultOutcome::Injected { what } => {
                *self.injected.lock().entry(kind).or_default() += 1;
                print_message("INFO", format_args!("chaos: {kind} {cause}: {what}"));
            }
            FaultOutcome::Failed { why } => {
                print_message("INFO", format_args!("chaos: {kind} {cause}: failed, because {why}"))
            }
        }
    }

    /// Injects one fault: at once into the leader, and otherwise into the next request that the kind applies to.
    ///
    /// # Errors
    /// If the fault is impossible.
    pub async fn trigger(&self, kind: FaultKind, client_id: Option<String>) -> Result<(), String> {
        check_possible(kind, self.is_cluster)?;
        if kind.needs_cluster() {
            if client_id.is_some() {
                return Err(format!("the fault {kind} affects all clients, so it takes no client_id"));
            }
            let outcome = self.leader_faults.begin(kind).await;
            self.record(kind, "on request", &outcome);
            return match outcome {
                FaultOutcome::Injected { .. } => Ok(()),
                FaultOutcome::Failed { why } => Err(why),
            };
        }

        let triggers = &mut self.schedule.lock().triggers;
        if triggers.len() >= TRIGGERS_MAX {
            return Err(format!("{TRIGGERS_MAX} triggered faults already wait for a request, which is the limit"));
        }
        triggers.push(Trigger { kind, client_id });
        Ok(())
    }

    /// Ends all faults, and waits until all nodes run again. Later triggers still work.
    pub async fn end_faults(&self) {
        self.schedule.lock().end();
        self.leader_faults.wait_until_recovered().await;
        print_message("INFO", "chaos: the faults have ended on request");
    }

    /// The seed, the number of faults of each kind so far, and the triggered faults that wait for a request.
    pub fn status(&self) -> Value {
        let counts = self.injected.lock().clone();
        let count_of = |kind: FaultKind| (kind.to_string(), json!(counts.get(&kind).unwrap_or(&0)));
        let injected: Map<String, Value> = FaultKind::all().map(count_of).collect();
        let pending: Vec<String> = self.schedule.lock().triggers.iter().map(|it| it.kind.to_string()).collect();
        json!({ "seed": self.seed, "injected": injected, "pending": pending })
    }

    pub fn print_seed(&self) {
        print_message("INFO", format_args!("chaos: the seed is {}", self.seed));
    }

    /// Prints the number of faults, and the `command` that repeats them.
    pub fn print_summary(&self, command: &str) {
        let count = counted(self.injected.lock().values().sum(), "fault");
        print_message("INFO", format_args!("chaos: injected {count}; to repeat the run: {command}"));
    }
}

fn check_possible(kind: FaultKind, is_cluster: bool) -> Result<(), String> {
    if kind.needs_cluster() && !is_cluster { Err(format!("the fault {kind} needs --nodes 3 or 5")) } else { Ok(()) }
}
