//! A rolling restart, as in an upgrade.

use crate::fixtures::faults::cluster::NODES;
use crate::fixtures::faults::trial::{Trial, trial};
use std::time::Instant;

/// Restarts one node after the other. After each restart, calls `then` with the number of restarted nodes.
pub fn restart_all(trial: &mut Trial, then: impl Fn(&Trial, usize)) {
    // The leader restarts last. It leads until then, and transfers the leadership once.
    let leader = trial.cluster.leader();
    for turn in 1..=NODES {
        let number = (leader + turn) % NODES;
        let told = Instant::now();
        trial.cluster.terminate(number);
        trial.resumes(told, if number == leader { "SIGTERM of the leader" } else { "SIGTERM of a follower" });
        trial.cluster.start(number);
        trial.cluster.votes(number);
        then(trial, turn);
    }
}

#[test]
#[ignore = "makes network namespaces: ci/nightly runs it, as root"]
fn writes_continue_while_one_node_after_the_other_is_stopped_and_started_again() {
    trial(|trial| {
        let before = trial.cluster.ids();
        restart_all(trial, |_, _| {});
        let mut before = before;
        let mut after = trial.cluster.ids();
        before.sort();
        after.sort();
        assert_eq!(before, after, "a restart is no farewell");
    });
}
