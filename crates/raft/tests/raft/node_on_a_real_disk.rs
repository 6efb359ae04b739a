//! One node in a temporary directory, on the real disk and with the real clock.
#![cfg(not(madsim))]

use bytes::Bytes;
use seedlog_broker::{Broker, Partition};
use seedlog_raft::{ChangeError, Node, NodeConfig, ProposeError, ReadError, Role, StopReason};
use seedlog_runtime::clock;
use seedlog_runtime::disk::{Disk, OpenMode, RealDisk};
use seedlog_runtime::ids::{ClusterId, NodeId};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

fn config() -> NodeConfig {
    let mut config = NodeConfig::new(NodeId(1), ClusterId(7), "127.0.0.1:8400");
    // Small segments, so that a trim can free some.
    config.log.segment_bytes_max = 2048;
    config.log.index_rows_max = 16;
    config.log.prewrite_bytes = 0;
    config.reserve_bytes = 0;
    config
}

async fn start(dir: &Path, config: NodeConfig) -> Node {
    let node = Node::start(Arc::new(RealDisk), dir.join("raft/0"), config).await.unwrap();
    Broker::start(node.clone(), None);
    node.monitor().ready().await.unwrap();
    node
}

fn record(number: u64) -> Bytes {
    format!("record {number} {}", "x".repeat(number as usize % 40)).into()
}

async fn produce(node: &Node, numbers: std::ops::Range<u64>) {
    for number in numbers {
        assert_eq!(Partition::of_default_topic(node).produce(vec![record(number)]).await.unwrap().first_offset, number);
    }
}

async fn assert_holds(node: &Node, offsets: std::ops::Range<u64>) {
    let mut at = offsets.start;
    while at < offsets.end {
        for read in
            seedlog_log::values(&Partition::of_default_topic(node).read(at, 7, 1 << 20).await.unwrap().batches, at)
        {
            assert_eq!((read.offset, read.bytes), (at, record(at)));
            at += 1;
        }
    }
    assert_eq!(at, offsets.end);
}

fn files(dir: &Path) -> usize {
    RealDisk.list(&dir.join("raft/0")).unwrap().len()
}

#[tokio::test]
async fn produced_records_are_read_also_after_restarts_and_a_trim() {
    let dir = tempfile::tempdir().unwrap();
    let node = start(dir.path(), config()).await;
    produce(&node, 0..100).await;
    assert_holds(&node, 0..100).await;
    node.shutdown().await;

    let node = start(dir.path(), config()).await;
    assert_eq!(Partition::of_default_topic(&node).range(), (0, 100));
    assert_holds(&node, 0..100).await;
    produce(&node, 100..120).await;
    let before = files(dir.path());
    assert_eq!(Partition::of_default_topic(&node).trim(60).await.unwrap(), 60);
    assert!(files(dir.path()) < before, "{before} files before the trim and no fewer after it");
    assert_eq!(Partition::of_default_topic(&node).range(), (60, 120));
    assert!(matches!(
        Partition::of_default_topic(&node).read(59, 1, 1).await,
        Err(ReadError::OutOfRange { asked: 59, first: 60, next: 120 })
    ));
    assert_holds(&node, 60..120).await;
    node.shutdown().await;

    let node = start(dir.path(), config()).await;
    assert_eq!(Partition::of_default_topic(&node).range(), (60, 120));
    assert_holds(&node, 60..120).await;
    produce(&node, 120..125).await;
    // A trim to the end of the log, and a second one that changes nothing.
    assert_eq!(Partition::of_default_topic(&node).trim(u64::MAX).await.unwrap(), 125);
    assert_eq!(Partition::of_default_topic(&node).trim(10).await.unwrap(), 125);
    produce(&node, 125..130).await;
    assert_holds(&node, 125..130).await;
    node.shutdown().await;
    let node = start(dir.path(), config()).await;
    assert_eq!(Partition::of_default_topic(&node).range(), (125, 130));
    node.shutdown().await;
}

#[tokio::test]
async fn a_node_that_was_not_shut_down_has_lost_nothing_that_it_acked() {
    let dir = tempfile::tempdir().unwrap();
    {
        let runtime = std::thread::scope(|scope| {
            let run = || {
                let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
                runtime.block_on(async { produce(&start(dir.path(), config()).await, 0..30).await });
                // The runtime is dropped here, with every task in the middle of its work.
            };
            scope.spawn(run).join()
        });
        runtime.unwrap();
    }
    let node = start(dir.path(), config()).await;
    assert_holds(&node, 0..30).await;
    node.shutdown().await;
}

#[tokio::test]
async fn a_node_acknowledges_nothing_after_its_files_were_removed_or_replaced() {
    for change in ["rm -r \"$PWD\"", "rm *.store", "for store in *.store; do cp $store copy; mv copy $store; done"] {
        let dir = tempfile::tempdir().unwrap();
        let node = start(dir.path(), NodeConfig { log: Default::default(), ..config() }).await;
        produce(&node, 0..5).await;
        let mut shell = std::process::Command::new("sh");
        assert!(shell.args(["-ec", change]).current_dir(dir.path().join("raft/0")).status().unwrap().success());
        Partition::of_default_topic(&node)
            .produce(vec![record(5)])
            .await
            .expect_err("nobody would find this record again");
        let StopReason::Failed(reason) = node.stopped().await else { panic!("it was not shut down") };
        assert!(reason.contains("another program has removed or replaced the file"), "{change}: {reason}");
        node.shutdown().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn of_many_concurrent_calls_each_gets_its_own_answer() {
    const CALLS: u64 = 400;
    let dir = tempfile::tempdir().unwrap();
    let node = start(dir.path(), NodeConfig { log: Default::default(), ..config() }).await;
    let calls: Vec<_> = (0..CALLS)
        .map(|number| {
            let node = node.clone();
            seedlog_runtime::spawn(async move {
                (number, Partition::of_default_topic(&node).produce(vec![record(number), record(number + 1)]).await)
            })
        })
        .collect();
    let mut offsets = Vec::new();
    for call in calls {
        let (number, produced) = call.await.unwrap();
        let produced = produced.unwrap();
        assert_eq!(produced.count, 2);
        let read = seedlog_log::values(
            &Partition::of_default_topic(&node).read(produced.first_offset, 2, usize::MAX).await.unwrap().batches,
            produced.first_offset,
        );
        assert_eq!(read.iter().map(|r| r.bytes.clone()).collect::<Vec<_>>(), [record(number), record(number + 1)]);
        offsets.push(produced.first_offset);
    }
    offsets.sort();
    assert_eq!(offsets, (0..CALLS).map(|call| call * 2).collect::<Vec<_>>());
    node.shutdown().await;
}

/// A membership change reads openraft's metrics while openraft writes them.
#[test]
#[expect(clippy::disallowed_methods, reason = "if the node hangs, so does every thread of its runtime")]
fn refused_changes_of_the_membership_do_not_hang_the_node() {
    use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
    let (progress, refusals) = channel();
    // If the node hangs, this thread stays behind and the test fails.
    let thread = std::thread::spawn(move || {
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(4).enable_all().build().unwrap();
        runtime.block_on(async {
            let dir = tempfile::tempdir().unwrap();
            let node = start(dir.path(), NodeConfig { log: Default::default(), ..config() }).await;
            let change = async |node: Node, progress: Sender<()>| {
                for _ in 0..5_000 {
                    let refused = node.membership().remove_member(NodeId(9)).await;
                    assert!(matches!(refused, Err(ChangeError::NoMember { node_id: NodeId(9) })), "{refused:?}");
                    progress.send(()).unwrap();
                }
            };
            let changes = [(); 3].map(|()| seedlog_runtime::spawn(change(node.clone(), progress.clone())));
            while changes.iter().any(|change| !change.is_finished()) {
                Partition::of_default_topic(&node).produce(vec![record(0)]).await.unwrap();
            }
            for change in changes {
                change.await.unwrap();
            }
            node.shutdown().await;
        });
    });
    // The limit is for each refusal, because all of them take minutes on a busy machine.
    let end = std::iter::repeat_with(|| refusals.recv_timeout(Duration::from_secs(60))).find_map(Result::err);
    assert_eq!(end, Some(RecvTimeoutError::Disconnected), "the node hangs");
    thread.join().unwrap();
}

#[tokio::test]
async fn a_cancelled_call_disturbs_no_other() {
    let dir = tempfile::tempdir().unwrap();
    let node = start(dir.path(), config()).await;
    for number in 0..20 {
        // The record is proposed, and the caller does not wait for it.
        drop(Partition::of_default_topic(&node).propose(vec![record(number)]).await.unwrap());
    }
    assert_eq!(Partition::of_default_topic(&node).produce(vec![record(20)]).await.unwrap().first_offset, 20);
    assert_holds(&node, 0..21).await;
    node.shutdown().await;
}

#[tokio::test]
async fn a_new_record_wakes_a_waiting_reader() {
    let dir = tempfile::tempdir().unwrap();
    let node = start(dir.path(), config()).await;
    let waiting = seedlog_runtime::spawn({
        let node = node.clone();
        async move {
            Partition::of_default_topic(&node).wait_for(2).await;
            Partition::of_default_topic(&node).range()
        }
    });
    produce(&node, 0..3).await;
    assert!(waiting.await.unwrap().1 >= 3);
    // A shutdown wakes it, too.
    let waiting = seedlog_runtime::spawn({
        let node = node.clone();
        async move { Partition::of_default_topic(&node).wait_for(1000).await }
    });
    node.shutdown().await;
    waiting.await.unwrap();
}

#[tokio::test]
async fn a_miss_is_confirmed_and_names_the_range() {
    let dir = tempfile::tempdir().unwrap();
    let node = start(dir.path(), config()).await;
    assert!(matches!(
        Partition::of_default_topic(&node).read(0, 1, 1).await,
        Err(ReadError::OutOfRange { asked: 0, first: 0, next: 0 })
    ));
    produce(&node, 0..3).await;
    assert!(matches!(
        Partition::of_default_topic(&node).read(3, 1, 1).await,
        Err(ReadError::OutOfRange { asked: 3, first: 0, next: 3 })
    ));
    assert_eq!(Partition::of_default_topic(&node).confirmed_range().await.unwrap(), (0, 3));
    node.shutdown().await;
}

#[tokio::test]
async fn invalid_records_are_refused_before_they_are_proposed() {
    let dir = tempfile::tempdir().unwrap();
    let node = start(dir.path(), NodeConfig { produce_bytes_max: 100, ..config() }).await;
    assert_eq!(Partition::of_default_topic(&node).produce(vec![]).await, Err(ProposeError::Empty));
    let large = vec![Bytes::from(vec![0; 100])];
    assert_eq!(
        Partition::of_default_topic(&node).produce(large).await,
        Err(ProposeError::TooLarge { bytes: 170, max: 100 })
    );
    assert_eq!(Partition::of_default_topic(&node).range(), (0, 0));
    node.shutdown().await;
    assert_eq!(
        Partition::of_default_topic(&node).produce(vec![record(0)]).await,
        Err(ProposeError::Stopped(StopReason::Shutdown))
    );
    assert_eq!(node.stopped().await, StopReason::Shutdown);
    assert_eq!(node.monitor().status().role, Role::Stopped);
}

#[tokio::test]
async fn a_disk_without_room_refuses_records_and_still_takes_a_trim() {
    let dir = tempfile::tempdir().unwrap();
    let node = start(dir.path(), config()).await;
    produce(&node, 0..50).await;
    node.shutdown().await;
    let node = start(dir.path(), NodeConfig { reserve_bytes: u64::MAX, ..config() }).await;
    assert!(matches!(
        Partition::of_default_topic(&node).produce(vec![record(50)]).await,
        Err(ProposeError::DiskFull { .. })
    ));
    assert_holds(&node, 0..50).await;
    assert_eq!(Partition::of_default_topic(&node).trim(40).await.unwrap(), 40);
    node.shutdown().await;
}

#[tokio::test]
async fn a_lone_voter_leads_soon_after_its_start() {
    let dir = tempfile::tempdir().unwrap();
    for _ in 0..2 {
        // An election would begin only after several heartbeats.
        let heartbeat = Duration::from_secs(10);
        let started = clock::timeout(heartbeat, start(dir.path(), NodeConfig { heartbeat, ..config() })).await;
        let node = started.expect("it waits for an election");
        let status = node.monitor().status();
        assert_eq!((status.role, status.leader_id, status.members.len()), (Role::Leader, Some(NodeId(1)), 1));
        node.shutdown().await;
    }
}

#[tokio::test]
async fn a_lost_vote_or_a_lost_log_is_refused_not_begun_anew() {
    let dir = tempfile::tempdir().unwrap();
    let group = dir.path().join("raft/0");
    let node = start(dir.path(), config()).await;
    produce(&node, 0..3).await;
    node.shutdown().await;

    let refused = |dir: &Path| Node::start(Arc::new(RealDisk), dir.join("raft/0"), config());
    RealDisk.rename(&group.join("vote"), &group.join("elsewhere")).unwrap();
    let error = refused(dir.path()).await.err().expect("it has no vote").to_string();
    assert!(error.contains("vote"), "{error}");
    RealDisk.rename(&group.join("elsewhere"), &group.join("vote")).unwrap();

    for name in RealDisk.list(&group).unwrap().iter().filter(|name| *name != "vote") {
        RealDisk.remove(&group.join(name)).unwrap();
    }
    let error = refused(dir.path()).await.err().expect("it has a vote and no log").to_string();
    assert!(error.contains("its files are missing"), "{error}");
    assert_eq!(files(dir.path()), 1, "a refused start left files behind");
}

#[tokio::test]
async fn an_old_copy_of_the_vote_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    let open = || RealDisk.open(&dir.path().join("raft/0/vote"), OpenMode::ReadWrite).unwrap();
    let mut votes = Vec::new();
    for numbers in [0..3, 3..6] {
        let node = start(dir.path(), config()).await;
        produce(&node, numbers).await;
        node.shutdown().await;
        let mut vote = vec![0; open().len().unwrap() as usize];
        open().read_exact_at(&mut vote, 0).unwrap();
        votes.push(vote);
    }
    open().write_all_at(&votes[0], 0).unwrap();
    let refused = Node::start(Arc::new(RealDisk), dir.path().join("raft/0"), config()).await;
    let error = refused.err().expect("the log has entries of a later term").to_string();
    assert!(error.contains("it is an old copy") && error.contains("delete its data directory"), "{error}");
    open().write_all_at(&votes[1], 0).unwrap();
    start(dir.path(), config()).await.shutdown().await;
}
