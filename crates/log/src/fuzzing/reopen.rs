//! The checks that the fuzz targets `store` and `damage` share: recovery must either refuse a log without changing it,
//! or serve the same content after each restart.

use crate::check::TornTail;
use crate::config::Config;
use crate::error::{OpenError, ReadError};
use crate::open::{OpenedLog, open};
use crate::segment::format::NUMBER_MAX;
use crate::verify::verify;
use crate::{Identity, RecoverySummary, StoredValue};
use bytes::Bytes;
use seedlog_runtime::disk::{Disk, OpenMode, SimDisk};
use seedlog_runtime::ids::{ClusterId, NodeId};
use seedlog_state::checkpoint::Checkpoint;
use seedlog_state::entry::{Append, Entry, EntryId, EntryKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;

pub const SALT: u64 = 7;
pub const OWNER: Identity = Identity { cluster_id: ClusterId(3), node_id: NodeId(4) };

/// Maximum number of records to read. A damaged log can claim to have any number.
const RECORDS_MAX: usize = 2000;

pub fn dir() -> PathBuf {
    PathBuf::from("/data")
}

/// Settings with segments of a few entries.
pub fn tiny_config() -> Config {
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
        salt: SALT,
        owner: OWNER,
    }
}

/// A disk with these files in the directory of the log, synced.
pub fn disk_of<'a>(files: impl IntoIterator<Item = (&'a str, &'a [u8])>) -> SimDisk {
    let disk = SimDisk::new(1);
    disk.create_dir_all(&dir()).expect("an empty disk");
    for (name, bytes) in files {
        let file = disk.open(&dir().join(name), OpenMode::CreateNew).expect("names differ");
        file.write_all_at(bytes, 0).expect("no fault is injected");
        file.sync_data().expect("no fault is injected");
    }
    disk.sync_dir(&dir()).expect("no fault is injected");
    disk
}

/// The readable content of a log. Damaged entries and records are `None`.
#[derive(Debug, PartialEq, Eq)]
pub struct LogContents {
    pub entries: Vec<Option<Entry>>,
    /// From the first record that a store contains.
    pub records: Vec<Option<StoredValue>>,
    pub recovered: RecoverySummary,
}

/// Opens and reads the log, then again after a crash or a power loss, and once more after an append. The content must
/// stay the same. Returns `None` if the log refuses to open. Then nothing may have changed, and `verify` must report
/// damage.
pub fn check_opens(disk: &SimDisk, config: &Config, power_loss: Option<u64>) -> Option<LogContents> {
    let checks_all = config.start_check_bytes_max == u64::MAX;
    let files = contents(disk);
    let report = match verify(disk, &dir()) {
        // The bytes say that a newer version wrote them.
        Err(OpenError::TooNew { .. }) => {
            assert!(matches!(reopen(disk, config), Err(OpenError::TooNew { .. })), "verify refused, and open did not");
            assert_eq!(contents(disk), files, "a refused start changed the disk");
            return None;
        }
        report => report.expect("every byte can be read"),
    };
    assert_eq!(contents(disk), files, "verify changed the disk");
    let opened = match reopen(disk, config) {
        Ok(opened) => opened,
        Err(OpenError::Damaged(_) | OpenError::DamagedFile { .. }) => {
            assert!(!report.is_sound(), "refused, and sound: {report:?}");
            assert_eq!(contents(disk), files, "a refused start changed the disk");
            return None;
        }
        Err(OpenError::TooNew { .. }) => {
            assert_eq!(contents(disk), files, "a refused start changed the disk");
            return None;
        }
        Err(other) => panic!("{other}"),
    };
    let before = read_all(&opened, checks_all);
    if checks_all {
        // Recovery repairs only damaged states.
        let rewritten = opened.recovered.rewritten_states.iter().map(|(path, _)| path);
        assert!(report.damaged_files.iter().map(|(path, _)| path).eq(rewritten), "{report:?}");
        assert!(report.damage.is_empty(), "opened, and damaged: {report:?}");
        assert_eq!(report.torn, opened.recovered.torn);
    }
    drop(opened);
    crash(disk, power_loss);

    let mut again = match reopen(disk, config) {
        // Without the committed index from the scan for a lost state, this start reads further back than the first one.
        Err(OpenError::Damaged(_)) if !checks_all && !report.damage.is_empty() => return Some(before),
        again => again.expect("it was open just now"),
    };
    // A batch header without its frames remains a torn tail until the next write.
    let torn = again.recovered.torn.clone();
    let place = |torn: &Option<TornTail>| torn.as_ref().map(|torn| (torn.file.clone(), torn.position));
    assert!(torn.is_none() || place(&torn) == place(&before.recovered.torn), "{torn:?}");
    let mut recovered = RecoverySummary { torn, rewritten_states: Vec::new(), ..before.recovered.clone() };
    if !checks_all {
        // The first start may have scanned more segments to compute a missing state, and so found a higher committed
        // index. The second start then reads an older state, which may be damaged.
        recovered.rewritten_states = again.recovered.rewritten_states.clone();
        recovered.committed = again.recovered.committed;
        recovered.checkpoint = again.recovered.checkpoint.clone();
    }
    let kept = LogContents { recovered, ..before };
    assert_eq!(read_all(&again, checks_all), kept);
    if checks_all {
        let report = verify(disk, &dir()).expect("every byte can be read");
        assert!(report.is_sound() && report.torn == again.recovered.torn, "open, and damaged: {report:?}");
    }
    if again.writer.next_batch + 2 > NUMBER_MAX {
        // The next start would refuse batch numbers this high. No real log reaches them.
        return Some(LogContents { recovered: before.recovered, ..kept });
    }
    let entry = next_entry(&again);
    again.writer.write(std::slice::from_ref(&entry)).expect("no fault is injected");
    again.writer.sync().expect("no fault is injected");
    again.writer.seal().expect("no fault is injected");
    drop(again);
    crash(disk, power_loss);

    let longer = read_all(&reopen(disk, config).expect("it was open just now"), checks_all);
    assert_eq!(longer.entries[..kept.entries.len()], kept.entries);
    assert_eq!(longer.records[..kept.records.len()], kept.records);
    assert_eq!(longer.recovered.torn, None);
    let last = longer.entries.last().expect("just appended").as_ref().expect("it is sound");
    assert_eq!((last.id, &last.payload), (entry.id, &entry.payload));
    Some(LogContents { recovered: before.recovered, ..kept })
}

fn reopen(disk: &SimDisk, config: &Config) -> Result<OpenedLog, OpenError> {
    open(Arc::new(disk.clone()), &dir(), config.clone())
}

fn crash(disk: &SimDisk, power_loss: Option<u64>) {
    power_loss.map_or_else(|| disk.crash_process(), |seed| disk.power_loss(seed));
}

fn contents(disk: &SimDisk) -> Vec<(PathBuf, Option<Vec<u8>>)> {
    disk.paths().into_iter().map(|path| (path.clone(), disk.cached_bytes(&path))).collect()
}

fn next_entry(opened: &OpenedLog) -> Entry {
    let last = opened.writer.last().unwrap_or_default();
    let id = EntryId { term: last.term, index: opened.reader.next_index() };
    let payload = Append::from(vec![Bytes::from_static(b"one more")]).encode().into();
    Entry { id, kind: EntryKind::Records, time_ms: 0, payload }
}

/// `checks_all` means that recovery checked all segments, so no read may find damage.
fn read_all(opened: &OpenedLog, checks_all: bool) -> LogContents {
    let OpenedLog { writer, reader, recovered } = opened;
    let checkpoint: &Checkpoint = &writer.checkpoint;
    let tolerate = |error: ReadError| match error {
        ReadError::Damaged(_) if !checks_all => (),
        other => panic!("{other}"),
    };
    let first_index = reader.first_index();
    let next_index = reader.next_index();
    assert_eq!((next_index, recovered.last), (checkpoint.next_index(), checkpoint.last));
    let entry = |index| match reader.entries(index, index + 1, 1) {
        Ok(entries) => {
            assert_eq!((entries.len(), entries[0].id.index), (1, index));
            entries.into_iter().next()
        }
        Err(error) => {
            tolerate(error);
            None
        }
    };
    let entries: Vec<_> = if checks_all {
        let all = reader.entries(first_index, next_index, usize::MAX).expect("all was checked");
        assert_eq!(all.len() as u64, next_index - first_index);
        let some = all.len() / 2;
        let last = all.len().saturating_sub(1);
        for at in [0, some, last].into_iter().filter(|at| *at < all.len()) {
            assert_eq!(entry(first_index + at as u64).as_ref(), Some(&all[at]));
        }
        all.into_iter().map(Some).collect()
    } else {
        (first_index..next_index).map(entry).collect()
    };
    let first_offset = reader.first_offset_kept(0);
    let end_offset = checkpoint.state.default_partition().next_offset;
    // A mirror can skip offsets before the trim point.
    let appended = checkpoint.state.appended_records.saturating_sub(reader.first_checkpoint().state.appended_records);
    let has_gap = end_offset.saturating_sub(first_offset) > appended;
    let first_offset = if has_gap { checkpoint.state.default_partition().first_offset } else { first_offset };
    let record = |offset| match reader.values(0, offset, end_offset, 1, usize::MAX) {
        Ok(records) => {
            assert!(!checks_all || records.len() == 1, "record {offset} of {first_offset}..{end_offset}");
            records.into_iter().next().inspect(|record| assert_eq!(record.offset, offset))
        }
        Err(error) => {
            tolerate(error);
            None
        }
    };
    let records: Vec<_> = if checks_all {
        let all = reader.values(0, first_offset, end_offset, usize::MAX, usize::MAX).expect("all was checked");
        assert_eq!(all.len() as u64, end_offset - first_offset);
        let some = all.len() / 2;
        let last = all.len().saturating_sub(1);
        for at in [0, some, last].into_iter().filter(|at| *at < all.len()) {
            assert_eq!(record(first_offset + at as u64).as_ref(), Some(&all[at]));
        }
        for time_ms in [0, 1, checkpoint.state.time_ms / 2, checkpoint.state.time_ms, u64::MAX] {
            let wanted = all.iter().find(|record| record.append_time_ms >= time_ms).map(|record| record.offset);
            let found = reader.offset_at(0, first_offset..end_offset, time_ms).expect("all was checked");
            assert_eq!(found, wanted.unwrap_or(end_offset), "the first record at or after {time_ms}");
        }
        all.into_iter().map(Some).collect()
    } else {
        (first_offset..end_offset).take(RECORDS_MAX).map(record).collect()
    };
    assert!(recovered.committed <= recovered.last && recovered.checkpoint.last <= recovered.committed);
    LogContents { entries, records, recovered: recovered.clone() }
}

/// The names and contents of the log's files.
pub fn files(disk: &SimDisk) -> Vec<(String, Vec<u8>)> {
    let name = |path: &Path| path.file_name().and_then(|name| name.to_str()).expect("names are UTF-8").to_owned();
    disk.paths().into_iter().map(|path| (name(&path), disk.cached_bytes(&path).unwrap_or_default())).collect()
}
