//! Examples of compaction passes. `model` mixes passes with all other entries.

use crate::common::{entry, reopen};
use crate::partitions::config;
use bytes::Bytes;
use seedlog_log::{CompactionPass, LiveRange, OpenedLog, PassError, PassPlan};
use seedlog_records::{Builder, Compression};
use seedlog_runtime::disk::SimDisk;
use seedlog_state::cleaner::PartitionLocation;
use seedlog_state::entry::{Append, EntryKind};
use seedlog_state::refusal::Refusal;
use seedlog_state::settings::{ConfigKey, TopicChange};
use seedlog_state::topics::PartitionState;
use seedlog_state::{Command, Outcome};
use std::collections::BTreeMap;

const ID: u32 = 1;
const RETENTION_MS: u64 = 2;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Update {
    key: u8,
    is_tombstone: bool,
}

fn put(key: u8) -> Update {
    Update { key, is_tombstone: false }
}

fn delete(key: u8) -> Update {
    Update { key, is_tombstone: true }
}

/// By offset.
type Updates = BTreeMap<u64, Update>;

struct Compacted {
    log: OpenedLog,
}

impl Compacted {
    fn new(disk: &SimDisk) -> Compacted {
        let mut topic = Compacted { log: reopen(disk, &config()).unwrap() };
        let settings = TopicChange::default().with(ConfigKey::CleanupPolicy, "compact");
        topic.command(Command::CreateTopic { name: "table".into(), settings });
        topic
    }

    fn write(&mut self, kind: EntryKind, payload: Bytes) -> Outcome {
        let entry = entry(1, self.log.reader.next_index(), kind, payload.clone());
        let mut state = self.log.writer.state().clone();
        let outcome = state.apply(&entry).unwrap();
        state.check_invariants().unwrap();
        crate::partitions::write(&mut self.log, kind, payload);
        outcome
    }

    fn command(&mut self, command: Command) {
        self.write(EntryKind::Command, command.encode());
    }

    fn partition(&self) -> PartitionState {
        *self.log.writer.state().topics.partition(ID).unwrap()
    }

    fn location(&self) -> PartitionLocation {
        self.log.writer.state().topics.location(ID)
    }

    fn append(&mut self, updates: &[Update]) {
        let first_offset = self.partition().next_offset;
        let mut builder = Builder::with_capacity(0);
        for update in updates {
            let bytes = [update.key; 40];
            let value = (!update.is_tombstone).then_some(&bytes[..]);
            builder.push(0, Some(&[update.key]), value, std::iter::empty());
        }
        let batch =
            builder.finish(if first_offset.is_multiple_of(3) { Compression::Snappy } else { Compression::None });
        self.write(
            EntryKind::Records,
            Append { partition: ID, conditions: Default::default(), gap: 0, batch }.encode(),
        );
    }

    fn count_time(&mut self) {
        self.command(Command::CountTime { term: 1, ms: 1 });
    }

    fn plan(&self, keys_max: usize, entry_bytes_max: usize) -> PassPlan {
        let partition = self.partition();
        let expired_end = partition.compaction.expired_end(&self.log.writer.state().ages, RETENTION_MS);
        PassPlan { cleanable_end: partition.next_offset, expired_end, keys_max, entry_bytes_max, secret: [7; 16] }
    }

    fn begin(&self, keys_max: usize, entry_bytes_max: usize) -> CompactionPass {
        CompactionPass::new(&self.partition(), self.plan(keys_max, entry_bytes_max))
    }

    /// Returns whether the pass continues.
    fn step(&mut self, pass: &mut CompactionPass) -> bool {
        let built = pass.step(&self.log.reader, &self.log.writer.state().topics);
        if matches!(built, Err(PassError::Outdated)) {
            return false;
        }
        let Some(entry) = built.unwrap() else { return true };

        let outcome = self.write(EntryKind::Command, entry.relocation.payload(&entry.body));
        let Outcome::Relocated { revision, .. } = outcome else { panic!("{outcome:?}") };
        pass.confirm_applied(revision);
        assert!(self.partition().kept_bytes >= self.frame_bytes());
        !pass.is_complete()
    }

    fn compact(&mut self, entry_bytes_max: usize) {
        let mut pass = self.begin(1000, entry_bytes_max);
        while self.step(&mut pass) {}
    }

    /// An ordinary relocation of the first frames: its payload, and the length of these frames.
    fn copy(&self, bytes_max: usize) -> (Bytes, u64) {
        let PartitionState { first_offset, next_offset, .. } = self.partition();
        let need = LiveRange { partition: ID, offsets: first_offset..next_offset, bytes: 0, merged: 0..0 };
        let (relocation, body) =
            self.log.reader.relocation(&self.log.writer.state().topics, need, None, bytes_max).unwrap();
        if relocation.to == next_offset {
            let end = relocation.bytes_before + relocation.bytes.cast_signed();
            assert_eq!(end, self.partition().appended_bytes.cast_signed(), "positions count from the end");
        }
        (relocation.payload(&body), body.len() as u64)
    }

    fn frame_bytes(&self) -> u64 {
        if self.partition().kept_records() == 0 { 0 } else { self.copy(1 << 30).1 }
    }

    fn read(&self) -> Updates {
        let PartitionState { first_offset: mut from, next_offset, .. } = self.partition();
        let mut updates = Updates::new();
        while from < next_offset {
            let found = self.log.reader.read(&self.location(), from..next_offset, 5, 2000).unwrap();
            assert!(!found.list.is_empty(), "a record follows each gap");
            for stored in &found.list {
                for record in stored.batch.records(1 << 20).unwrap().iter_from(stored.before(from)).map(Result::unwrap)
                {
                    let update = Update { key: record.key.unwrap()[0], is_tombstone: record.value.is_none() };
                    updates.insert(stored.first_offset + u64::from(record.offset_delta), update);
                }
            }
            from = found.next_offset;
        }
        updates
    }

    fn offsets(&self) -> Vec<u64> {
        self.read().into_keys().collect()
    }
}

#[test]
fn a_tombstone_stays_for_its_retention_after_the_pass_that_removed_the_older_values() {
    let mut topic = Compacted::new(&SimDisk::new(1));
    topic.append(&[put(1), put(2), delete(1), put(2), delete(3)]);
    for _ in 0..10 {
        topic.count_time();
    }

    // The first time count may have begun before the pass.
    for _ in 0..=RETENTION_MS {
        topic.compact(1000);
        assert_eq!(topic.offsets(), [2, 3, 4]);
        topic.count_time();
    }
    topic.compact(1000);
    assert_eq!(topic.offsets(), [3, 4]);
    let compaction = topic.partition().compaction;
    assert_eq!((compaction.tombstones_end, compaction.waiting_tombstones), (3, None));
}

#[test]
fn an_entry_is_refused_after_a_compaction_or_a_change_of_the_settings() {
    let mut topic = Compacted::new(&SimDisk::new(1));
    topic.append(&[put(1), put(1)]);
    let (late, _) = topic.copy(1000);
    topic.compact(1000);
    assert_eq!(topic.write(EntryKind::Command, late), Outcome::Refused(Refusal::StaleRelocation));

    topic.append(&[put(1)]);
    let mut pass = topic.begin(9, 1000);
    topic.command(Command::SetTopic {
        topic: ID,
        change: TopicChange::default().with(ConfigKey::CleanupPolicy, "delete"),
    });
    while topic.step(&mut pass) {}
    assert_eq!(topic.offsets(), [1, 2]);
}

#[test]
fn removed_records_do_not_count_for_a_size_limit() {
    let mut topic = Compacted::new(&SimDisk::new(1));
    topic.append(&[put(1)]);
    for _ in 0..60 {
        topic.append(&[put(2)]);
    }
    topic.compact(1);

    let partition = topic.partition();
    assert_eq!((partition.kept_bytes, partition.dirty_bytes()), (topic.frame_bytes(), 0));
    let index = topic.log.reader.next_index() - 1;
    let point =
        |bytes_max| topic.log.reader.trim_point_by_size(&partition, &topic.location(), index, bytes_max).unwrap();
    assert_eq!([point(partition.kept_bytes), point(100)], [0, 60]);
}

#[test]
fn a_pass_does_not_write_unchanged_extents_again() {
    let mut topic = Compacted::new(&SimDisk::new(1));
    for key in 0..200 {
        topic.append(&[put(key)]);
        if key % 20 == 19 {
            topic.compact(1000);
        }
    }
    let PartitionState { relocated_bytes, appended_bytes, .. } = topic.partition();
    assert!(relocated_bytes < 2 * appended_bytes, "{relocated_bytes} for {appended_bytes}");
}
