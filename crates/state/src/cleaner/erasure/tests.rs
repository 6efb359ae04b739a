use super::*;
use crate::checkpoint::Checkpoint;
use crate::cleaner::{CompactionSummary, Relocation};
use crate::entry::{Append, Conditions, Entry, EntryId, EntryKind};
use crate::settings::TopicChange;
use crate::{Command, FeatureLevel};
use bytes::Bytes;
use seedlog_records::Batch;

const TOPIC: u32 = 1;

struct Log(Checkpoint);

impl Log {
    /// Has a topic with two records.
    fn at_level(level: FeatureLevel) -> Log {
        let mut log = Log(Checkpoint::default());
        log.run(Command::RaiseLevel { term: 1, level });
        log.run(Command::CreateTopic { name: "t".into(), settings: TopicChange::default() });
        log.append(None);
        log
    }

    fn apply(&mut self, kind: EntryKind, payload: Bytes) -> Entry {
        let id = EntryId { term: 1, index: self.0.next_index() };
        let entry = Entry { id, kind, time_ms: 0, payload: payload.into() };
        drop(self.0.apply(&entry).unwrap());
        assert_eq!(Checkpoint::decode(&self.0.encode()).unwrap().state.erasures, self.erasures());
        entry
    }

    fn run(&mut self, command: Command) -> Entry {
        self.apply(EntryKind::Command, command.encode())
    }

    fn change(&mut self, change: ErasureChange) -> Entry {
        self.run(Command::Erasure(change))
    }

    fn append(&mut self, expected_offset: Option<u64>) {
        let conditions = Conditions { expected_offset, ..Conditions::default() };
        let append = Append { partition: TOPIC, conditions, gap: 0, batch: Batch::from_iter(["a", "b"]) };
        self.apply(EntryKind::Records, append.encode());
    }

    fn relocate(&mut self, relocation: Relocation) {
        self.apply(EntryKind::Command, Relocation { partition: TOPIC, to: 2, ..relocation }.payload(&[]));
    }

    fn trim(&mut self, offset: u64) {
        self.run(Command::Trim(vec![(TOPIC, offset)]));
    }

    fn pass_days(&mut self, days: u64) {
        self.run(Command::CountTime { term: 1, ms: days * DAY_MS });
    }

    fn purge_to(&mut self, first_index: u64, days: u64) {
        self.change(ErasureChange::NotePurge(LogStart { first_index, counted_ms: days * DAY_MS }));
    }

    fn erasures(&self) -> Erasures {
        self.0.state.erasures
    }

    fn now_ms(&self) -> u64 {
        self.0.state.ages.counted_ms()
    }

    fn is_due(&self) -> bool {
        self.erasures().is_due(self.now_ms())
    }

    fn relocation_end(&self) -> u64 {
        self.erasures().relocation_end(self.now_ms())
    }
}

#[test]
fn only_an_entry_that_leaves_unreadable_records_starts_the_delay() {
    type Step = fn(&mut Log);
    let cases: [(&str, bool, Step); 8] = [
        ("an append", false, |log| log.append(None)),
        ("a trim without an effect", false, |log| log.trim(0)),
        ("a relocation", false, |log| log.relocate(Relocation::default())),
        ("a trim", true, |log| log.trim(1)),
        ("a deleted topic", true, |log| _ = log.run(Command::DeleteTopic { topic: TOPIC })),
        ("a refused batch", true, |log| log.append(Some(7))),
        ("a refused relocation", true, |log| log.relocate(Relocation { revision: 9, ..Relocation::default() })),
        ("a compaction", true, |log| {
            log.relocate(Relocation { compacted: Some(CompactionSummary::default()), ..Relocation::default() });
        }),
    ];
    for (what, starts, act) in cases {
        let mut log = Log::at_level(FeatureLevel::V0_3);
        act(&mut log);
        assert_eq!(log.erasures().is_pending(), starts, "{what}");
    }
}

#[test]
fn an_erasure_begins_after_30_days_waits_a_day_and_leaves_later_deletions_to_the_next() {
    let mut log = Log::at_level(FeatureLevel::V0_3);
    log.trim(1);
    log.pass_days(29);
    assert!(!log.is_due());
    log.pass_days(1);
    assert!(log.is_due());

    let begin = log.change(ErasureChange::Begin);
    assert!(begin.begins_segment());
    log.trim(2);
    assert_eq!((log.is_due(), log.relocation_end()), (false, 0));
    log.pass_days(1);
    assert_eq!(log.relocation_end(), begin.id.index);

    log.purge_to(begin.id.index - 1, 0);
    log.pass_days(2);
    assert_eq!(log.erasures().overdue_ms(log.now_ms()), DAY_MS);
    log.purge_to(begin.id.index, 30);
    assert_eq!((log.erasures().running, log.erasures().oldest_age_ms(log.now_ms())), (None, Some(3 * DAY_MS)));
}

#[test]
fn ordinary_purges_postpone_an_erasure_or_make_it_unnecessary() {
    let mut log = Log::at_level(FeatureLevel::V0_3);
    log.trim(1);
    log.pass_days(23);
    let later_trim = log.0.next_index();
    log.trim(2);
    log.pass_days(7);

    log.purge_to(later_trim, 23);
    assert_eq!(log.erasures().oldest_age_ms(log.now_ms()), Some(7 * DAY_MS));
    log.purge_to(later_trim + 1, 23);
    assert!(!log.erasures().is_pending());
}

#[test]
fn a_purge_does_not_cover_a_copy_that_was_read_before_the_trim() {
    let mut log = Log::at_level(FeatureLevel::V0_3);
    log.trim(1);
    let copy = log.0.next_index();
    log.relocate(Relocation::default());
    log.purge_to(copy, 0);
    assert!(log.erasures().is_pending());
}

#[test]
fn a_request_needs_no_delay_and_joins_an_erasure_that_covers_all_deletions() {
    let mut log = Log::at_level(FeatureLevel::V0_3);
    log.change(ErasureChange::SetDelay(None));
    log.trim(1);
    log.pass_days(99);
    assert!(!log.erasures().is_pending() && !log.is_due());

    assert!(!log.change(ErasureChange::Request).begins_segment());
    log.purge_to(log.0.next_index(), 99);
    assert!(log.is_due());
    let end_index = log.change(ErasureChange::Begin).id.index;
    log.change(ErasureChange::Request);
    assert_eq!((log.is_due(), log.relocation_end()), (false, end_index));

    log.trim(2);
    log.change(ErasureChange::Request);
    log.purge_to(end_index, 99);
    assert!(log.is_due() && log.erasures().is_requested());
}

#[test]
fn deletions_before_level_7_wait_from_its_beginning() {
    for has_deleted in [false, true] {
        let mut log = Log::at_level(FeatureLevel::V0_2);
        if has_deleted {
            log.trim(1);
        }
        log.pass_days(99);
        assert_eq!(log.erasures(), Erasures::default());

        log.run(Command::RaiseLevel { term: 1, level: FeatureLevel::V0_3 });
        assert_eq!(log.erasures().oldest_age_ms(log.now_ms()), has_deleted.then_some(0));
    }
}

#[test]
fn a_restored_log_that_begins_before_the_last_erasure_needs_another() {
    let mut log = Log::at_level(FeatureLevel::V0_3);
    let early_start = log.0.clone();
    log.trim(1);
    let late_start = log.0.clone();
    log.purge_to(late_start.next_index(), 0);
    assert_eq!((log.erasures().is_pending(), log.0.erase_again_entry(&late_start)), (false, None));

    let entry = log.0.erase_again_entry(&early_start).unwrap();
    drop(log.0.apply(&entry).unwrap());
    assert!(log.erasures().is_pending());
}
