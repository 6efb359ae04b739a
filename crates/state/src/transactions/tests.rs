use super::*;
use crate::checkpoint::Checkpoint;
use crate::entry::{Append, DecodedPayload, Entry, EntryId, EntryKind};
use crate::groups::{Committer, Generation, GroupChange, GroupMember, GroupOffset, TransactionOffsets};
use crate::limits::{StateGrowth, StateLimits};
use crate::refusal::{BadGroup, BadTransaction, Refusal};
use crate::settings::TopicChange;
use crate::{Command, Outcome};
use bytes::Bytes;
use seedlog_records::{Batch, ProducerSequence};

/// A leader whose only created topic has the partitions 1 to 3.
const LIMITS: StateLimits = StateLimits {
    topics: 100,
    partitions: 1000,
    producer_bytes: 1 << 20,
    producer_idle_ms: 15 * 60_000,
    groups: 100,
    group_bytes: 1 << 20,
    extents: 1000,
    compaction_keys: 1000,
    transaction_bytes: 1 << 20,
    transactional_id_idle_ms: 7 * 24 * 3_600_000,
    ranges: 10_000,
};

struct Log {
    checkpoint: Checkpoint,
    limits: StateLimits,
}

/// A producer that knows the turns of its last response.
#[derive(Clone)]
struct Client {
    name: String,
    producer: ProducerEpoch,
    turns: Turns,
}

fn refused<T>(bad: BadTransaction) -> Result<T, Refusal> {
    Err(bad.into())
}

impl Log {
    fn new() -> Log {
        let mut log = Log { checkpoint: Checkpoint::default(), limits: LIMITS };
        let settings = TopicChange { partitions: Some(3), ..TopicChange::default() };
        log.run(Command::CreateTopic { name: "t".into(), settings }).unwrap();
        log
    }

    /// Also checks that a refusal changes nothing, and that a checkpoint has the whole state.
    fn propose(&mut self, kind: EntryKind, payload: Bytes) -> Result<Outcome, Refusal> {
        let before = self.checkpoint.state.clone();
        self.limits.admit(&before, &DecodedPayload::of(kind, &payload).unwrap(), &StateGrowth::default())?;
        let id = EntryId { term: 1, index: self.checkpoint.next_index() };
        let outcome = self.checkpoint.apply(&Entry { id, kind, time_ms: 0, payload: payload.into() }).unwrap();

        self.checkpoint.state.check_invariants().unwrap();
        assert_eq!(Checkpoint::decode(&self.checkpoint.encode()).unwrap(), self.checkpoint);
        let Outcome::Refused(refusal) = outcome else { return Ok(outcome) };
        assert_eq!(self.checkpoint.state, before);
        Err(refusal)
    }

    fn run(&mut self, command: Command) -> Result<Outcome, Refusal> {
        self.propose(EntryKind::Command, command.encode())
    }

    fn change(&mut self, name: &str, change: TransactionChange) -> Result<Client, Refusal> {
        let outcome = self.run(Command::Transaction { name: name.into(), change })?;
        let Outcome::Transaction(TransactionProgress { producer, turns, .. }) = outcome else { panic!("{outcome:?}") };
        Ok(Client { name: name.into(), producer, turns })
    }

    fn init_as(&mut self, name: &str, named: Option<ProducerEpoch>) -> Result<Client, Refusal> {
        let seen_index = self.checkpoint.next_index();
        self.change(name, TransactionChange::Init { named, new_id: 100 + seen_index, timeout_ms: 9, seen_index })
    }

    fn init(&mut self, name: &str) -> Client {
        self.init_as(name, None).unwrap()
    }

    fn begin(&mut self, client: &Client) -> Result<Client, Refusal> {
        self.change(&client.name, TransactionChange::Begin { producer: client.producer })
    }

    /// A new producer with one record in each of the partitions.
    fn open(&mut self, name: &str, partitions: &[PartitionId]) -> Client {
        let client = self.init(name);
        let client = self.begin(&client).unwrap();
        for partition in partitions {
            self.write(&client, *partition, 0).unwrap();
        }
        client
    }

    fn write(&mut self, client: &Client, partition: PartitionId, sequence: u32) -> Result<Outcome, Refusal> {
        let ProducerEpoch { id, epoch } = client.producer;
        self.append(partition, Batch::from_iter(["x"]).in_transaction(ProducerSequence { id, epoch, sequence }))
    }

    fn append(&mut self, partition: PartitionId, batch: Batch) -> Result<Outcome, Refusal> {
        let mut append = Append { partition, conditions: Default::default(), gap: 0, batch };
        append.conditions.any_start = true;
        self.propose(EntryKind::Records, append.encode())
    }

    /// Sends an offset for the partition 1 of the group `g`.
    fn send_offset(&mut self, client: &Client, by: Option<Committer>, offset: i64) -> Result<Client, Refusal> {
        let offsets = [(1, GroupOffset { offset, ..GroupOffset::default() })].into();
        let offsets = TransactionOffsets { group: "g".into(), by, offsets };
        let Client { name, producer, turns } = client.clone();
        self.change(&name, TransactionChange::Offsets { producer, turn: turns.offsets, offsets })
    }

    fn end(&mut self, client: &Client, ending: TransactionEnding) -> Result<Client, Refusal> {
        self.change(&client.name, TransactionChange::End { producer: client.producer, turn: client.turns.end, ending })
    }

    fn expire(&mut self, name: &str) {
        let index = self.checkpoint.state.transactions.get(name).unwrap().open().unwrap().index;
        self.change(name, TransactionChange::Expire { index }).unwrap();
    }

    fn change_group(&mut self, change: GroupChange) -> Result<Outcome, Refusal> {
        self.run(Command::Group { name: "g".into(), change })
    }

    fn stable_ends(&self) -> Vec<u64> {
        self.checkpoint.state.topics.partitions().skip(1).map(|partition| partition.stable_end()).collect()
    }

    fn is_aborted(&self, client: &Client, partition: PartitionId, offset: u64) -> bool {
        let ranges = self.checkpoint.state.topics.ranges_of(partition);
        ranges.is_some_and(|ranges| ranges.is_aborted(client.producer.id, offset))
    }

    fn committed_offset(&self) -> Option<i64> {
        Some(self.checkpoint.state.groups.get("g")?.offsets.get(&1)?.offset)
    }

    fn is_pending(&self) -> bool {
        self.checkpoint.state.groups.get("g").is_some_and(|group| group.is_pending(1))
    }

    fn names(&self) -> Vec<&str> {
        self.checkpoint.state.transactions.iter().map(|(name, _)| name).collect()
    }
}

#[test]
fn one_entry_commits_the_records_of_all_partitions_and_the_offsets() {
    let mut log = Log::new();
    let client = log.open("a", &[1, 3]);
    let client = log.send_offset(&client, None, 7).unwrap();
    log.append(1, Batch::from_iter(["plain"])).unwrap();
    assert_eq!((log.stable_ends(), log.committed_offset(), log.is_pending()), (vec![0, 0, 0], None, true));

    log.end(&client, TransactionEnding::Commit).unwrap();
    assert_eq!((log.stable_ends(), log.committed_offset(), log.is_pending()), (vec![2, 0, 1], Some(7), false));
    assert_eq!(log.checkpoint.state.topics.range_count(), 0);
}

#[test]
fn an_abort_hides_only_the_batches_of_its_transaction() {
    let mut log = Log::new();
    let aborting = log.open("a", &[1]);
    let other = log.open("b", &[1]);
    log.write(&aborting, 1, 1).unwrap();
    let aborting = log.send_offset(&aborting, None, 7).unwrap();

    let aborting = log.end(&aborting, TransactionEnding::Abort).unwrap();
    assert_eq!((log.stable_ends()[0], log.committed_offset(), log.is_pending()), (1, None, false));
    log.begin(&aborting).unwrap();
    log.write(&aborting, 1, 2).unwrap();
    assert_eq!([0, 2, 3].map(|offset| log.is_aborted(&aborting, 1, offset)), [true, true, false]);
    assert!(!log.is_aborted(&other, 1, 1));
}

#[test]
fn no_batch_counts_as_a_repeat_of_an_aborted_one() {
    let mut log = Log::new();
    let client = log.open("a", &[1, 3]);
    let client = log.end(&client, TransactionEnding::Abort).unwrap();
    log.begin(&client).unwrap();

    for partition in [1, 3] {
        assert_eq!(log.write(&client, partition, 0), Err(Refusal::SequenceTooOld { sequence: 0, expected: 1 }));
        assert_eq!(log.write(&client, partition, 1), Ok(Outcome::Appended { first_offset: 1, count: 1 }));
        assert_eq!(log.write(&client, partition, 1), Ok(Outcome::Repeated { first_offset: 1, count: 1 }));
        assert_eq!(log.write(&client, partition, 0), Err(Refusal::SequenceTooOld { sequence: 0, expected: 2 }));
    }
}

#[test]
fn a_delayed_end_or_offset_does_not_act_on_the_next_transaction() {
    for ending in [TransactionEnding::Commit, TransactionEnding::Abort] {
        let mut log = Log::new();
        let before_offsets = log.open("a", &[1]);
        let before_end = log.send_offset(&before_offsets, None, 7).unwrap();
        let client = log.end(&before_end, ending).unwrap();
        let Client { turns, .. } = log.begin(&client).unwrap();

        assert_eq!(log.end(&before_end, ending).err(), Some(BadTransaction::OutOfTurn { turns }.into()));
        assert_eq!(log.send_offset(&before_offsets, None, 7).err(), Some(BadTransaction::OutOfTurn { turns }.into()));
    }
}

#[test]
fn an_abort_outdates_all_earlier_requests_even_if_nothing_was_open() {
    let mut log = Log::new();
    let delayed = log.init("a");
    let client = log.end(&delayed, TransactionEnding::Abort).unwrap();
    log.begin(&client).unwrap();
    assert!(log.end(&delayed, TransactionEnding::Abort).is_err());
    assert!(log.send_offset(&delayed, None, 7).is_err());
}

#[test]
fn the_retry_of_an_end_or_of_a_batch_succeeds_and_the_other_ending_is_refused() {
    let mut log = Log::new();
    let client = log.open("a", &[1]);
    log.end(&client, TransactionEnding::Commit).unwrap();
    log.end(&client, TransactionEnding::Commit).unwrap();
    assert_eq!(log.end(&client, TransactionEnding::Abort).err(), Some(BadTransaction::NotOpen.into()));
    assert_eq!(log.write(&client, 1, 0), Ok(Outcome::Repeated { first_offset: 0, count: 1 }));
}

#[test]
fn a_new_producer_aborts_the_transaction_and_fences_the_old_one_but_a_delayed_init_does_not() {
    let mut log = Log::new();
    let seen_index = log.checkpoint.next_index() - 1;
    let zombie = log.open("a", &[1]);
    let late = log.change("a", TransactionChange::Init { named: None, new_id: 5, timeout_ms: 9, seen_index });
    assert!(matches!(late, Err(Refusal::Transaction(BadTransaction::LateInit { .. }))));

    log.init("a");
    assert!(log.is_aborted(&zombie, 1, 0));
    let fenced = BadTransaction::Fenced { epoch: 0, current: 1 };
    assert_eq!(log.write(&zombie, 1, 1), refused(fenced));
    assert_eq!(log.end(&zombie, TransactionEnding::Commit).err(), Some(fenced.into()));
    assert_eq!(log.init_as("a", Some(zombie.producer)).err(), Some(fenced.into()));
}

#[test]
fn a_producer_that_has_timed_out_can_only_continue_with_the_next_epoch() {
    let mut log = Log::new();
    let slow = log.open("a", &[1]);
    log.expire("a");
    assert!(log.is_aborted(&slow, 1, 0) && log.begin(&slow).is_err());

    let next = log.init_as("a", Some(slow.producer)).unwrap();
    assert_eq!(next.producer, ProducerEpoch { epoch: 1, ..slow.producer });
    log.begin(&next).unwrap();
    assert_eq!(log.write(&next, 1, 0), Ok(Outcome::Appended { first_offset: 1, count: 1 }));

    // Neither a retry of this request nor a late timeout aborts the new transaction.
    log.init_as("a", Some(slow.producer)).unwrap();
    assert!(log.change("a", TransactionChange::Expire { index: 2 }).is_err());
    log.end(&next, TransactionEnding::Commit).unwrap();
}

#[test]
fn an_id_that_has_used_all_epochs_gets_a_new_producer_id() {
    let mut log = Log::new();
    log.init("a");
    let transactions = Arc::make_mut(&mut log.checkpoint.state.transactions);
    Arc::make_mut(&mut transactions.by_name["a"]).producer.epoch = 32_765;
    let last = log.open("a", &[1]);
    log.expire("a");

    let next = log.init_as("a", Some(last.producer)).unwrap();
    assert!(next.producer.id != last.producer.id && next.producer.epoch == 0);
    assert_eq!(log.init_as("a", Some(last.producer)).unwrap().producer, next.producer);
    assert_eq!(log.write(&last, 1, 1), refused(BadTransaction::UnknownProducer));
}

#[test]
fn a_batch_needs_an_open_transaction_of_a_known_producer_and_a_created_topic() {
    let mut log = Log::new();
    let client = log.init("a");
    assert_eq!(log.write(&client, 1, 0), refused(BadTransaction::NotOpen));

    log.begin(&client).unwrap();
    let sequence = ProducerSequence { id: client.producer.id, epoch: 0, sequence: 0 };
    let plain = Batch::from_iter(["x"]).with_producer(Some(sequence));
    assert_eq!(log.append(1, plain.clone()), refused(BadTransaction::PlainBatch));
    let of_nobody = plain.in_transaction(ProducerSequence { id: 1, ..sequence });
    assert_eq!(log.append(1, of_nobody), refused(BadTransaction::UnknownProducer));
    assert_eq!(log.write(&client, 0, 0), refused(BadTransaction::DefaultTopic));
}

#[test]
fn offsets_need_the_current_generation_unless_they_name_none() {
    let mut log = Log::new();
    let members = vec![GroupMember { id: "m".into(), ..GroupMember::default() }];
    log.change_group(GroupChange::BeginGeneration(Generation { number: 1, members, ..Generation::default() })).unwrap();
    let member = |generation| Some(Committer::Member { generation, id: "m".into(), instance_id: None });

    let client = log.open("a", &[]);
    assert_eq!(
        log.send_offset(&client, member(0), 1).err(),
        Some(BadGroup::Generation { given: 0, current: 1 }.into())
    );
    let client = log.send_offset(&client, member(1), 2).unwrap();
    log.send_offset(&client, None, 3).unwrap();
}

#[test]
fn the_offset_that_was_sent_last_wins_and_a_pending_one_keeps_its_group() {
    let mut log = Log::new();
    let [first, second, third] = [("a", 1), ("b", 2), ("c", 3)].map(|(name, offset)| {
        let client = log.open(name, &[]);
        log.send_offset(&client, None, offset).unwrap()
    });
    assert_eq!(log.change_group(GroupChange::Delete), Err(BadGroup::PendingOffsets.into()));
    log.run(Command::ExpireGroups { idle_ms: 0, without_offsets_ms: 0 }).unwrap();

    log.end(&second, TransactionEnding::Commit).unwrap();
    log.end(&first, TransactionEnding::Commit).unwrap();
    assert_eq!((log.committed_offset(), log.is_pending()), (Some(2), true));

    let offsets = [(1, Some(GroupOffset { offset: 4, ..GroupOffset::default() }))].into();
    log.change_group(GroupChange::CommitOffsets { by: Committer::NonMember, offsets }).unwrap();
    log.end(&third, TransactionEnding::Commit).unwrap();
    assert_eq!(log.committed_offset(), Some(4));
}

#[test]
fn a_trim_stops_at_an_open_transaction_and_drops_the_aborted_ones_before_it() {
    let mut log = Log::new();
    let aborted = log.open("a", &[1]);
    log.end(&aborted, TransactionEnding::Abort).unwrap();
    log.open("b", &[1]);

    assert_eq!(log.run(Command::Trim(vec![(1, 2)])), Ok(Outcome::Trimmed(vec![Some(1)])));
    assert_eq!(log.checkpoint.state.topics.range_count(), 1);
}

#[test]
fn a_deleted_topic_drops_out_of_its_transactions() {
    let mut log = Log::new();
    let client = log.open("a", &[1, 2]);
    let client = log.send_offset(&client, None, 7).unwrap();
    log.run(Command::DeleteTopic { topic: 1 }).unwrap();
    assert_eq!((log.checkpoint.state.topics.range_count(), log.is_pending()), (0, false));

    log.end(&client, TransactionEnding::Commit).unwrap();
    assert_eq!(log.committed_offset(), None);
}

#[test]
fn a_reset_aborts_all_transactions_so_that_no_client_commits_half_of_one() {
    let mut log = Log::new();
    let client = log.open("a", &[1]);
    let client = log.send_offset(&client, None, 7).unwrap();
    let reset = log.checkpoint.reset_transactions_entry().unwrap();
    log.checkpoint.apply(&reset).unwrap();

    assert!(log.is_aborted(&client, 1, 0) && !log.is_pending());
    assert_eq!(log.end(&client, TransactionEnding::Commit).err(), Some(BadTransaction::UnknownProducer.into()));
    assert_eq!(log.checkpoint.reset_transactions_entry(), None);
}

#[test]
fn at_the_limits_a_transaction_can_still_end() {
    let mut log = Log::new();
    log.limits.ranges = 3;
    let client = log.open("a", &[1, 2]);
    assert_eq!(log.write(&client, 3, 0), refused(BadTransaction::RangeLimit { max: 2 }));
    let client = log.send_offset(&client, None, 7).unwrap();

    log.limits = StateLimits { transaction_bytes: 0, group_bytes: 0, ranges: 0, ..log.limits };
    assert!(matches!(log.init_as("b", None), Err(Refusal::Transaction(BadTransaction::IdLimit { .. }))));
    log.write(&client, 1, 1).unwrap();
    log.end(&client, TransactionEnding::Commit).unwrap();
}

#[test]
fn the_largest_family_of_ids_is_forgotten_first_and_an_id_in_use_never() {
    let mut log = Log::new();
    log.init("idle-task");
    log.open("job-0", &[]);
    for name in ["worker-1", "worker-2", "worker-3"] {
        let mut client = log.init(name);
        for _ in 0..2 {
            log.begin(&client).unwrap();
            client = log.end(&client, TransactionEnding::Commit).unwrap();
        }
    }
    let [.., revived, _] = ["job-1", "job-2", "job-3", "job-4"].map(|name| log.init(name));

    // The ids `job-N` take 825 bytes and the others 673, so that three of the former must go.
    let producer_ids = log.checkpoint.state.transactional_id_evictions(1750);
    let seen_index = log.checkpoint.next_index() - 1;
    log.end(&revived, TransactionEnding::Abort).unwrap();
    log.run(Command::ForgetTransactionalIds { producer_ids, seen_index }).unwrap();
    assert_eq!(log.names(), ["idle-task", "job-0", "job-3", "job-4", "worker-1", "worker-2", "worker-3"]);
}

#[test]
fn an_id_expires_after_seven_idle_days_unless_its_transaction_is_open() {
    let mut log = Log::new();
    let idle = log.init("idle");
    log.open("open", &[]);
    log.run(Command::CountTime { term: 1, ms: 7 * 24 * 3_600_000 }).unwrap();
    assert_eq!(log.limits.idle_transactional_ids(&log.checkpoint.state), [0; 0]);

    log.run(Command::CountTime { term: 1, ms: 1 }).unwrap();
    assert_eq!(log.limits.idle_transactional_ids(&log.checkpoint.state), [idle.producer.id]);
}
