//! Turns the leader's compaction problems into findings, which tell an operator what is wrong and what to do.

use super::program::finding;
use seedlog_api::v1::{Certainty, Finding};
use seedlog_broker::{CompactionProblem, CompactionStatus};
use std::collections::BTreeMap;

/// The most topic names in one finding.
const NAMES_MAX: usize = 5;

/// Whether the problem stops compaction. Otherwise it only slows it down.
pub(crate) fn is_blocking(problem: CompactionProblem) -> bool {
    problem != CompactionProblem::TooManyKeys
}

/// One finding for each kind of problem. It names only the topics for which `may_see` is true.
pub(crate) fn findings(status: &CompactionStatus, may_see: impl Fn(&str) -> bool) -> Vec<Finding> {
    let mut by_problem: BTreeMap<CompactionProblem, Vec<&str>> = BTreeMap::new();
    for (topic, problem) in &status.problems {
        let names = by_problem.entry(*problem).or_default();
        if may_see(topic) {
            names.push(topic);
        }
    }
    by_problem.iter().map(|(problem, names)| describe(*problem, names)).collect()
}

fn describe(problem: CompactionProblem, names: &[&str]) -> Finding {
    let topics = match names.len() {
        0 => "topics that you may not use".to_owned(),
        1..=NAMES_MAX => names.join(", "),
        count => format!("{} and {} more", names[..NAMES_MAX].join(", "), count - NAMES_MAX),
    };
    let advice = match problem {
        CompactionProblem::Damage => "wait for the repair; `seedlog node scrub` names the damage",
        CompactionProblem::NoRoom => "free space on each node's disk, or trim other topics",
        CompactionProblem::Extents => "give all nodes more `memory`, or trim or delete large topics",
        CompactionProblem::TooManyKeys => "give all nodes more `memory`, or use a topic with more partitions",
    };

    let (reason, state) =
        if is_blocking(problem) { ("COMPACTION_BLOCKED", "blocked") } else { ("COMPACTION_SLOW", "slow") };
    let what = format!("compaction of {topics} is {state}, because {problem}");
    finding(reason, Certainty::Certain, what, advice)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_finding_names_only_the_topics_that_the_caller_may_see() {
        let mut status = CompactionStatus::default();
        status.problems.insert("open".into(), CompactionProblem::NoRoom);
        status.problems.insert("secret".into(), CompactionProblem::NoRoom);
        status.problems.insert("hidden".into(), CompactionProblem::TooManyKeys);

        let found = findings(&status, |topic| topic == "open");
        assert!(found[0].what.starts_with("compaction of open is blocked"), "{found:?}");
        assert!(found[1].what.starts_with("compaction of topics that you may not use is slow"), "{found:?}");
    }
}
