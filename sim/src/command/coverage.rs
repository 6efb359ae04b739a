//! Checks that a sweep saw each declared fault and rare state: a clean sweep that tried nothing proves nothing.

use super::PlanOptions;
use crate::plan::coverage::{MIRROR_STATES, RAREST_STATES, is_counted, required};
use crate::workload;
use std::collections::BTreeMap;

/// A sweep with fewer seeds may miss a state by chance.
const SEEDS_MIN: u64 = 1_000;
/// The same, for the rarest states.
const LONG_SEEDS_MIN: u64 = 5_000;

/// The declared states that should have happened in this many seeds and did not.
pub fn missing(fired: &BTreeMap<String, u64>, options: PlanOptions, seeds: u64) -> Vec<&'static str> {
    // These options exclude some states.
    if seeds < SEEDS_MIN || options.nodes.is_some() || options.workload.is_some() {
        return Vec::new();
    }

    let mut expected: Vec<&str> = if !workload::custom().is_empty() {
        workload::custom().iter().flat_map(|it| [it.work, it.rare_states]).flatten().copied().collect()
    } else if options.mirror {
        MIRROR_STATES.to_vec()
    } else if seeds < LONG_SEEDS_MIN {
        required().collect()
    } else {
        required().chain(RAREST_STATES.iter().copied()).collect()
    };
    expected.retain(|state| fired.get(*state).is_none_or(|times| *times == 0));
    expected.sort_unstable();
    expected.dedup();
    expected
}

/// The states that happened and are not declared. Without a declaration, no sweep would fail if such a state stopped
/// happening.
pub fn undeclared(fired: &BTreeMap<String, u64>) -> Vec<&str> {
    fired.keys().map(String::as_str).filter(|cell| !is_counted(cell)).collect()
}

/// Why the sweep fails, if it does.
pub fn failure(fired: &BTreeMap<String, u64>, options: PlanOptions, seeds: u64) -> Option<String> {
    let missing = missing(fired, options, seeds);
    let undeclared = undeclared(fired);
    if !missing.is_empty() {
        return Some(format!("declared, but never happened in {seeds} seeds: {}", missing.join(", ")));
    }
    (!undeclared.is_empty()).then(|| format!("happened, but not declared: {}", undeclared.join(", ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn all() -> BTreeMap<String, u64> {
        required().chain(RAREST_STATES.iter().copied()).map(|state| (state.to_owned(), 1)).collect()
    }

    #[test]
    fn canary_each_state_that_never_happened_fails_the_sweep_and_is_named() {
        assert_eq!(failure(&all(), PlanOptions::default(), LONG_SEEDS_MIN), None);
        for state in all().into_keys() {
            let mut fired = all();
            fired.remove(&state);
            let failure = failure(&fired, PlanOptions::default(), LONG_SEEDS_MIN).expect("something is missing");
            assert!(failure.ends_with(&format!(": {state}")), "{failure}");
        }
    }

    #[test]
    fn a_short_or_restricted_sweep_need_not_see_everything() {
        let fails = |options, seeds| failure(&BTreeMap::new(), options, seeds).is_some();
        assert!(fails(PlanOptions::default(), SEEDS_MIN));
        assert!(!fails(PlanOptions::default(), SEEDS_MIN - 1));
        assert!(!fails(PlanOptions { nodes: Some(1), ..PlanOptions::default() }, SEEDS_MIN));
    }

    #[test]
    fn canary_a_counted_state_that_is_not_declared_fails_every_sweep() {
        let failure =
            failure(&[("moonrise".to_owned(), 1)].into(), PlanOptions::default(), 1).expect("it is not declared");
        assert!(failure.ends_with(": moonrise"), "{failure}");
    }
}
