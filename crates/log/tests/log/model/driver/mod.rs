//! Runs the steps of a case. The driver takes the place of Raft and of the leader's tasks.

mod cleaner;
mod storage;

use super::compare::limits::{check_admission, compare_sizes};
use super::compare::reads::PartitionReads;
use super::compare::state::compare_checkpoint;
use super::dice::Dice;
use super::reference::{Model, Request};
use super::requests::{Client, partition_id};
use super::steps::{Action, Case, Crash, Mistake, Progress, Proposal, Step};
use crate::common::{dir, reopen};
use bytes::Bytes;
use seedlog_log::{Config, OpenedLog, PurgedFiles, verify};
use seedlog_runtime::disk::SimDisk;
use seedlog_state::Outcome;
use seedlog_state::checkpoint::Checkpoint;
use seedlog_state::entry::{Entry, EntryId, EntryKind};
use std::rc::Rc;

/// The product's state and the model after the same entries.
pub struct Version {
    pub checkpoint: Checkpoint,
    pub model: Model,
}

struct AppliedEntry {
    request: Request,
    entry: Entry,
    after: Rc<Version>,
}

/// The planned crash of the step has happened.
#[derive(Debug)]
struct Crashed;

struct Driver {
    disk: SimDisk,
    config: Config,
    log: OpenedLog,
    initial: Rc<Version>,
    /// All entries from index 0 on, including the purged and the queued ones.
    history: Vec<Rc<AppliedEntry>>,
    term: u64,
    // Each of these is the index after the last such entry.
    written_end: u64,
    synced_end: u64,
    committed_end: u64,
    purged_end: u64,
    compared_end: u64,
    planned_crash: Option<Crash>,
    unremoved_files: Vec<PurgedFiles>,
    passes: [Option<cleaner::RunningPass>; 2],
    delayed: Vec<Request>,
    applied_entries: u64,
}

/// Returns the number of applied entries.
pub fn run(case: &Case) -> u64 {
    let mut driver = Driver::new(case.config.clone());
    for step in &case.steps {
        driver.take_step(step);
    }
    driver.finish().unwrap();
    driver.applied_entries
}

impl Driver {
    fn new(config: Config) -> Driver {
        let disk = SimDisk::new(1);
        Driver {
            log: reopen(&disk, &config).unwrap(),
            disk,
            config,
            initial: Version { checkpoint: Checkpoint::default(), model: Model::initial() }.into(),
            history: Vec::new(),
            term: 1,
            written_end: 0,
            synced_end: 0,
            committed_end: 0,
            purged_end: 0,
            compared_end: 0,
            planned_crash: None,
            unremoved_files: Vec::new(),
            passes: [None, None],
            delayed: Vec::new(),
            applied_entries: 0,
        }
    }

    fn next_id(&self) -> EntryId {
        EntryId { term: self.term, index: self.history.len() as u64 }
    }

    fn version_before(&self, index: u64) -> Rc<Version> {
        self.history[..index as usize].last().map_or(&self.initial, |it| &it.after).clone()
    }

    fn newest(&self) -> Rc<Version> {
        self.version_before(self.next_id().index)
    }

    fn take_step(&mut self, step: &Step) {
        self.planned_crash = step.crash;
        let result = self.act(&step.action).and_then(|()| self.advance(step.progress));
        let crash = self.planned_crash.take();
        if result.is_err() {
            self.restart(crash.unwrap().outage).unwrap();
        }
        self.compare_log();
    }

    fn advance(&mut self, progress: Progress) -> Result<(), Crashed> {
        match progress {
            Progress::Queued => Ok(()),
            Progress::Written => self.write(),
            Progress::Synced => self.write_and_sync(),
            Progress::Committed { except_last } => self.commit_except_last(except_last),
        }
    }

    fn act(&mut self, action: &Action) -> Result<(), Crashed> {
        match *action {
            Action::Propose { ref proposal, ref mistakes } => self.propose(proposal, mistakes),
            Action::Repeat { entries_back } => {
                if let Some(earlier) = self.history.iter().nth_back(entries_back as usize) {
                    self.apply(earlier.request.clone());
                }
            }
            Action::Elect => self.elect(),
            Action::Clean(cleaning) => self.clean(cleaning)?,
            Action::Search { target, seed } => {
                // A node reads with the committed state, while the log may have later entries.
                let version = self.version_before(self.committed_end);
                self.search(&version, partition_id(&version.model, target), seed);
            }
            Action::Truncate { entries } => self.truncate(entries)?,
            Action::Seal => self.seal()?,
            Action::Purge { removes_files } => self.purge(removes_files)?,
            Action::FinishDeferredWork => self.finish_deferred_work()?,
            Action::Restart { fails_sync, ref outages } => {
                self.write()?;
                if fails_sync {
                    self.fail_sync();
                }
                for outage in outages {
                    self.restart(*outage)?;
                }
            }
            Action::ReplaceDisk { piece_bytes } => self.replace_disk(piece_bytes)?,
            Action::Install { lost_entries, new_entries } => self.install(lost_entries, new_entries)?,
        }
        Ok(())
    }

    fn elect(&mut self) {
        self.term += 1;
        self.apply(Request::Blank);
    }

    fn propose(&mut self, proposal: &Proposal, mistakes: &[Mistake]) {
        loop {
            let version = self.newest();
            let client = Client { model: &version.model, entry: self.next_id(), mistakes };
            let Some(preparation) = client.preparation(proposal) else {
                self.apply(client.request(proposal));
                return;
            };
            self.propose(&preparation, &[]);
        }
    }

    /// Applies an entry to the state machine and to the model, compares them, and queues the entry for the writer.
    fn apply(&mut self, request: Request) -> Outcome {
        let entry = encode_entry(self.next_id(), &request);
        let before = self.newest();
        let mut checkpoint = before.checkpoint.clone();
        let outcome = checkpoint.apply(&entry).unwrap();
        let (model, expected) = before.model.after(entry.id, entry.time_ms, &request);
        assert_eq!(outcome, expected, "outcome of entry {}", entry.id);
        compare_checkpoint(&checkpoint, &model);
        compare_sizes(&checkpoint.state, &model);

        let after = Rc::new(Version { checkpoint, model });
        check_admission(&before, &entry, &after);
        self.history.push(AppliedEntry { request, entry, after }.into());
        self.applied_entries += 1;
        outcome
    }

    fn reads<'a>(&'a self, version: &'a Version, id: u32) -> PartitionReads<'a> {
        PartitionReads {
            reader: &self.log.reader,
            location: version.checkpoint.state.topics.location(id),
            expected: &version.model.partitions[&id],
            last_index: version.model.last.index,
        }
    }

    fn search(&self, version: &Version, id: u32, seed: u64) {
        if version.model.partitions.get(&id).is_some_and(|it| !it.offsets().is_empty()) {
            self.reads(version, id).compare_searches(&mut Dice(seed), &self.segment_ends(version, id));
        }
    }

    /// Reads the entries from `compared_end` on, and the records that they have changed.
    fn compare_log(&mut self) {
        let version = self.version_before(self.written_end);
        let OpenedLog { reader, writer, .. } = &self.log;
        assert_eq!(writer.last(), version.checkpoint.last);
        assert_eq!(writer.synced(), self.synced_end.checked_sub(1), "synced index");
        assert_eq!(reader.next_index(), self.written_end, "end of the log");
        assert!(reader.first_index() <= self.purged_end, "the log has lost its first entries");
        if self.compared_end == self.written_end {
            return;
        }
        assert_eq!(*writer.state(), version.checkpoint.state);

        let from = self.compared_end.max(reader.first_index());
        let entries = reader.entries(from, u64::MAX, usize::MAX).unwrap();
        assert_eq!(from + entries.len() as u64, self.written_end, "end of the entries");
        for (found, applied) in entries.iter().zip(&self.history[from as usize..]) {
            assert_eq!(*found, Entry { time_ms: applied.after.model.time_ms, ..applied.entry.clone() });
        }

        let compared = self.version_before(self.compared_end);
        for (id, new) in &version.model.partitions {
            let from = match compared.model.partitions.get(id) {
                Some(old) if Rc::ptr_eq(old, new) => continue,
                Some(old) if old.state.first_offset == new.state.first_offset => {
                    new.first_offset_where(|it| it.storing_index() >= self.compared_end).min(old.stable_end())
                }
                _ => new.state.first_offset,
            };
            self.reads(&version, *id).compare_from(from, 1000, usize::MAX);
        }
        self.compared_end = self.written_end;
    }

    fn finish(&mut self) -> Result<(), Crashed> {
        self.commit_all()?;
        let version = self.newest();
        for id in version.model.partitions.keys() {
            self.reads(&version, *id).compare_each_frame();
            self.search(&version, *id, 0);
        }
        assert_eq!(Checkpoint::decode(&version.checkpoint.encode()).unwrap(), version.checkpoint);
        for bookmark in self.history.iter().filter_map(|it| it.after.model.bookmark) {
            assert!(version.checkpoint.state.history.contains(bookmark), "{bookmark:?} is lost");
        }

        self.clean_completely()?;
        self.compare_log();
        self.finish_deferred_work()?;
        self.disk.crash_process();
        let report = verify(&self.disk, &dir()).unwrap();
        assert!(report.is_sound(), "{report:?}");
        let end = report.end.unwrap();
        let checkpoint = &self.newest().checkpoint;
        assert_eq!(end.last, checkpoint.last);
        assert_eq!(end.topics, checkpoint.state.topics.infos());
        Ok(())
    }
}

fn encode_entry(id: EntryId, request: &Request) -> Entry {
    // The leader's clock goes back every few entries.
    let time_ms = 1000 + id.index * 7 - if id.index % 5 == 4 { 20 } else { 0 };
    let entry = |kind, payload: Bytes| Entry { id, kind, time_ms, payload: payload.into() };
    match request {
        Request::Blank => entry(EntryKind::Blank, Bytes::new()),
        Request::Membership(payload) => entry(EntryKind::Membership, payload.clone()),
        Request::Append(append) => entry(EntryKind::Records, append.encode()),
        Request::Command(command) => entry(EntryKind::Command, command.encode()),
        Request::Relocate { relocation, body, .. } => entry(EntryKind::Command, relocation.clone().payload(body)),
    }
}
