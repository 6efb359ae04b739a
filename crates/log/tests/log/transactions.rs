//! Reads and passes without keys, among interleaved transactions, trims and purges.

use crate::common::{entry, reopen};
use crate::partitions::config;
use bytes::Bytes;
use proptest::prelude::*;
use seedlog_log::{AbortedStretch, CompactionPass, OpenedLog, PassError, PassPlan};
use seedlog_records::Batch;
use seedlog_runtime::disk::SimDisk;
use seedlog_state::entry::{Append, EntryKind};
use seedlog_state::producers::ProducerSequence;
use seedlog_state::settings::TopicChange;
use seedlog_state::topics::PartitionState;
use seedlog_state::transactions::{ProducerEpoch, TransactionChange, TransactionEnding};
use seedlog_state::{Command, Outcome};
use std::collections::BTreeSet;

const ID: u32 = 1;
const PRODUCERS: u64 = 3;

#[derive(Debug, Clone)]
enum Step {
    Plain,
    Write { producer: u64 },
    End { producer: u64, commits: bool },
    Trim { offsets: u64 },
    BeginPass { entry_bytes_max: usize },
    ContinuePass,
    Purge,
}

fn step() -> impl Strategy<Value = Step> {
    prop_oneof![
        2 => Just(Step::Plain),
        6 => (0..PRODUCERS).prop_map(|producer| Step::Write { producer }),
        5 => (0..PRODUCERS, any::<bool>()).prop_map(|(producer, commits)| Step::End { producer, commits }),
        1 => (0..5_u64).prop_map(|offsets| Step::Trim { offsets }),
        2 => prop_oneof![Just(1), Just(5000)].prop_map(|entry_bytes_max| Step::BeginPass { entry_bytes_max }),
        6 => Just(Step::ContinuePass),
        1 => Just(Step::Purge),
    ]
}

#[derive(Default, Clone)]
struct Producer {
    sequence: u32,
    turn: u64,
    /// The base offsets of its open transaction.
    open: Vec<u64>,
}

struct Topic {
    log: OpenedLog,
    producers: Vec<Producer>,
    /// The base offsets of the plain and the committed batches.
    committed: BTreeSet<u64>,
    pass: Option<CompactionPass>,
}

impl Topic {
    fn new() -> Topic {
        let log = reopen(&SimDisk::new(1), &config()).unwrap();
        let producers = vec![Producer::default(); PRODUCERS as usize];
        let mut topic = Topic { log, producers, committed: BTreeSet::new(), pass: None };
        topic.write(
            EntryKind::Command,
            Command::CreateTopic { name: "t".into(), settings: TopicChange::default() }.encode(),
        );
        for new_id in 0..PRODUCERS {
            topic.change(new_id, TransactionChange::Init { named: None, new_id, timeout_ms: 1, seen_index: 0 });
        }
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

    fn change(&mut self, producer: u64, change: TransactionChange) {
        let outcome =
            self.write(EntryKind::Command, Command::Transaction { name: producer.to_string(), change }.encode());
        assert!(matches!(outcome, Outcome::Transaction(_)), "{outcome:?}");
    }

    /// Returns the base offset.
    fn append(&mut self, batch: Batch) -> u64 {
        let append = Append { partition: ID, conditions: Default::default(), gap: 0, batch };
        let outcome = self.write(EntryKind::Records, append.encode());
        let Outcome::Appended { first_offset, .. } = outcome else { panic!("{outcome:?}") };
        first_offset
    }

    fn partition(&self) -> PartitionState {
        *self.log.writer.state().topics.partition(ID).unwrap()
    }

    fn take(&mut self, step: Step) {
        let batch = Batch::from_iter([[7; 40]; 2]);
        match step {
            Step::Plain => {
                let offset = self.append(batch);
                self.committed.insert(offset);
            }
            Step::Write { producer: id } => {
                self.change(id, TransactionChange::Begin { producer: ProducerEpoch { id, epoch: 0 } });
                let sequence = self.producers[id as usize].sequence;
                let offset = self.append(batch.in_transaction(ProducerSequence { id, epoch: 0, sequence }));
                self.producers[id as usize].sequence += 2;
                self.producers[id as usize].open.push(offset);
            }
            Step::End { producer, commits } => self.end(producer, commits),
            Step::Trim { offsets } => {
                let point = self.partition().first_offset + offsets;
                self.write(EntryKind::Command, Command::Trim(vec![(ID, point)]).encode());
            }
            Step::BeginPass { entry_bytes_max } => self.begin_pass(entry_bytes_max),
            Step::ContinuePass => self.continue_pass(),
            Step::Purge => {
                let index = self.log.reader.next_index() - 1;
                let start = self.log.reader.checkpoint_for_trim(&self.log.writer.state().topics, index).unwrap();
                if let Some(start) = start {
                    self.log.writer.purge(start.last.unwrap().index).unwrap().remove().unwrap();
                }
            }
        }
    }

    fn end(&mut self, id: u64, commits: bool) {
        let own = &mut self.producers[id as usize];
        let offsets = std::mem::take(&mut own.open);
        if offsets.is_empty() {
            return;
        }
        let turn = own.turn;
        own.turn += 1;

        let ending = if commits { TransactionEnding::Commit } else { TransactionEnding::Abort };
        self.change(id, TransactionChange::End { producer: ProducerEpoch { id, epoch: 0 }, turn, ending });
        if commits {
            self.committed.extend(offsets);
        }
    }

    fn begin_pass(&mut self, entry_bytes_max: usize) {
        self.pass = AbortedStretch::all(&self.log.writer.state().topics).pop().map(|stretch| {
            let cleanable_end = stretch.offsets.end;
            let plan = PassPlan { cleanable_end, expired_end: 0, keys_max: 9, entry_bytes_max, secret: [7; 16] };
            CompactionPass::without_keys(&stretch.partition, plan, stretch.offsets)
        });
    }

    fn continue_pass(&mut self) {
        let Some(mut pass) = self.pass.take() else { return };
        match pass.step(&self.log.reader, &self.log.writer.state().topics) {
            Err(PassError::Outdated) => return,
            Ok(Some(entry)) => {
                let outcome = self.write(EntryKind::Command, entry.relocation.payload(&entry.body));
                let Outcome::Relocated { revision, .. } = outcome else { panic!("{outcome:?}") };
                pass.confirm_applied(revision);
            }
            built => assert!(built.unwrap().is_none()),
        }
        self.pass = (!pass.is_complete()).then_some(pass);
    }

    fn check(&self) {
        let partition = self.partition();
        let oldest_open = self.producers.iter().filter_map(|it| it.open.first().copied()).min();
        let end = oldest_open.unwrap_or(partition.next_offset);
        assert_eq!(partition.stable_end(), end);

        let location = self.log.writer.state().topics.location(ID);
        let mut read = Vec::new();
        let mut from = partition.first_offset;
        while from < end {
            let found = self.log.reader.read(&location, from..end, 5, 2000).unwrap();
            read.extend(found.list.iter().map(|stored| stored.first_offset));
            from = found.next_offset;
        }

        // A trim may have cut the first batch.
        let wanted = self.committed.range(partition.first_offset.saturating_sub(1)..end);
        assert_eq!(read, wanted.copied().collect::<Vec<_>>());
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: ProptestConfig::default().cases / 4, ..ProptestConfig::default() })]

    #[test]
    fn a_read_has_exactly_the_committed_batches_while_passes_remove_the_aborted_ones(
        steps in prop::collection::vec(step(), 1..80),
    ) {
        let mut topic = Topic::new();
        for step in steps {
            topic.take(step);
            topic.check();
        }

        for producer in 0..PRODUCERS {
            topic.end(producer, false);
        }
        topic.begin_pass(5000);
        while topic.pass.is_some() {
            topic.continue_pass();
        }
        topic.check();
        prop_assert_eq!(topic.log.writer.state().topics.range_count(), 0);
    }
}
