//! Cuts the leader off from its peers. In most of these tests clients still reach it, and it must not give them wrong
//! answers.

use crate::fixtures::faults::cluster::{Cluster, eventually};
use crate::fixtures::faults::network::{Cut, in_a_network};
use crate::fixtures::faults::trial::trial;
use crate::fixtures::node::{SOON, must};
use std::time::Instant;

fn the_leader_is_cut_off(cut: impl FnOnce(&Cluster, usize) + Send, how: &str) {
    trial(|trial| {
        let leader = trial.cluster.leader();
        cut(&trial.cluster, leader);
        let happened = Instant::now();
        trial.resumes(happened, &format!("the leader {how}"));
        trial.some_more();
        trial.cluster.reconnect(leader);
        let reconnected = Instant::now();
        trial.resumes(reconnected, "the link is restored");
        trial.cluster.votes(leader);
    });
}

#[test]
#[ignore = "makes network namespaces: ci/nightly runs it, as root"]
fn writes_continue_without_a_leader_that_is_cut_off_both_ways() {
    the_leader_is_cut_off(|cluster, leader| cluster.cut_off(leader, Cut::Both), "neither hears its peers nor is heard");
}

#[test]
#[ignore = "makes network namespaces: ci/nightly runs it, as root"]
fn writes_continue_without_a_leader_that_is_heard_and_does_not_hear() {
    the_leader_is_cut_off(
        |cluster, leader| cluster.cut_off(leader, Cut::In),
        "is heard by its peers and does not hear them",
    );
}

#[test]
#[ignore = "makes network namespaces: ci/nightly runs it, as root"]
fn writes_continue_without_a_leader_that_hears_and_is_not_heard() {
    the_leader_is_cut_off(|cluster, leader| cluster.cut_off(leader, Cut::Out), "hears its peers and is not heard");
}

#[test]
#[ignore = "makes network namespaces: ci/nightly runs it, as root"]
fn writes_continue_when_the_leader_is_unplugged() {
    the_leader_is_cut_off(Cluster::unplug, "is unplugged");
}

/// `cut` gets a follower and the leader. The follower must say `why` it is not ready, until its network works again.
fn a_follower_is_not_ready(cut: impl FnOnce(&Cluster, usize, usize) + Send, why: &str) {
    in_a_network(|| {
        let cluster = Cluster::form();
        let leader = cluster.leader();
        let [follower, _] = cluster.others(leader);
        let not_ready = || {
            let own = cluster.servers(follower)?.into_iter().find(|server| server.name == cluster.name(follower));
            Some(own?.not_ready)
        };
        cut(&cluster, follower, leader);
        eventually("it says why", || not_ready().filter(|said| said.contains(why)));
        for number in cluster.others(leader).into_iter().chain([leader]) {
            cluster.reconnect(number);
        }
        eventually("it is ready again", || not_ready().filter(String::is_empty));
    });
}

#[test]
#[ignore = "makes network namespaces: ci/nightly runs it, as root"]
fn a_follower_that_cannot_call_its_leader_is_not_ready() {
    a_follower_is_not_ready(Cluster::block_calls, "its own calls do not reach the leader");
}

#[test]
#[ignore = "makes network namespaces: ci/nightly runs it, as root"]
fn a_follower_that_no_node_can_call_is_not_ready_and_ends_its_tails() {
    let cut = |cluster: &Cluster, follower, _| {
        for other in &cluster.others(follower) {
            cluster.block_calls(*other, follower);
        }
        tokio::runtime::Runtime::new().unwrap().block_on(async {
            let client = seedlog_client::Client::connect(&cluster.address(follower)).unwrap();
            let mut tail = client.consume_stream(seedlog_client::Start::Offset(1 << 20)).await.unwrap();
            let ended = seedlog_runtime::clock::timeout(SOON, tail.next()).await.unwrap();
            assert!(ended.unwrap().unwrap_err().is_transient());
        });
    };
    a_follower_is_not_ready(cut, "no leader has contacted this node");
}

#[test]
#[ignore = "makes network namespaces: ci/nightly runs it, as root"]
fn a_leader_that_no_follower_can_call_hands_over() {
    in_a_network(|| {
        let cluster = Cluster::form();
        let leader = cluster.leader();
        let followers = cluster.others(leader);
        for follower in &followers {
            cluster.block_calls(*follower, leader);
        }
        let leads = |number: &usize| cluster.metrics(*number).get("is_leader") == 1.0;
        let next = eventually("a follower leads", || followers.into_iter().find(leads));
        must(&["produce", "--addr", &cluster.address(next)], b"a");
    });
}

#[test]
#[ignore = "makes network namespaces: ci/nightly runs it, as root"]
fn a_follower_that_gets_only_heartbeats_is_not_ready() {
    let cut = |cluster: &Cluster, follower, leader| {
        cluster.drop_large_packets(follower);
        must(&["produce", "--addr", &cluster.address(leader)], &[b'x'; 5000]);
    };
    a_follower_is_not_ready(cut, "entries do not reach");
}

#[test]
#[ignore = "makes network namespaces: ci/nightly runs it, as root"]
fn a_leader_whose_followers_answer_too_late_is_not_ready() {
    in_a_network(|| {
        let cluster = Cluster::form();
        let leader = cluster.leader();
        cluster.slow_down(leader);
        let runtime = tokio::runtime::Runtime::new().unwrap();
        // The followers acknowledge these small entries one after the other, so they are never silent.
        for _ in 0..32 {
            let address = cluster.address(leader);
            runtime.spawn(async move {
                let client = seedlog_client::Client::connect(&address).unwrap();
                let (mut sender, _results) = client.produce_stream().await.unwrap();
                let record = seedlog_client::Record { value: vec![0; 1000].into(), ..Default::default() };
                while sender.send(vec![record.clone()]).await.is_ok() {}
            });
        }
        let is_named = |server: &seedlog_client::Server| server.not_ready.contains("entries do not reach");
        // If the heartbeats wait behind the entries for too long, the followers elect another leader.
        let is_other_leader = |server: &seedlog_client::Server| server.is_leader && server.name != cluster.name(leader);
        eventually("it says why", || {
            cluster.servers(leader)?.into_iter().find(|it| is_named(it) || is_other_leader(it))
        });
    });
}
