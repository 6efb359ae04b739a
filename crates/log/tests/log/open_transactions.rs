//! The records of an open transaction stay hidden, whatever happens to the records before them.

use crate::common::reopen;
use crate::partitions::{config, write};
use seedlog_log::{BatchPage, CompactionPass, OpenedLog, PassPlan};
use seedlog_records::{Batch, ProducerSequence};
use seedlog_runtime::disk::SimDisk;
use seedlog_state::Command;
use seedlog_state::entry::{Append, EntryKind};
use seedlog_state::settings::TopicChange;
use seedlog_state::transactions::{ProducerEpoch, TransactionChange, TransactionEnding};

const ID: u32 = 1;
const PRODUCER: ProducerEpoch = ProducerEpoch { id: 7, epoch: 0 };

fn apply(log: &mut OpenedLog, command: Command) {
    write(log, EntryKind::Command, command.encode());
    log.writer.state().check_invariants().unwrap();
}

fn change_transaction(log: &mut OpenedLog, change: TransactionChange) {
    apply(log, Command::Transaction { name: "job".into(), change });
}

fn append_in_transaction(log: &mut OpenedLog, sequence: u32) {
    change_transaction(log, TransactionChange::Begin { producer: PRODUCER });
    let batch = Batch::from_iter(["value"]).in_transaction(ProducerSequence { id: PRODUCER.id, epoch: 0, sequence });
    write(log, EntryKind::Records, Append { partition: ID, conditions: Default::default(), gap: 0, batch }.encode());
}

fn log_with_one_uncommitted_record() -> OpenedLog {
    let mut log = reopen(&SimDisk::new(1), &config()).unwrap();
    apply(&mut log, Command::CreateTopic { name: "t".into(), settings: TopicChange::default() });
    let init = TransactionChange::Init { named: None, new_id: PRODUCER.id, timeout_ms: 1, seen_index: 0 };
    change_transaction(&mut log, init);
    append_in_transaction(&mut log, 0);
    log
}

#[test]
fn a_read_stops_at_the_stable_end_when_a_partial_pass_has_removed_the_batch_before_it() {
    let mut log = log_with_one_uncommitted_record();
    let abort = TransactionChange::End { producer: PRODUCER, turn: 0, ending: TransactionEnding::Abort };
    change_transaction(&mut log, abort);
    append_in_transaction(&mut log, 1);

    let plan = PassPlan { cleanable_end: 1, expired_end: 0, keys_max: 9, entry_bytes_max: 5000, secret: [7; 16] };
    let mut pass = CompactionPass::partial(log.writer.state().topics.partition(ID).unwrap(), plan, 0..2);
    let entry = (0..9).find_map(|_| pass.step(&log.reader, &log.writer.state().topics).unwrap()).unwrap();
    write(&mut log, EntryKind::Command, entry.relocation.payload(&entry.body));

    let page = log.reader.read(&log.writer.state().topics.location(ID), 0..1, 9, 5000).unwrap();
    assert_eq!(page, BatchPage { list: Vec::new(), next_offset: 1 });
}
