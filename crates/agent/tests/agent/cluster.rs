//! Agents that form a cluster, on in-memory disks. This test runs with real sockets, and with simulated ones in
//! the simulation.

use seedlog_agent::{Agent, Config, GossipKeys, StartError};
use seedlog_api::v1::log_client::LogClient;
use seedlog_api::v1::{ConsumeRequest, GetServersRequest, ProduceRequest, Record};
use seedlog_api::{ApiError, raft_v1};
use seedlog_broker::Partition;
use seedlog_runtime::disk::SimDisk;
use seedlog_runtime::rpc::channel;
use seedlog_runtime::{clock, watch};
use seedlog_state::FeatureLevel;
use std::sync::Arc;
use std::time::Duration;
use tonic::Code;

/// Much longer than any step of these tests takes.
pub const SOON: Duration = Duration::from_secs(30);

fn config(name: &str, join: &[&Agent]) -> Config {
    let mut config = Config::new("/data".into(), ([127, 0, 0, 1], 0).into());
    config.node_name = name.into();
    config.gossip_addr = Some(([127, 0, 0, 1], 0).into());
    config.bootstrap = join.is_empty();
    config.join = join.iter().map(|agent| gossip_addr(agent)).collect();
    config
}

pub fn gossip_addr(agent: &Agent) -> String {
    agent.gossip().expect("it gossips").members().borrow().me.gossip_addr.to_string()
}

async fn start(config: Config) -> Agent {
    let disk = Arc::new(SimDisk::new(config.node_name.len() as u64));
    clock::timeout(SOON, Agent::start(config, disk)).await.expect("it finds a cluster soon").expect("it starts")
}

/// Waits until `holds` returns true. It polls, since no event tells when a cluster has reached a state.
pub async fn until(what: &str, mut holds: impl FnMut() -> bool) {
    let waited = clock::timeout(SOON, async {
        while !holds() {
            clock::sleep(Duration::from_millis(20)).await;
        }
    });
    assert!(waited.await.is_ok(), "not so after {SOON:?}: {what}");
}

pub fn voters(agent: &Agent) -> usize {
    agent.node().monitor().status().members.iter().filter(|member| member.voter).count()
}

/// A macro, because the generated client has another type in the simulation, so no function can name it.
macro_rules! client {
    ($agent:expr) => {
        LogClient::new(channel(&$agent.rpc_addr().to_string()).unwrap())
    };
}

fn one(value: &'static str) -> ProduceRequest {
    let record = Record { value: value.into(), ..Record::default() };
    ProduceRequest { record: Some(record), ..ProduceRequest::default() }
}

fn at(offset: u64, wait_ms: u32) -> ConsumeRequest {
    ConsumeRequest { offset, wait_ms, ..ConsumeRequest::default() }
}

#[tokio::test]
async fn the_books_scenario_nodes_join_replicate_and_one_leaves() {
    let first = start(config("node-0", &[])).await;
    let second = start(config("node-1", &[&first])).await;
    let third = start(config("node-2", &[&first])).await;
    until("three voters", || [&first, &second, &third].iter().all(|agent| voters(agent) == 3)).await;

    let produced = client!(first).produce(one("foo")).await.unwrap().into_inner();
    assert_eq!(produced.offset, 0);
    for agent in [&first, &second, &third] {
        let consumed = client!(agent).consume(at(0, 0)).await.unwrap().into_inner();
        assert_eq!(consumed.record.unwrap().value, "foo");
    }

    second.leave().await.unwrap();
    until("two voters", || [&first, &third].iter().all(|agent| voters(agent) == 2)).await;
    let servers = client!(third).get_servers(GetServersRequest::default()).await.unwrap().into_inner().servers;
    assert_eq!(servers.len(), 2, "{servers:?}");
    assert_eq!(servers.iter().filter(|server| server.is_leader).count(), 1);

    // Through a follower or the leader: both know the leader, and the node that left does not.
    let produced = client!(third).produce(one("bar")).await.unwrap().into_inner();
    assert_eq!(produced.offset, 1);
    for agent in [&first, &third] {
        let consumed = client!(agent).consume(at(1, 0)).await.unwrap().into_inner();
        assert_eq!(consumed.record.unwrap().value, "bar");
    }
    assert_eq!(Partition::of_default_topic(second.node()).range(), (0, 1));
    first.shutdown().await;
    third.shutdown().await;
}

#[tokio::test]
async fn a_follower_stops_if_its_leader_has_the_same_entry_ids_from_another_run() {
    let agent = start(config("node-0", &[])).await;
    let own = client!(agent).produce(one("foo")).await.unwrap().into_inner().bookmark.unwrap();
    let status = agent.node().monitor().status();

    let cluster_id = agent.identity().cluster_id.0.to_le_bytes().to_vec().into();
    let heartbeat = raft_v1::AppendRequest {
        route: Some(raft_v1::Route { cluster_id, to: status.node_id.0, from: 7, group: 0 }),
        leader: Some(raft_v1::Ballot { term: status.term + 1, node_id: 7, committed: true }),
        bookmark: Some(raft_v1::Bookmark { run_id: !own.run_id, term: own.term, index: own.index }),
        ..raft_v1::AppendRequest::default()
    };
    let mut leader = raft_v1::raft_client::RaftClient::new(channel(&agent.rpc_addr().to_string()).unwrap());
    let _responses = leader.append(futures_util::stream::iter([heartbeat])).await;

    let reason = clock::timeout(SOON, agent.node().stopped()).await.expect("the node stops");
    assert!(reason.to_string().contains("of another history"), "{reason}");
}

#[tokio::test]
async fn the_leader_of_two_leaves_when_it_stops_and_the_other_node_goes_on_alone() {
    let first = start(Config { leave_on_stop: true, ..config("node-0", &[]) }).await;
    let second = start(Config { leave_on_stop: true, ..config("node-1", &[&first]) }).await;
    until("two voters", || [&first, &second].iter().all(|agent| voters(agent) == 2)).await;
    clock::timeout(SOON, first.terminate()).await.expect("it stops").expect("it has left");
    until("one voter", || voters(&second) == 1).await;
    assert_eq!(client!(second).produce(one("alone")).await.unwrap().into_inner().offset, 0);
    // The last voter stays a member, and that is no failure.
    clock::timeout(SOON, second.terminate()).await.expect("it stops").unwrap();
}

#[tokio::test]
async fn a_leader_that_stops_transfers_the_leadership_before_it_closes_its_port() {
    let first = start(config("node-0", &[])).await;
    let second = start(config("node-1", &[&first])).await;
    until("two voters", || [&first, &second].iter().all(|agent| voters(agent) == 2)).await;
    let leader = || second.node().monitor().status().leader_id;
    until("the first leads", || leader() == Some(first.identity().node_id)).await;
    first.shutdown().await;
    // The second node could not win this election without the vote of the first.
    until("the second leads", || leader() == Some(second.identity().node_id)).await;
    second.shutdown().await;
}

/// The leader that an answer or an error names.
fn leader_named(metadata: &tonic::metadata::MetadataMap) -> Option<&str> {
    metadata.get("seedlog-leader").map(|leader| leader.to_str().unwrap())
}

#[tokio::test]
async fn answers_of_a_follower_name_the_leader_and_those_of_the_leader_do_not() {
    let first = start(config("node-0", &[])).await;
    let second = start(config("node-1", &[&first])).await;
    until("two voters", || voters(&second) == 2).await;
    let wanted = format!("{}@{}", first.identity().node_id, first.rpc_addr());

    let produced = client!(second).produce(one("foo")).await.unwrap();
    assert_eq!(leader_named(produced.metadata()), Some(wanted.as_str()));
    let refused = client!(second).produce(ProduceRequest::default()).await.unwrap_err();
    assert_eq!(leader_named(refused.metadata()), Some(wanted.as_str()), "{refused:?}");
    assert!(ApiError::from_status(&refused).is_some(), "beside its facts");
    let stream = client!(second).produce_stream(futures_util::stream::iter([one("bar")])).await.unwrap();
    assert_eq!(leader_named(stream.metadata()), Some(wanted.as_str()));
    assert_eq!(leader_named(client!(first).produce(one("foo")).await.unwrap().metadata()), None);
    second.shutdown().await;
    first.shutdown().await;
}

#[tokio::test]
async fn a_long_poll_waits_first_and_asks_the_leader_only_before_it_reports_the_end() {
    let first = start(config("node-0", &[])).await;
    let second = start(config("node-1", &[&first])).await;
    until("two voters", || [&first, &second].iter().all(|agent| voters(agent) == 2)).await;
    let mut client = client!(first);
    let confirmed = client.consume(at(0, 1)).await.unwrap_err();
    assert_eq!(confirmed.code(), Code::OutOfRange, "{confirmed:?}");

    second.shutdown().await;
    let unconfirmed = client.consume(at(0, 1)).await.unwrap_err();
    assert_eq!(unconfirmed.code(), Code::Unavailable, "{unconfirmed:?}");

    // Now a wait ends immediately, whereas asking the leader would take the 5 s of `leader_wait_max`.
    clock::timeout(SOON, first.node().monitor().out_of_service()).await.expect("it has no majority");
    let polled = clock::timeout(Duration::from_secs(4), client.consume(at(0, 60_000))).await;
    let ended = polled.expect("it does not ask the leader first").unwrap_err();
    assert_eq!(ended.code(), Code::Unavailable, "{ended:?}");
    first.shutdown().await;
}

#[tokio::test]
async fn a_miss_on_a_follower_is_the_leaders_word_and_a_wait_there_is_woken() {
    let first = start(config("node-0", &[])).await;
    let second = start(config("node-1", &[&first])).await;
    until("two voters", || voters(&second) == 2).await;
    let missed = client!(second).consume(at(0, 0)).await.unwrap_err();
    assert_eq!(missed.code(), Code::OutOfRange);
    assert!(matches!(
        ApiError::from_status(&missed),
        Some(ApiError::OffsetOutOfRange { asked: 0, first: 0, next: 0, .. })
    ));
    let mut waiter = client!(second);
    let waiting = seedlog_runtime::spawn(async move { waiter.consume(at(0, 20_000)).await });
    client!(first).produce(one("foo")).await.unwrap();
    assert_eq!(waiting.await.unwrap().unwrap().into_inner().record.unwrap().value, "foo");
    second.shutdown().await;
    first.shutdown().await;
}

#[tokio::test]
async fn without_a_majority_nothing_is_written_and_no_miss_is_answered() {
    let first = start(config("node-0", &[])).await;
    let second = start(config("node-1", &[&first])).await;
    until("two voters", || voters(&first) == 2 && voters(&second) == 2).await;
    client!(first).produce(one("foo")).await.unwrap();
    second.shutdown().await;
    let produced = client!(first).produce(one("bar")).await.unwrap_err();
    assert_eq!(produced.code(), Code::Unavailable, "{produced:?}");
    let missed = client!(first).consume(at(1, 0)).await.unwrap_err();
    assert_eq!(missed.code(), Code::Unavailable, "{missed:?}");
    let consumed = client!(first).consume(at(0, 0)).await.unwrap().into_inner();
    assert_eq!(consumed.record.unwrap().value, "foo", "what it has applied, it answers");
    first.shutdown().await;
}

#[tokio::test]
async fn an_uncommitted_entry_keeps_some_memory_after_its_caller_has_gone() {
    // The leader takes entries for some heartbeats after it has lost its majority.
    let heartbeat = Duration::from_millis(500);
    let first = start(Config { heartbeat, ..config("node-0", &[]) }).await;
    let second = start(Config { heartbeat, ..config("node-1", &[&first]) }).await;
    until("two voters", || voters(&first) == 2 && voters(&second) == 2).await;
    second.shutdown().await;
    drop(Partition::of_default_topic(first.node()).propose(vec![vec![0; 9_000].into()]).await.unwrap());
    until("the entry is on the disk", || first.node().monitor().in_flight_bytes() < 9_000).await;
    assert!(first.node().monitor().in_flight_bytes() > 0);
    first.shutdown().await;
}

#[tokio::test]
async fn a_node_told_to_begin_joins_instead_if_there_is_a_cluster() {
    let first = start(config("node-0", &[])).await;
    let told_both = Config { bootstrap: true, ..config("node-1", &[&first]) };
    let second = start(told_both).await;
    assert_eq!(second.identity().cluster_id, first.identity().cluster_id);
    until("two voters", || voters(&first) == 2).await;
    second.shutdown().await;
    first.shutdown().await;
}

#[tokio::test]
async fn a_new_node_with_the_name_of_a_running_one_does_not_start() {
    let first = start(config("ubuntu", &[])).await;
    let second = Agent::start(config("ubuntu", &[&first]), Arc::new(SimDisk::new(1)));
    assert!(matches!(clock::timeout(SOON, second).await, Ok(Err(StartError::NameTaken { .. }))));
    assert_eq!(first.node().monitor().status().members.len(), 1);
    first.shutdown().await;
}

#[tokio::test]
async fn a_voter_whose_gossip_is_cut_is_removed_only_when_raft_does_not_hear_it_either() {
    let grace = Duration::from_secs(1);
    let first = start(Config { dead_server_grace: grace, ..config("node-0", &[]) }).await;
    let second = start(Config { dead_server_grace: grace, ..config("node-1", &[&first]) }).await;
    let third = start(Config { dead_server_grace: grace, ..config("node-2", &[&first]) }).await;
    let (keys, gossip_keys) = watch::channel(GossipKeys::default());
    let fourth = start(Config { gossip_keys, ..config("node-3", &[&first]) }).await;
    until("four voters", || voters(&first) == 4).await;

    keys.send(GossipKeys::new(vec![[1; 32]]));
    let gone = || first.gossip()?.members().borrow().get(fourth.identity().node_id)?.gone_since();
    until("the grace period is long over", || gone().is_some_and(|since| since.elapsed() > 3 * grace)).await;
    assert_eq!(voters(&first), 4);
    fourth.shutdown().await;
    until("three voters", || voters(&first) == 3).await;
    third.shutdown().await;
    second.shutdown().await;
    first.shutdown().await;
}

#[tokio::test]
async fn a_node_that_starts_in_a_cluster_of_version_0_2_stops_and_names_the_old_node() {
    for founding_level_max in [FeatureLevel::FIRST, FeatureLevel::V0_2] {
        let old = start(Config { level: FeatureLevel::V0_2, founding_level_max, ..config("old", &[]) }).await;
        let new = start(config("new", &[&old])).await;
        let reason = clock::timeout(SOON, new.stopped()).await.expect("it stops soon").to_string();
        assert!(reason.contains("old runs version") && reason.contains("upgrade all nodes to 0.3 first"), "{reason}");
        new.shutdown().await;
        old.shutdown().await;
    }
}

#[tokio::test]
async fn a_node_joins_a_cluster_of_version_0_3_at_any_level() {
    for founding_level_max in [FeatureLevel::FIRST, FeatureLevel::V0_2, FeatureLevel::V0_3] {
        let old = start(Config { level: FeatureLevel::V0_3, founding_level_max, ..config("old", &[]) }).await;
        let new = start(config("new", &[&old])).await;
        clock::timeout(SOON, new.node().monitor().ready()).await.expect("it joins soon").unwrap();
        assert_eq!(new.node().linearize().await.unwrap().level, founding_level_max);
        new.shutdown().await;
        old.shutdown().await;
    }
}
