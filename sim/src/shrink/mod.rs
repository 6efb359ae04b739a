//! Makes a failing plan smaller: removes faults, clients, nodes and time while the same check still fails. This module
//! runs nothing itself; its caller implements [`PlanRunner`].

mod ddmin;
mod smaller;

use crate::plan::Plan;
use ddmin::ddmin;

/// Runs the candidate plans of a shrink.
pub trait PlanRunner {
    type Error;

    /// Returns the index of the first plan that still fails the same check. `None` if no plan does, or if the limit of
    /// runs is reached.
    ///
    /// # Errors
    /// If the plans cannot be run at all.
    fn first_failing(&mut self, plans: &[Plan]) -> Result<Option<usize>, Self::Error>;
}

/// Returns the smallest plan that was found. No single step makes it smaller, unless the runner stopped early.
///
/// # Errors
/// If the runner returns an error.
pub fn shrink<T: PlanRunner>(failing: &Plan, runner: &mut T) -> Result<Plan, T::Error> {
    let mut smallest = failing.clone();
    loop {
        let before = smallest.clone();
        smallest = minimize_faults(smallest, runner)?;
        for step in smaller::STEPS {
            // Repeats each step until it finds no smaller plan.
            while let Some(smaller) = first_failing_plan(step(&smallest), runner)? {
                smallest = smaller;
            }
        }
        if smallest == before {
            return Ok(smallest);
        }
    }
}

fn minimize_faults<T: PlanRunner>(plan: Plan, runner: &mut T) -> Result<Plan, T::Error> {
    let faults = ddmin(plan.faults.clone(), |some: &[Vec<_>]| {
        let plans: Vec<Plan> = some.iter().map(|faults| Plan { faults: faults.clone(), ..plan.clone() }).collect();
        runner.first_failing(&plans)
    })?;
    Ok(Plan { faults, ..plan })
}

fn first_failing_plan<T: PlanRunner>(mut plans: Vec<Plan>, runner: &mut T) -> Result<Option<Plan>, T::Error> {
    Ok(runner.first_failing(&plans)?.map(|nth| plans.swap_remove(nth)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::{Fault, plan};
    use crate::workload::native::Native;

    /// Decides with a closure which plan fails, and counts the runs.
    struct Fake<F> {
        fails: F,
        left: usize,
    }

    impl<F: Fn(&Plan) -> bool> PlanRunner for Fake<F> {
        type Error = !;

        fn first_failing(&mut self, plans: &[Plan]) -> Result<Option<usize>, !> {
            let tried = plans.len().min(self.left);
            self.left -= tried;
            Ok(plans[..tried].iter().position(|plan| (self.fails)(plan)))
        }
    }

    fn shrunk(plan: &Plan, budget: usize, fails: impl Fn(&Plan) -> bool) -> Plan {
        assert!(fails(plan), "it fails to begin with");
        let Ok(smallest) = shrink(plan, &mut Fake { fails: &fails, left: budget });
        assert!(fails(&smallest), "it still fails");
        smallest
    }

    /// A plan for three nodes with many faults, of which one is a power loss.
    fn large() -> Plan {
        let plans = (0..1_000).map(|seed| plan(seed, Some(3), false));
        let has_power_loss = |plan: &Plan| plan.faults.iter().any(|planned| planned.fault.kind() == "power_loss");
        plans.into_iter().find(|plan| plan.faults.len() > 12 && has_power_loss(plan)).expect("among so many seeds")
    }

    #[test]
    fn only_the_parts_that_the_failure_needs_are_left() {
        let is_power_loss = |fault: &Fault| matches!(fault, Fault::PowerLoss { .. });
        let smallest = shrunk(&large(), usize::MAX, |plan| {
            plan.faults.iter().any(|planned| is_power_loss(&planned.fault))
                && plan.workloads.get::<Native>().is_some_and(|it| it.producers > 0)
        });
        assert_eq!(smallest.faults.len(), 1);
        assert!(is_power_loss(&smallest.faults[0].fault));
        assert_eq!(smallest.nodes, 1);
        assert_eq!(toml::to_string(&smallest.workloads).unwrap(), "[native]\nproducers = 1\n");
        assert_eq!(
            (smallest.last_power_seed, smallest.last_rot_seed, smallest.network.loss_per_mille),
            (None, None, 0)
        );
        assert!(smallest.trouble_ms < 1_000, "{}", smallest.trouble_ms);
    }

    #[test]
    fn nodes_and_two_faults_that_are_needed_together_stay() {
        let kinds = |plan: &Plan| plan.faults.iter().map(|planned| planned.fault.kind()).collect::<Vec<_>>();
        let all = kinds(&large());
        let one = all[0];
        let other = all[all.len() - 1];
        let smallest = shrunk(&large(), usize::MAX, |plan| {
            plan.nodes >= 3 && kinds(plan).contains(&one) && kinds(plan).contains(&other)
        });
        assert_eq!(smallest.nodes, 3);
        assert_eq!(kinds(&smallest).len(), if one == other { 1 } else { 2 });
    }

    #[test]
    fn a_failure_that_needs_no_faults_shrinks_to_a_plan_without_faults() {
        let smallest = shrunk(&large(), usize::MAX, |_| true);
        assert_eq!((smallest.faults.len(), smallest.nodes), (0, 1));
        assert_eq!(smallest.workloads.names().count(), 0);
    }

    #[test]
    fn a_spent_budget_ends_the_search_with_the_smallest_plan_so_far() {
        let large = large();
        let needs = |plan: &Plan| plan.faults.len() >= 2;
        let smallest = shrunk(&large, 5, needs);
        assert!(smallest.faults.len() >= 2 && smallest != large);
        assert_eq!(shrunk(&large, 0, needs), large);
    }

    #[test]
    fn a_shrunk_plan_survives_its_toml() {
        for fails in [|_: &Plan| true, |plan: &Plan| plan.nodes == 3, |plan: &Plan| !plan.faults.is_empty()] {
            let smallest = shrunk(&large(), usize::MAX, fails);
            assert_eq!(toml::from_str::<Plan>(&toml::to_string(&smallest).unwrap()).unwrap(), smallest);
        }
    }
}
