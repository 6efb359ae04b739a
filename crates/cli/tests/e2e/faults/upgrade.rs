//! An upgrade from the previous release, and the way back. `ci/steps/upgrade` runs this test with two programs: the
//! previous release and this version.

use super::rolling_restart::restart_all;
use crate::fixtures::faults::cluster::{NODES, eventually};
use crate::fixtures::faults::trial::{STEADY, Shape, Trial, trial_of};
use crate::fixtures::node::{members, must, run, text};
use serde_json::Value;
use std::path::Path;

/// The cluster's feature level and the newest one of each node, as `seedlog status` shows them.
fn levels(trial: &Trial) -> Vec<String> {
    let addr = trial.cluster.address(0);
    let level = |member: &Value| format!("{} of {}", member["cluster_feature_level"], member["feature_level"]);
    members(&addr).iter().map(level).collect()
}

/// While nodes of both versions run, the operator cannot make the older ones unusable.
fn level_stays(trial: &Trial) {
    eventually("the levels of the nodes differ", || {
        let levels = levels(trial);
        levels.iter().any(|level| *level != levels[0]).then_some(())
    });
    let refused = run(&["cluster", "raise-level", "--yes", "--addr", &trial.cluster.address(0)], b"");
    assert_eq!(refused.status.code(), Some(1), "{refused:?}");
    assert!(text(&refused.stderr).contains("not all nodes support feature level"), "{refused:?}");
}

/// Passes the leadership around the cluster and back, so that each version elects the other, and leads it.
fn each_node_leads(trial: &Trial) {
    let cluster = &trial.cluster;
    let first_leader = cluster.leader();
    for turn in 1..=NODES {
        let next = (first_leader + turn) % NODES;
        let transfer = eventually("the next leader has caught up", || {
            let output =
                run(&["cluster", "transfer-leader", cluster.name(next), "--addr", &cluster.address(next)], b"");
            let is_behind = text(&output.stderr).contains("entries behind; try again later");
            (!is_behind).then_some(output)
        });
        assert!(transfer.status.success(), "{transfer:?}");
        trial.some_more();
        assert_eq!(cluster.leader(), next);
    }
}

#[test]
#[ignore = "needs the program of the previous release, and makes network namespaces: ci/steps/upgrade runs it, as root"]
fn a_cluster_is_upgraded_and_goes_back_until_its_feature_level_is_raised() {
    let previous =
        std::env::var("SEEDLOG_PREVIOUS").expect("the program of the previous release: see ci/steps/upgrade");
    let previous = Some(Path::new(previous.leak()));
    trial_of(&Shape { program: previous, ..STEADY }, |trial| {
        let before = levels(trial);
        for program in [None, previous, None] {
            eprintln!("to {}", program.unwrap_or(Path::new("this version")).display());
            trial.cluster.program = program;
            restart_all(trial, |trial, restarted| {
                trial.some_more();
                if restarted < NODES {
                    level_stays(trial);
                    each_node_leads(trial);
                }
            });
        }
        let upgraded = eventually("all nodes support the new level", || {
            Some(levels(trial)).filter(|levels| *levels != before && levels.iter().all(|level| *level == levels[0]))
        });
        // No restart has raised the level, and the status says how to do it.
        assert_eq!(upgraded[0], "7 of 8");
        let status = text(&run(&["status", "--addr", &trial.cluster.address(0)], b"").stdout);
        assert!(status.contains("support level 8") && status.contains("seedlog cluster raise-level"), "{status}");

        let raised = text(&must(&["cluster", "raise-level", "--yes", "--addr", &trial.cluster.address(0)], b""));
        eprintln!("{before:?}, then {upgraded:?}; {raised}");
        trial.some_more();

        // Now no node can go back.
        let [follower, _] = trial.cluster.others(trial.cluster.leader());
        trial.cluster.terminate(follower);
        trial.cluster.program = previous;
        trial.cluster.start(follower);
        let said = trial.cluster.gives_up(follower);
        eprintln!("the previous release: {said}");
        assert!(said.contains("feature level") && said.contains("start a newer version"), "{said}");
        trial.cluster.program = None;
        trial.cluster.start(follower);
        trial.cluster.votes(follower);
    });
}
