//! Repairs a log that is not open, before Raft starts.
//!
//! The caller decides which entries are right: it gets them from a peer whose log contains the same entries. This file
//! only compares the copies with the remains of the damaged stores.

use crate::config::Config;
use crate::error::OpenError;
use crate::purge::{StartFile, start_path};
use crate::repair::rewrite::StoreRewrite;
use crate::repair::salvage::SalvagedFrames;
use crate::repair::survey::{DamageSurvey, SegmentSurvey};
use crate::repair::synced_to;
use crate::segment::files;
use crate::segment::format::StoreHeader;
use crate::segment::name::path;
use crate::segment::scan::{read_store, scan};
use seedlog_runtime::disk::Disk;
use seedlog_state::checkpoint::Checkpoint;
use seedlog_state::entry::Entry;
use std::collections::BTreeMap;
use std::io;
use std::path::Path;

/// Input for a repair of a damaged log.
#[derive(Debug, Default)]
pub struct RepairPlan {
    /// The entries received from peers, by index.
    pub copies: BTreeMap<u64, Entry>,
    /// If set, the repaired log begins after this checkpoint, because the peers have purged the earlier entries.
    pub start: Option<Checkpoint>,
    /// If set, the entry with this index and all later ones are removed.
    pub end: Option<u64>,
    /// The newest store is lost, and the caller accepts that entries after `end` may be lost with it.
    pub end_lost: bool,
}

/// Replaces missing entries by the copies, as far as the copies reach, and repairs all files that need no copies. Each
/// segment is durable before the next one is repaired. So a crash leaves a log with less damage.
///
/// # Errors
/// [`OpenError::BadCopy`] if a copy differs from the entry that the store contained. Otherwise as [`crate::diagnose`].
pub fn repair(disk: &dyn Disk, dir: &Path, config: &Config, plan: &RepairPlan) -> Result<(), OpenError> {
    let mut survey = DamageSurvey::take(disk, dir, config)?;
    check_end_known(dir, &survey, plan)?;
    if let Some(index) = plan.end {
        cut_end(disk, dir, &mut survey, index)?;
    }

    let start = plan.start.as_ref().filter(|start| start.next_index() > survey.segments[0].first_index);
    let first = start.map_or(0, Checkpoint::next_index);
    if let Some(start) = start
        && first >= survey.end
    {
        return write_start(disk, dir, StartFile { before: start.clone(), installing: true });
    }

    let log_repair = LogRepair { disk, dir, config, copies: &plan.copies, survey: &survey, start };
    let mut previous_state: Option<Checkpoint> = None;
    for at in 0..survey.segments.len() {
        let is_trimmed = start.is_some() && survey.end_of(at) <= first;
        if !is_trimmed {
            previous_state = log_repair.repair_segment(at, previous_state.as_ref())?;
        }
    }
    Ok(())
}

/// Fails if the end of the log is unreadable, unless the plan accepts its loss.
fn check_end_known(dir: &Path, survey: &DamageSurvey, plan: &RepairPlan) -> Result<(), OpenError> {
    let accepts_lost_end = survey.end_lost && plan.end_lost && plan.end.is_some();
    if survey.end_unknown && !accepts_lost_end {
        // The store may have been readable when the missing entries were determined. A repair now would cut off the
        // entries that cannot be read.
        let first_index = survey.segments.last().map_or(0, |newest| newest.first_index);
        let error = io::Error::other("the end of the log is unreadable");
        return Err(OpenError::Io { what: "read", path: path(dir, first_index, "store"), error });
    }
    Ok(())
}

fn write_start(disk: &dyn Disk, dir: &Path, start: StartFile) -> Result<(), OpenError> {
    let path = start_path(dir);
    start.write(disk, dir).map_err(|error| OpenError::Io { what: "write", path, error })
}

fn write_state(disk: &dyn Disk, dir: &Path, state: &Checkpoint) -> Result<(), OpenError> {
    let path = path(dir, state.next_index(), "state");
    files::write_state(disk, dir, state).map_err(|error| OpenError::Io { what: "write", path, error })
}

/// The input that the repairs of all segments share.
struct LogRepair<'a> {
    disk: &'a dyn Disk,
    dir: &'a Path,
    config: &'a Config,
    copies: &'a BTreeMap<u64, Entry>,
    survey: &'a DamageSurvey,
    /// The new start of the log, if it moves.
    start: Option<&'a Checkpoint>,
}

impl LogRepair<'_> {
    /// Repairs the damaged files of the segment at position `at`. `previous_state` is the state after the previous
    /// segment, if it is known. Returns the state after this segment, if it was computed.
    fn repair_segment(&self, at: usize, previous_state: Option<&Checkpoint>) -> Result<Option<Checkpoint>, OpenError> {
        let LogRepair { disk, dir, config, copies, survey, start } = *self;
        let segment = &survey.segments[at];
        let end = survey.end_of(at);

        let new_start = start.filter(|start| start.next_index() >= segment.first_index);
        let keeps_store = segment.is_sound() && segment.sound_end() >= end && new_start.is_none();
        let next_has_state = survey.segments.get(at + 1).is_some_and(|next| next.state.is_some());
        if keeps_store && !segment.state_damaged && next_has_state {
            return Ok(None);
        }

        let state = survey.state(disk, dir, at)?;
        let Some(before) = new_start.or(state.as_ref()).or(previous_state) else {
            // The state is missing, and the previous segment, from which it is computed, is not complete yet. Later
            // segments must not wait for it: the copies may come only after the end is cut.
            return Ok(None);
        };
        if segment.state_damaged && new_start.is_none() {
            write_state(disk, dir, before)?;
        }

        let state_after = match segment.header {
            Some(_) if keeps_store && next_has_state => None,
            Some(header) if keeps_store => {
                let store = read_store(disk, &path(dir, segment.first_index, "store"))?;
                Some(scan(&store, header.salt, before, Some(end - segment.first_index)).after)
            }
            _ => {
                let next_state = survey.state(disk, dir, at + 1)?;
                let state = state.as_ref();
                let next_state = next_state.as_ref();
                SegmentRepair { disk, dir, config, copies, segment, end, state, next_state }.repair(before)?
            }
        };
        if let Some(new_start) = new_start
            && state_after.is_some()
        {
            write_start(disk, dir, StartFile { before: new_start.clone(), installing: false })?;
        }
        Ok(state_after)
    }
}

/// The repair of one segment.
struct SegmentRepair<'a> {
    disk: &'a dyn Disk,
    dir: &'a Path,
    config: &'a Config,
    copies: &'a BTreeMap<u64, Entry>,
    segment: &'a SegmentSurvey,
    /// Index after the last entry of the segment.
    end: u64,
    /// The content of the segment's `.state` file and of the next one, if they are sound.
    state: Option<&'a Checkpoint>,
    next_state: Option<&'a Checkpoint>,
}

impl SegmentRepair<'_> {
    /// Rewrites the segment as far as the copies allow. Returns the state after its last entry if it is now complete.
    fn repair(&self, before: &Checkpoint) -> Result<Option<Checkpoint>, OpenError> {
        let SegmentRepair { segment, end, .. } = *self;
        let salvage = segment.salvage(self.disk, self.dir)?;
        let first = before.next_index();
        let salvaged_end = salvage.frames.range(first..end).next_back().map_or(first, |(last, _)| last + 1);
        // A segment that now starts later gets a new store with a new header.
        let old_header = segment.header.filter(|_| first == segment.first_index);

        let mut checkpoint = before.clone();
        if salvaged_end > first {
            let is_available = |index: u64| salvage.frames.contains_key(&index) || self.copies.contains_key(&index);
            if !(first..salvaged_end).all(is_available) {
                return Ok(None);
            }
            checkpoint = self.write(&checkpoint, old_header, &salvage, salvaged_end)?;
        }

        // Missing entries at the end go into a new store, because there can be more of them than one store should
        // contain.
        let mut to = salvaged_end;
        while to < end && self.copies.contains_key(&to) {
            to += 1;
        }
        let all_lost = salvaged_end == first;
        if to > salvaged_end || (all_lost && to == end) {
            let no_salvage = SalvagedFrames { batch_number_max: salvage.batch_number_max, ..SalvagedFrames::default() };
            let header = old_header.filter(|_| all_lost);
            let remains = if all_lost { &salvage } else { &no_salvage };
            checkpoint = self.write(&checkpoint, header, remains, to)?;
        }
        Ok((to == end).then_some(checkpoint))
    }

    /// Writes the store that follows `before` and contains the entries before `to`. Also writes its state if necessary.
    fn write(
        &self,
        before: &Checkpoint,
        header: Option<StoreHeader>,
        salvage: &SalvagedFrames,
        to: u64,
    ) -> Result<Checkpoint, OpenError> {
        let SegmentRepair { disk, dir, config, copies, segment, end, state, next_state } = *self;
        let first_index = before.next_index();
        let new_header = StoreHeader { first_index, salt: config.salt, owner: config.owner };
        let after = next_state.filter(|_| to == end);
        let header = header.unwrap_or(new_header);
        let rewrite = StoreRewrite { header, before, salvage, copies, indexes: first_index..to, after };
        let new_store = rewrite.write(disk, dir)?;

        let io = |error| OpenError::Io { what: "replace", path: path(dir, first_index, "store"), error };
        new_store.replace(disk).map_err(io)?;
        if first_index != segment.first_index || state != Some(before) {
            write_state(disk, dir, before)?;
        }
        Ok(new_store.after)
    }
}

/// Removes the entry at `index` and all later ones. Removes whole segments first, the newest one first.
fn cut_end(disk: &dyn Disk, dir: &Path, survey: &mut DamageSurvey, index: u64) -> Result<(), OpenError> {
    let io = |error| OpenError::Io { what: "remove the file `synced_to` in", path: dir.to_owned(), error };
    synced_to::clear(disk, dir).map_err(io)?;

    let kept = survey.segments.partition_point(|segment| segment.first_index < index).max(1);
    let closed = survey.segments[kept - 1..].iter().map(|segment| segment.first_index);
    let io = |error| OpenError::Io { what: "reopen a segment in", path: dir.to_owned(), error };
    files::unmark_closed(disk, dir, closed).map_err(io)?;

    while survey.segments.len() > kept {
        let segment = survey.segments.pop().expect("there is more than one");
        for extension in ["state", "index", "store"] {
            let file = path(dir, segment.first_index, extension);
            let gone = disk.remove_if_exists(&file).and_then(|()| disk.sync_dir(dir));
            gone.map_err(|error| OpenError::Io { what: "remove", path: file, error })?;
        }
    }

    survey.end = index;
    let newest = survey.segments.last_mut().expect("the first one stays");
    // This makes `repair` write the store again, without the removed entries.
    newest.salvaged.broken = true;
    Ok(())
}
