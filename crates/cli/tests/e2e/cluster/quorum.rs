//! What the nodes of `seedlog dev --nodes 3` do and say when voters are dead, paused or removed.

use crate::fixtures::cluster::Cluster;
use crate::fixtures::node::{HttpResponse, SOON, members, must, run, seedlog, text};
use crate::fixtures::process::{Process, signal};
use crate::fixtures::wait::within;
use seedlog_runtime::rpc::channel;
use serde_json::Value;
use std::io::Write as _;
use std::net::TcpStream;
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;

/// What `seedlog status` at this node says about a node.
fn status_of(cluster: &Cluster, number: usize, name: &str) -> Value {
    members(cluster.text(number, "rpc_addr")).into_iter().find(|member| member["name"] == name).unwrap()
}

#[test]
fn a_dead_or_paused_node_does_not_get_the_leadership_and_the_leader_continues() {
    let cluster = Cluster::start(&[]);
    let leader_name = cluster.leaders(0)[0].clone();
    let leader = cluster.number(&leader_name);
    let dead = (leader + 1) % 3;
    let other = (leader + 2) % 3;
    let term = status_of(&cluster, leader, &leader_name)["term"].clone();
    for (sent, asked) in [("-STOP", leader), ("-KILL", other)] {
        signal(sent, &cluster.pid(dead));
        let name = cluster.text(dead, "name");
        let refused = run(&["cluster", "transfer-leader", name, "--addr", cluster.text(asked, "rpc_addr")], b"");
        let said = text(&refused.stderr);
        assert_eq!(refused.status.code(), Some(1), "{said}");
        assert!(said.contains(&format!("{name} (")) && said.contains("the leader cannot reach it"), "{said}");
        assert!(cluster.produce(leader, "YQ==").is_some(), "the leader takes no records after {sent}");
        let now = status_of(&cluster, leader, &leader_name);
        assert_eq!((&now["role"], &now["term"]), (&Value::from("leader"), &term), "after {sent}");
    }
    // Without a name, the leader chooses the voter that runs.
    must(&["cluster", "transfer-leader", "--addr", cluster.text(leader, "rpc_addr")], b"");
    assert_eq!(cluster.leaders(other), [cluster.text(other, "name")]);
}

fn get(http_addr: &str, path: &str) -> Option<HttpResponse> {
    let mut socket = TcpStream::connect(http_addr).ok()?;
    socket.set_read_timeout(Some(SOON)).unwrap();
    write!(socket, "GET {path} HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n").ok()?;
    Some(HttpResponse::read(&mut socket))
}

/// Waits until `/readyz` gives this status, and returns its text.
fn readyz(http_addr: &str, status: u16) -> String {
    within(SOON, || get(http_addr, "/readyz").filter(|answer| answer.status == status)).body
}

/// What `grpc.health.v1` answers.
fn serving_status(rpc_addr: &str) -> ServingStatus {
    let asked = async {
        let mut health = HealthClient::new(channel(rpc_addr).unwrap());
        health.check(HealthCheckRequest::default()).await.unwrap().into_inner().status()
    };
    tokio::runtime::Runtime::new().unwrap().block_on(asked)
}

#[test]
fn without_a_majority_no_node_is_ready_and_each_response_names_the_missing_voters() {
    let cluster = Cluster::start(&[]);
    let leader = cluster.number(&cluster.leaders(0)[0]);
    let one = (leader + 1) % 3;
    let other = (leader + 2) % 3;
    // First the leader loses its followers for a while, then a follower loses the leader and the other follower.
    for (left, lost, signals) in [(leader, [one, other], &["-STOP", "-CONT"][..]), (one, [leader, other], &["-KILL"])] {
        let http = cluster.text(left, "http_addr");
        let rpc = cluster.text(left, "rpc_addr");
        readyz(http, 200);
        for number in &lost {
            signal(signals[0], &cluster.pid(*number));
        }
        let mut names = lost.map(|number| cluster.text(number, "name"));
        names.sort_unstable();
        // A leader with an uncommitted entry can report REPLICATION_STUCK first.
        let missing = within(SOON, || {
            let said = readyz(http, 503);
            let lacks_majority = said.contains("NO_MAJORITY") || said.contains("NO_LEADER");
            (lacks_majority && names.iter().all(|name| said.contains(name))).then_some(said)
        });
        assert!(missing.contains("1 of 3 voters reachable: node-") && missing.contains(" are not"), "{missing}");
        assert_eq!(serving_status(rpc), ServingStatus::NotServing);
        let refused = run(&["produce", "--timeout", "8s", "--addr", rpc], b"a\n");
        let said = text(&refused.stderr);
        assert_ne!(refused.status.code(), Some(0), "{said}");
        assert!(said.contains("1 of 3 voters reachable: "), "{said}");
        let status = status_of(&cluster, left, cluster.text(left, "name"));
        assert!(status["not_ready"].as_str().unwrap().starts_with("1 of 3 voters reachable: "), "{status}");
        let transfer = run(&["cluster", "transfer-leader", cluster.text(leader, "name"), "--addr", rpc], b"");
        assert_eq!(transfer.status.code(), Some(1), "the last leader does not lead: {transfer:?}");
        if let Some(end) = signals.get(1) {
            for number in &lost {
                signal(end, &cluster.pid(*number));
            }
            for number in 0..3 {
                readyz(cluster.text(number, "http_addr"), 200);
            }
        }
    }
}

#[test]
fn a_change_right_after_the_death_of_the_leader_has_a_known_outcome() {
    let cluster = Cluster::start(&[]);
    let dead = cluster.leaders(0).remove(0);
    let follower = cluster.text((cluster.number(&dead) + 1) % 3, "rpc_addr");
    signal("-KILL", &cluster.pid(cluster.number(&dead)));
    // A slow election ends the command with a refusal.
    within(SOON, || {
        let removed = run(&["cluster", "remove", "--yes", &dead, "--addr", follower], b"");
        assert_ne!(removed.status.code(), Some(3), "{removed:?}");
        removed.status.success().then_some(())
    });
}

#[test]
fn a_voter_that_the_cluster_needs_is_not_removed() {
    let cluster = Cluster::start(&[]);
    let leader = cluster.number(&cluster.leaders(0)[0]);
    let [dead, needed] = [1, 2].map(|more| cluster.text((leader + more) % 3, "name"));
    signal("-KILL", &cluster.pid(cluster.number(dead)));
    let addr = ["--addr", cluster.text(leader, "rpc_addr")];
    let said = text(&run(&[&["cluster", "remove", "--yes", needed], &addr[..]].concat(), b"").stderr);
    assert!(said.contains("only 1 of its 2 voters would store entries") && said.contains(dead), "{said}");
    must(&[&["produce", "-m", "a"], &addr[..]].concat(), b"");
}

#[test]
fn a_removed_node_says_so_also_after_a_restart_and_is_ready_when_it_votes_again() {
    let cluster = Cluster::start(&[]);
    let leader = cluster.number(&cluster.leaders(0)[0]);
    let mut processes = Vec::new();
    // Once a follower, once the leader itself.
    for (gone, asked, replaced) in [((leader + 1) % 3, leader, (leader + 2) % 3), (leader, (leader + 1) % 3, leader)] {
        let name = cluster.text(gone, "name");
        let http = cluster.text(gone, "http_addr");
        let addr = ["--addr", cluster.text(asked, "rpc_addr")];
        must(&[&["cluster", "remove", "--yes", name], &addr[..]].concat(), b"");
        let said = within(SOON, || Some(readyz(http, 503)).filter(|said| said.contains("REMOVED")));
        assert!(said.contains("removed from the cluster") && said.contains("seedlog cluster replace OLD "), "{said}");
        if gone == replaced {
            continue;
        }
        let own = status_of(&cluster, gone, name);
        assert_eq!(own["role"], "non-member");
        assert!(own["not_ready"].as_str().unwrap().starts_with("removed from the cluster"), "{own}");

        signal("-KILL", &cluster.pid(gone));
        processes.push(Process::start(name, seedlog(&[]).args(cluster.restart_arguments(gone))));
        within(SOON, || get(http, "/readyz").filter(|answer| answer.body.contains("REMOVED")));

        must(&[&["cluster", "replace", cluster.text(replaced, "name"), name], &addr[..]].concat(), b"");
        readyz(http, 200);
        must(&["produce", "--addr", cluster.text(gone, "rpc_addr")], b"a\n");
    }
}

#[test]
fn a_removed_leader_makes_no_further_change() {
    let cluster = Cluster::start(&[]);
    let leader = cluster.number(&cluster.leaders(0)[0]);
    let next = (leader + 1) % 3;
    let remove = |number: usize| {
        let id = &status_of(&cluster, next, cluster.text(number, "name"))["id"];
        cluster.http(leader, "POST", "/v1/remove-server", &serde_json::json!({ "id": id }).to_string())
    };
    assert_eq!(remove(leader).status, 200);
    let refused = remove(next);
    assert!(refused.status == 503 && refused.body.contains("removed from the cluster"), "{refused:?}");
    must(&["produce", "-m", "a", "--addr", cluster.text(next, "rpc_addr")], b"");
    readyz(cluster.text(next, "http_addr"), 200);
    assert!(!cluster.stderr().contains("panicked"), "{}", cluster.stderr());
}
