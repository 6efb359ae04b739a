//! Tests that the model rejects wrong responses, early purges and missed deadlines.

use super::*;
use crate::history::PartitionFact;
use seedlog_client::Record;
use seedlog_state::checkpoint::Checkpoint;
use seedlog_state::entry::{Append, Entry};
use seedlog_state::settings::{ConfigKey, TopicChange};

const SECOND: u64 = 1_000_000_000;

/// A log with one entry in each second, and its model.
struct Log {
    fold: Checkpoint,
    model: Model,
}

impl Log {
    /// Entries 0 to 2 append the records 0 to 2.
    fn new() -> Log {
        let mut log = Log { fold: Checkpoint::default(), model: Model::new(u64::MAX) };
        for value in ["a", "b", "c"] {
            log.commit(EntryKind::Records, Append::from(vec![value.into()]).encode().to_vec());
        }
        log
    }

    fn commit(&mut self, kind: EntryKind, payload: Vec<u8>) {
        let previous = self.fold.last;
        let index = self.fold.next_index();
        let payload = prost::bytes::Bytes::from(payload).into();
        let entry = Entry { id: EntryId { term: 1, index }, kind, time_ms: 1_000 * index, payload };
        let outcome = self.fold.apply(&entry).unwrap();

        self.model
            .note_written(&WrittenEntry { previous, entry, outcome, state: self.fold.state.clone() }, index * SECOND);
        for proposed in self.model.note_applied(1, self.fold.last, index * SECOND).unwrap() {
            self.model.apply(&proposed).unwrap();
        }
    }

    fn with(mut self, command: Command) -> Model {
        self.commit(EntryKind::Command, command.encode().to_vec());
        self.model
    }
}

#[test]
fn canary_another_record() {
    let model = Log::new().model;
    let partition = model.partition(TopicPartition::DEFAULT).unwrap();
    let read_at = |offset| partition.check_record(&Record { offset, ..partition.records[&1].record.clone() }).is_ok();
    assert_eq!([0, 1, 3].map(read_at), [false, true, false]);
}

#[test]
fn canaries_a_search_that_finds_a_trimmed_record_or_misses_one() {
    let model = Log::new().with(Command::Trim(vec![(0, 1)]));
    let partition = model.partition(TopicPartition::DEFAULT).unwrap();
    let finds =
        |called_ns, found| partition.check_response(called_ns, &PartitionFact::Since { time_ms: 0, found, next: 3 });

    assert_eq!(
        [Some(0), Some(1), Some(2), None].map(|found| finds(4 * SECOND, found).is_ok()),
        [false, true, false, false]
    );
    assert_eq!(finds(2 * SECOND, Some(0)), Ok(()), "the trim came during this search");
}

#[test]
fn canary_a_purge_of_a_live_record() {
    let model = Log::new().with(Command::Trim(vec![(0, 1)]));
    assert_eq!([1, 2].map(|end_index| model.check_purge(end_index).is_ok()), [true, false]);
}

#[test]
fn canaries_limits_that_a_healthy_cluster_does_not_apply() {
    for key in [ConfigKey::RetentionMs, ConfigKey::RetentionBytes] {
        let model = Log::new().with(Command::SetTopic { topic: 0, change: TopicChange::default().with(key, 10) });
        assert!(model.check_deadlines(4 * SECOND, 0, 0).is_ok());
        assert!(model.check_deadlines(9 * SECOND, 8 * SECOND, 0).is_ok());
        assert!(model.check_deadlines(9 * SECOND, 0, 0).is_err());
    }
}

#[test]
fn canary_an_applied_entry_that_no_node_has_written() {
    assert!(Log::new().model.note_applied(1, Some(EntryId { term: 2, index: 3 }), 0).is_err());
}
