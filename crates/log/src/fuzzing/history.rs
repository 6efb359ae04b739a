//! Builds a short log that uses every command and fills every section of the checkpoint. `samples.rs` turns it into the
//! fuzzer's seed inputs.

use super::object::OBJECT;
use bytes::Bytes;
use seedlog_records::{Batch, ProducerSequence};
use seedlog_state::access::{
    AccessChange, AccessUpdate, Binding, Credential, Mechanism, Operation, Principal, ResourceType, Secret,
};
use seedlog_state::checkpoint::Checkpoint;
use seedlog_state::cleaner::{CompactionSummary, ErasureChange, PassEnd, Relocation};
use seedlog_state::entry::{Append, Conditions, Entry, EntryId, EntryKind};
use seedlog_state::groups::queue::{Mark, QueueChange, QueueKey, QueueMember, SettingsChange, Verdict};
use seedlog_state::groups::{
    Committer, Generation, GroupChange, GroupMember, GroupOffset, MemberRow, MemberUpdate, TransactionOffsets,
};
use seedlog_state::owners::PrincipalId;
use seedlog_state::quotas::{EntityName, QuotaChange, QuotaEntity, QuotaKind};
use seedlog_state::settings::{ConfigKey, Retention, TopicChange};
use seedlog_state::tier::{Eviction, FolderLocation, Link, ObjectInfo, TierChange, Upload};
use seedlog_state::topics::{PartitionId, TopicPartition};
use seedlog_state::transactions::{ProducerEpoch, TransactionChange, TransactionEnding, TransactionProgress};
use seedlog_state::{Command, FeatureLevel, Outcome};

/// The id of the compacted topic, and of its only partition.
const COMPACTED: PartitionId = 3;

#[derive(Default)]
pub struct History {
    pub steps: Vec<HistoryStep>,
    pub end: Checkpoint,
}

pub struct HistoryStep {
    pub before: Checkpoint,
    pub entry: Entry,
}

impl History {
    pub fn of_all_commands() -> History {
        let mut history = History::default();
        history.apply(EntryKind::Membership, "members".into());
        history.lead();
        history.queue();
        history.tier();
        history.mirror();
        history.compact();
        history.rebalance();
        history.grant();
        history.transact();
        history.clean_up();
        history
    }

    /// Appends an entry. Panics if it is refused, because it would then not lead the fuzzer past the checks.
    fn apply(&mut self, kind: EntryKind, payload: Bytes) -> Outcome {
        let before = self.end.clone();
        let id = EntryId { term: 1, index: before.next_index() };
        let entry = Entry { id, kind, time_ms: 9, payload: payload.into() };
        let outcome = self.end.apply(&entry).expect("written just now");
        assert!(!matches!(outcome, Outcome::Refused(_)), "entry {id}: {outcome:?}");
        self.steps.push(HistoryStep { before, entry });
        outcome
    }

    fn run(&mut self, command: Command) -> Outcome {
        self.apply(EntryKind::Command, command.encode())
    }

    fn append(&mut self, partition: PartitionId, batch: Batch) {
        let conditions = Conditions { any_start: true, ..Conditions::default() };
        self.apply(EntryKind::Records, Append { partition, conditions, gap: 0, batch }.encode());
    }

    fn lead(&mut self) {
        self.run(Command::NewRun { run_id: 5 });
        self.run(Command::RaiseLevel { term: 1, level: FeatureLevel::SUPPORTED });
        #[cfg(feature = "next_version")]
        self.run(Command::Next);
        let entity = QuotaEntity { user: Some(EntityName::Named("ann".into())), client_id: Some(EntityName::Default) };
        self.run(Command::SetQuotas(vec![QuotaChange { entity, kind: QuotaKind::Producer, bytes_per_s: Some(9) }]));
        let register = Command::RegisterProducer { id: 77 }.encode_with_principal(Some(PrincipalId::of("user:ann")));
        self.apply(EntryKind::Command, register);
        self.append(0, Batch::from_iter(["one"]));
        self.run(Command::CountTime { term: 1, ms: 60_000 });
        self.run(Command::SetTopicDefaults([(ConfigKey::MaxMessageBytes, Some("999".into()))].into()));
        self.run(Command::Erasure(ErasureChange::SetDelay(Some(1000))));
        self.run(Command::Erasure(ErasureChange::Request));
        let change = TopicChange::default().with(ConfigKey::TimestampType, "LogAppendTime");
        self.run(Command::SetTopic { topic: 0, change });
    }

    fn tier(&mut self) {
        self.run(Command::Tier(TierChange::Begin(FolderLocation { url: "s3://a".into(), id: [1; 16] })));
        self.run(Command::SetTopic { topic: 0, change: TopicChange::default().with(ConfigKey::RemoteStorage, "true") });
        let object =
            Link { last: ObjectInfo { first_offset: 0, end_offset: 1, ..OBJECT }, level: 0, timestamp_ms_max: 9 };
        let revision = self.end.state.topics.partition(0).unwrap().compaction.revision;
        let add = TierChange::Add(vec![Upload { partition: 0, previous: None, revision, objects: object }]);
        let changes = [
            add.clone(),
            TierChange::Rewind { partition: 0, newest: object.last },
            add,
            TierChange::Evict(vec![Eviction { partition: 0, objects: vec![object] }]),
            TierChange::GiveUp(vec![(0, 1)]),
            TierChange::Mark(1),
            TierChange::Claim { url: "s3://b".into(), marks: vec![2] },
            TierChange::ForgetMarksBefore(2),
        ];
        for change in changes {
            self.run(Command::Tier(change));
        }
    }

    fn queue(&mut self) {
        let values = [(QueueKey::OffsetReset, Some("earliest".into()))].into();
        let member = QueueMember { topics: ["default".into()].into(), ..QueueMember::default() };
        self.change_queue(QueueChange::Configure(SettingsChange { values, by: None }));
        self.change_queue(QueueChange::Join { member_id: "m".into(), member, starts: [].into() });
        let version = self.end.state.groups.queue("q").unwrap().1.version;
        let mark = Mark { offsets: 0..9, verdict: Verdict::Failed { deliveries: 1 } };
        self.change_queue(QueueChange::Settle { version, marks: [(0, vec![mark])].into() });
    }

    fn change_queue(&mut self, change: QueueChange) {
        self.run(Command::Queue { name: "q".into(), change });
    }

    fn mirror(&mut self) {
        let settings = TopicChange { partitions: Some(2), ..TopicChange::default() };
        self.run(Command::CreateTopic { name: "t".into(), settings });
        let change = TopicChange { mirror_of: Some("m".into()), ..TopicChange::default() };
        self.run(Command::SetTopic { topic: 1, change });
        self.run(Command::ContinueAt {
            partition: 2,
            offset: 1,
            expected_offset: None,
            fencing_token: None,
            mirror_claim: 1,
            source_clean_end: Some(1),
        });

        let conditions = Conditions {
            expected_offset: Some(1),
            fencing_token: Some(7),
            mirror_claim: Some(1),
            any_start: true,
            principal: None,
        };
        let batch = Batch::from_iter(["", "one", "two"]).filter(0, |record| record.offset_delta != 1).unwrap();
        self.apply(EntryKind::Records, Append { partition: 2, conditions, gap: 2, batch }.encode());
    }

    fn compact(&mut self) {
        let settings = TopicChange::default().with(ConfigKey::CleanupPolicy, "compact,delete");
        self.run(Command::CreateTopic { name: "c".into(), settings });
        self.run(Command::RegisterProducer { id: 1 });
        let producer = ProducerSequence { id: 1, epoch: 0, sequence: 0 };
        self.append(COMPACTED, Batch::from_iter(["old", "new"]).with_producer(Some(producer)));

        // The state machine does not read the frames.
        let frames = [0; 8];
        let bytes = frames.len() as u64;
        let partition = self.end.state.topics.partition(COMPACTED).unwrap();
        let removed_bytes = (partition.appended_bytes - bytes).cast_signed();
        let pass_end = PassEnd { clean_end: 2, has_expired_tombstones: false, has_kept_tombstones: true };
        let command = Command::Relocate(Relocation {
            partition: COMPACTED,
            to: 2,
            bytes,
            rows: vec![(0, 0)],
            revision: partition.compaction.revision,
            compacted: Some(CompactionSummary {
                removed_bytes,
                pass_end: Some(pass_end),
                ..CompactionSummary::default()
            }),
            ..Relocation::default()
        });
        self.apply(EntryKind::Command, [&command.encode()[..], &frames].concat().into());
    }

    fn rebalance(&mut self) {
        let member = |id: &str| GroupMember { id: id.into(), instance_id: Some("i".into()), ..GroupMember::default() };
        let generation = Generation { number: 1, leader: "a".into(), members: vec![member("a")], ..Default::default() };
        let by = Committer::Member { generation: 1, id: "a".into(), instance_id: Some("i".into()) };
        let changes = [
            GroupChange::BeginGeneration(generation),
            GroupChange::Assign { generation: 1, assignments: vec![vec![1]] },
            GroupChange::CommitOffsets { by, offsets: [(COMPACTED, Some(GroupOffset::default()))].into() },
            GroupChange::ReplaceMember { generation: 1, old_id: "a".into(), member: member("b") },
            GroupChange::RemoveMembers { generation: 1, ids: vec!["b".into()] },
        ];
        for change in changes {
            self.run(Command::Group { name: "g".into(), change });
        }

        let partition = TopicPartition { topic: COMPACTED, number: 0 };
        let row = MemberRow {
            epoch: 1,
            target: [partition].into(),
            assigned: [(partition, 1)].into(),
            ..MemberRow::default()
        };
        let update = MemberUpdate { rows: [("a".into(), Some(row))].into(), ..MemberUpdate::default() };
        self.run(Command::Group { name: "n".into(), change: GroupChange::UpdateMembers(update) });
    }

    fn grant(&mut self) {
        let mechanism = Mechanism::Sha256;
        let credential = Credential {
            mechanism,
            iterations: 4096,
            salt: vec![1],
            stored_key: Secret(vec![2]),
            server_key: Secret(vec![3]),
            is_paired: false,
        };
        let binding = Binding {
            principal: Principal::User("billing".into()),
            resource_type: ResourceType::Topic,
            is_prefix: true,
            name: "t".into(),
            operation: Operation::Read,
        };
        let changes = [
            AccessChange::SetCredential { user: "billing".into(), credential },
            AccessChange::AddBinding(binding.clone()),
            AccessChange::RemoveBinding(binding),
            AccessChange::DeleteCredential { user: "billing".into(), mechanism },
        ];
        for change in changes {
            let revision = self.end.state.access.revision();
            self.run(Command::Access(AccessUpdate { revision, random: Secret(vec![4]), changes: vec![change] }));
        }
    }

    /// Leaves a committed, an aborted, an expired and an open transaction.
    fn transact(&mut self) {
        for ending in [TransactionEnding::Commit, TransactionEnding::Abort] {
            let TransactionProgress { producer, turns, .. } = self.open_transaction("x");
            self.change_transaction("x", TransactionChange::End { producer, turn: turns.end, ending });
        }

        self.open_transaction("x");
        let index = self.end.state.transactions.get("x").unwrap().open().unwrap().index;
        let TransactionProgress { producer, .. } = self.change_transaction("x", TransactionChange::Expire { index });
        let seen_index = self.end.next_index();
        self.run(Command::ForgetTransactionalIds { producer_ids: vec![producer.id], seen_index });
        self.open_transaction("y");
    }

    fn open_transaction(&mut self, name: &str) -> TransactionProgress {
        let seen_index = self.end.next_index();
        let init = TransactionChange::Init { named: None, new_id: seen_index, timeout_ms: 9, seen_index };
        let producer = self.change_transaction(name, init).producer;
        let turns = self.change_transaction(name, TransactionChange::Begin { producer }).turns;

        let ProducerEpoch { id, epoch } = producer;
        self.append(COMPACTED, Batch::from_iter(["x"]).in_transaction(ProducerSequence { id, epoch, sequence: 0 }));
        let offsets = [(COMPACTED, GroupOffset::default())].into();
        let offsets = TransactionOffsets { group: "h".into(), by: None, offsets };
        self.change_transaction(name, TransactionChange::Offsets { producer, turn: turns.offsets, offsets })
    }

    fn change_transaction(&mut self, name: &str, change: TransactionChange) -> TransactionProgress {
        let outcome = self.run(Command::Transaction { name: name.into(), change });
        let Outcome::Transaction(progress) = outcome else { panic!("{outcome:?}") };
        progress
    }

    fn clean_up(&mut self) {
        self.run(Command::ApplyRetention(vec![(COMPACTED, 1, Retention::default())]));
        self.run(Command::Trim(vec![(COMPACTED, 4)]));
        self.run(Command::ResetTransactions);
        self.run(Command::ForgetProducers { before_ms: 1 });
        self.run(Command::Group { name: "h".into(), change: GroupChange::Delete });
        self.run(Command::ExpireGroups { idle_ms: 1, without_offsets_ms: 1 });
        self.run(Command::DeleteTopic { topic: COMPACTED });
    }
}
