//! The steps that change files, and the crashes that interrupt them.

use super::{Crashed, Driver, Version};
use crate::common::{crash_after, fail_next_sync, reopen, stores};
use crate::model::reference::Request;
use crate::model::steps::Outage;
use seedlog_log::ReadError;
use seedlog_state::Command;
use seedlog_state::checkpoint::{Checkpoint, CheckpointPieces, ReceivedPieces};
use std::fmt::Debug;

impl Driver {
    /// Runs `work`, whose disk operations count towards the planned crash. Nothing else may make it fail.
    fn crashable<T, E: Debug>(&mut self, work: impl FnOnce(&mut Driver) -> Result<T, E>) -> Result<T, Crashed> {
        let operations_before = self.disk.operations();
        if let Some(crash) = self.planned_crash {
            crash_after(&self.disk, crash.after_operations);
        }
        let result = work(self);
        self.disk.disarm_crash();
        if self.disk.is_down() {
            return Err(Crashed);
        }
        if let Some(crash) = &mut self.planned_crash {
            crash.after_operations = crash.after_operations.saturating_sub(self.disk.operations() - operations_before);
        }
        Ok(result.unwrap())
    }

    fn sync(&mut self) -> Result<(), Crashed> {
        if self.synced_end < self.written_end {
            self.crashable(|it| it.log.writer.sync())?;
            self.synced_end = self.written_end;
        }
        Ok(())
    }

    fn write_batch(&mut self, entries_max: usize) -> Result<(), Crashed> {
        let queued = self.history[self.written_end as usize..].iter().take(entries_max);
        let entries: Vec<_> = queued.map(|it| it.entry.clone()).collect();
        if !entries.is_empty() {
            self.sync()?;
            self.crashable(|it| it.log.writer.write(&entries))?;
            self.written_end += entries.len() as u64;
            assert!(self.log.writer.needs_seal());
        }
        Ok(())
    }

    pub(super) fn write(&mut self) -> Result<(), Crashed> {
        self.write_batch(usize::MAX)
    }

    pub(super) fn write_and_sync(&mut self) -> Result<(), Crashed> {
        self.write()?;
        self.sync()
    }

    pub(super) fn commit_except_last(&mut self, entries: u64) -> Result<(), Crashed> {
        self.write_and_sync()?;
        self.committed_end = self.committed_end.max(self.synced_end.saturating_sub(entries));
        if let Some(index) = self.committed_end.checked_sub(1) {
            self.log.writer.set_committed(index);
        }
        Ok(())
    }

    pub(super) fn commit_all(&mut self) -> Result<(), Crashed> {
        self.commit_except_last(0)
    }

    pub(super) fn seal(&mut self) -> Result<(), Crashed> {
        self.write_and_sync()?;
        self.crashable(|it| it.log.writer.seal())?;
        assert!(!self.log.writer.needs_seal());
        Ok(())
    }

    pub(super) fn fail_sync(&mut self) {
        fail_next_sync(&self.disk);
        assert!(self.log.writer.sync().is_err(), "a failed sync is not reported");
        assert!(self.log.writer.sync().is_err(), "a failed sync is not final");
    }

    /// Notes that the log durably ends at `end`, and that all of it must be compared again.
    fn set_log_end(&mut self, end: u64) {
        self.written_end = end;
        self.synced_end = end;
        self.compared_end = 0;
    }

    pub(super) fn truncate(&mut self, entries: u64) -> Result<(), Crashed> {
        self.write_and_sync()?;
        let end = self.written_end.saturating_sub(entries).max(self.committed_end);
        // After a crash, the log may end anywhere between the new end and the old one.
        self.set_log_end(end);
        self.crashable(|it| it.log.writer.truncate_from(end))?;
        self.history.truncate(end as usize);
        self.term += 1;
        Ok(())
    }

    /// The first index of each segment that has begun in this version, according to the names of the files.
    pub(super) fn segment_starts(&self, version: &Version) -> Vec<u64> {
        let indexes = self.log.reader.first_index()..=version.checkpoint.next_index();
        let stores = stores(&self.disk);
        let starts = stores.iter().map(|path| path.file_stem().unwrap().to_str().unwrap().parse().unwrap());
        starts.filter(|start| indexes.contains(start)).collect()
    }

    /// The end of a partition at the start of each segment.
    pub(super) fn segment_ends(&self, version: &Version, id: u32) -> Vec<u64> {
        let end = |index| self.version_before(index).model.partitions.get(&id).map_or(0, |it| it.state.next_offset);
        self.segment_starts(version).into_iter().map(end).collect()
    }

    pub(super) fn purge(&mut self, removes_files: bool) -> Result<(), Crashed> {
        self.write_and_sync()?;
        let Some(committed) = self.committed_end.checked_sub(1) else { return Ok(()) };
        let version = self.version_before(self.committed_end);
        let frames = version.model.partitions.values().flat_map(|it| it.live_frames());
        let oldest_needed = frames.map(|it| it.storing_index()).min().unwrap_or(u64::MAX);
        let starts = self.segment_starts(&version);
        assert_eq!(self.log.reader.last_boundary(committed), starts.last().copied(), "newest segment");
        let start = starts[1..].iter().copied().rfind(|start| *start <= oldest_needed);
        let found = self.log.reader.checkpoint_for_trim(&version.checkpoint.state.topics, committed).unwrap();
        assert_eq!(found.as_ref().map(|found| found.next_index()), start, "start of the log after a purge");
        let Some(start) = start else { return Ok(()) };
        assert_eq!(found.unwrap().decode(), self.version_before(start).checkpoint);

        self.purged_end = self.purged_end.max(start);
        self.compared_end = 0;
        let files = self.crashable(|it| it.log.writer.purge(start - 1))?;
        self.unremoved_files.push(files);
        assert_eq!(self.log.reader.first_checkpoint(), self.version_before(start).checkpoint);
        assert!(matches!(self.log.reader.entries(start - 1, start, 1), Err(ReadError::Purged { .. })));
        if removes_files { self.finish_deferred_work() } else { Ok(()) }
    }

    pub(super) fn finish_deferred_work(&mut self) -> Result<(), Crashed> {
        for files in std::mem::take(&mut self.unremoved_files) {
            self.crashable(|_| files.remove())?;
        }
        if let Some(write) = self.log.writer.take_deferred() {
            self.crashable(|_| write.finish())?;
        }
        assert_eq!(stores(&self.disk).len(), self.log.reader.segment_count(), "store files");
        Ok(())
    }

    fn reopen_after(&mut self, outage: Outage) -> Result<(), Crashed> {
        match outage {
            Outage::Kill => self.disk.crash_process(),
            Outage::PowerLoss { seed } => {
                self.disk.power_loss(seed);
                self.written_end = self.synced_end;
            }
        }
        self.disk.clear_faults();
        self.unremoved_files.clear();
        self.config.salt += 1;
        self.log = self.crashable(|it| reopen(&it.disk, &it.config))?;
        Ok(())
    }

    pub(super) fn restart(&mut self, outage: Outage) -> Result<(), Crashed> {
        self.reopen_after(outage)?;
        let recovered = &self.log.recovered;
        let end = recovered.last.map_or(0, |last| last.index + 1);
        let allowed = self.written_end..=self.next_id().index;
        assert!(allowed.contains(&end), "the recovered log ends at {end}, expected {allowed:?}");
        let committed_end = recovered.committed.map_or(0, |last| last.index + 1);
        assert!(committed_end <= self.committed_end, "recovery takes an uncommitted entry for committed");
        assert_eq!(recovered.committed, self.version_before(committed_end).checkpoint.last);
        assert!(recovered.checkpoint.next_index() <= committed_end, "the recovered checkpoint is not committed");
        assert_eq!(recovered.checkpoint, self.version_before(recovered.checkpoint.next_index()).checkpoint);
        assert_eq!(recovered.last_purged, self.version_before(self.log.reader.first_index()).checkpoint.last);

        self.history.truncate(end as usize);
        self.set_log_end(end);
        self.term += 1;
        Ok(())
    }

    pub(super) fn replace_disk(&mut self, piece_bytes: usize) -> Result<(), Crashed> {
        self.planned_crash = None;
        self.commit_all()?;
        let mut received = ReceivedPieces::default();
        let mut whole = None;
        for piece in CheckpointPieces::new(self.log.reader.start().encode(), piece_bytes).iter() {
            whole = received.add(&piece).unwrap();
        }
        let checkpoint = Checkpoint::decode(&whole.unwrap()).unwrap();

        self.disk.wipe();
        self.reopen_after(Outage::Kill)?;
        self.log.writer.install(&checkpoint).unwrap().remove().unwrap();
        self.set_log_end(checkpoint.next_index());
        while self.written_end < self.committed_end {
            self.write_batch(7)?;
        }
        self.commit_all()
    }

    pub(super) fn install(&mut self, lost_entries: u64, new_entries: u64) -> Result<(), Crashed> {
        self.write_and_sync()?;
        let shared_end = self.written_end.saturating_sub(lost_entries).max(self.committed_end);
        if new_entries == 0 {
            // A checkpoint of the log's own entries changes nothing.
            let version = self.version_before(shared_end);
            return self.crashable(|it| it.log.writer.install(&version.checkpoint)?.remove());
        }

        let own_history = self.history.clone();
        self.history.truncate(shared_end as usize);
        for _ in 0..new_entries {
            self.elect();
        }
        let version = self.newest();
        let result = self.crashable(|it| it.log.writer.install(&version.checkpoint)?.remove());
        let crash = self.planned_crash.take();
        if result.is_err() {
            self.reopen_after(crash.unwrap().outage)?;
            // An interrupted installation has its whole effect, or none.
            if self.log.recovered.last != version.checkpoint.last {
                self.history = own_history;
                self.compared_end = 0;
                return Ok(());
            }
        }
        assert_eq!(self.log.reader.first_checkpoint(), version.checkpoint);
        self.purged_end = version.checkpoint.next_index();
        self.set_log_end(self.purged_end);
        self.give_up_all_records()
    }

    /// Does what a restore does when the log begins after all records.
    fn give_up_all_records(&mut self) -> Result<(), Crashed> {
        let model = &self.newest().model;
        let reset = (!model.transactional_ids.is_empty()).then_some(Command::ResetTransactions);
        let with_records = model.partitions.values().filter(|it| !it.offsets().is_empty());
        let ends: Vec<_> = with_records.map(|it| (it.state.id, it.state.next_offset)).collect();
        let trim = (!ends.is_empty()).then_some(Command::Trim(ends));
        let expected = [reset, trim];

        let entries = [self.log.writer.reset_transactions_entry(), self.log.writer.trim_missing_records_entry()];
        assert!(entries.iter().flatten().all(|it| it.id == self.next_id()));
        assert_eq!(entries.map(|entry| entry.map(|it| Command::decode(&it.payload).unwrap())), expected);
        for command in expected.into_iter().flatten() {
            self.apply(Request::Command(command));
        }
        self.commit_all()
    }
}
