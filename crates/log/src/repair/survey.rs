//! Surveys a damaged log, without changing it, to determine which entries are missing. The resulting [`DamageReport`]
//! tells the node what to request from its peers, and [`EntrySource`] serves the surviving entries to them.

use crate::config::Config;
use crate::error::OpenError;
use crate::purge::StartFile;
use crate::repair::salvage::{SalvageSummary, SalvagedFrames, read_skipping_bad_sectors};
use crate::repair::synced_to;
use crate::segment::files::{read_state, read_state_again, read_store_header};
use crate::segment::format::StoreHeader;
use crate::segment::name::{parse_name, path};
use bytes::Bytes;
use seedlog_runtime::disk::{Disk, OpenMode};
use seedlog_state::checkpoint::Checkpoint;
use seedlog_state::entry::{Entry, EntryId};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Consecutive entries that the log contained and that are missing now: `from..to`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MissingEntries {
    pub from: u64,
    /// Index after the last missing entry.
    pub to: u64,
    /// The entry before `from`, if the log has it.
    pub before: Option<EntryId>,
    /// An entry at or after `to - 1` that the log contained. A log with this entry also has the same entries before it,
    /// committed or not (Raft's log matching).
    pub anchor: Option<EntryId>,
}

/// The damage of a log, as input for its repair.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct DamageReport {
    /// In log order.
    pub missing: Vec<MissingEntries>,
    /// All entries up to this index are committed.
    pub committed: Option<u64>,
    /// Index after the last entry that the log certainly contained.
    pub end: u64,
    /// Payload of the newest membership entry that can be read; empty if there is none.
    pub membership: Bytes,
    /// It is unknown whether the log had entries after `end`.
    pub end_unknown: bool,
    /// The newest store is missing, is shorter than at its last sync, or has a damaged header. So the log's last entry
    /// will never be known. If this is false and `end_unknown` is true, a part of the newest store cannot be read
    /// now.
    pub end_lost: bool,
    /// The log needs a repair. This can be the case although no entry is missing.
    pub damaged: bool,
}

/// What a survey keeps of a sound state.
pub(crate) struct StateSummary {
    last: Option<EntryId>,
    membership: Bytes,
}

impl StateSummary {
    pub fn of(state: &Checkpoint) -> StateSummary {
        StateSummary { last: state.last, membership: Bytes::copy_from_slice(&state.membership) }
    }
}

/// The remains of one segment. Neither its entries nor its state are kept, because those of all segments can be larger
/// than the memory.
pub(crate) struct SegmentSurvey {
    pub first_index: u64,
    pub header: Option<StoreHeader>,
    /// Reading the store's header failed with an I/O error.
    pub header_unreadable: bool,
    pub state: Option<StateSummary>,
    /// The state file exists, but its content is damaged.
    pub state_damaged: bool,
    pub salvaged: SalvageSummary,
}

impl SegmentSurvey {
    /// Surveys the files of one segment. Also returns the checkpoint before the segment, if it is sound.
    pub fn take(
        disk: &dyn Disk,
        dir: &Path,
        first_index: u64,
    ) -> Result<(SegmentSurvey, Option<Checkpoint>), OpenError> {
        let state = read_state(disk, dir, first_index);
        let state_damaged = state.is_err();
        let mut state = state.unwrap_or_default();
        if first_index == 0 {
            // The state before the log's very first entry is the empty one.
            state.get_or_insert_default();
        }

        let header = read_store_header(disk, &path(dir, first_index, "store"), first_index);
        let header_unreadable =
            matches!(&header, Err(OpenError::Io { error, .. }) if error.kind() != io::ErrorKind::NotFound);
        let header = header.ok();

        let mut survey = SegmentSurvey {
            first_index,
            header,
            header_unreadable,
            state: state.as_ref().map(StateSummary::of),
            state_damaged,
            salvaged: SalvageSummary::default(),
        };
        survey.salvaged = SalvageSummary::of(&survey.salvage(disk, dir)?);
        Ok((survey, state))
    }

    /// The sound frames of the store.
    pub fn salvage(&self, disk: &dyn Disk, dir: &Path) -> Result<SalvagedFrames, OpenError> {
        let Some(header) = self.header else { return Ok(SalvagedFrames::default()) };
        let store = path(dir, self.first_index, "store");
        let io = |error| OpenError::Io { what: "read", path: store.clone(), error };
        let file = disk.open(&store, OpenMode::Read).map_err(io)?;
        let (bytes, unreadable) = read_skipping_bad_sectors(&*file).map_err(io)?;
        Ok(SalvagedFrames { unreadable, ..SalvagedFrames::of(&bytes, header.salt, self.first_index) })
    }

    pub fn is_sound(&self) -> bool {
        self.header.is_some() && !self.salvaged.unreadable && !self.salvaged.broken
    }

    /// Index of the first missing entry.
    pub fn sound_end(&self) -> u64 {
        self.salvaged.sound_end(self.first_index)
    }
}

/// The remains of all segments.
pub(crate) struct DamageSurvey {
    pub segments: Vec<SegmentSurvey>,
    /// The state of the first segment.
    first_state: Option<Checkpoint>,
    pub committed: Option<u64>,
    /// Index after the last entry. In the newest segment, only entries count that were certainly synced, and the sound
    /// ones directly after them.
    pub end: u64,
    /// This field and the next are those of [`DamageReport`].
    pub end_unknown: bool,
    pub end_lost: bool,
}

impl DamageSurvey {
    pub fn take(disk: &dyn Disk, dir: &Path, config: &Config) -> Result<DamageSurvey, OpenError> {
        let start = StartFile::read(disk, dir)?;
        if start.as_ref().is_some_and(|start| start.installing) {
            return Err(OpenError::DamagedFile {
                path: dir.join("start"),
                what: "a snapshot is not completely installed",
            });
        }

        let first_index = start.as_ref().map_or(0, StartFile::first_index);
        let mut indexes = BTreeSet::from([first_index]);
        let names = disk.list(dir).map_err(|error| OpenError::Io { what: "list", path: dir.to_owned(), error })?;
        for name in &names {
            if let Some((index, _)) = parse_name(name)
                && index >= first_index
            {
                indexes.insert(index);
            }
        }

        let mut segments = Vec::new();
        let mut first_state = None;
        for index in indexes {
            let (segment, state) = SegmentSurvey::take(disk, dir, index)?;
            if segments.is_empty() {
                first_state = state;
            }
            if let Some(header) = segment.header {
                config.owner.check_owner(&path(dir, index, "store"), header.owner)?;
            }
            segments.push(segment);
        }
        if let Some(StartFile { before, .. }) = start {
            // The file `start` contains this state, too. The copy there is the one to use.
            segments[0].state_damaged |= first_state.as_ref() != Some(&before);
            segments[0].state = Some(StateSummary::of(&before));
            first_state = Some(before);
        }

        // Only committed entries are purged.
        let oldest_state = segments.iter().find_map(|segment| segment.state.as_ref());
        let purged = oldest_state.and_then(|state| state.last).map(|last| last.index);
        let committed_in_headers = segments.iter().filter_map(|segment| segment.salvaged.committed).max();
        let committed = committed_in_headers.max(purged);

        let newest = segments.last().expect("there is a first one");
        // The entries before the newest write batch were synced, and so were the committed ones.
        let newest_batch_index = newest.salvaged.newest_batch_index.unwrap_or(newest.first_index);
        let certain_end = newest_batch_index.max(committed.map_or(0, |index| index + 1)).max(newest.first_index);
        let end = newest.salvaged.sound_end(certain_end);

        let had_successor = names.iter().any(|name| parse_name(name) == Some((newest.first_index, "closed")));
        let is_short = end < synced_to::read(disk, dir) && newest.header.is_some() && !newest.salvaged.unreadable;
        let is_header_lost = newest.header.is_none() && !newest.header_unreadable;
        let end_lost = had_successor || is_short || is_header_lost;
        // An unreadable part may contain another batch.
        let end_unknown = end_lost || newest.header.is_none() || newest.salvaged.unreadable;
        Ok(DamageSurvey { committed, end, end_unknown, end_lost, segments, first_state })
    }

    /// The state of the segment with the number `at`, if the survey has found it sound.
    pub fn state(&self, disk: &dyn Disk, dir: &Path, at: usize) -> Result<Option<Checkpoint>, OpenError> {
        if at == 0 {
            return Ok(self.first_state.clone());
        }
        match self.segments.get(at) {
            Some(SegmentSurvey { state: Some(_), first_index, .. }) => {
                read_state_again(disk, dir, *first_index).map(Some)
            }
            _ => Ok(None),
        }
    }

    /// Index after the last entry of the segment with the number `at`.
    pub fn end_of(&self, at: usize) -> u64 {
        self.segments.get(at + 1).map_or(self.end, |next| next.first_index)
    }

    fn missing(&self) -> Vec<MissingEntries> {
        find_missing_entries(self.segments.iter().enumerate().map(|(at, segment)| (segment, self.end_of(at))))
    }

    fn report(&self) -> DamageReport {
        let missing = self.missing();
        let damaged = self.segments.iter().any(|segment| segment.state_damaged || !segment.is_sound());
        DamageReport {
            damaged: damaged || self.end_lost || !missing.is_empty(),
            missing,
            committed: self.committed,
            end: self.end,
            membership: self.membership(),
            end_unknown: self.end_unknown,
            end_lost: self.end_lost,
        }
    }

    fn membership(&self) -> Bytes {
        let mut newest = Bytes::new();
        for segment in &self.segments {
            if let Some(state) = &segment.state {
                newest = state.membership.clone();
            }
            if let Some(membership) = &segment.salvaged.membership {
                newest = membership.clone();
            }
        }
        newest
    }
}

/// The missing entries of consecutive segments. Each segment comes with the index after its last entry.
pub(crate) fn find_missing_entries<'a>(
    segments: impl Iterator<Item = (&'a SegmentSurvey, u64)>,
) -> Vec<MissingEntries> {
    let mut missing: Vec<MissingEntries> = Vec::new();
    let mut known_ids: BTreeMap<u64, EntryId> = BTreeMap::new();
    let mut log_end = 0;
    for (segment, end) in segments {
        known_ids.extend(segment.state.iter().filter_map(|state| state.last).map(|last| (last.index, last)));
        known_ids.extend(segment.salvaged.payload_lost.iter().map(|id| (id.index, *id)));

        let mut next = segment.first_index;
        for run in segment.salvaged.runs.iter().filter(|run| run.first.index < end) {
            known_ids.extend([run.first, run.last].map(|id| (id.index, id)));
            if run.first.index > next {
                add_missing_range(&mut missing, next, run.first.index);
            }
            next = (run.last.index + 1).min(end);
        }
        if end > next {
            add_missing_range(&mut missing, next, end);
        }
        log_end = end;
    }

    for gap in &mut missing {
        gap.before = gap.from.checked_sub(1).and_then(|index| known_ids.get(&index)).copied();
        gap.anchor = known_ids.range(gap.to - 1..log_end.max(gap.to)).next().map(|(_, id)| *id);
    }
    missing
}

fn add_missing_range(missing: &mut Vec<MissingEntries>, from: u64, to: u64) {
    match missing.last_mut() {
        Some(last) if last.to == from => last.to = to,
        _ => missing.push(MissingEntries { from, to, before: None, anchor: None }),
    }
}

/// Determines what a damaged log lacks. Changes nothing.
///
/// # Errors
/// If a repair is impossible because the file `start` is damaged or the files belong to another node.
pub fn diagnose(disk: &dyn Disk, dir: &Path, config: &Config) -> Result<DamageReport, OpenError> {
    Ok(DamageSurvey::take(disk, dir, config)?.report())
}

/// Reads the sound entries of a damaged log, for peers that lack them. Keeps only a survey in memory, and reads the
/// entries on demand.
pub struct EntrySource {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    survey: DamageSurvey,
}

impl EntrySource {
    /// # Errors
    /// The same as for [`diagnose`].
    pub fn new(disk: Arc<dyn Disk>, dir: &Path, config: &Config) -> Result<EntrySource, OpenError> {
        let survey = DamageSurvey::take(&*disk, dir, config)?;
        Ok(EntrySource { disk, dir: dir.to_owned(), survey })
    }

    /// The damage that [`EntrySource::new`] found.
    pub fn report(&self) -> DamageReport {
        self.survey.report()
    }

    /// All entries up to this index are committed.
    pub fn committed(&self) -> Option<u64> {
        self.survey.committed
    }

    /// The checkpoint before the log's first entry.
    pub fn first_checkpoint(&self) -> Checkpoint {
        self.survey.first_state.clone().unwrap_or_default()
    }

    /// The sound entries of `from..to`, up to the first missing one or the end of the segment. At least one if there is
    /// any, and about `bytes_max` bytes of payload at most.
    ///
    /// # Errors
    /// If the store cannot be read.
    pub fn entries(&self, from: u64, to: u64, bytes_max: usize) -> Result<Vec<Entry>, OpenError> {
        let Some(segment) = self.survey.segments.iter().rfind(|segment| segment.first_index <= from) else {
            return Ok(Vec::new());
        };
        let to = segment.salvaged.sound_end(from).min(to);
        let salvage = segment.salvage(&*self.disk, &self.dir)?;

        let mut bytes = 0;
        let mut entries = Vec::new();
        for (_, frame) in salvage.frames.range(from..to.max(from)) {
            bytes += frame.payload.len();
            if bytes > bytes_max && !entries.is_empty() {
                break;
            }
            entries.push(frame.clone().into_entry());
        }
        Ok(entries)
    }
}
