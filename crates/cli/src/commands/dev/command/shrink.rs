//! Finds the few faults of a failed run that make the command fail.
//!
//! The seed does not repeat the timing of the command, so one run proves little. A set of faults counts only if the
//! command fails with it twice in a row.

use crate::commands::dev::chaos::InjectedFault;
use crate::failure::Failure;

/// How often a failed seed is repeated at most, and how many of these runs must fail for shrinking to work.
const REPEATS_MAX: u32 = 3;
const REPEATED_FAILURES_MIN: u32 = 2;
const RUNS_OF_CANDIDATE: u32 = 2;
/// These are new runs. Those that have selected the result would overstate how reliably it fails.
const RUNS_OF_RESULT: u32 = 3;

/// Runs the command again.
pub trait Rerun {
    /// With exactly these faults, or with all that the seed draws.
    async fn rerun(&mut self, faults: Option<&[InjectedFault]>) -> Result<RerunOutcome, Failure>;

    fn report_progress(&self, text: &str);
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum RerunOutcome {
    SameFailure,
    /// It has passed, or failed in another way.
    Other,
    /// It was not run.
    OutOfTime,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Tally {
    pub failures: u32,
    pub runs: u32,
}

pub enum Finding {
    Shrunk {
        faults: Vec<InjectedFault>,
        tally: Tally,
        is_minimal: bool,
    },
    /// The failure has come back without any fault.
    Flaky,
    /// The tally is that of the repeated seed, here and below.
    Unreliable(Tally),
    /// The failure comes back with the seed, but not with the list of its faults.
    NotRepeatedByList(Tally),
    OutOfTime(Tally),
}

pub async fn shrink(command: &mut impl Rerun, faults: Vec<InjectedFault>) -> Result<Finding, Failure> {
    let mut of_seed = count_failures(command, None, Tally::default(), REPEATED_FAILURES_MIN).await?;
    if of_seed.failures < REPEATED_FAILURES_MIN {
        of_seed = count_failures(command, None, of_seed, REPEATS_MAX).await?;
    }
    if of_seed.failures < REPEATED_FAILURES_MIN {
        let is_complete = of_seed.runs == REPEATS_MAX;
        return Ok(if is_complete { Finding::Unreliable(of_seed) } else { Finding::OutOfTime(of_seed) });
    }
    command.report_progress(&format!("the failure came back in {} of {} runs", of_seed.failures, of_seed.runs));

    let mut search = Search { faults, tally: Tally::default() };
    let is_minimal = search.remove_faults(command).await?;
    if search.faults.is_empty() {
        return Ok(Finding::Flaky);
    }
    let checked = count_failures(command, Some(&search.faults), Tally::default(), RUNS_OF_RESULT).await?;
    let tally = if checked.runs > 0 { checked } else { search.tally };
    Ok(match tally {
        Tally { runs: 0, .. } => Finding::OutOfTime(of_seed),
        Tally { failures: 0, .. } => Finding::NotRepeatedByList(of_seed),
        _ => Finding::Shrunk { faults: search.faults, tally, is_minimal },
    })
}

/// The smallest set so far, and the runs with it.
struct Search {
    faults: Vec<InjectedFault>,
    tally: Tally,
}

impl Search {
    /// Tries to do without one half of the faults, then without each quarter, and so on. Returns whether it has tried
    /// each single fault before the time was over.
    async fn remove_faults(&mut self, command: &mut impl Rerun) -> Result<bool, Failure> {
        let mut length = self.faults.len();
        loop {
            length = length.min(self.faults.len()).div_ceil(2);
            // Late faults go first. They often come after the mistake, and depend most on the command's timing.
            for end in (1..=self.faults.len()).rev().step_by(length.max(1)) {
                let mut candidate = self.faults.clone();
                candidate.drain(end.saturating_sub(length)..end);
                match fails_reliably(command, &candidate).await? {
                    RerunOutcome::OutOfTime => return Ok(false),
                    RerunOutcome::Other => {}
                    RerunOutcome::SameFailure => {
                        command.report_progress(&format!("it still fails with {} of them", candidate.len()));
                        self.faults = candidate;
                        self.tally = Tally { failures: RUNS_OF_CANDIDATE, runs: RUNS_OF_CANDIDATE };
                    }
                }
            }
            if length <= 1 {
                return Ok(true);
            }
        }
    }
}

async fn fails_reliably(command: &mut impl Rerun, faults: &[InjectedFault]) -> Result<RerunOutcome, Failure> {
    // One failure without faults is proof enough that they are not its cause.
    let runs = if faults.is_empty() { 1 } else { RUNS_OF_CANDIDATE };
    for _ in 0..runs {
        let outcome = command.rerun(Some(faults)).await?;
        if outcome != RerunOutcome::SameFailure {
            return Ok(outcome);
        }
    }
    Ok(RerunOutcome::SameFailure)
}

/// Continues a tally until it has `runs_max` runs, or the time is over.
async fn count_failures(
    command: &mut impl Rerun,
    faults: Option<&[InjectedFault]>,
    mut tally: Tally,
    runs_max: u32,
) -> Result<Tally, Failure> {
    while tally.runs < runs_max {
        match command.rerun(faults).await? {
            RerunOutcome::OutOfTime => break,
            RerunOutcome::SameFailure => tally.failures += 1,
            RerunOutcome::Other => {}
        }
        tally.runs += 1;
    }
    Ok(tally)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `fails` gets the number of the run, and the request numbers of its faults.
    struct Command<F> {
        fails: F,
        runs: u32,
        runs_max: u32,
    }

    impl<F: Fn(u32, Option<Vec<u64>>) -> bool> Rerun for Command<F> {
        async fn rerun(&mut self, faults: Option<&[InjectedFault]>) -> Result<RerunOutcome, Failure> {
            self.runs += 1;
            Ok(match (self.fails)(self.runs, faults.map(numbers)) {
                _ if self.runs > self.runs_max => RerunOutcome::OutOfTime,
                true => RerunOutcome::SameFailure,
                false => RerunOutcome::Other,
            })
        }

        fn report_progress(&self, _: &str) {}
    }

    fn numbers(faults: &[InjectedFault]) -> Vec<u64> {
        faults.iter().map(|fault| fault.placed.request_number).collect()
    }

    async fn finding(runs_max: u32, fails: impl Fn(u32, Option<Vec<u64>>) -> bool) -> Finding {
        let fault = |n| InjectedFault { placed: format!("delay:Fetch:{n}:a").parse().unwrap(), what: String::new() };
        shrink(&mut Command { fails, runs: 0, runs_max }, (1..=40).map(fault).collect()).await.unwrap()
    }

    fn needs_7_and_31(_: u32, faults: Option<Vec<u64>>) -> bool {
        faults.is_none_or(|faults| faults.contains(&7) && faults.contains(&31))
    }

    #[tokio::test]
    async fn only_the_faults_that_matter_remain() {
        let Finding::Shrunk { faults, tally, is_minimal } = finding(100, needs_7_and_31).await else { panic!() };
        assert_eq!((numbers(&faults), tally, is_minimal), (vec![7, 31], Tally { failures: 3, runs: 3 }, true));
    }

    #[tokio::test]
    async fn a_search_that_runs_out_of_time_says_so() {
        assert!(matches!(finding(2, needs_7_and_31).await, Finding::OutOfTime(Tally { failures: 2, runs: 2 })));
        assert!(matches!(finding(12, needs_7_and_31).await, Finding::Shrunk { is_minimal: false, .. }));
    }

    #[tokio::test]
    async fn no_fault_is_blamed_for_a_failure_that_it_does_not_repeat() {
        assert!(matches!(finding(999, |_, _| true).await, Finding::Flaky));
        assert!(matches!(finding(999, |run, _| run % 3 == 0).await, Finding::Unreliable(_)));
        assert!(matches!(finding(999, |_, faults| faults.is_none()).await, Finding::NotRepeatedByList(_)));
    }
}
