//! The workloads that this process knows.

use super::settings::{self, Fields};
use super::{BUILT_IN, Clients, Workload};
use crate::plan::Plan;
use rand_chacha::ChaCha12Rng;
use std::sync::OnceLock;

static CUSTOM: OnceLock<Vec<Registration>> = OnceLock::new();

/// A [`Workload`] without its type.
#[derive(Clone, Copy)]
pub struct Registration {
    pub name: &'static str,
    pub summary: &'static str,
    pub work: &'static [&'static str],
    pub rare_states: &'static [&'static str],
    pub weight: u32,
    pub runs_on_processes: bool,
    pub creates_groups: bool,
    pub creates_topics: bool,
    /// All settings with their default values.
    pub defaults: fn() -> Fields,
    pub(crate) add_to: fn(&mut Plan, &mut ChaCha12Rng),
    pub(super) validate: fn(&Fields) -> Result<Fields, serde_json::Error>,
    pub(super) start: fn(&mut Clients),
    /// See [`Workload::progress`]. Empty if the plan lacks the workload.
    pub progress: fn(&Plan) -> Vec<&'static str>,
    pub(super) smaller: fn(&Fields) -> Vec<Fields>,
}

impl Registration {
    pub const fn of<W: Workload>() -> Registration {
        Registration {
            name: W::NAME,
            summary: W::SUMMARY,
            work: W::WORK,
            rare_states: W::RARE_STATES,
            weight: W::WEIGHT,
            runs_on_processes: W::RUNS_ON_PROCESSES,
            creates_groups: W::CREATES_GROUPS,
            creates_topics: W::CREATES_TOPICS,
            defaults: || settings::all_fields(&W::default()),
            add_to: |plan, rng| {
                if let Some(workload) = W::draw(plan, rng) {
                    plan.workloads.insert(&workload);
                }
            },
            validate: |fields| Ok(settings::changed_fields(&settings::parse::<W>(fields)?)),
            start: |clients| {
                if let Some(workload) = clients.plan().workloads.get::<W>() {
                    workload.start(clients);
                }
            },
            progress: |plan| plan.workloads.get::<W>().map_or_else(Vec::new, |workload| workload.progress(plan)),
            smaller: |fields| {
                let workload: W = settings::parse(fields).expect("the settings were validated");
                workload.smaller().iter().map(settings::changed_fields).collect()
            },
        }
    }
}

/// Adds workloads from outside this crate. From then on, every seed runs these instead of built-in ones.
///
/// # Errors
/// If a name is taken, or if this function was called before.
pub fn register(workloads: &[Registration]) -> Result<(), String> {
    for (nth, workload) in workloads.iter().enumerate() {
        if BUILT_IN.iter().chain(&workloads[..nth]).any(|other| other.name == workload.name) {
            return Err(format!("there is already a workload named {:?}", workload.name));
        }
    }
    CUSTOM.set(workloads.to_vec()).map_err(|_| "workloads can be registered only once".to_owned())
}

/// The workloads that were added with [`register`].
pub fn custom() -> &'static [Registration] {
    CUSTOM.get().map_or(&[], Vec::as_slice)
}

/// The custom workloads, and then the built-in ones.
pub fn registered() -> impl Iterator<Item = &'static Registration> {
    custom().iter().chain(BUILT_IN)
}

/// # Errors
/// If no workload has this name. The message lists the valid names.
pub fn find(name: &str) -> Result<&'static Registration, String> {
    registered().find(|workload| workload.name == name).ok_or_else(|| {
        let names: Vec<&str> = registered().map(|workload| workload.name).collect();
        format!("there is no workload {name:?}; the workloads are {}", names.join(", "))
    })
}
