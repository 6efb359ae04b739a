//! Removes uncommitted entries from the end of the log, as Raft requires when they conflict with a new leader's log.

use crate::error::WriteError;
use crate::repair::synced_to;
use crate::segment::files::{Segment, unmark_closed};
use crate::segment::name::path;
use crate::writer::{Writer, io_error_at};
use std::sync::Arc;

impl Writer {
    /// Removes the entry at `index` and all later ones, durably. Does nothing if `index` is after the last entry.
    ///
    /// # Errors
    /// See [`Writer`]. [`WriteError::Purged`] if `index` is before the first entry.
    ///
    /// # Panics
    /// If the last batch is not synced: a batch never spans a truncation.
    pub fn truncate_from(&mut self, index: u64) -> Result<(), WriteError> {
        self.check_not_failed()?;
        assert!(!self.needs_sync, "truncated before the batch was synced");

        self.run_guarded(|writer| writer.truncate(index))?;
        self.note_synced();
        Ok(())
    }

    fn truncate(&mut self, index: u64) -> Result<(), WriteError> {
        if index >= self.checkpoint.next_index() {
            return Ok(());
        }

        self.finish_deferred()?;
        let segments = self.segments.clone();
        let table = segments.table();
        let Some(last) = table.find(index) else {
            return Err(WriteError::Purged { index, first_index: table.first_index() });
        };
        let info = table.segments[last];

        // Check the remaining entries before anything is removed. If this segment is damaged, only the next segment
        // shows where it ends, so the next segment must stay.
        let before = segments.checkpoint(&table, last)?;
        let scan = segments.scan(&info, &before, index)?;
        let entries = (index - info.first_index) as u32;
        assert_eq!(scan.rows.len(), entries as usize, "entries of segment {} before index {index}", info.first_index);

        self.synced_to_file = None;
        synced_to::clear(&*self.disk, &self.dir).map_err(io_error_at("remove the file `synced_to` in", &self.dir))?;

        let _files = segments.lock_files();
        // The index of a closed segment is only as long as needed. Open the segment with a longer one.
        let rows = self.config.index_rows_max.max(entries + 1);
        let store = path(&self.dir, info.first_index, "store");
        let active = Segment::open(&*self.disk, &self.dir, info.first_index, info.salt, rows);
        let active = Arc::new(active.map_err(io_error_at("reopen", &store))?);
        active.correct_rows(&scan.rows);
        active.publish(entries);

        // Hide the entries from readers before they are removed.
        let is_active = last + 1 == table.segments.len();
        let in_use = if is_active { Some(table.active.clone()) } else { segments.get_if_open(&info) };
        if let Some(open) = in_use {
            open.publish(entries);
        }
        segments.change(|table| table.replace_from(last, info, &active));
        if !is_active {
            let closed = table.segments[last..].iter().map(|segment| segment.first_index);
            unmark_closed(&*self.disk, &self.dir, closed).map_err(io_error_at("reopen", &store))?;
        }

        // Remove the newest segment first, and make each step durable, so that a crash leaves no gap. Remove the state
        // before the store, because a state without a store means that a store was lost.
        for segment in table.segments[last + 1..].iter().rev() {
            self.remove(segment.first_index, &["state", "index"])?;
            self.remove(segment.first_index, &["store"])?;
        }

        // The last batch header may now announce more frames than there are. A scan accepts this if the next batch
        // starts here.
        active.file.set_len(scan.end).map_err(io_error_at("truncate", &store))?;
        active.file.sync_data().map_err(io_error_at("sync", &store))?;

        self.active = active;
        self.end = scan.end;
        self.allocated = scan.end;
        self.timestamps = scan.timestamps;
        self.checkpoint = scan.after;
        self.synced = self.checkpoint.last.map(|last| last.index);
        self.needs_seal = true;
        assert_eq!(self.checkpoint.next_index(), index, "the log does not end where it was truncated");
        Ok(())
    }

    /// Removes files of a segment, durably. Files that do not exist are skipped.
    fn remove(&self, first_index: u64, extensions: &[&str]) -> Result<(), WriteError> {
        for extension in extensions {
            let file = path(&self.dir, first_index, extension);
            self.disk.remove_if_exists(&file).map_err(io_error_at("remove", &file))?;
        }
        self.disk.sync_dir(&self.dir).map_err(io_error_at("sync", &self.dir))
    }
}
