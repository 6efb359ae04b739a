//! Repairs a segment of a log that is in use.
//!
//! Only closed segments are repaired. Nothing is written to them any more, so the new store can be built while the
//! writer works. Then the writer puts the new store in place ([`crate::Writer::adopt`]). An active segment is closed
//! first. If it has no entry, the writer writes its header and its state again instead.

use crate::config::Config;
use crate::error::{OpenError, ReadError, WriteError};
use crate::reader::Reader;
use crate::repair::damaged_from;
use crate::repair::rewrite::{NewStore, StoreRewrite};
use crate::repair::survey::{MissingEntries, SegmentSurvey, StateSummary, find_missing_entries};
use crate::segment::files::{Segment, read_state, read_store_header, write_state};
use crate::segment::format::StoreHeader;
use crate::segment::name::path;
use crate::segment_table::SegmentInfo;
use crate::writer::{Writer, io_error_at};
use seedlog_runtime::disk::Disk;
use seedlog_state::checkpoint::Checkpoint;
use seedlog_state::entry::{Entry, EntryId};
use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

/// Examines and repairs the segments that a [`Reader`] reads. All methods block.
#[derive(Clone)]
pub struct SegmentRepairer {
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) dir: PathBuf,
    config: Config,
    pub(crate) reader: Reader,
}

/// The result of [`SegmentRepairer::examine`].
pub enum SegmentCondition {
    /// The log does not contain the entry any more.
    Gone,
    /// The writer still appends to the segment. Close the segment first.
    Open,
    /// No copies are needed: the failure was transient, the file has since been replaced, or the segment is empty.
    /// [`Writer::adopt`] reopens the files, and repairs an empty segment.
    Sound(Box<RepairedSegment>),
    /// A segment needs repair. It can be an earlier one, if the state of the examined segment must be computed from it.
    Damaged(Box<DamagedSegment>),
}

/// A segment with damaged or missing files.
pub struct DamagedSegment {
    repairer: SegmentRepairer,
    segment: SegmentInfo,
    /// The checkpoint before the first entry.
    before: Checkpoint,
    /// Index after the last entry.
    end: u64,
    /// The last entry, according to the state of the next segment.
    last: Option<EntryId>,
    survey: SegmentSurvey,
}

/// A segment that is ready to replace the damaged one.
pub struct RepairedSegment {
    segment: SegmentInfo,
    end: u64,
    /// `None` if the old store is sound.
    new_store: Option<NewStore>,
    /// The content of the state file, if the file is damaged or missing.
    lost_state: Option<Checkpoint>,
}

impl SegmentRepairer {
    pub fn new(disk: Arc<dyn Disk>, dir: PathBuf, config: Config, reader: Reader) -> SegmentRepairer {
        SegmentRepairer { disk, dir, config, reader }
    }

    /// Records that the next start must check the log from this segment on. `None` deletes the record.
    ///
    /// # Errors
    /// If the file cannot be written or deleted.
    pub fn note_damaged_from(&self, first_index: Option<u64>) -> io::Result<()> {
        match first_index {
            Some(first_index) => damaged_from::write(&*self.disk, &self.dir, first_index),
            None => damaged_from::clear(&*self.disk, &self.dir),
        }
    }

    /// Reads the files of the segment that contains the entry `index`.
    ///
    /// # Errors
    /// If a file cannot be opened. Bytes that cannot be read count as lost.
    pub fn examine(&self, index: u64) -> Result<SegmentCondition, OpenError> {
        let segments = &self.reader.segments;
        let table = segments.table();
        let Some(at) = table.find(index) else { return Ok(SegmentCondition::Gone) };
        let segment = table.segments[at];
        let end = table.end_of(at);
        let sound =
            || SegmentCondition::Sound(Box::new(RepairedSegment { segment, end, new_store: None, lost_state: None }));
        let is_empty = segment.first_index == index && end == index;
        if is_empty {
            return Ok(sound());
        }
        if at + 1 == table.segments.len() {
            return Ok(if index < end { SegmentCondition::Open } else { SegmentCondition::Gone });
        }

        let before = match segments.checkpoint(&table, at) {
            Ok(before) => before,
            Err(ReadError::Purged { .. }) => return Ok(SegmentCondition::Gone),
            Err(error) => match error.damaged_index().filter(|earlier| *earlier < segment.first_index) {
                Some(earlier) => return self.examine(earlier),
                None => {
                    let path = path(&self.dir, segment.first_index, "state");
                    return Err(OpenError::Io { what: "compute", path, error: io::Error::other(error) });
                }
            },
        };

        let (mut survey, _) = SegmentSurvey::take(&*self.disk, &self.dir, segment.first_index)?;
        survey.state_damaged = self.state(segment.first_index).as_ref() != Some(&before);
        survey.state = Some(StateSummary::of(&before));
        survey.header = survey.header.filter(|header| header.salt == segment.salt);
        if survey.is_sound() && survey.sound_end() >= end && !survey.state_damaged {
            return Ok(sound());
        }

        let last = self.state(end).and_then(|state| state.last);
        let repairer = self.clone();
        Ok(SegmentCondition::Damaged(Box::new(DamagedSegment { repairer, segment, before, end, last, survey })))
    }

    /// The content of the state file of the segment that starts at `first_index`, if the file is sound.
    fn state(&self, first_index: u64) -> Option<Checkpoint> {
        self.reader.segments.wait_for_state(first_index);
        read_state(&*self.disk, &self.dir, first_index).ok().flatten()
    }
}

impl DamagedSegment {
    /// Index after the last entry of the segment. Repair the segment only if all entries before this index are
    /// committed: Raft may still remove uncommitted ones.
    pub fn end(&self) -> u64 {
        self.end
    }

    pub fn first_index(&self) -> u64 {
        self.segment.first_index
    }

    pub fn store(&self) -> PathBuf {
        path(&self.repairer.dir, self.segment.first_index, "store")
    }

    /// The missing entries, in log order.
    pub fn missing(&self) -> Vec<MissingEntries> {
        let mut missing = find_missing_entries([(&self.survey, self.end)].into_iter());
        for gap in &mut missing {
            gap.anchor = gap.anchor.or(self.last);
        }
        missing
    }

    /// Writes a new store beside the old one, durably, from the sound frames of the old store and from `copies`.
    ///
    /// # Errors
    /// [`OpenError::BadCopy`] if a copy is missing, or differs from the entry that the store contained.
    /// [`OpenError::Io`] names the file. After an error, only a temporary file remains.
    pub fn rewrite(&self, copies: &BTreeMap<u64, Entry>) -> Result<Box<RepairedSegment>, OpenError> {
        let DamagedSegment { repairer, segment, before, end, survey, .. } = self;
        let SegmentRepairer { disk, dir, config, .. } = repairer;
        let new_header = StoreHeader { first_index: segment.first_index, salt: config.salt, owner: config.owner };
        let header = survey.header.unwrap_or(new_header);
        let is_store_sound = survey.is_sound() && survey.sound_end() >= *end;
        let new_store = if is_store_sound {
            None
        } else {
            let salvage = survey.salvage(&**disk, dir)?;
            let indexes = segment.first_index..*end;
            // The state of the next segment, if the next segment still exists. `Writer::adopt` checks this again.
            let after = repairer.state(*end);
            let after = after.as_ref();
            let rewrite = StoreRewrite { header, before, salvage: &salvage, copies, indexes, after };
            Some(rewrite.write(&**disk, dir)?)
        };
        let lost_state = survey.state_damaged.then(|| before.clone());
        Ok(Box::new(RepairedSegment { segment: *segment, end: *end, new_store, lost_state }))
    }
}

impl Writer {
    /// Closes the active segment if it contains the entry `index`.
    ///
    /// # Errors
    /// See [`Writer`].
    pub fn close(&mut self, index: u64) -> Result<(), WriteError> {
        self.check_not_failed()?;
        assert!(!self.needs_sync, "closed before the batch was synced");

        let active = &self.active;
        if !(active.first_index..active.next_index()).contains(&index) {
            return Ok(());
        }
        self.run_guarded(|writer| writer.roll(writer.config.index_rows_max))
    }

    /// Replaces a damaged segment by the repaired one, durably. Returns false, and changes nothing, if the damaged
    /// segment was truncated, purged or replaced meanwhile.
    ///
    /// # Errors
    /// See [`Writer`].
    pub fn adopt(&mut self, repaired: &RepairedSegment) -> Result<bool, WriteError> {
        self.check_not_failed()?;
        let RepairedSegment { segment, end, .. } = repaired;
        let table = self.segments.table();
        let Some(at) = table.position(segment).filter(|at| table.end_of(*at) == *end) else { return Ok(false) };
        if segment.first_index == *end {
            self.run_guarded(Writer::repair_empty_segment)?;
        } else {
            self.run_guarded(|writer| writer.replace_files(at, repaired))?;
        }
        Ok(true)
    }

    /// Puts the repaired files in place of those of the closed segment with the number `at`.
    fn replace_files(&self, at: usize, repaired: &RepairedSegment) -> Result<(), WriteError> {
        let RepairedSegment { segment, end, new_store, lost_state } = repaired;
        let disk = &*self.disk;
        let dir = &self.dir;
        let store = path(dir, segment.first_index, "store");
        let _files = self.segments.lock_files();
        let SegmentInfo { mut salt, mut bytes, .. } = *segment;
        if let Some(new_store) = new_store {
            let new_end = new_store.after.next_index();
            assert!(new_end == *end, "the repaired segment ends at index {new_end}, the damaged one at {end}");

            new_store.replace(disk).map_err(io_error_at("replace", &store))?;
            salt = new_store.salt;
            bytes = new_store.bytes;
            let entries = (end - segment.first_index) as u32;
            let reopened =
                Segment::open(disk, dir, segment.first_index, salt, entries).map_err(io_error_at("reopen", &store))?;
            reopened.correct_rows(&new_store.rows);
        }
        if let Some(state) = lost_state {
            write_state(disk, dir, state).map_err(io_error_at("write the state of", &store))?;
        }

        self.segments.change(|table| {
            table.segments[at].salt = salt;
            table.segments[at].bytes = bytes;
            // The next read opens the new files.
            table.bump_version(at);
        });
        Ok(())
    }

    /// Writes the header and the state of the active segment again, if they are damaged. The segment has no entry.
    fn repair_empty_segment(&mut self) -> Result<(), WriteError> {
        let Segment { first_index, salt, ref file, ref store_path, .. } = *self.active;
        let disk = &*self.disk;
        self.segments.finish_state()?;
        self.check_store_is_in_place()?;

        if !read_store_header(disk, store_path, first_index).is_ok_and(|header| header.salt == salt) {
            let header = StoreHeader { first_index, salt, owner: self.config.owner };
            let written = file.write_all_at(&header.encode(), 0).and_then(|()| file.sync_data());
            written.map_err(io_error_at("write the header of", store_path))?;
            tracing::info!(store = %store_path.display(), "repaired the header of an empty segment");
        }

        if !read_state(disk, &self.dir, first_index).is_ok_and(|state| state.is_some()) {
            write_state(disk, &self.dir, &self.checkpoint).map_err(io_error_at("write the state of", store_path))?;
            tracing::info!(store = %store_path.display(), "repaired the state of an empty segment");
        }
        Ok(())
    }
}
