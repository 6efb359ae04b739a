//! Helpers for all tests here: a small log on a simulated disk.

use bytes::Bytes;
use seedlog_log::{Config, OpenError, OpenedLog, atomic_file, open};
use seedlog_runtime::disk::sim::{CrashAt, Fault, FaultKind};
use seedlog_runtime::disk::{Disk, SimDisk};
use seedlog_state::Command;
use seedlog_state::checkpoint::Checkpoint;
use seedlog_state::entry::{Append, Entry, EntryId, EntryKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;

pub fn dir() -> PathBuf {
    PathBuf::from("/data/raft/0")
}

/// Settings with segments of a few entries, so that each test uses several segments.
pub fn tiny() -> Config {
    Config {
        segment_bytes_max: 700,
        index_rows_max: 6,
        prewrite_bytes: 200,
        start_check_bytes_max: u64::MAX,
        memory_bytes: u64::MAX,
        grown_segment_bytes_max: 0,
        deferred_checkpoint_bytes_min: u64::MAX,
        open_segments_max: 1,
        create: true,
        salt: 7,
        owner: Default::default(),
    }
}

/// Tests that damage a file at hundreds of positions try one in this many. With `ALL_POSITIONS=yes`, as in ci/nightly,
/// they try all.
pub fn position_stride() -> usize {
    if std::env::var_os("ALL_POSITIONS").is_some() { 1 } else { 7 }
}

pub fn reopen(disk: &SimDisk, config: &Config) -> Result<OpenedLog, OpenError> {
    open(Arc::new(disk.clone()), &dir(), config.clone())
}

/// Crashes the machine during a disk operation, after `operations` complete ones.
pub fn crash_after(disk: &SimDisk, operations: u64) {
    disk.arm_crash(operations, CrashAt::Inside);
}

pub fn fail_next_sync(disk: &SimDisk) {
    let path_suffix = Some(".store".to_owned());
    disk.inject(Fault { kind: FaultKind::SyncError, path_suffix, skip: 0, times: 1 });
}

pub fn records(term: u64, index: u64, values: &[&str]) -> Entry {
    let records: Vec<_> = values.iter().map(|value| Bytes::copy_from_slice(value.as_bytes())).collect();
    entry(term, index, EntryKind::Records, Append::from(records).encode())
}

pub fn trim(term: u64, index: u64, first_offset: u64) -> Entry {
    entry(term, index, EntryKind::Command, Command::Trim(vec![(0, first_offset)]).encode())
}

pub fn entry(term: u64, index: u64, kind: EntryKind, payload: Bytes) -> Entry {
    Entry { id: EntryId { term, index }, kind, time_ms: index * 10, payload: payload.into() }
}

/// Appends one record per value. Each record is an entry and a synced batch of its own.
pub fn append(opened: &mut OpenedLog, values: &[&str]) {
    for value in values {
        let index = opened.writer.last().map_or(0, |last| last.index + 1);
        opened.writer.write(&[records(1, index, &[value])]).unwrap();
        opened.writer.sync().unwrap();
    }
}

/// The values of all records, in order.
pub fn values(opened: &OpenedLog) -> Vec<String> {
    let from = opened.reader.first_offset_kept(0);
    let end = opened.writer.state().default_partition().next_offset;
    let mut out = Vec::new();
    loop {
        let read = opened.reader.values(0, from + out.len() as u64, end, 3, 64).unwrap();
        if read.is_empty() {
            return out;
        }
        for record in read {
            assert_eq!(record.offset, from + out.len() as u64);
            out.push(String::from_utf8(record.bytes.to_vec()).unwrap());
        }
    }
}

/// The store files, oldest first.
pub fn stores(disk: &SimDisk) -> Vec<PathBuf> {
    let mut names = disk.list(&dir()).unwrap();
    names.retain(|name| name.ends_with(".store"));
    names.iter().map(|name| dir().join(name)).collect()
}

/// Position of `needle` in the cached content of a file.
pub fn position_of(disk: &SimDisk, path: &Path, needle: &str) -> u64 {
    let bytes = disk.cached_bytes(path).unwrap();
    bytes.windows(needle.len()).position(|window| window == needle.as_bytes()).unwrap() as u64
}

/// The checkpoint in the `.state` file of a log with one partition. A file that was computed again has the same
/// checkpoint, but its offset table lacks the timestamps of the preceding segment.
pub fn checkpoint_in(state: &[u8]) -> Checkpoint {
    const HEADER_AND_TABLE_BYTES: usize = 92;
    atomic_file::decode(None, state).unwrap();
    Checkpoint::decode(&state[HEADER_AND_TABLE_BYTES..]).unwrap()
}
