//! `seedlog dev --chaos`: does to Kafka clients, often, what a correct cluster does rarely.
//!
//! The proxy passes each request to [`Chaos::intercept`]. The nodes know nothing of it, and run unchanged. Each fault
//! is something that a correct Kafka cluster can do to a client, so none breaks a guarantee.
//!
//! `kinds.rs` lists the faults, `rates.rs` draws those of a seed, and `schedule.rs` decides when they happen.
//! `injector.rs` carries them out.

mod injector;
mod interventions;
mod kinds;
pub mod leader;
mod placed;
mod rates;
mod refusals;
mod schedule;

use super::kafka_frame::KafkaRequest;
use crate::logs::print_message;
use crate::output::counted;
use injector::Injector;
pub use kinds::{FaultChoice, FaultKind, Setup};
pub use placed::PlacedFault;
use schedule::{Schedule, TRIGGERS_MAX, Trigger};
use seedlog_runtime::Mutex;
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

/// How many faults of a run are remembered. Nobody could shrink more.
const HISTORY_MAX: usize = 10_000;

pub struct ChaosOptions {
    pub seed: u64,
    pub source: FaultSource,
    pub setup: Setup,
    pub prints_faults: bool,
}

pub enum FaultSource {
    /// The values of `--faults` and `--fault-rate`.
    Seed { choices: Vec<FaultChoice>, rate: Option<f64> },
    /// Exactly these faults. The seed decides only their details, such as the length of a delay.
    List(Vec<PlacedFault>),
}

impl ChaosOptions {
    /// The kinds that a sweep with these options should meet.
    pub fn selected_kinds(&self) -> Vec<FaultKind> {
        match &self.source {
            FaultSource::Seed { choices, .. } => rates::selected_kinds(choices, self.setup),
            FaultSource::List(faults) => faults.iter().map(|fault| fault.kind).collect(),
        }
    }
}

pub struct Chaos {
    seed: u64,
    setup: Setup,
    prints_faults: bool,
    schedule: Mutex<Schedule>,
    history: Mutex<FaultHistory>,
    pub injector: Injector,
}

/// The faults that have happened.
#[derive(Clone, Default)]
pub struct FaultHistory {
    pub counts: BTreeMap<FaultKind, u64>,
    /// In their order. It leaves out those that the test has triggered, and so will trigger again.
    pub scheduled: Vec<InjectedFault>,
}

#[derive(Clone)]
pub struct InjectedFault {
    pub placed: PlacedFault,
    pub what: String,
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
    /// Send this response after `delay`, without forwarding it.
    Respond {
        response: Vec<u8>,
        delay: Duration,
    },
    RespondAndDisconnect(Vec<u8>),
}

impl Verdict {
    pub const FORWARD: Verdict = Verdict::Forward { delay: Duration::ZERO };
}

pub enum FaultOutcome {
    Injected { what: String },
    Failed { why: String },
}

impl Chaos {
    pub fn new(ChaosOptions { seed, source, setup, prints_faults }: ChaosOptions) -> Chaos {
        let schedule = match source {
            FaultSource::Seed { choices, rate } => {
                Schedule::new(seed, rates::draw(seed, &choices, rate, setup), Vec::new())
            }
            FaultSource::List(faults) => Schedule::new(seed, BTreeMap::new(), faults),
        };
        let schedule = Mutex::new(schedule);
        Chaos { seed, setup, prints_faults, schedule, history: Mutex::default(), injector: Injector::new() }
    }

    pub fn history(&self) -> FaultHistory {
        self.history.lock().clone()
    }

    pub fn seed(&self) -> u64 {
        self.seed
    }

    /// Injects the fault of a request for the node at `node`, if it has one.
    pub async fn intercept(&self, request: &KafkaRequest<'_>, node: SocketAddr) -> Verdict {
        if self.injector.is_in_outage() {
            return Verdict::Disconnect;
        }
        let applicable: Vec<FaultKind> = FaultKind::all().filter(|kind| kind.applies_to(request)).collect();
        if applicable.is_empty() {
            return Verdict::FORWARD;
        }
        let fault = self.schedule.lock().next(request.client_id(), request.api, &applicable);
        let Some(mut fault) = fault else { return Verdict::FORWARD };
        let Some(injection) = self.injector.inject(&mut fault, request, node).await else { return Verdict::FORWARD };

        self.record(fault.placed.kind, &fault.placed, &injection.outcome);
        if let FaultOutcome::Injected { what } = injection.outcome {
            let scheduled = &mut self.history.lock().scheduled;
            if !fault.is_triggered && scheduled.len() < HISTORY_MAX {
                scheduled.push(InjectedFault { placed: fault.placed, what });
            }
        }
        injection.verdict
    }

    fn record(&self, kind: FaultKind, fault: impl std::fmt::Display, outcome: &FaultOutcome) {
        match outcome {
            FaultOutcome::Injected { what } => {
                *self.history.lock().counts.entry(kind).or_default() += 1;
                self.print(format_args!("{fault}: {what}"));
            }
            FaultOutcome::Failed { why } => self.print(format_args!("{fault}: failed, because {why}")),
        }
    }

    fn print(&self, line: impl std::fmt::Display) {
        if self.prints_faults {
            print_message("INFO", format_args!("chaos: {line}"));
        }
    }

    /// Injects one fault: at once into the leader, and otherwise into the next request that the kind applies to.
    ///
    /// # Errors
    /// If the fault is impossible.
    pub async fn trigger(&self, kind: FaultKind, client_id: Option<String>) -> Result<(), String> {
        self.setup.check_allows(kind)?;
        if kind.needs_cluster() {
            if client_id.is_some() {
                return Err(format!("the fault {kind} affects all clients, so it takes no client_id"));
            }
            let outcome = self.injector.leader_faults.begin(kind).await;
            self.record(kind, format!("{kind} on request"), &outcome);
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

    /// Ends all faults, and waits until all nodes run again. Later triggers still work. `why` completes "the faults
    /// have ended".
    pub async fn end_faults(&self, why: &str) {
        self.schedule.lock().end();
        self.injector.recover().await;
        self.print(format_args!("the faults have ended {why}"));
    }

    /// The seed, the number of faults of each kind so far, and the triggered faults that wait for a request.
    pub fn status(&self) -> Value {
        let counts = self.history.lock().counts.clone();
        let count_of = |kind: FaultKind| (kind.to_string(), json!(counts.get(&kind).unwrap_or(&0)));
        let injected: Map<String, Value> = FaultKind::all().map(count_of).collect();
        let pending: Vec<String> = self.schedule.lock().triggers.iter().map(|it| it.kind.to_string()).collect();
        json!({ "seed": self.seed, "injected": injected, "pending": pending })
    }

    pub fn print_seed(&self) {
        self.print(format_args!("the seed is {}", self.seed));
    }

    /// Prints the number of faults, and the `command` that repeats them.
    pub fn print_summary(&self, command: &str) {
        let count = counted(self.history.lock().counts.values().sum(), "fault");
        self.print(format_args!("injected {count}; to repeat the run: {command}"));
    }
}
