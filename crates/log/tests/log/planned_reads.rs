//! Reads of many partitions: what they cost, how they share a response, and where they may end.

use crate::common::entry;
use crate::test_disk::{StoreCall, TestDisk};
use bytes::Bytes;
use seedlog_log::{BatchPage, Config, OpenedLog, ReadBounds, ReadError, ReadRequest, open};
use seedlog_runtime::disk::{Disk as _, OpenMode};
use seedlog_state::Command;
use seedlog_state::entry::{Append, EntryKind};
use seedlog_state::settings::TopicChange;
use seedlog_state::topics::PartitionId;
use std::sync::Arc;

const UNBOUNDED: ReadBounds = ReadBounds { bytes_max: usize::MAX, end_index: u64::MAX };

/// A log whose partitions have the ids from 1 on.
struct InterleavedLog {
    disk: Arc<TestDisk>,
    dir: tempfile::TempDir,
    opened: OpenedLog,
}

impl InterleavedLog {
    /// Each round appends one record to each partition. `value_bytes` has the length of its value for each partition.
    fn new(value_bytes: &[usize], rounds: usize) -> InterleavedLog {
        let disk = Arc::new(TestDisk::default());
        let dir = tempfile::tempdir().unwrap();
        let mut opened = open(disk.clone(), dir.path(), Config::default()).unwrap();

        let settings = TopicChange { partitions: Some(value_bytes.len() as u32), ..TopicChange::default() };
        let create = Command::CreateTopic { name: "t".into(), settings };
        let mut entries = vec![entry(1, 0, EntryKind::Command, create.encode())];
        for _ in 0..rounds {
            for (partition, bytes) in (1..).zip(value_bytes) {
                let append = Append { partition, ..vec![Bytes::from(vec![7; *bytes])].into() };
                entries.push(entry(1, entries.len() as u64, EntryKind::Records, append.encode()));
            }
        }
        opened.writer.write(&entries).unwrap();
        opened.writer.sync().unwrap();
        InterleavedLog { disk, dir, opened }
    }

    /// Requests for all records of these partitions.
    fn requests(&self, partitions: impl IntoIterator<Item = PartitionId>) -> Vec<ReadRequest> {
        let topics = &self.opened.writer.state().topics;
        let request_for = |id| ReadRequest {
            location: topics.location(id),
            offsets: 0..topics.partition(id).unwrap().next_offset,
            records_max: usize::MAX,
            bytes_max: usize::MAX,
        };
        partitions.into_iter().map(request_for).collect()
    }

    fn read(&self, requests: &[ReadRequest], bounds: ReadBounds, is_late: bool) -> Vec<Result<BatchPage, ReadError>> {
        self.disk.store_calls.lock().unwrap().clear();
        self.opened.reader.read_partitions(requests, bounds, &mut || is_late)
    }

    fn calls(&self) -> Vec<StoreCall> {
        self.disk.store_calls.lock().unwrap().clone()
    }
}

/// The number of batches in each page, which must have all offsets before its `next_offset`.
fn batch_counts(pages: &[Result<BatchPage, ReadError>]) -> Vec<u64> {
    let count = |page: &Result<BatchPage, ReadError>| {
        let BatchPage { list, next_offset } = page.as_ref().unwrap();
        assert!(list.iter().map(|stored| stored.first_offset).eq(0..*next_offset), "a gap before {next_offset}");
        *next_offset
    };
    pages.iter().map(count).collect()
}

#[test]
fn the_interleaved_batches_of_many_partitions_take_few_reads() {
    let log = InterleavedLog::new(&[1000; 100], 10);
    let pages = log.read(&log.requests(1..=100), UNBOUNDED, false);
    assert_eq!(batch_counts(&pages), [10; 100]);
    assert!(log.calls().len() <= 20, "{:?}", log.calls());
}

#[test]
fn scattered_batches_are_announced_before_the_first_is_read_and_dense_ones_as_one_stretch() {
    for (neighbour_bytes, announcements) in [(100_000, 50), (16_000, 1)] {
        let log = InterleavedLog::new(&[100, neighbour_bytes], 50);
        assert_eq!(batch_counts(&log.read(&log.requests([1]), UNBOUNDED, false)), [50]);

        let calls = log.calls();
        let (announced, reads) = calls.split_at(announcements);
        for read in reads {
            let StoreCall::Read(read) = read else { panic!("{read:?} comes after a read") };
            assert!(read.end - read.start < 1000, "{read:?} includes the neighbour");
            let covers = |call: &StoreCall| matches!(call, StoreCall::Prefetch(it) if it.start <= read.start && read.end <= it.end);
            assert!(announced.iter().any(covers), "{read:?} was not announced");
        }
    }
}

#[test]
fn the_last_batch_of_a_segment_counts_against_the_limit_although_the_index_lacks_its_length() {
    let log = InterleavedLog::new(&[600_000], 1);
    let pages = log.read(&log.requests([1; 200]), ReadBounds { bytes_max: 3_100_000, ..UNBOUNDED }, false);
    assert_eq!(batch_counts(&pages).iter().sum::<u64>(), 5);

    let is_whole_batch = |call: &&StoreCall| matches!(call, StoreCall::Read(read) if read.end - read.start > 500_000);
    let loaded_count = log.calls().iter().filter(is_whole_batch).count();
    assert!(loaded_count <= 6, "{loaded_count} batches were loaded");
}

#[test]
fn partitions_with_a_backlog_share_the_limit_and_the_others_leave_them_their_share() {
    let log = InterleavedLog::new(&[10_000; 4], 100);
    let bounds = ReadBounds { bytes_max: 1_000_000, ..UNBOUNDED };
    let mut requests = log.requests(1..=4);
    requests[1].offsets.end = 3;
    let counts = batch_counts(&log.read(&requests, bounds, false));
    assert_eq!(counts.iter().sum::<u64>(), 99);
    assert!(counts[1] == 3 && [0, 2, 3].iter().all(|at| counts[*at] >= 30), "{counts:?}");
}

#[test]
fn only_the_first_batch_of_a_read_may_exceed_the_limit() {
    let log = InterleavedLog::new(&[10_000; 3], 2);
    let bounds = ReadBounds { bytes_max: 1, ..UNBOUNDED };
    assert_eq!(batch_counts(&log.read(&log.requests([2, 1, 3]), bounds, false)), [1, 0, 0]);
}

#[test]
fn a_late_read_returns_a_part_without_gaps() {
    let log = InterleavedLog::new(&[10; 2000], 2);
    let counts = batch_counts(&log.read(&log.requests(1..=2000), UNBOUNDED, true));
    assert_eq!((counts[0], counts[1999]), (1, 0));
}

#[test]
fn a_read_ends_before_the_entries_that_are_not_durable() {
    let log = InterleavedLog::new(&[10; 2], 3);
    for (end_index, expected) in [(1, [0, 0]), (2, [1, 0]), (4, [2, 1]), (7, [3, 3])] {
        let pages = log.read(&log.requests(1..=2), ReadBounds { end_index, ..UNBOUNDED }, false);
        assert_eq!(batch_counts(&pages), expected, "before the entry {end_index}");
    }
}

#[test]
fn damage_fails_only_its_own_partition_although_the_neighbours_are_read_with_it() {
    let log = InterleavedLog::new(&[100; 3], 3);
    log.read(&log.requests([2]), ReadBounds { bytes_max: 1, ..UNBOUNDED }, false).remove(0).unwrap();
    let [StoreCall::Read(first_frame)] = &log.calls()[..] else { panic!("{:?}", log.calls()) };
    let store = log.disk.open(&log.dir.path().join(format!("{:020}.store", 0)), OpenMode::ReadWrite).unwrap();
    store.write_all_at(b"damage", first_frame.start + 150).unwrap();

    let mut pages = log.read(&log.requests(1..=3), UNBOUNDED, false);
    assert!(matches!(pages.remove(1), Err(ReadError::Damaged(_))));
    assert_eq!(batch_counts(&pages), [3, 3]);
}
