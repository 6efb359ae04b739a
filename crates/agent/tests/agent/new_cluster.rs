//! A new cluster continues with the log of an old one. This test runs with real sockets, and with simulated ones in the
//! simulation.

use crate::cluster::{SOON, gossip_addr, until, voters};
use seedlog_agent::{Agent, Config, NewCluster};
use seedlog_api::v1::log_client::LogClient;
use seedlog_api::v1::{ProduceRequest, Record};
use seedlog_broker::Partition;
use seedlog_log::{DataDir, Identity, OpenError, verify_data_dir};
use seedlog_raft::NotReadyReason;
use seedlog_runtime::clock;
use seedlog_runtime::disk::sim::CrashAt;
use seedlog_runtime::disk::{Disk, SimDisk};
use seedlog_runtime::rpc::channel;
use std::path::{Path, PathBuf};
use std::sync::Arc;

fn config(name: &str, dir: &str, join: &[&Agent]) -> Config {
    let mut config = Config::new(dir.into(), ([127, 0, 0, 1], 0).into());
    config.node_name = name.into();
    config.gossip_addr = Some(([127, 0, 0, 1], 0).into());
    config.bootstrap = false;
    config.join = join.iter().map(|agent| gossip_addr(agent)).collect();
    config
}

async fn start(config: Config, disk: &Arc<SimDisk>) -> Agent {
    clock::timeout(SOON, Agent::start(config, disk.clone())).await.expect("it starts soon").expect("it starts")
}

/// Appends the record `value` as a producer. Returns its offset, and whether the log already had it.
async fn produce(agent: &Agent, producer_id: u64, sequence: u32, value: &'static str) -> (u64, bool) {
    let record = Some(Record { value: value.into(), ..Record::default() });
    let request = ProduceRequest { record, producer_id, sequence: Some(sequence), ..ProduceRequest::default() };
    let mut client = LogClient::new(channel(&agent.rpc_addr().to_string()).unwrap());
    let produced = clock::timeout(SOON, client.produce(request)).await.expect("soon").unwrap().into_inner();
    (produced.offset, produced.repeated)
}

/// The disk of a follower that was stopped, with the records "a" and "b" in `/old`, and the id of their producer.
async fn survivor() -> (Arc<SimDisk>, Identity, u64) {
    let disks = [1, 2].map(|seed| Arc::new(SimDisk::new(seed)));
    let began = |config| Config { bootstrap: true, ..config };
    let first = start(began(config("node-1", "/old", &[])), &disks[0]).await;
    let second = start(config("node-2", "/old", &[&first]), &disks[1]).await;
    until("two voters", || voters(&first) == 2 && voters(&second) == 2).await;
    let id = first.broker().topics().register_producer().await.unwrap();
    assert_eq!(produce(&first, id, 0, "a").await, (0, false));
    assert_eq!(produce(&first, id, 1, "b").await, (1, false));
    until("the follower has the records", || Partition::of_default_topic(second.node()).range() == (0, 2)).await;
    let identity = second.identity();
    // Without the first node there is no majority.
    first.shutdown().await;
    second.shutdown().await;
    let [_, disk] = disks;
    (disk, identity, id)
}

fn found(disk: &Arc<SimDisk>, dir: &Path) -> Result<Identity, String> {
    let disk: Arc<dyn Disk> = disk.clone();
    let new = NewCluster::begin(&disk, dir).map_err(|error| error.to_string())?;
    new.copy_log(Path::new("/old")).map_err(|error| error.to_string())?;
    let founded = new.with_voters(Some(1)).finish("node-2", "127.0.0.1:1");
    founded.map(|founded| founded.identity).map_err(|error| error.to_string())
}

#[tokio::test]
async fn the_only_survivor_founds_a_cluster_that_others_join_and_the_old_one_cannot_disturb_it() {
    let (disk, old, id) = survivor().await;
    let new = found(&disk, Path::new("/new")).unwrap();
    assert!(new.cluster_id != old.cluster_id && new.node_id != old.node_id);

    let founder = start(config("node-2", "/new", &[]), &disk).await;
    assert_eq!(founder.identity(), new);
    assert_eq!(produce(&founder, id, 1, "b").await, (1, true), "the log knows the producer");
    assert_eq!(produce(&founder, id, 2, "c").await, (2, false));
    assert_eq!(founder.node().monitor().status().members[0].name, "node-2");

    let joined = start(config("node-3", "/data", &[&founder]), &Arc::new(SimDisk::new(3))).await;
    // The survivor starts again by mistake, in its old directory and with its old name.
    let copy = Arc::new(SimDisk::new(4));
    disk.copy_to(&*copy, Path::new("/")).unwrap();
    let mistaken = start(config("node-2", "/old", &[&founder]), &copy).await;
    until("two voters", || voters(&founder) == 2 && voters(&joined) == 2).await;
    assert_eq!(produce(&joined, id, 3, "d").await, (3, false));
    until("the new node has all records", || Partition::of_default_topic(joined.node()).range() == (0, 4)).await;
    assert_eq!((mistaken.identity(), Partition::of_default_topic(mistaken.node()).range()), (old, (0, 2)));
    assert_eq!(voters(&founder), 2);
    for agent in [mistaken, joined, founder] {
        agent.shutdown().await;
    }
}

fn with_founders(config: Config, count: u32) -> Config {
    Config { bootstrap_expect: (1..=count).map(|number| format!("node-{number}")).collect(), ..config }
}

async fn until_it_awaits_founders(agent: &Agent) {
    let is_waiting = || matches!(agent.node().monitor().why_not_ready(), Some(NotReadyReason::AwaitingFounders { .. }));
    until("it waits for the founders", is_waiting).await;
}

#[tokio::test]
async fn a_recovered_node_waits_for_a_majority_of_the_founders_until_it_has_had_one() {
    let (disk, _, id) = survivor().await;
    found(&disk, Path::new("/new")).unwrap();
    let usual = || with_founders(config("node-2", "/new", &[]), 3);
    // Neither a restart nor a start without founders ends the wait.
    for config in [usual(), config("node-2", "/new", &[])] {
        let agent = start(config, &disk).await;
        until("it leads", || agent.node().monitor().leads().is_some()).await;
        agent.shutdown().await;
    }

    let founder = start(usual(), &disk).await;
    until_it_awaits_founders(&founder).await;
    assert!(Partition::of_default_topic(founder.node()).produce(vec!["alone".into()]).await.is_err());

    let joined = start(config("node-3", "/data", &[&founder]), &Arc::new(SimDisk::new(3))).await;
    until("both are ready", || founder.node().monitor().is_ready() && joined.node().monitor().is_ready()).await;
    joined.leave().await.unwrap();
    founder.shutdown().await;

    let shrunk = start(usual(), &disk).await;
    assert_eq!(produce(&shrunk, id, 2, "c").await, (2, false));
    assert_eq!(voters(&shrunk), 1);
    shrunk.shutdown().await;
}

#[tokio::test]
async fn a_recovered_node_stays_the_only_voter_until_one_change_completes_the_majority() {
    let (disk, _, id) = survivor().await;
    found(&disk, Path::new("/new")).unwrap();
    let founder = start(with_founders(config("node-2", "/new", &[]), 5), &disk).await;
    let join =
        async |name| start(with_founders(config(name, "/data", &[&founder]), 5), &Arc::new(SimDisk::new(3))).await;

    let second = join("node-3").await;
    until("it has the records", || Partition::of_default_topic(second.node()).range() == (0, 2)).await;
    assert!(Partition::of_default_topic(second.node()).produce(vec!["early".into()]).await.is_err());
    assert_eq!((voters(&founder), second.node().monitor().is_ready()), (1, false));

    let third = join("node-4").await;
    until("three voters", || voters(&second) == 3).await;
    assert_eq!(produce(&second, id, 2, "c").await, (2, false));
    for agent in [third, second, founder] {
        agent.shutdown().await;
    }
}

#[tokio::test]
async fn a_crash_at_any_moment_leaves_the_old_directory_and_a_new_one_that_is_refused_or_complete() {
    let (disk, old, _) = survivor().await;
    let shared: Arc<dyn Disk> = disk.clone();
    let mut refused = 0;
    let mut complete = 0;
    for operations in 0.. {
        let new = PathBuf::from(format!("/new-{operations}"));
        disk.arm_crash(operations, CrashAt::Inside);
        let founded = found(&disk, &new);
        disk.disarm_crash();
        disk.power_loss(operations);
        assert!(verify_data_dir(&*disk, Path::new("/old")).unwrap().is_sound());
        assert_eq!(DataDir::read_identity(&*disk, Path::new("/old")).unwrap(), Some(old));
        match DataDir::open(&shared, &new, Identity::default) {
            Err(OpenError::Unfinished { .. }) => refused += 1,
            Ok(data_dir) if data_dir.has_log() => {
                assert!(verify_data_dir(&*disk, &new).unwrap().is_sound());
                complete += 1;
            }
            Ok(data_dir) => assert_eq!((data_dir.identity(), refused), (Identity::default(), 0), "it was empty"),
            Err(other) => panic!("after {operations} operations: {other}"),
        }
        if founded.is_ok() {
            break;
        }
    }
    assert!(refused > 20 && complete > 0, "{refused} refused, {complete} complete");
}
