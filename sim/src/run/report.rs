//! Builds the result of a run after the simulation has ended: checks the clients' histories, and collects the
//! violations and statistics in a [`Report`].

use crate::checks;
use crate::history::{Outcome, Produce, Violation};
use crate::plan::Plan;
use crate::story::{self, Section};
use crate::timeline::{self, Recording, Timeline};
use crate::world::{World, WorldState};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The result of a run.
#[derive(Debug, Serialize, Deserialize)]
pub struct Report {
    pub seed: u64,
    pub nodes: u32,
    pub workloads: Vec<String>,
    pub trace_hash: String,
    pub events: u64,
    pub simulated_ns: u64,
    /// How often each fault and rare state happened.
    pub fired: BTreeMap<String, u64>,
    pub acked_records: u64,
    pub unknown_produces: u64,
    pub read_records: u64,
    pub violations: Vec<ReportedViolation>,
    /// If a check failed: the events that explain the first violation.
    pub story: Vec<Section>,
}

impl Report {
    /// Adds the results of another cluster. Its violations begin with `prefix`.
    pub(super) fn add(&mut self, other: Report, prefix: &str) {
        self.trace_hash.push_str(&other.trace_hash);
        self.events += other.events;
        for (what, times) in other.fired {
            *self.fired.entry(what).or_default() += times;
        }
        self.acked_records += other.acked_records;
        self.unknown_produces += other.unknown_produces;
        self.read_records += other.read_records;

        for mut found in other.violations {
            found.what.insert_str(0, prefix);
            self.violations.push(found);
        }
        self.violations.sort_by(|a, b| a.at_s.unwrap_or(f64::MAX).total_cmp(&b.at_s.unwrap_or(f64::MAX)));
        self.story.extend(other.story);
    }
}

/// A [`Violation`] in the form that a child process sends to its parent.
#[derive(Debug, Serialize, Deserialize)]
pub struct ReportedViolation {
    pub check: String,
    pub what: String,
    /// Simulated seconds, if the violation has a known time.
    pub at_s: Option<f64>,
}

impl From<Violation> for ReportedViolation {
    fn from(violation: Violation) -> ReportedViolation {
        ReportedViolation {
            check: violation.check.to_owned(),
            what: violation.what,
            at_s: violation.at_ns.map(|ns| ns as f64 / 1e9),
        }
    }
}

/// Checks one cluster's history and builds its report.
pub(super) fn check_and_report(plan: &Plan, simulated_ns: u64, world: &World) -> (Report, Option<Timeline>) {
    world.lock().add_trimmed_records();
    let mut violations = checks::check(&mut world.lock().history);
    if violations.is_empty()
        && let Some(next) = world.lock().expected.front()
    {
        let what = format!(
            "{next:?} did not happen, which is the next of the {} events that the scenario expects",
            plan.expect.len()
        );
        violations.push(Violation { check: checks::SITUATION, what, at_ns: None });
    }
    conclude(plan, simulated_ns, world, violations)
}

/// Builds the report of one cluster, and its timeline if it was recorded.
pub(crate) fn conclude(
    plan: &Plan,
    simulated_ns: u64,
    world: &World,
    violations: Vec<Violation>,
) -> (Report, Option<Timeline>) {
    let mut state = world.lock();
    let timeline =
        state.recording.take().map(|recording| build_timeline(plan, &state, &violations, simulated_ns, recording));
    (build_report(plan, &state, violations, simulated_ns), timeline)
}

fn build_report(plan: &Plan, state: &WorldState, violations: Vec<Violation>, simulated_ns: u64) -> Report {
    let acked_records = state.history.acked_records();
    let unknown = |produce: &&Produce| produce.outcome == Outcome::Unknown;
    let story = violations.first().map(|first| story::explain(&state.trace, first, |node_id| state.node_of(node_id)));
    let mut fired = state.fired.clone();
    if let Some(line) = state.trace.first_unclassified_event() {
        // This state is not declared, so a sweep fails and names the line.
        fired.insert(format!("an event that event.rs cannot parse ({line})"), 1);
    }

    Report {
        seed: plan.seed,
        nodes: plan.nodes,
        workloads: plan.workloads.names().map(str::to_owned).collect(),
        trace_hash: state.trace.hash().to_string(),
        events: state.trace.events().len() as u64,
        simulated_ns,
        fired,
        acked_records,
        unknown_produces: state.history.produces().filter(unknown).count() as u64,
        read_records: state.history.partitions.values().map(|history| history.consumed.len() as u64).sum(),
        story: story.unwrap_or_default(),
        violations: violations.into_iter().map(ReportedViolation::from).collect(),
    }
}

fn build_timeline(
    plan: &Plan,
    state: &WorldState,
    violations: &[Violation],
    end_ns: u64,
    recording: Recording,
) -> Timeline {
    let drawn = |violation: &Violation| timeline::Violation {
        check: violation.check.to_owned(),
        what: violation.what.clone(),
        at_ns: violation.at_ns.unwrap_or(end_ns),
        is_moment_known: violation.at_ns.is_some(),
    };
    let mut timeline = Timeline {
        title: format!("seed {}, {} nodes", plan.seed, plan.nodes),
        nodes: plan.nodes,
        end_ns,
        latency_ns_min: plan.network.latency_ms_min * 1_000_000,
        violations: violations.iter().map(drawn).collect(),
        ..Timeline::default()
    };
    timeline.fill(recording, state.trace.events());
    timeline
}
