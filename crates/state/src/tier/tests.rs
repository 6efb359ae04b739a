use super::*;
use crate::checkpoint::Checkpoint;
use crate::entry::{Append, Conditions, Entry, EntryId, EntryKind};
use crate::refusal::{BadTopic, Refusal};
use crate::settings::{ConfigKey, TopicChange};
use crate::topics::PartitionState;
use crate::{Command, FeatureLevel, Outcome};
use bytes::Bytes;
use seedlog_records::Batch;
use std::collections::BTreeMap;

/// A log whose topic `default` is tiered, and has the offsets 0 to 99.
struct Log(Checkpoint);

impl Log {
    fn new() -> Log {
        let mut log = Log(Checkpoint::default());
        log.run(Command::RaiseLevel { term: 1, level: FeatureLevel::V0_3 });
        log.change(TierChange::Begin(FolderLocation { url: "s3://a".into(), id: [1; 16] }));
        log.set(ConfigKey::RemoteStorage, "true");
        for _ in 0..10 {
            let conditions = Conditions { any_start: true, ..Conditions::default() };
            let append = Append { partition: 0, conditions, gap: 0, batch: Batch::from_iter(["x"; 10]) };
            log.apply(EntryKind::Records, append.encode());
        }
        log
    }

    /// Also checks that a checkpoint has the whole state.
    fn apply(&mut self, kind: EntryKind, payload: Bytes) -> Outcome {
        let id = EntryId { term: 1, index: self.0.next_index() };
        let outcome = self.0.apply(&Entry { id, kind, time_ms: 0, payload: payload.into() }).unwrap();
        self.0.state.check_invariants().unwrap();
        assert_eq!(Checkpoint::decode(&self.0.encode()).unwrap(), self.0);
        outcome
    }

    fn run(&mut self, command: Command) -> Outcome {
        self.apply(EntryKind::Command, command.encode())
    }

    fn set(&mut self, key: ConfigKey, value: &str) -> Outcome {
        self.run(Command::SetTopic { topic: 0, change: TopicChange::default().with(key, value) })
    }

    fn change(&mut self, change: TierChange) {
        self.run(Command::Tier(change));
    }

    /// What a leader would propose for the next object.
    fn upload(&self, objects: Link) -> Upload {
        let previous = self.0.state.topics.newest_object(0);
        Upload { partition: 0, previous, revision: self.partition().compaction.revision, objects }
    }

    fn add(&mut self, objects: Link) {
        self.change(TierChange::Add(vec![self.upload(objects)]));
    }

    fn evict(&mut self, objects: &[Link]) {
        self.change(TierChange::Evict(vec![Eviction { partition: 0, objects: objects.to_vec() }]));
    }

    fn partition(&self) -> &PartitionState {
        self.0.state.topics.partition(0).unwrap()
    }

    /// The first offset, the local start and the tiered end.
    fn offsets(&self) -> [u64; 3] {
        let partition = self.partition();
        [partition.first_offset, partition.local_start(), self.0.state.topics.tiered_end(partition)]
    }
}

fn object(first_offset: u64, end_offset: u64) -> Link {
    let last = ObjectInfo {
        first_offset,
        end_offset,
        random: [7; 8],
        frame_bytes: 1 << 20,
        uploaded_bytes: end_offset << 20,
        last_index: end_offset << 10,
        last_time_ms: 1_800_000_000_000,
    };
    Link { last, level: 0, timestamp_ms_max: 1_800_000_000_000 }
}

#[test]
fn an_eviction_moves_only_the_local_start_and_needs_consecutive_uploaded_objects() {
    let mut log = Log::new();
    log.add(object(0, 10));
    log.add(object(10, 30));
    log.evict(&[object(10, 30)]);
    log.evict(&[object(0, 10), object(10, 30), object(30, 40)]);
    assert_eq!(log.offsets(), [0, 0, 30]);

    log.evict(&[object(0, 10)]);
    assert_eq!(log.offsets(), [0, 10, 30]);
    assert_eq!((log.0.state.topics.kept_records(), log.0.state.topics.local_records()), (100, 90));

    log.run(Command::Trim(vec![(0, 5)]));
    assert_eq!(log.offsets(), [5, 10, 30]);
    log.run(Command::Trim(vec![(0, 30)]));
    assert_eq!(log.offsets(), [30, 30, 30]);
    assert!(log.0.state.topics.links_of(0).is_empty());
}

#[test]
fn an_upload_has_no_effect_if_its_conditions_no_longer_hold() {
    let mut log = Log::new();
    let of_deposed_leader = log.upload(object(0, 20));
    log.add(object(0, 10));
    log.change(TierChange::Add(vec![of_deposed_leader]));
    log.add(object(10, 101));
    let next = log.upload(object(10, 20));
    log.change(TierChange::Add(vec![Upload { revision: next.revision + 1, ..next }]));
    log.set(ConfigKey::RemoteStorage, "false");
    log.add(object(10, 20));
    assert_eq!(log.offsets(), [0, 0, 10]);
}

#[test]
fn a_rewind_forgets_only_local_objects_and_a_restore_keeps_the_evicted_ones() {
    let mut log = Log::new();
    log.add(object(0, 10));
    log.add(object(10, 20));
    log.evict(&[object(0, 10)]);
    log.change(TierChange::Rewind { partition: 0, newest: object(10, 15).last });
    assert_eq!(log.offsets(), [0, 10, 20]);
    log.change(TierChange::Rewind { partition: 0, newest: object(10, 20).last });
    assert_eq!(log.offsets(), [0, 10, 10]);

    log.change(TierChange::GiveUp(vec![(0, 50)]));
    assert_eq!(log.offsets(), [0, 50, 50]);
}

#[test]
fn a_topic_with_objects_cannot_become_compacted() {
    let mut log = Log::new();
    log.run(Command::CreateTopic { name: "t".into(), settings: TopicChange::default() });
    let conditions = Conditions { any_start: true, ..Conditions::default() };
    log.apply(EntryKind::Records, Append { partition: 1, conditions, gap: 0, batch: Batch::from_iter(["x"]) }.encode());
    let is_refused = |log: &mut Log, key, value: &str| {
        let outcome = log.run(Command::SetTopic { topic: 1, change: TopicChange::default().with(key, value) });
        outcome == Outcome::Refused(Refusal::from(BadTopic::TieredAndCompacted))
    };

    assert!(!is_refused(&mut log, ConfigKey::RemoteStorage, "true"));
    assert!(is_refused(&mut log, ConfigKey::CleanupPolicy, "compact"));
    log.change(TierChange::Add(vec![Upload { partition: 1, ..log.upload(object(0, 1)) }]));
    assert!(!is_refused(&mut log, ConfigKey::RemoteStorage, "false"));
    assert!(is_refused(&mut log, ConfigKey::CleanupPolicy, "compact"));

    log.run(Command::Trim(vec![(1, 1)]));
    assert!(!is_refused(&mut log, ConfigKey::CleanupPolicy, "compact"));
    assert!(is_refused(&mut log, ConfigKey::RemoteStorage, "true"));
}

#[test]
fn a_mark_shows_as_deleted_only_whole_objects_of_partitions_that_it_knows() {
    let mut log = Log::new();
    log.run(Command::CreateTopic { name: "gone".into(), settings: TopicChange::default() });
    log.run(Command::DeleteTopic { topic: 1 });
    log.run(Command::Trim(vec![(0, 20)]));
    let bytes = TrimPoints::of(&log.0.state.topics).encode(9);
    assert_eq!(TrimPoints::decode(&bytes, 8), None);

    let points = TrimPoints::decode(&bytes, 9).unwrap();
    let deleted = [(0, 20), (0, 21), (1, 99), (2, 1)].map(|(partition, end)| points.is_deleted(partition, end));
    assert_eq!(deleted, [true, false, true, false]);
}

#[test]
fn a_lookup_among_a_hundred_thousand_objects_reads_at_most_four_heads() {
    let mut heads = BTreeMap::new();
    let mut links = Vec::new();
    for offset in 0..100_000 {
        let head = ObjectHead::following(&links, object(offset, offset + 1), 0, 32);
        links.clone_from(&head.links);
        // Only these heads can be the last of a folded link.
        if (offset + 1) % 32 == 0 {
            heads.insert(offset + 1, head);
        }
    }
    assert!(heads.values().all(|head| head.encode().len() < HEAD_BYTES_MAX / 2));

    for offset in (0..100_000).step_by(97) {
        let next = |links: &[Link]| *links.iter().find(|link| link.end_offset() > offset).unwrap();
        let finer = |link: &Link| (!link.is_single_object()).then(|| next(&heads[&link.end_offset()].links));
        let path: Vec<Link> = std::iter::successors(Some(next(&links)), finer).collect();
        assert_eq!(path.last(), Some(&object(offset, offset + 1)));
        assert!(path.len() <= 4, "{offset}: {path:?}");
    }
}
