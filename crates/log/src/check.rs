//! The read-only part of recovery, shared by [`open`](crate::open()) and [`verify`](crate::verify()).
//!
//! [`LogFiles::read`] lists the segments and checks that no store is missing. [`LogFiles::check`] then scans the newest
//! segments: it replays each from its checkpoint, and compares the result with the next `.state` file.

use crate::error::{Damage, OpenError};
use crate::purge::StartFile;
use crate::repair::synced_to;
use crate::segment::files::{StoreMetadata, read_state, read_store_metadata, unreadable_state_error};
use crate::segment::name::{parse_name, path};
use crate::segment::scan::{StoreScan, read_store, scan};
use crate::segment_table::SegmentInfo;
use bytes::Bytes;
use derive_more::Display;
use seedlog_runtime::disk::Disk;
use seedlog_state::checkpoint::Checkpoint;
use std::cell::OnceCell;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// The maximum number of segments that a routine recovery scans. A longer check keeps the scan results of about this
/// many committed segments, to bound its memory use.
const SCANNED_SEGMENTS_MAX: usize = 16;

/// The small files and store headers of a log.
pub(crate) struct LogFiles {
    pub start: Option<StartFile>,
    pub segments: Vec<SegmentFiles>,
    /// Files that an interrupted purge or replacement left. They can be removed at any time.
    pub leftovers: Vec<PathBuf>,
}

pub(crate) struct SegmentFiles {
    pub store: StoreMetadata,
    has_state: bool,
    pub is_marked_closed: bool,
    /// The content of the state file, once it was read. A log can have too many of these files to read them all.
    state: OnceCell<Result<Option<Checkpoint>, OpenError>>,
}

impl SegmentFiles {
    pub fn first_index(&self) -> u64 {
        self.store.header.first_index
    }

    /// Reads and caches the checkpoint before the segment. Returns `None` if the `.state` file is damaged, or if a
    /// crash prevented its creation. The caller then computes the checkpoint from the previous segment.
    pub fn state(&self, disk: &dyn Disk, dir: &Path) -> Option<&Checkpoint> {
        let state = self.state.get_or_init(|| read_state(disk, dir, self.first_index()));
        state.as_ref().ok()?.as_ref()
    }

    /// As [`SegmentFiles::state`], but a sound state does not stay in memory. For loops over all segments.
    pub fn state_uncached(&self, disk: &dyn Disk, dir: &Path) -> Option<Checkpoint> {
        if self.state.get().is_none() {
            match read_state(disk, dir, self.first_index()) {
                Ok(Some(state)) => return Some(state),
                unusable => _ = self.state.set(unusable),
            }
        }
        self.state(disk, dir).cloned()
    }

    /// The error, if only a newer version can read the state file.
    fn take_too_new_error(&mut self, disk: &dyn Disk, dir: &Path) -> Option<OpenError> {
        self.state(disk, dir);
        let is_too_new = matches!(self.state.get(), Some(Err(OpenError::TooNew { .. })));
        if is_too_new { self.state.take()?.err() } else { None }
    }

    /// Why the state file cannot be used, if it was read.
    pub fn take_state_damage(&mut self) -> Option<OpenError> {
        if self.state.get()?.is_ok() {
            return None;
        }

        let damaged = std::mem::replace(&mut self.state, OnceCell::from(Ok(None)));
        damaged.into_inner()?.err()
    }

    /// The path of the state file and its damage, if the file was read and cannot be used.
    pub fn damaged_state(&self, dir: &Path) -> Option<(PathBuf, String)> {
        let what = match self.state.get()?.as_ref().err()? {
            OpenError::DamagedFile { what, .. } => (*what).to_owned(),
            error => error.to_string(),
        };
        Some((path(dir, self.first_index(), "state"), what))
    }
}

impl LogFiles {
    pub fn read(disk: &dyn Disk, dir: &Path) -> Result<LogFiles, OpenError> {
        let start = StartFile::read(disk, dir)?;
        let first_index = start.as_ref().map_or(0, StartFile::first_index);
        let installing = start.as_ref().is_some_and(|start| start.installing);

        let mut files: BTreeMap<u64, Vec<String>> = BTreeMap::new();
        let mut leftovers = Vec::new();
        let names = disk.list(dir).map_err(|error| OpenError::Io { what: "list", path: dir.to_owned(), error })?;
        for name in names {
            match parse_name(&name) {
                Some((index, _)) if index < first_index || installing => leftovers.push(dir.join(name)),
                Some((index, extension)) => files.entry(index).or_default().push(extension.to_owned()),
                None if name.ends_with(".tmp") => leftovers.push(dir.join(name)),
                None => {}
            }
        }

        let mut segments = Vec::new();
        for (index, extensions) in files {
            if !extensions.iter().any(|extension| extension == "store") {
                let path = path(dir, index, "store");
                return Err(OpenError::DamagedFile { path, what: "the store is missing, but its other files exist" });
            }
            let store = read_store_metadata(disk, &path(dir, index, "store"), index)?;
            let has_state = extensions.iter().any(|extension| extension == "state");
            let is_marked_closed = extensions.iter().any(|extension| extension == "closed");
            segments.push(SegmentFiles { store, has_state, is_marked_closed, state: OnceCell::new() });
        }

        let lacks_first_store = match segments.first() {
            Some(first) => first.first_index() != first_index,
            None => start.is_some() && !installing,
        };
        if lacks_first_store {
            let path = path(dir, first_index, "store");
            return Err(OpenError::DamagedFile { path, what: "the first store of the log is missing" });
        }
        if let Some(last) = segments.last().filter(|last| last.is_marked_closed) {
            let path = path(dir, last.first_index(), "store");
            return Err(OpenError::DamagedFile { path, what: "the segment after it is missing, with all its files" });
        }
        // The feature level of a log never falls, so the newest state has the highest one.
        if let Some(error) = segments.last_mut().and_then(|newest| newest.take_too_new_error(disk, dir)) {
            return Err(error);
        }

        Ok(LogFiles { start, segments, leftovers })
    }

    /// The checkpoint before the first entry, if the file `start` or the first state contains it.
    pub fn before_first(&self, disk: &dyn Disk, dir: &Path) -> Option<Checkpoint> {
        let kept = self.start.as_ref().map(|start| start.before.clone());
        kept.or_else(|| self.segments.first()?.state(disk, dir).cloned())
    }

    /// Scans the newest segments, up to `bytes_max` bytes. The scan always includes:
    ///
    /// - the last two segments
    /// - the segment before a missing or damaged state, from which the state is computed
    /// - everything from the last entry that is known to be committed
    /// - everything from the segment that contains the entry `first_damaged`
    pub fn check(
        &self,
        disk: &dyn Disk,
        dir: &Path,
        bytes_max: u64,
        first_damaged: Option<u64>,
    ) -> Result<CheckedLog, OpenError> {
        let mut first = self.first_to_scan(bytes_max);
        if let Some(first_damaged) = first_damaged {
            let after = self.segments.partition_point(|segment| segment.first_index() <= first_damaged);
            first = first.min(after.saturating_sub(1));
        }

        let mut replay_start = 0;
        loop {
            let mut checked = self.check_from(disk, dir, first, replay_start)?;

            // After the checks, recovery reads the last committed entry and applies the entries after it. Damage there
            // must be found now, while nothing is changed yet. If the state of the next segment names the committed
            // entry, no scan is needed.
            let at = checked.replay_start_segment();
            let start = &mut checked.segments[at];
            let begins_after_committed = Some(start.info.first_index) > checked.committed;
            if start.before.is_none() && begins_after_committed {
                start.before = self.segments[at].state(disk, dir).cloned();
            }
            if start.before.is_some() && (start.scanned.is_some() || begins_after_committed) {
                return Ok(checked);
            }

            // Check again, with this segment scanned and its checkpoint kept.
            first = first.min(at);
            replay_start = at;
        }
    }

    /// For each segment, whether to scan it: those from the number `first` on, and each one from which the state of the
    /// next segment must be computed.
    fn to_scan(&self, disk: &dyn Disk, dir: &Path, first: usize) -> Vec<bool> {
        let mut to_scan = vec![true; self.segments.len()];
        let mut next_has_state = true;
        for (at, segment) in self.segments.iter().enumerate().take(first + 1).rev() {
            to_scan[at] = at >= first || !next_has_state;
            // Only a scan needs the state to be sound.
            next_has_state = segment.has_state && (!to_scan[at] || segment.state_uncached(disk, dir).is_some());
        }
        to_scan
    }

    /// Checks the log, scanning at least the segments from number `first_scanned` on.
    fn check_from(
        &self,
        disk: &dyn Disk,
        dir: &Path,
        first_scanned: usize,
        replay_start: usize,
    ) -> Result<CheckedLog, OpenError> {
        let to_scan = self.to_scan(disk, dir, first_scanned);
        let mut segments: Vec<CheckedSegment> = Vec::new();
        let mut after_previous = self.before_first(disk, dir);
        let mut committed = None;
        let mut tail_bytes = Bytes::new();
        for (at, segment) in self.segments.iter().enumerate() {
            forget_old_checkpoint(&mut segments, replay_start);

            let first_index = segment.first_index();
            let computed = after_previous.take();
            let needs_state = at == 0 || to_scan[at] || computed.is_some();
            let stored = if needs_state { segment.state_uncached(disk, dir) } else { None };
            if stored.is_some() && computed.is_some() && stored != computed {
                let path = path(dir, first_index, "state");
                return Err(OpenError::DamagedFile { path, what: "it does not match the entries before it" });
            }
            let state_missing = needs_state && stored.is_none();
            // Only the first segment of a log that was never purged can lack both. Its state is the empty one.
            let before = computed.or(stored).or((at == 0).then(Checkpoint::default));

            let next_first_index = self.segments.get(at + 1).map(SegmentFiles::first_index);
            let mut scanned = None;
            if to_scan[at] {
                let store = path(dir, first_index, "store");
                let bytes = read_store(disk, &store)?;
                let before = before.as_ref().ok_or_else(|| unreadable_state_error(dir, first_index))?;
                let mut scan = scan(&bytes, segment.store.header.salt, before, None);
                check_scan(&scan, &store, next_first_index)?;
                committed = committed.max(scan.committed);
                match next_first_index {
                    Some(_) => after_previous = Some(std::mem::take(&mut scan.after)),
                    None => tail_bytes = bytes,
                }
                scanned = Some(scan);
            }

            segments.push(CheckedSegment {
                info: SegmentInfo::new(first_index, segment.store.header.salt, segment.store.bytes),
                state_missing,
                before,
                entries_if_closed: next_first_index.map(|next| (next - first_index) as u32),
                scanned,
            });
            forget_old_scan(&mut segments, committed);
        }

        // Only committed entries are purged.
        committed = committed.max(segments[0].info.first_index.checked_sub(1));
        let last = segments.last().expect("a log has a segment");
        let torn = check_tail(disk, dir, last, committed)?;

        Ok(CheckedLog { segments, tail_bytes, committed, torn })
    }

    /// Number of the oldest segment that the scan includes because of its size or because it is one of the last two.
    fn first_to_scan(&self, bytes_max: u64) -> usize {
        // The scan of a segment decodes a whole state, however small the segment is.
        let cost_min = (bytes_max / SCANNED_SEGMENTS_MAX as u64).min(1 << 30);
        let mut bytes = 0;
        let mut first = self.segments.len();
        for (at, segment) in self.segments.iter().enumerate().rev() {
            bytes += segment.store.bytes.max(cost_min);
            // Always scan the last two segments, because the last one may be empty.
            if at + 2 < self.segments.len() && bytes > bytes_max {
                break;
            }
            first = at;
        }
        first
    }
}

fn check_scan(scan: &StoreScan, store: &Path, next_first_index: Option<u64>) -> Result<(), OpenError> {
    // The scan stops at the first entry that this version does not know.
    OpenError::check_level(store, scan.after.state.level)?;
    match scan.damage(store, next_first_index) {
        Some(damage) => Err(OpenError::Damaged(damage)),
        None => Ok(()),
    }
}

/// Runs before each further segment is checked. A checkpoint can take many MiB, so only those of the first segment, the
/// last two, and the one with the number `replay_start` stay.
fn forget_old_checkpoint(segments: &mut [CheckedSegment], replay_start: usize) {
    if let Some(old) = segments.len().checked_sub(2)
        && old != 0
        && old != replay_start
    {
        segments[old].before = None;
    }
}

/// Drops the scan of the segment before the newest [`SCANNED_SEGMENTS_MAX`], if it is committed. Recovery then leaves
/// its index as it is, which is safe because each read checks the index.
fn forget_old_scan(segments: &mut [CheckedSegment], committed: Option<u64>) {
    if let Some(old) = segments.len().checked_sub(SCANNED_SEGMENTS_MAX + 1)
        && old != 0
        && Some(segments[old + 1].info.first_index) <= committed
    {
        segments[old].scanned = None;
    }
}

/// Checks that the `last` segment reaches all committed and synced entries. Returns its torn tail, if it has one.
fn check_tail(
    disk: &dyn Disk,
    dir: &Path,
    last: &CheckedSegment,
    committed: Option<u64>,
) -> Result<Option<TornTail>, OpenError> {
    let tail = last.scanned.as_ref().expect("the last segment is always scanned");
    let store = path(dir, last.info.first_index, "store");
    let torn = tail.bad.as_ref().map(|bad| TornTail { file: store.clone(), position: tail.end, what: bad.what });

    let next_index = tail.after.next_index();
    let what = if committed >= Some(next_index) {
        "committed entries are missing"
    } else if synced_to::read(disk, dir) > next_index {
        "the log is shorter than `synced_to` says"
    } else {
        return Ok(torn);
    };

    Err(OpenError::Damaged(Damage {
        file: store,
        position: tail.end,
        what: torn.map_or(what, |torn| torn.what),
        first_index: next_index,
        next_index: None,
    }))
}

/// A segment that passed the checks.
pub(crate) struct CheckedSegment {
    pub info: SegmentInfo,
    /// The state file is missing or damaged.
    pub state_missing: bool,
    /// The checkpoint before the first entry. `None` if the checks did not need it, or did not keep it.
    pub before: Option<Checkpoint>,
    pub entries_if_closed: Option<u32>,
    /// `None` if the store was not read, or if recovery does not need the result. Only the scan of the last
    /// segment has its `after`.
    pub scanned: Option<StoreScan>,
}

/// A log that passed the checks, with what recovery needs to open it.
pub(crate) struct CheckedLog {
    pub segments: Vec<CheckedSegment>,
    /// The content of the last store.
    pub tail_bytes: Bytes,
    pub committed: Option<u64>,
    pub torn: Option<TornTail>,
}

impl CheckedLog {
    /// The scan of the last segment.
    pub fn tail(&self) -> &StoreScan {
        let last = self.segments.last().expect("a log has a segment");
        last.scanned.as_ref().expect("the last segment is always scanned")
    }

    /// Number of the newest segment before which all entries are known to be committed.
    pub fn replay_start_segment(&self) -> usize {
        let next = self.committed.map_or(0, |index| index + 1);
        let starts = self.segments.iter().rposition(|segment| segment.info.first_index <= next);
        starts.expect("the first segment starts after a committed entry")
    }
}

/// The last batch, if a crash or a power loss interrupted its write. Recovery cuts it off.
#[derive(Debug, Clone, PartialEq, Eq, Display)]
#[display("torn tail cut at byte {position} of {}: {what}", file.display())]
pub struct TornTail {
    pub file: PathBuf,
    pub position: u64,
    pub what: &'static str,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Config, open};
    use seedlog_runtime::disk::RealDisk;
    use seedlog_state::entry::{Entry, EntryId, EntryKind};
    use std::sync::Arc;

    #[test]
    fn a_check_of_the_whole_log_keeps_the_checkpoints_of_few_segments() {
        let dir = tempfile::tempdir().unwrap();
        let disk = Arc::new(RealDisk::new());
        let config = Config { index_rows_max: 1, ..Config::default() };
        let mut writer = open(disk.clone(), dir.path(), config).unwrap().writer;
        for index in 0..40 {
            let id = EntryId { term: 1, index };
            writer.write(&[Entry { id, kind: EntryKind::Blank, time_ms: 0, payload: Bytes::new().into() }]).unwrap();
            writer.sync().unwrap();
            writer.set_committed(index);
        }
        let files = LogFiles::read(&*disk, dir.path()).unwrap();
        let checked = files.check(&*disk, dir.path(), 0, Some(0)).unwrap();
        assert!(checked.segments.len() >= 40);
        let kept = checked.segments.iter().filter(|it| it.before.is_some()).count();
        let scans = checked.segments.iter().flat_map(|it| &it.scanned);
        assert_eq!(
            (scans.clone().count(), scans.filter(|it| it.after.last.is_some()).count()),
            (SCANNED_SEGMENTS_MAX + 1, 1)
        );
        let read = files.segments.iter().filter(|it| it.state.get().is_some()).count();
        assert_eq!((kept, read), (3, 2));

        // Recovery computes all states again, although the check does not keep them.
        drop(writer);
        let states = || (1..40).map(|index| read_state(&*disk, dir.path(), index).unwrap()).collect::<Vec<_>>();
        let before = states();
        for index in 1..40 {
            disk.remove(&path(dir.path(), index, "state")).unwrap();
        }
        open(disk.clone(), dir.path(), Config::default()).unwrap();
        assert_eq!(states(), before);
    }
}
