//! The client of a cluster, with several nodes that share one log.

use crate::memory_log::*;
use seedlog_client::{
    ApiError, Cluster, ClusterOptions, Conditions, Error, Outcome, ProducerSequence, Role, Server, Start,
};
use seedlog_runtime::clock;
use seedlog_runtime::rpc::Listener;
use std::future::pending;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

pub const SHORT: Duration = Duration::from_millis(300);

pub struct Group {
    addresses: Vec<String>,
    pub nodes: Vec<MemoryLog>,
}

impl Group {
    /// Starts `count` servers. The first leads in term 1.
    pub async fn of(count: usize) -> Group {
        let log = MemoryLog::default();
        let mut group = Group { addresses: Vec::new(), nodes: Vec::new() };
        for _ in 0..count {
            let MemoryLog { records, batches, .. } = log.clone();
            let node = MemoryLog { records, batches, ..MemoryLog::default() };
            let listener = Listener::bind("127.0.0.1:0").await.unwrap();
            group.addresses.push(listener.local_addr().to_string());
            seedlog_runtime::spawn(listener.serve(node.services(), pending()));
            group.nodes.push(node);
        }
        for teller in 0..count {
            group.tells(teller, 0, 1);
        }
        group
    }

    /// From now on this node answers that `leader` leads in this term.
    pub fn tells(&self, teller: usize, leader: usize, term: u64) {
        let addresses: Vec<&str> = self.addresses.iter().map(String::as_str).collect();
        self.says(teller, leader, term, &addresses);
    }

    /// From now on this node answers with these addresses.
    pub fn advertises(&self, teller: usize, addresses: &[&str]) {
        self.says(teller, 0, 1, addresses);
    }

    fn says(&self, teller: usize, leader: usize, term: u64, addresses: &[&str]) {
        let server = |(number, address): (usize, &&str)| Server {
            id: number.to_string(),
            rpc_addr: (*address).to_owned(),
            is_leader: number == leader,
            role: if number == leader { Role::Leader } else { Role::Voter }.into(),
            term: if number == teller { term } else { 0 },
            ..Server::default()
        };
        *self.nodes[teller].servers.lock().unwrap() = addresses.iter().enumerate().map(server).collect();
    }

    /// From now on the nodes answer with this cluster id.
    pub fn belongs_to(&self, cluster_id: &str) {
        for node in &self.nodes {
            node.servers.lock().unwrap().iter_mut().for_each(|server| server.cluster_id = cluster_id.to_owned());
        }
    }

    pub fn cluster(&self, seeds: &[usize]) -> Cluster {
        self.cluster_with(seeds, Group::options())
    }

    pub fn options() -> ClusterOptions {
        ClusterOptions {
            call_timeout: Duration::from_secs(4),
            attempt_timeout: SHORT,
            idle_timeout: SHORT,
            tail_records_max: 3,
            ..ClusterOptions::default()
        }
    }

    pub fn cluster_with(&self, seeds: &[usize], options: ClusterOptions) -> Cluster {
        Cluster::connect_with(seeds.iter().map(|seed| &self.addresses[*seed]), options).unwrap()
    }

    /// Waits until the client has asked each node again for the members.
    async fn asked_again(&self) {
        let asked = |node: &MemoryLog| node.seen.asked.load(Relaxed);
        for node in &self.nodes {
            // The next request may already be in progress. When the third one comes, the client has handled the answer
            // to the second.
            let enough = asked(node) + 3;
            while asked(node) < enough {
                clock::sleep(SHORT / 10).await;
            }
        }
    }

    fn produced(&self) -> Vec<u32> {
        self.nodes.iter().map(|node| node.seen.produced.load(Relaxed)).collect()
    }

    fn read(&self) -> Vec<u32> {
        self.nodes.iter().map(|node| node.seen.read.load(Relaxed)).collect()
    }
}

fn sequence(sequence: u32) -> Conditions {
    let producer = Some(ProducerSequence { id: 1, epoch: 0, sequence });
    Conditions { producer, ..Conditions::default() }
}

#[tokio::test]
async fn one_address_is_enough_and_writes_go_to_the_leader_and_reads_to_followers() {
    let group = Group::of(3).await;
    let cluster = group.cluster(&[2]);
    for offset in 0..4 {
        assert_eq!(log_of(&cluster).produce_batch(records(&["a"])).await.unwrap().first_offset, offset);
    }
    for offset in 0..4 {
        assert_eq!(log_of(&cluster).consume(offset).await.unwrap().offset, offset);
    }
    assert_eq!((group.produced(), group.read()), (vec![4, 0, 0], vec![0, 2, 2]));
    assert_eq!(log_of(&cluster).next_offset().await.unwrap(), 4);
    assert_eq!(cluster.members().await.unwrap().servers.len(), 3);
}

#[tokio::test]
async fn one_server_is_leader_and_reader_alike() {
    let group = Group::of(1).await;
    let cluster = group.cluster(&[0]);
    log_of(&cluster).produce_batch(records(&["a"])).await.unwrap();
    assert_eq!(log_of(&cluster).consume(0).await.unwrap().value, "a");
}

#[tokio::test]
async fn a_follower_that_is_down_gets_no_reads_and_the_leader_serves_them_if_all_are_down() {
    let group = Group::of(3).await;
    let cluster = group.cluster(&[0, 1, 2]);
    log_of(&cluster).produce_batch(records(&["a"])).await.unwrap();
    group.nodes[1].seen.down.store(true, Relaxed);
    for _ in 0..6 {
        log_of(&cluster).consume(0).await.unwrap();
    }
    assert_eq!(group.read()[1], 1, "it was tried once");
    group.nodes[2].seen.down.store(true, Relaxed);
    log_of(&cluster).consume(0).await.unwrap();
    assert_eq!(group.read()[0], 1);
}

#[tokio::test]
async fn the_leader_of_the_highest_term_gets_the_writes() {
    let group = Group::of(3).await;
    let cluster = group.cluster(&[0]);
    log_of(&cluster).produce_batch(records(&["a"])).await.unwrap();
    // Server 0 is cut off: it still claims to lead, but commits no records.
    group.tells(1, 2, 2);
    group.tells(2, 2, 2);
    let produced = log_of(&cluster).produce_if(records(&[MUTE]), &sequence(0)).await.unwrap();
    assert_eq!((produced.first_offset, produced.repeated), (1, true), "another one says that it is there");
    // After this pause the client no longer avoids a node because of a failure.
    clock::sleep(Duration::from_secs(3)).await;
    let before = group.produced();
    log_of(&cluster).produce_batch(records(&["b"])).await.unwrap();
    assert_eq!(group.produced(), [before[0], before[1], before[2] + 1]);
}

#[tokio::test]
async fn a_call_that_may_have_written_is_repeated_only_with_a_sequence() {
    let lost = async |conditions: Conditions| {
        let group = Group::of(3).await;
        let cluster = group.cluster(&[0, 1, 2]);
        log_of(&cluster).produce_batch(records(&["a"])).await.unwrap();
        group.nodes[0].seen.down.store(true, Relaxed);
        let produced = log_of(&cluster).produce_if(records(&["b"]), &conditions).await;
        (produced.map_err(|error| error.outcome()), group.produced())
    };
    let (produced, tried) = lost(Conditions::default()).await;
    assert_eq!((produced, tried), (Err(Outcome::Unknown), vec![2, 0, 0]));
    let (produced, tried) = lost(sequence(0)).await;
    assert_eq!((produced.map(|produced| produced.first_offset), tried), (Ok(1), vec![2, 1, 0]));
}

#[tokio::test]
async fn a_call_that_wrote_nothing_is_repeated_until_its_timeout() {
    let group = Group::of(3).await;
    let options = ClusterOptions { call_timeout: Duration::from_secs(1), ..ClusterOptions::default() };
    let cluster = Cluster::connect_with(&group.addresses, options).unwrap();
    // On a busy machine, the timeout can come while a try is under way.
    let (error, tries) = loop {
        let before = group.produced().iter().sum::<u32>();
        match log_of(&cluster).produce_batch(records(&[LEADERLESS])).await.unwrap_err() {
            Error::Deadline { .. } => {}
            error => break (error, group.produced().iter().sum::<u32>() - before),
        }
    };
    assert_eq!(error, Error::Server(ApiError::NoLeader));
    assert!(tries > 1);
}

#[tokio::test]
async fn a_tail_goes_on_elsewhere_when_its_server_ends_it_or_gives_nothing() {
    let group = Group::of(3).await;
    let cluster = group.cluster(&[0]);
    let values: Vec<String> = (0..10).map(|n| n.to_string()).collect();
    log_of(&cluster).produce_batch(values[..5].iter().map(|value| record(value)).collect()).await.unwrap();
    group.nodes[1].seen.stalled.store(true, Relaxed);
    let mut tail = log_of(&cluster).tail(Start::Offset(1));
    for offset in 1..5 {
        assert_eq!(tail.next().await.unwrap().offset, offset);
    }
    // The node of the stream stops sending records. The other nodes have them.
    log_of(&cluster).produce_batch(values[5..].iter().map(|value| record(value)).collect()).await.unwrap();
    for offset in 5..10 {
        let next = clock::timeout(Duration::from_secs(20), tail.next()).await.expect("another one has it");
        assert_eq!((tail.offset(), next.unwrap().value), (Some(offset + 1), values[offset as usize].clone().into()));
    }
}

#[tokio::test]
async fn a_tail_from_the_latest_record_begins_where_the_log_ended_at_its_first_call() {
    let group = Group::of(3).await;
    let cluster = group.cluster(&[1]);
    log_of(&cluster).produce_batch(records(&["a", "b"])).await.unwrap();
    for node in &group.nodes {
        node.seen.stalled.store(true, Relaxed);
    }
    let mut tail = log_of(&cluster).tail(Start::Latest);
    assert_eq!(tail.offset(), None);
    assert!(clock::timeout(SHORT, tail.next()).await.is_err());
    assert_eq!(tail.offset(), Some(2));
    log_of(&cluster).produce_batch(records(&["c", "d"])).await.unwrap();
    for node in &group.nodes {
        node.seen.stalled.store(false, Relaxed);
    }
    assert_eq!(tail.next().await.unwrap().value, "c");
    tail.seek(1);
    assert_eq!(tail.next().await.unwrap().value, "b");
    // The tail notices the silence even if each call waits only for a short time.
    log_of(&cluster).produce_batch(records(&["e"])).await.unwrap();
    for node in &group.nodes {
        node.seen.stalled.store(true, Relaxed);
    }
    tail.seek(3);
    let stalled = clock::now();
    let until_it_is_there = async {
        loop {
            if let Ok(next) = clock::timeout(SHORT / 3, tail.next()).await {
                return next.unwrap();
            }
            if clock::now() - stalled > 4 * SHORT {
                for node in &group.nodes {
                    node.seen.stalled.store(false, Relaxed);
                }
            }
        }
    };
    assert_eq!(clock::timeout(40 * SHORT, until_it_is_there).await.expect("it goes elsewhere").value, "d");
    tail.seek(9);
    assert_eq!(clock::timeout(SHORT, tail.next()).await.map_err(|_| ()), Err(()), "it waits, as the node does");
}

#[tokio::test]
async fn without_a_server_the_call_fails_in_time_with_the_reason() {
    let options = ClusterOptions { call_timeout: SHORT, ..ClusterOptions::default() };
    let cluster = Cluster::connect_with(["127.0.0.1:9"], options).unwrap();
    let error = log_of(&cluster).produce_batch(records(&["a"])).await.unwrap_err();
    assert!(matches!(&error, Error::NoServer { why } if why.contains("127.0.0.1:9")), "{error}");
    assert_eq!(error.outcome(), Outcome::NotWritten);
    assert!(Cluster::connect(["no address"]).is_err());
    assert!(Cluster::connect::<&str>([]).is_err());
}

#[tokio::test]
async fn a_call_ends_in_time_although_a_try_would_take_longer() {
    let group = Group::of(3).await;
    let options =
        ClusterOptions { call_timeout: SHORT * 2, attempt_timeout: Duration::from_secs(60), ..Group::options() };
    let cluster = group.cluster_with(&[0, 1, 2], options);
    log_of(&cluster).produce_batch(records(&["a"])).await.unwrap();
    for node in &group.nodes {
        node.seen.silent.store(true, Relaxed);
    }
    let asked = clock::now();
    let error = log_of(&cluster).produce_if(records(&["b"]), &sequence(0)).await.unwrap_err();
    assert_eq!(error.outcome(), Outcome::Unknown);
    assert!(asked.elapsed() < SHORT * 10, "{:?}", asked.elapsed());
}

#[tokio::test]
async fn with_a_timeout_of_zero_each_server_is_tried_once() {
    let group = Group::of(3).await;
    let options = ClusterOptions { call_timeout: Duration::ZERO, ..Group::options() };
    let cluster = group.cluster_with(&[0, 1, 2], options);
    cluster.ready(Duration::from_secs(20)).await.unwrap();
    group.nodes[0].seen.down.store(true, Relaxed);
    assert_eq!(log_of(&cluster).produce_if(records(&["a"]), &sequence(0)).await.unwrap().first_offset, 0);
    for node in &group.nodes {
        node.seen.down.store(true, Relaxed);
    }
    let before: u32 = group.produced().iter().sum();
    log_of(&cluster).produce_if(records(&["b"]), &sequence(1)).await.unwrap_err();
    assert_eq!(group.produced().iter().sum::<u32>() - before, 3);
}

#[tokio::test]
async fn a_server_of_another_cluster_gets_nothing_and_is_named() {
    let ours = Group::of(2).await;
    let other = Group::of(1).await;
    ours.belongs_to("ours");
    other.belongs_to("another");
    // The first answer decides which cluster is the right one.
    other.nodes[0].seen.down.store(true, Relaxed);
    let seeds = ours.addresses.iter().chain(&other.addresses);
    let options = ClusterOptions { refresh_every: SHORT, ..Group::options() };
    let cluster = Cluster::connect_with(seeds, options).unwrap();
    log_of(&cluster).produce_batch(records(&["a"])).await.unwrap();
    other.nodes[0].seen.down.store(false, Relaxed);
    other.asked_again().await;
    for node in &ours.nodes {
        node.seen.down.store(true, Relaxed);
    }
    log_of(&cluster).produce_if(records(&["b"]), &sequence(0)).await.unwrap_err();
    log_of(&cluster).consume(0).await.unwrap_err();
    assert_eq!((other.produced(), other.read()), (vec![0], vec![0]));

    // Another cluster now has the addresses of the first one.
    for node in &ours.nodes {
        node.seen.down.store(false, Relaxed);
    }
    ours.belongs_to("a third");
    ours.asked_again().await;
    let error = log_of(&cluster).produce_if(records(&["c"]), &sequence(0)).await.unwrap_err().to_string();
    let wanted = format!("{} belongs to a third", ours.addresses[0]);
    assert!(error.contains(&wanted) && error.ends_with("; the expected cluster is ours"), "{error}");
    assert_eq!(ours.nodes[0].values(), ["a"]);
}

#[tokio::test]
async fn without_writes_a_follower_that_moved_is_found_at_its_new_address() {
    let group = Group::of(3).await;
    // The follower first has the second address and later the third.
    let [leader, old, new] = [0, 1, 2].map(|number| group.addresses[number].clone());
    group.advertises(0, &[&leader, &old]);
    group.advertises(1, &[&leader, &old]);
    let cluster = group.cluster_with(&[0], ClusterOptions { refresh_every: SHORT, ..Group::options() });
    log_of(&cluster).produce_batch(records(&["a"])).await.unwrap();
    log_of(&cluster).consume(0).await.unwrap();
    group.advertises(0, &[&leader, &new]);
    let moved = async {
        while group.read()[2] == 0 {
            log_of(&cluster).consume(0).await.unwrap();
        }
    };
    clock::timeout(Duration::from_secs(20), moved).await.expect("it is read from where it is now");
}

pub fn log_of(cluster: &Cluster) -> seedlog_client::PartitionClient {
    cluster.topic("default").only_partition()
}
