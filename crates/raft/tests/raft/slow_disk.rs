//! A disk that answers some operations only after a long time: writes must go on.
#![cfg(not(madsim))]

use seedlog_broker::{Broker, Partition};
use seedlog_raft::{Node, NodeConfig, NotReadyReason, ProposeError};
use seedlog_runtime::disk::{Disk, File, Lock, Map, OpenMode, RealDisk};
use seedlog_runtime::ids::{ClusterId, NodeId};
use seedlog_runtime::{ResourceOwner, blocking, clock};
use std::io;
use std::path::Path;
use std::sync::{Arc, RwLock};
use std::time::Duration;

/// More than the threads that tokio starts for blocking work.
const READERS: usize = 600;

/// The real disk. An operation waits while its lock is held for writing.
#[derive(Clone, Default)]
struct SlowDisk {
    /// For reads of a store, and removals.
    reads: Arc<RwLock<()>>,
    /// For syncs of a store.
    syncs: Arc<RwLock<()>>,
}

impl Disk for SlowDisk {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        let file = RealDisk.open(path, mode)?;
        Ok(if path.extension() == Some("store".as_ref()) { Arc::new(SlowFile(file, self.clone())) } else { file })
    }

    fn map(&self, path: &Path, len: usize) -> io::Result<Arc<dyn Map>> {
        RealDisk.map(path, len)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        RealDisk.rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        let _answers = self.reads.read().unwrap();
        RealDisk.remove(path)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        RealDisk.list(dir)
    }

    fn exists(&self, path: &Path) -> io::Result<bool> {
        RealDisk.exists(path)
    }

    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        RealDisk.create_dir_all(dir)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        RealDisk.sync_dir(dir)
    }

    fn lock(&self, path: &Path) -> io::Result<Box<dyn Lock>> {
        RealDisk.lock(path)
    }

    fn free_bytes(&self, dir: &Path) -> io::Result<u64> {
        RealDisk.free_bytes(dir)
    }
}

struct SlowFile(Arc<dyn File>, SlowDisk);

impl File for SlowFile {
    fn read_at(&self, buf: &mut [u8], position: u64) -> io::Result<usize> {
        let _answers = self.1.reads.read().unwrap();
        self.0.read_at(buf, position)
    }

    fn write_at(&self, buf: &[u8], position: u64) -> io::Result<usize> {
        self.0.write_at(buf, position)
    }

    fn sync_data(&self) -> io::Result<()> {
        let _answers = self.1.syncs.read().unwrap();
        self.0.sync_data()
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.0.set_len(len)
    }

    fn allocate(&self, len: u64) -> io::Result<()> {
        self.0.allocate(len)
    }

    fn len(&self) -> io::Result<u64> {
        self.0.len()
    }
}

/// Stalls the operations of this lock. They go on when the sender is dropped.
async fn stall(operations: &Arc<RwLock<()>>) -> std::sync::mpsc::Sender<()> {
    let (stalled, end) = std::sync::mpsc::channel::<()>();
    let (started, is_stalled) = tokio::sync::oneshot::channel();
    let operations = operations.clone();
    drop(seedlog_runtime::spawn(blocking(move || {
        let _no_answer = operations.write().unwrap();
        started.send(()).unwrap();
        // Returns when the test drops the sender.
        let _ = end.recv();
    })));
    is_stalled.await.unwrap();
    stalled
}

async fn start(dir: &Path, disk: &SlowDisk, segment_bytes_max: u64) -> Node {
    let mut config = NodeConfig::new(NodeId(1), ClusterId(7), "127.0.0.1:8400");
    config.log.segment_bytes_max = segment_bytes_max;
    config.log.prewrite_bytes = 0;
    let node = Node::start(Arc::new(disk.clone()), dir.join("raft/0"), config).await.unwrap();
    Broker::start(node.clone(), None);
    node.monitor().ready().await.unwrap();
    node
}

#[tokio::test]
async fn hundreds_of_slow_reads_delay_neither_a_write_nor_the_reads_of_others() {
    let dir = tempfile::tempdir().unwrap();
    let disk = SlowDisk::default();
    let node = start(dir.path(), &disk, 64 << 20).await;
    Partition::of_default_topic(&node).produce(vec!["first".into()]).await.unwrap();

    let stalled = stall(&disk.reads).await;
    let readers: Vec<_> = (0..READERS)
        .map(|_| {
            let node = node.clone();
            seedlog_runtime::spawn(async move {
                seedlog_log::values(&Partition::of_default_topic(&node).read(0, 1, 1).await.unwrap().batches, 0)[0]
                    .bytes
                    .clone()
            })
        })
        .collect();
    // Lets all readers ask for the record.
    tokio::task::yield_now().await;
    let written =
        clock::timeout(Duration::from_secs(20), Partition::of_default_topic(&node).produce(vec!["second".into()]))
            .await;
    assert_eq!(written.expect("the write does not wait for the reads").unwrap().first_offset, 1);
    let other = node.clone().on_behalf_of(ResourceOwner::Principal("other".into()));
    let read = clock::timeout(Duration::from_secs(20), other.read_log(|reader| Ok(reader.first_index()))).await;
    read.expect("another owner gets a permit").unwrap();

    drop(stalled);
    for reader in readers {
        assert_eq!(reader.await.unwrap(), "first");
    }
    node.shutdown().await;
}

#[tokio::test]
async fn the_slow_removal_of_trimmed_segments_does_not_delay_a_write() {
    let dir = tempfile::tempdir().unwrap();
    let disk = SlowDisk::default();
    let node = start(dir.path(), &disk, 2048).await;
    for _ in 0..20 {
        Partition::of_default_topic(&node).produce(vec![vec![0; 500].into()]).await.unwrap();
    }
    let stalled = stall(&disk.reads).await;
    let trimmed = seedlog_runtime::spawn({
        let node = node.clone();
        async move { Partition::of_default_topic(&node).trim(15).await }
    });
    // The removal begins during these writes.
    for offset in 20..60 {
        let written =
            clock::timeout(Duration::from_secs(20), Partition::of_default_topic(&node).produce(vec!["new".into()]))
                .await;
        assert_eq!(written.expect("the write does not wait for the removal").unwrap().first_offset, offset);
    }
    assert!(!trimmed.is_finished());
    drop(stalled);
    assert_eq!(trimmed.await.unwrap().unwrap(), 15);
    node.shutdown().await;
}

#[tokio::test]
async fn an_entry_has_its_memory_until_it_is_on_the_disk_and_a_stalled_disk_is_no_place_for_new_ones() {
    let dir = tempfile::tempdir().unwrap();
    let disk = SlowDisk::default();
    let wait_max = Duration::from_millis(200);
    let config = NodeConfig {
        in_flight_bytes_max: 10_000,
        leader_wait_max: wait_max,
        response_timeout: wait_max,
        ..NodeConfig::new(NodeId(1), ClusterId(7), "127.0.0.1:8400")
    };
    let node = Node::start(Arc::new(disk.clone()), dir.path().join("raft/0"), config).await.unwrap();
    Broker::start(node.clone(), None);
    node.monitor().ready().await.unwrap();
    // The first change of a process also waits for its run id.
    while node.submit_command(seedlog_state::Command::Trim(vec![(0, 0)])).await.is_err() {}
    let large = || vec![vec![0; 9_000].into()];

    let stalled = stall(&disk.syncs).await;
    let late = Partition::of_default_topic(&node).produce(large()).await;
    assert!(matches!(late, Err(ProposeError::Unknown { .. })), "{late:?}");
    let busy = Partition::of_default_topic(&node).produce(large()).await;
    let Err(ProposeError::Busy { reason }) = busy else { panic!("{busy:?}") };
    assert_eq!(reason, "the memory for pending requests (10000 bytes) has been exhausted for 200ms");

    node.monitor().unready().await;
    assert!(
        matches!(node.monitor().why_not_ready(), Some(NotReadyReason::DiskStalled { .. })),
        "{:?}",
        node.monitor().why_not_ready()
    );
    // A small record would fit.
    assert_eq!(
        Partition::of_default_topic(&node).produce(vec!["small".into()]).await,
        Err(ProposeError::NotLeader { leader: None })
    );

    drop(stalled);
    node.monitor().ready().await.unwrap();
    let written = clock::timeout(Duration::from_secs(20), async {
        loop {
            // The first sync after the stall may take longer than `response_timeout` on a busy machine.
            if let Ok(produced) = Partition::of_default_topic(&node).produce(large()).await {
                break produced;
            }
        }
    });
    assert!(written.await.unwrap().first_offset >= 1);
    node.shutdown().await;
}

#[tokio::test]
async fn a_node_whose_reads_hang_is_not_ready_also_after_the_reader_has_left() {
    let dir = tempfile::tempdir().unwrap();
    let disk = SlowDisk::default();
    let node = start(dir.path(), &disk, 64 << 20).await;
    Partition::of_default_topic(&node).produce(vec!["first".into()]).await.unwrap();
    let stalled = stall(&disk.reads).await;
    clock::timeout(Duration::from_millis(100), Partition::of_default_topic(&node).read(0, 1, 1)).await.unwrap_err();
    let becomes = async |is_stalled| {
        while matches!(node.monitor().why_not_ready(), Some(NotReadyReason::DiskStalled { .. })) != is_stalled {
            clock::sleep(Duration::from_millis(50)).await;
        }
    };
    clock::timeout(Duration::from_secs(60), becomes(true)).await.unwrap();
    drop(stalled);
    clock::timeout(Duration::from_secs(60), becomes(false)).await.unwrap();
}

#[tokio::test]
async fn trims_that_are_not_committed_have_a_limit_of_memory_too() {
    let dir = tempfile::tempdir().unwrap();
    let disk = SlowDisk::default();
    let node = start(dir.path(), &disk, 64 << 20).await;
    Partition::of_default_topic(&node).produce(vec!["first".into()]).await.unwrap();
    let trim = seedlog_state::Command::Trim(vec![(Partition::of_default_topic(&node).id(), u64::MAX); 20_000]);
    let _stalled = stall(&disk.syncs).await;
    let calls = (0..8).map(|_| Box::pin(node.submit_command(trim.clone())));
    let (first, ..) = futures_util::future::select_all(calls).await;
    assert!(matches!(first, Err(seedlog_raft::ProposeError::Busy { .. })), "{first:?}");
}
