//! Runs openraft's own test suite, and tests reads during a truncation, a purge and the installation of a snapshot.

use super::*;
use crate::repair::queue::RepairQueue;
use crate::stop::StopSignal;
use crate::storage::applied::{AppliedSummary, ApplyProgress};
use crate::storage::disk_space::DiskSpace;
use crate::storage::state_machine::StateMachine;
use crate::storage::vote::VoteFile;
use crate::storage::writer::{self, WriterContext};
use crate::types::{Payload, Proposal};
use bytes::Bytes;
use openraft::storage::RaftStateMachine as _;
use openraft::testing::log::{StoreBuilder, Suite};
use openraft::type_config::TypeConfigExt as _;
use openraft::{RaftSnapshotBuilder as _, StorageError};
use seedlog_runtime::disk::{Disk, SimDisk};
use seedlog_state::entry::{Append, EntryId};
use std::path::Path;

/// Keeps few entries in memory and in a segment, so that the tests read from the disk and purge.
fn open(disk: &SimDisk) -> (LogStore, StateMachine) {
    let shared: Arc<dyn Disk> = Arc::new(disk.clone());
    let dir = Path::new("/raft/0");
    let config = seedlog_log::Config { segment_bytes_max: 600, prewrite_bytes: 0, ..seedlog_log::Config::default() };
    let opened = seedlog_log::open(shared.clone(), dir, config).unwrap();
    let recovered = opened.recovered;
    let vote = VoteFile::new(shared.clone(), dir, Default::default());
    let recent = RecentEntries::new(recovered.last_purged, recovered.last, 200);
    let shared_log = Arc::new(SharedLog::new(recent, vote.read().unwrap(), recovered.committed.map(types::log_id)));
    let queue = writer::start(WriterContext {
        log: opened.writer,
        reader: opened.reader.clone(),
        vote,
        shared: shared_log.clone(),
        disk_space: Arc::new(DiskSpace::new(shared, dir.to_owned(), 0)),
        stop: StopSignal::default(),
    });
    let start = opened.reader.first_checkpoint();
    let store = LogStore::new(shared_log, queue, opened.reader, RepairQueue::without_worker());
    let progress = ApplyProgress::new((&recovered.checkpoint).into());
    (store.clone(), StateMachine::new(recovered.checkpoint, start, store, progress))
}

struct Build;

impl StoreBuilder<TypeConfig, LogStore, StateMachine> for Build {
    async fn build(&self) -> Result<((), LogStore, StateMachine), StorageError<TypeConfig>> {
        let (store, state_machine) = open(&SimDisk::new(1));
        Ok(((), store, state_machine))
    }
}

/// Three tests of the suite are left out, because this log works differently: an empty log accepts only the entry at
/// index 0; a purge never passes the end of the log (a snapshot that ends later is installed first); and a snapshot
/// ends at a segment boundary, not at the last applied entry.
#[tokio::test]
async fn openrafts_suite() {
    type S = Suite<TypeConfig, LogStore, StateMachine, Build, ()>;
    macro_rules! run {
        ($($test:ident)*) => { $(
            let (_, store, state_machine) = Build.build().await.unwrap();
            if let Err(error) = S::$test(store, state_machine).await {
                panic!("{}: {error}", stringify!($test));
            }
        )* };
    }
    run! {
        last_membership_in_log_initial
        get_membership_initial
        get_membership_from_empty_log_and_sm
        get_initial_state_without_init
        get_initial_state_with_state
        get_initial_state_last_log_gt_sm
        get_initial_state_log_ids
        save_vote
        get_log_entries
        limited_get_log_entries
        leader_bounded_stream
        entries_stream
        try_get_log_entry
        log_reader_reads_new_entries
        initial_logs
        get_log_id
        last_id_in_log
        last_applied_state
        purge_logs_upto_0
        purge_logs_upto_5
        delete_logs_after_11
        delete_logs_after_5
        delete_logs_after_0
        delete_logs_after_none
        append_to_log
        snapshot_meta_optional
        apply_single
        apply_multiple
    }
}

fn records(term: u64, index: u64) -> RaftEntry {
    let payload = Append::from(vec![Bytes::from(format!("{term}.{index}"))]).encode();
    let proposal = Proposal::new(false, 0, payload.into());
    RaftEntry::new(types::log_id(EntryId { term, index }), Payload::Normal(proposal))
}

fn trim(index: u64, first_offset: u64) -> RaftEntry {
    let payload = seedlog_state::Command::Trim(vec![(0, first_offset)]).encode();
    let proposal = Proposal::new(true, 0, payload.into());
    RaftEntry::new(types::log_id(EntryId { term: 1, index }), Payload::Normal(proposal))
}

/// Returns when the entries are durable.
async fn append(store: &mut LogStore, entries: impl IntoIterator<Item = RaftEntry, IntoIter: Send> + Send) {
    let (sender, flushed) = TypeConfig::oneshot();
    store.append(entries, IOFlushed::signal(sender)).await.unwrap();
    flushed.await.unwrap().unwrap();
}

async fn apply(state_machine: &mut StateMachine, entries: impl IntoIterator<Item = RaftEntry, IntoIter: Send>) {
    let entries = stream::iter(entries.into_iter().map(|entry| Ok((entry, None))));
    state_machine.apply(entries).await.unwrap();
}

/// The whole log as a reader sees it: "term.index" of each entry, in one line.
async fn seen(store: &mut LogStore) -> String {
    let ids = store.try_get_log_entries(..).await.unwrap();
    ids.iter().map(|entry| types::entry_id(&entry.log_id).to_string()).collect::<Vec<_>>().join(" ")
}

#[tokio::test]
async fn truncated_entries_are_gone_at_once_and_do_not_return() {
    let disk = SimDisk::new(1);
    let (mut store, _state_machine) = open(&disk);
    append(&mut store, (0..8).map(|index| records(1, index))).await;
    store.truncate_after(Some(types::log_id(EntryId { term: 1, index: 2 }))).await.unwrap();
    // The truncation may not have reached the disk yet.
    assert_eq!(seen(&mut store).await, "1.0 1.1 1.2");
    let (sender, flushed) = TypeConfig::oneshot();
    store.append([records(2, 3), records(2, 4)], IOFlushed::signal(sender)).await.unwrap();
    assert_eq!(seen(&mut store).await, "1.0 1.1 1.2 2.3 2.4");
    flushed.await.unwrap().unwrap();
    assert_eq!(seen(&mut store).await, "1.0 1.1 1.2 2.3 2.4");
    disk.power_loss(1);
    assert_eq!(seen(&mut open(&disk).0).await, "1.0 1.1 1.2 2.3 2.4");
}

#[tokio::test]
async fn a_read_that_a_truncation_overtakes_shows_one_log_or_the_other() {
    for polls in 0..6 {
        let (mut store, _state_machine) = open(&SimDisk::new(1));
        append(&mut store, (0..8).map(|index| records(1, index))).await;
        let mut reader = store.clone();
        let reading = seedlog_runtime::spawn(async move { seen(&mut reader).await });
        for _ in 0..polls {
            tokio::task::yield_now().await;
        }
        store.truncate_after(Some(types::log_id(EntryId { term: 1, index: 1 }))).await.unwrap();
        append(&mut store, (2..9).map(|index| records(2, index))).await;
        let seen = reading.await.unwrap();
        let logs = ["1.0 1.1 1.2 1.3 1.4 1.5 1.6 1.7", "1.0 1.1", "1.0 1.1 2.2 2.3 2.4 2.5 2.6 2.7 2.8"];
        assert!(logs.iter().any(|log| log.starts_with(&seen)), "{seen}");
    }
}

#[tokio::test]
async fn purged_entries_are_left_out_of_a_read_without_an_error() {
    let (mut store, _state_machine) = open(&SimDisk::new(1));
    append(&mut store, (0..8).map(|index| records(1, index))).await;
    store.purge(types::log_id(EntryId { term: 1, index: 3 })).await.unwrap();
    assert_eq!(seen(&mut store).await, "1.4 1.5 1.6 1.7");
    assert!(store.limited_get_log_entries(2, 6).await.unwrap().is_empty());
    assert_eq!(store.limited_get_log_entries(4, 6).await.unwrap()[0], records(1, 4));
}

/// Seed 3980002: a purge went past the end of a read for a slow follower, and the leader stopped.
#[tokio::test]
async fn a_read_that_a_purge_overtakes_leaves_the_entries_out_without_an_error() {
    let (mut store, _state_machine) = open(&SimDisk::new(1));
    for index in 0..40 {
        append(&mut store, [records(1, index)]).await;
    }
    // Only the disk knows of this purge, as for a read that has looked at the recent entries before it.
    store.queue.send(WriterRequest::Purge { upto: 30 }).unwrap();
    store.wait_until_freed(4).await;
    let first = store.reader().first_index();
    for end in [2, first, first + 2] {
        assert!(store.limited_get_log_entries(0, end).await.unwrap().is_empty(), "0..{end}");
    }
    assert_eq!(store.log_entries(0..first + 1, 1 << 20).await.unwrap()[0].id.index, first);
}

#[tokio::test]
async fn entries_after_a_snapshot_wait_until_it_is_installed() {
    let disk = SimDisk::new(1);
    let (mut store, mut state_machine) = open(&disk);
    append(&mut store, (0..3).map(|index| records(1, index))).await;
    let id = EntryId { term: 2, index: 9 };
    let checkpoint = Checkpoint { last: Some(id), ..Checkpoint::default() };
    let snapshot = types::snapshot_of(checkpoint.into()).unwrap();
    let mut appending = store.clone();
    let appending = seedlog_runtime::spawn(async move { append(&mut appending, [records(2, 10)]).await });
    tokio::task::yield_now().await;
    state_machine.install_snapshot(&snapshot.meta, snapshot.snapshot).await.unwrap();
    appending.await.unwrap();
    assert_eq!(seen(&mut store).await, "2.10");
    let state = store.get_log_state().await.unwrap();
    assert_eq!(state.last_purged_log_id, Some(types::log_id(id)));
    disk.power_loss(1);
    let (mut store, mut state_machine) = open(&disk);
    assert_eq!(seen(&mut store).await, "2.10");
    assert_eq!(state_machine.applied_state().await.unwrap().0, Some(types::log_id(id)));
    assert_eq!(state_machine.get_current_snapshot().await.unwrap().unwrap().meta, snapshot.meta);
}

#[tokio::test]
async fn a_snapshot_is_the_segment_boundary_below_the_trim_point_and_never_goes_back() {
    let disk = SimDisk::new(1);
    let (mut store, mut state_machine) = open(&disk);
    for index in 0..30 {
        append(&mut store, [records(1, index)]).await;
    }
    apply(&mut state_machine, (0..30).map(|index| records(1, index))).await;
    assert_eq!(state_machine.get_current_snapshot().await.unwrap().map(|snapshot| snapshot.meta), None);
    let none_yet = state_machine.get_snapshot_builder().await.build_snapshot().await.unwrap();
    assert_eq!(none_yet.meta.last_log_id, None);

    apply(&mut state_machine, [trim(30, 20)]).await;
    append(&mut store, [trim(30, 20)]).await;
    let topics = state_machine.shared_state().read().state.topics.clone();
    let chosen = store.checkpoint_for_trim(&topics, 30).await.unwrap().unwrap();
    state_machine.current_snapshot().advance(chosen);
    state_machine.current_snapshot().advance(Checkpoint::default().into());
    let built = state_machine.get_snapshot_builder().await.build_snapshot().await.unwrap();
    let last = built.meta.last_log_id.unwrap();
    assert!((1..20).contains(&last.index), "{last}");
    assert_eq!(built.snapshot.decode().state.appended_records, last.index + 1);
    store.purge(last).await.unwrap();
    store.wait_until_freed(last.index).await;

    // The snapshot's file now belongs to the first segment of the log, so a restart finds the snapshot.
    append(&mut store, [records(1, 31)]).await;
    disk.power_loss(1);
    let (mut store, mut state_machine) = open(&disk);
    let found = state_machine.get_current_snapshot().await.unwrap().unwrap();
    assert_eq!((found.meta, found.snapshot), (built.meta, built.snapshot));
    assert_eq!(store.get_log_state().await.unwrap().last_purged_log_id, Some(last));
    assert_eq!(store.try_get_log_entries(..).await.unwrap()[0].index(), last.index + 1);
}

#[tokio::test]
async fn entries_from_the_disk_and_from_memory_share_one_limit() {
    const BYTES_MAX: usize = 1_000;
    let sizes = [100, 400, 700, 1_100];
    for sum in 0..sizes.len().pow(4) {
        let (mut store, _state_machine) = open(&SimDisk::new(1));
        let entry = |index: u64| {
            let payload = Append::from(vec![vec![0; sizes[sum >> (2 * index) & 3]].into()]).encode();
            let proposal = Proposal::new(false, 0, payload.into());
            RaftEntry::new(types::log_id(EntryId { term: 1, index }), Payload::Normal(proposal))
        };
        append(&mut store, [entry(0), entry(1)]).await;
        let (sender, _flushed) = TypeConfig::oneshot();
        store.append([entry(2), entry(3)], IOFlushed::signal(sender)).await.unwrap();
        for start in 0..4 {
            let read = store.log_entries(start..4, BYTES_MAX).await.unwrap();
            let bytes: usize = read.iter().map(|entry| entry.payload.len()).sum();
            assert_eq!(read[0].id.index, start);
            assert!(read.len() == 1 || bytes <= BYTES_MAX, "{} entries of {bytes} bytes", read.len());
        }
    }
}

#[tokio::test]
async fn a_backlog_of_committed_entries_waits_without_payloads_and_is_applied_with_them() {
    let (mut store, mut state_machine) = open(&SimDisk::new(1));
    let payload = Append::from(vec![Bytes::from(vec![7; entries_bytes_max() / 3])]).encode();
    let large = Payload::Normal(Proposal::new(false, 0, payload.into()));
    for index in 0..10 {
        let payload = if index == 4 { Payload::Blank } else { large.clone() };
        append(&mut store, [RaftEntry::new(types::log_id(EntryId { term: 1, index }), payload)]).await;
    }

    let backlog: Vec<RaftEntry> = store.entries_stream(0..10).await.map(Result::unwrap).collect().await;
    let waiting_bytes: usize = backlog.iter().map(|entry| types::to_log(entry).payload.len()).sum();
    assert_eq!(waiting_bytes, 0);

    apply(&mut state_machine, backlog).await;
    let applied = AppliedSummary::from(&*state_machine.shared_state().read());
    assert_eq!(applied.kept_records, 9);
}
