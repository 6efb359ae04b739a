//! Checks every byte of a log that no process uses, with the same checks as recovery. Changes nothing.

use crate::atomic_file;
use crate::check::{CheckedLog, LogFiles, SegmentFiles, TornTail};
use crate::data_dir::{self, DataDir, IdentityFile};
use crate::error::{Damage, OpenError};
use crate::segment::files::read_store_header;
use crate::segment::name::path;
use crate::segment::scan::{read_store, scan};
use bytes::Bytes;
use seedlog_runtime::disk::Disk;
use seedlog_state::entry::EntryId;
use seedlog_state::topics::TopicInfo;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct VerifyReport {
    pub segments: Vec<SegmentReport>,
    /// All damage, in log order.
    pub damage: Vec<Damage>,
    /// Files that do not decode, each with the reason.
    pub damaged_files: Vec<(PathBuf, &'static str)>,
    /// The torn tail that the next start will cut off. This is not damage.
    pub torn: Option<TornTail>,
    /// `None` if the log is damaged or missing.
    pub end: Option<LogEnd>,
}

/// What a log says about its end.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogEnd {
    pub last: Option<EntryId>,
    /// Of all records that were ever appended, this many are certainly committed. The others may be.
    pub committed_records: u64,
    pub appended_records: u64,
    /// The records that the topics have now.
    pub kept_records: u64,
    /// The topics after the last entry, without the records that this log lacks.
    pub topics: Vec<TopicInfo>,
    /// By topic, the number of old records whose relocation the node has not received, although their segments are
    /// gone.
    pub lacking: BTreeMap<String, u64>,
    /// The transactions that have not ended in this log.
    pub open_transactions: usize,
    /// The append time of the last record, or a later time.
    pub time_ms: u64,
    /// Payload of the newest membership entry; empty if there is none.
    pub membership: Bytes,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SegmentReport {
    pub store: PathBuf,
    pub first_index: u64,
    pub entries: u64,
    /// The records that these entries appended, to all topics.
    pub records: u64,
    /// Length of the store up to the end of the last sound entry.
    pub bytes: u64,
}

impl VerifyReport {
    pub fn is_sound(&self) -> bool {
        self.damage.is_empty() && self.damaged_files.is_empty()
    }

    fn add_damaged_file(&mut self, path: PathBuf, what: &'static str) {
        if !self.damaged_files.iter().any(|(noted, _)| *noted == path) {
            self.damaged_files.push((path, what));
        }
    }
}

/// Checks the log in `dir`. No process may write to the log meanwhile.
///
/// # Errors
/// [`OpenError::Io`] if a file cannot be read.
pub fn verify(disk: &dyn Disk, dir: &Path) -> Result<VerifyReport, OpenError> {
    let mut report = VerifyReport::default();
    for path in atomic_files(disk, dir)? {
        disk.forget_cached(&path);
        match atomic_file::check(disk, &path) {
            Err(OpenError::DamagedFile { path, what }) => report.damaged_files.push((path, what)),
            checked => checked?,
        }
    }

    let mut files = match LogFiles::read(disk, dir) {
        Err(OpenError::DamagedFile { path, what }) => {
            report.add_damaged_file(path, what);
            return Ok(report);
        }
        files => files?,
    };

    for segment in &mut files.segments {
        for kind in ["store", "state"] {
            disk.forget_cached(&path(dir, segment.first_index(), kind));
        }
        // Reading the state file keeps its error, if any, for `take_state_damage`.
        _ = segment.state_uncached(disk, dir);
        match segment.take_state_damage() {
            Some(OpenError::DamagedFile { path, what }) => report.add_damaged_file(path, what),
            Some(error) => return Err(error),
            None => {}
        }
    }
    if files.segments.is_empty() {
        return Ok(report);
    }

    // Check each segment alone first, so that damage in one segment does not hide damage in another. Then check them
    // together.
    scan_each_segment(disk, dir, &files, &mut report)?;
    let scan_bytes_max = u64::MAX;
    let first_damaged = None;
    match files.check(disk, dir, scan_bytes_max, first_damaged) {
        Ok(checked) => {
            if report.is_sound() {
                report.end = Some(summarize_end(disk, dir, &checked)?);
            }
            report.torn = checked.torn;
        }
        Err(OpenError::Damaged(damage)) if !report.damage.contains(&damage) => report.damage.push(damage),
        Err(OpenError::Damaged(_)) => {}
        Err(OpenError::DamagedFile { path, what }) => report.add_damaged_file(path, what),
        Err(other) => return Err(other),
    }
    Ok(report)
}

fn scan_each_segment(
    disk: &dyn Disk,
    dir: &Path,
    files: &LogFiles,
    report: &mut VerifyReport,
) -> Result<(), OpenError> {
    let mut after = files.before_first(disk, dir).unwrap_or_default();
    for (at, segment) in files.segments.iter().enumerate() {
        // Without a state, the segment starts where the one before ends.
        let before = match segment.state_uncached(disk, dir) {
            Some(state) => state,
            None if after.next_index() == segment.first_index() => after.clone(),
            None => continue,
        };

        let store = path(dir, segment.first_index(), "store");
        let bytes = read_store(disk, &store)?;
        let scan = scan(&bytes, segment.store.header.salt, &before, None);
        let next = files.segments.get(at + 1).map(SegmentFiles::first_index);
        report.damage.extend(scan.damage(&store, next));
        report.segments.push(SegmentReport {
            store,
            first_index: segment.first_index(),
            entries: scan.rows.len() as u64,
            records: scan.after.state.appended_records - before.state.appended_records,
            bytes: scan.end,
        });
        after = scan.after;
    }
    Ok(())
}

/// Describes the end of a sound log. All segments of `checked` must have been scanned.
fn summarize_end(disk: &dyn Disk, dir: &Path, checked: &CheckedLog) -> Result<LogEnd, OpenError> {
    let first = checked.segments[0].before.as_ref().expect("it was scanned");
    let after = &checked.tail().after;
    // Recovering a cluster from this log would abort the open transactions before it trims, so do the same here.
    let mut state = after.state.clone();
    state.reset_transactions();
    let open_transactions = after.state.transactions.open().count();
    let mut topics = (*state.topics).clone();
    let mut lacking = BTreeMap::new();
    for (id, first_offset) in after.missing_records(first) {
        if let Some(partition) = topics.partition(id)
            && let Some(topic) = topics.get(partition.topic)
            && first_offset > topics.tiered_end(partition)
        {
            *lacking.entry(topic.name.to_string()).or_default() += first_offset - topics.tiered_end(partition);
        }
        topics.give_up(id, first_offset);
    }

    // Count the committed records: take the segment in which the committed entries end, and replay its committed part
    // on the checkpoint before it.
    let segment = &checked.segments[checked.replay_start_segment()];
    let first_uncommitted = checked.committed.map_or(0, |index| index + 1);
    let committed_entries = first_uncommitted - segment.info.first_index;
    let bytes = read_store(disk, &path(dir, segment.info.first_index, "store"))?;
    let before = segment.before.as_ref().expect("it was scanned");
    let committed = scan(&bytes, segment.info.salt, before, Some(committed_entries));

    Ok(LogEnd {
        last: after.last,
        committed_records: committed.after.state.appended_records,
        appended_records: after.state.appended_records,
        kept_records: topics.kept_records(),
        topics: topics.infos(),
        lacking,
        open_transactions,
        time_ms: after.state.time_ms,
        membership: after.membership.clone(),
    })
}

/// Checks the log of the data directory `root` with [`verify`], and also the directory's identity. A missing log counts
/// as damage if the identity says that there was one.
///
/// # Errors
/// The same as for [`verify`] and [`DataDir::read_identity`]. Damaged files are not errors, but part of the report.
pub fn verify_data_dir(disk: &dyn Disk, root: &Path) -> Result<VerifyReport, OpenError> {
    let dir = DataDir::raft_dir_of(root);
    let io = |error| OpenError::Io { what: "look for", path: dir.clone(), error };
    let mut report = if disk.exists(&dir).map_err(io)? { verify(disk, &dir)? } else { VerifyReport::default() };
    match data_dir::read(disk, root) {
        Ok(Some(IdentityFile { flags, .. })) if flags.has_log && report.is_sound() && report.segments.is_empty() => {
            report.damaged_files.push((dir, "it contained a log, but its files are missing"));
        }
        Ok(Some(IdentityFile { identity, .. })) => {
            for segment in &report.segments {
                let store = segment.store.clone();
                let owner = read_store_header(disk, &store, segment.first_index)?.owner;
                if identity.check_owner(&store, owner).is_err() {
                    report.damaged_files.push((store, "it belongs to another node"));
                }
            }
        }
        Ok(None) => report.damaged_files.push((root.join("identity"), "it is missing")),
        Err(OpenError::DamagedFile { path, what }) => report.damaged_files.push((path, what)),
        Err(error) => return Err(error),
    }
    Ok(report)
}

/// Checks the files of the log in `dir` that belong to no segment. A node may use the log meanwhile.
///
/// # Errors
/// If one of them is damaged or cannot be read, or if the file `start` of a purged log is missing.
pub fn verify_small_files(disk: &dyn Disk, dir: &Path) -> Result<(), OpenError> {
    for path in atomic_files(disk, dir)? {
        disk.forget_cached(&path);
        atomic_file::check(disk, &path)?;
    }

    // A purge writes `start` before it removes the first segment.
    let start = crate::purge::start_path(dir);
    let is_missing = |path: &Path| disk.exists(path).is_ok_and(|exists| !exists);
    if is_missing(&path(dir, 0, "store")) && is_missing(&start) {
        return Err(OpenError::DamagedFile { path: start, what: "it is missing, and so is the first segment" });
    }
    Ok(())
}

/// The files of `dir` that belong to no segment and that recovery reads. All have the format of [`atomic_file`].
/// Recovery ignores the files of other programs, and does not need `synced_to`.
fn atomic_files(disk: &dyn Disk, dir: &Path) -> Result<Vec<PathBuf>, OpenError> {
    let names = disk.list(dir).map_err(|error| OpenError::Io { what: "list", path: dir.to_owned(), error })?;
    let small = names.iter().filter(|name| ["damaged_from", "start", "tail_lost", "vote"].contains(&name.as_str()));
    Ok(small.map(|name| dir.join(name)).collect())
}
