//! Draws cases as a swarm: each case has its own subset of the kinds of steps, with its own weights and sizes. If all
//! cases had all kinds, trims and deletions would keep every partition short.

use super::dice::Dice;
use super::records::BatchShape;
use super::steps::*;
use crate::common::tiny;
use seedlog_log::Config;
use seedlog_records::Compression;
use seedlog_state::Command;
use seedlog_state::access::{AccessChange, Binding, Credential, Mechanism, Operation, Principal, ResourceType, Secret};
use seedlog_state::settings::{ConfigChange, ConfigKey};
use seedlog_state::transactions::TransactionEnding;

struct StepKind {
    weight: usize,
    draw: fn(&mut Swarm) -> Action,
}

const fn kind(weight: usize, draw: fn(&mut Swarm) -> Action) -> StepKind {
    StepKind { weight, draw }
}

const KINDS: &[StepKind] = &[
    kind(10, Swarm::plain_append),
    kind(10, Swarm::idempotent_append),
    kind(20, Swarm::transaction),
    kind(12, Swarm::group),
    kind(2, Swarm::create_or_delete_topic),
    kind(3, Swarm::configure_topic),
    kind(4, Swarm::fence_or_mirror),
    kind(2, Swarm::trim),
    kind(5, Swarm::count_time),
    kind(3, Swarm::housekeeping),
    kind(2, Swarm::access),
    kind(8, Swarm::compact),
    kind(4, Swarm::relocate),
    kind(2, Swarm::restart),
    kind(1, Swarm::install),
    kind(2, |it| Action::Clean(Cleaning::ApplyRetention { is_delayed: it.dice.percent(20) })),
    kind(4, |it| Action::Repeat { entries_back: it.dice.pick(&[0, 1, 2, 3, 4, 5, 6, 9, 14]) }),
    kind(2, |it| Action::Search { target: it.target(), seed: it.dice.below(1000) }),
    kind(2, |it| Action::Truncate { entries: it.dice.below(12) }),
    kind(3, |it| Action::Purge { removes_files: it.dice.percent(70) }),
    kind(2, |it| it.dice.pick(&[Action::Elect, Action::Seal, Action::FinishDeferredWork])),
];

/// What the steps of one case have in common.
struct Swarm {
    dice: Dice,
    partitions: u64,
    clients: u64,
    distinct_keys: u64,
    large_value_bytes: u64,
    codec: Compression,
    mistake_percent: u64,
    queued_percent: u64,
    crash_percent: u64,
}

pub fn draw_case(seed: u64) -> Case {
    let mut dice = Dice(seed);
    let mut kinds = vec![&KINDS[0]; 3];
    for kind in KINDS {
        kinds.extend(std::iter::repeat_n(kind, kind.weight * dice.pick(&[0, 0, 1, 1, 3])));
    }
    let config = draw_config(&mut dice);

    // A block of an offset table has 64 rows.
    let partitions = if dice.percent(4) { dice.pick(&[63, 64, 130]) } else { dice.pick(&[1, 1, 2, 3]) };
    let mut swarm = Swarm {
        partitions: u64::from(partitions) + dice.pick(&[0, 0, 1, 3]),
        clients: dice.pick(&[1, 2, 3]),
        distinct_keys: dice.pick(&[2, 6, 6, 200]),
        // Reads and writes change their method at 4 KiB, 32 KiB, 64 KiB and 1 MiB.
        large_value_bytes: if dice.percent(3) { 1_500_000 } else { dice.pick(&[40, 300, 300, 6000, 6000, 70_000]) },
        codec: dice.pick(&Compression::ALL),
        mistake_percent: dice.pick(&[0, 5, 15]),
        queued_percent: dice.pick(&[0, 40, 80]),
        crash_percent: dice.pick(&[0, 0, 3, 15]),
        dice,
    };

    let policy = swarm.dice.pick(&["delete", "compact", "compact,delete", "compact,delete"]);
    let action = swarm.propose(Proposal::CreateTopic { name: "a", partitions, policy }, &[]);
    let mut steps = vec![Step { action, progress: Progress::Committed { except_last: 0 }, crash: None }];
    let is_expensive = partitions > 3 || swarm.large_value_bytes > 1 << 20;
    let step_count = if is_expensive { 30 } else { swarm.dice.pick(&[30, 60, 120]) };
    for _ in 0..step_count {
        let kind = swarm.dice.pick(&kinds);
        steps.push(swarm.step(kind));
    }
    Case { config, steps }
}

fn draw_config(dice: &mut Dice) -> Config {
    Config {
        segment_bytes_max: dice.pick(&[600, 2000, 20_000, 4 << 20]) + dice.below(1000),
        index_rows_max: dice.pick(&[2, 5, 8, 12, 30, 300]),
        prewrite_bytes: dice.pick(&[0, 64, 999]),
        start_check_bytes_max: dice.pick(&[0, 3000, u64::MAX]),
        grown_segment_bytes_max: dice.pick(&[0, 0, 4000]),
        deferred_checkpoint_bytes_min: dice.pick(&[0, 400, u64::MAX]),
        open_segments_max: dice.pick(&[1, 2, 100, 100]),
        ..tiny()
    }
}

impl Swarm {
    fn step(&mut self, kind: &StepKind) -> Step {
        let action = (kind.draw)(self);
        let progress = match self.dice.below(5) {
            _ if self.dice.percent(self.queued_percent) => Progress::Queued,
            0 | 1 => Progress::Written,
            2 | 3 => Progress::Synced,
            _ => Progress::Committed { except_last: self.dice.pick(&[0, 0, 2, 5]) },
        };
        let is_rare = matches!(
            action,
            Action::Truncate { .. } | Action::Purge { .. } | Action::Install { .. } | Action::Restart { .. }
        );
        let crashes = self.dice.percent(self.crash_percent * if is_rare { 4 } else { 1 });
        let operations_max = self.dice.pick(&[3, 15, 40]);
        let crash = crashes.then(|| Crash { after_operations: self.dice.below(operations_max), outage: self.outage() });
        Step { action, progress, crash }
    }

    fn propose(&mut self, proposal: Proposal, fields: &[Field]) -> Action {
        let mut mistakes = Vec::new();
        for &field in fields {
            if self.dice.percent(self.mistake_percent) {
                mistakes.push(Mistake { field, by: self.dice.pick(&[-3, -1, -1, 1, 1]) });
            }
        }
        Action::Propose { proposal, mistakes }
    }

    fn target(&mut self) -> Target {
        if self.dice.percent(2) { Target::Deleted } else { Target::Nth(self.dice.below(self.partitions)) }
    }

    fn append(&mut self, by: Sender, fields: &[Field]) -> Action {
        let is_large = self.dice.percent(25);
        let has_rare_count = !is_large && self.dice.percent(4);
        let batch = BatchShape {
            records: if has_rare_count { self.dice.pick(&[0, 20, 70]) } else { self.dice.pick(&[1, 1, 2, 3]) },
            distinct_keys: self.distinct_keys,
            value_bytes_max: if is_large { self.large_value_bytes } else { 60 },
            codec: if !is_large && self.dice.percent(25) { self.codec } else { Compression::None },
            seed: self.dice.below(10_000),
        };
        let proposal = Proposal::Append { target: self.target(), by, is_conditional: self.dice.percent(30), batch };
        self.propose(proposal, fields)
    }

    fn plain_append(&mut self) -> Action {
        // Two of the large gaps exceed the offsets that one frame can cover.
        let gap = if self.dice.percent(15) { self.dice.pick(&[1, 3, 3 << 30]) } else { 0 };
        self.append(Sender::Plain { gap }, &[Field::Offset, Field::Token, Field::Claim])
    }

    fn idempotent_append(&mut self) -> Action {
        let by = Sender::Idempotent { id: self.dice.below(self.clients), any_start: self.dice.percent(50) };
        self.append(by, &[Field::Epoch, Field::Sequence, Field::Preparation, Field::Offset, Field::Token])
    }

    fn transaction(&mut self) -> Action {
        let id = self.dice.below(self.clients);
        let verb = match self.dice.below(24) {
            0 | 1 => TransactionVerb::Init { names_producer: self.dice.percent(60) },
            2 => TransactionVerb::Begin,
            3 => TransactionVerb::Expire,
            4..7 => TransactionVerb::Offsets { group: self.group_number(), commit: self.offset_commit() },
            7..10 => TransactionVerb::End(TransactionEnding::Commit),
            10..13 => TransactionVerb::End(TransactionEnding::Abort),
            _ => {
                let by = Sender::Transactional { id, any_start: self.dice.percent(50) };
                return self.append(by, &[Field::Epoch, Field::Sequence, Field::Preparation, Field::TransactionalFlag]);
            }
        };
        let fields = [Field::ProducerId, Field::Epoch, Field::Version, Field::Preparation, Field::Generation];
        self.propose(Proposal::Transaction { id, verb }, &fields)
    }

    fn group_number(&mut self) -> u64 {
        self.dice.pick(&[0, 0, 0, 1])
    }

    fn offset_commit(&mut self) -> OffsetCommit {
        OffsetCommit {
            by: self.dice.pick(&[Role::Member, Role::AdvancingMember, Role::NonMember, Role::Admin, Role::Mirror]),
            targets: [self.target(), self.target()],
            offset: self.dice.pick(&[None, Some(-1), Some(0), Some(5), Some(6), Some(1 << 40)]),
            metadata_bytes: if self.dice.percent(6) { self.dice.pick(&[4096, 4097]) } else { self.dice.pick(&[0, 9]) },
        }
    }

    fn group(&mut self) -> Action {
        let verb = match self.dice.below(16) {
            0..3 => GroupVerb::Rebalance { members: self.dice.below(3), expected_bytes: self.dice.pick(&[0, 0, 400]) },
            3..5 => GroupVerb::Assign,
            5 => GroupVerb::ReplaceMember { nth: self.dice.pick(&[0, 1]) },
            6 => GroupVerb::RemoveMember { nth: self.dice.pick(&[0, 1]) },
            7 => GroupVerb::Delete,
            _ => GroupVerb::Commit(self.offset_commit()),
        };
        let proposal = Proposal::Group { group: self.group_number(), verb };
        self.propose(proposal, &[Field::Generation, Field::Member, Field::Preparation, Field::Claim, Field::Token])
    }

    fn create_or_delete_topic(&mut self) -> Action {
        let proposal = if self.dice.percent(30) {
            Proposal::DeleteTopic { target: self.target() }
        } else {
            Proposal::CreateTopic {
                name: self.dice.pick(&["a", "a", "a", "b", "b", "z", "not valid", "__consumer_offsets"]),
                partitions: self.dice.pick(&[0, 1, 1, 1, 1, 2, 2, 10_001]),
                policy: self.dice.pick(&["delete", "compact"]),
            }
        };
        self.propose(proposal, &[])
    }

    fn configure_topic(&mut self) -> Action {
        let dice = &mut self.dice;
        let key = dice.pick(&[
            ConfigKey::CleanupPolicy,
            ConfigKey::RetentionMs,
            ConfigKey::RetentionBytes,
            ConfigKey::MaxMessageBytes,
            ConfigKey::DeleteRetentionMs,
            ConfigKey::MinCompactionLagMs,
            ConfigKey::MaxCompactionLagMs,
        ]);
        let change = match key {
            _ if dice.percent(15) => ConfigChange::Reset,
            ConfigKey::CleanupPolicy => {
                let change = dice.pick(&[ConfigChange::Set, ConfigChange::Append, ConfigChange::Subtract]);
                change(dice.pick(&["compact", "delete"]).into())
            }
            ConfigKey::RetentionBytes => ConfigChange::Set(dice.pick(&["-1", "0", "400", "3000"]).into()),
            // A batch with one tombstone has 69 bytes.
            ConfigKey::MaxMessageBytes => ConfigChange::Set(dice.pick(&["69", "200", "5000"]).into()),
            _ => ConfigChange::Set(dice.pick(&["0", "1", "3"]).into()),
        };
        let edit = match dice.below(5) {
            0 => TopicEdit::AddPartitions(dice.pick(&[-1, 0, 1, 2])),
            _ => TopicEdit::Config { key, change },
        };
        let target = self.target();
        self.propose(Proposal::SetTopic { target, edit }, &[])
    }

    fn fence_or_mirror(&mut self) -> Action {
        let target = self.target();
        let dice = &mut self.dice;
        let set = |edit| Proposal::SetTopic { target, edit };
        let required = dice.pick(&[None, Some(false), Some(true)]);
        let proposal = match dice.below(3) {
            0 => set(TopicEdit::Fence { raised_by: dice.pick(&[-1, 0, 1, 2]), required }),
            1 => set(TopicEdit::Mirror { source_bytes: dice.pick(&[0, 0, 3, 3, 64, 65]) }),
            _ => Proposal::ContinueAt { target, skipped: dice.pick(&[-1, 0, 0, 1, 50, 1 << 62]) },
        };
        self.propose(proposal, &[Field::Offset, Field::Token, Field::Claim])
    }

    fn trim(&mut self) -> Action {
        let target = self.dice.percent(60).then(|| self.target());
        let percent = self.dice.pick(&[0, 10, 20, 30, 50, 80, 100, 120]);
        self.propose(Proposal::Trim { target, percent }, &[Field::Offset])
    }

    fn count_time(&mut self) -> Action {
        let ms = self.dice.pick(&[0, 1, 1, 1, 2, 3, 40]);
        self.propose(Proposal::CountTime { ms }, &[Field::Version])
    }

    fn housekeeping(&mut self) -> Action {
        let dice = &mut self.dice;
        let verbatim = |command| Proposal::Verbatim(Box::new(command));
        let proposal = match dice.below(13) {
            0..2 => Proposal::ForgetProducers { idle_ms: dice.below(3) },
            2..5 => Proposal::ForgetTransactionalIds { unseen_entries: dice.below(4) },
            5..8 => verbatim(Command::ExpireGroups { idle_ms: dice.below(5), without_offsets_ms: dice.below(3) }),
            8 => verbatim(Command::ResetTransactions),
            9 => verbatim(Command::NewRun { run_id: dice.below(u64::MAX) }),
            10 => verbatim(Command::RegisterProducer { id: dice.below(3) }),
            11 => Proposal::RaiseLevel,
            _ => Proposal::Membership,
        };
        self.propose(proposal, &[Field::Version])
    }

    fn access(&mut self) -> Action {
        let changes = (0..=self.dice.below(3)).map(|_| self.access_change()).collect();
        self.propose(Proposal::Access(changes), &[Field::Version])
    }

    fn access_change(&mut self) -> AccessChange {
        let dice = &mut self.dice;
        let user = dice.pick(&["ann", "bob"]).to_owned();
        let mechanism = dice.pick(&Mechanism::ALL);
        let binding = Binding {
            principal: dice.pick(&[Principal::Everyone, Principal::User("ann".into())]),
            resource_type: dice.pick(&[ResourceType::Topic, ResourceType::Group]),
            is_prefix: dice.percent(50),
            name: dice.pick(&["*", "a", "ab"]).into(),
            operation: Operation::Read,
        };
        let credential = Credential {
            mechanism,
            iterations: dice.pick(&[4096, 8192]),
            salt: vec![dice.below(256) as u8],
            stored_key: Secret(vec![1]),
            server_key: Secret(vec![2]),
            is_paired: dice.percent(50),
        };
        match dice.below(4) {
            0 => AccessChange::SetCredential { user, credential },
            1 => AccessChange::DeleteCredential { user, mechanism },
            2 => AccessChange::AddBinding(binding),
            _ => AccessChange::RemoveBinding(binding),
        }
    }

    fn entry_bytes_max(&mut self) -> usize {
        self.dice.pick(&[1, 400, 800, 1200, 5000, 4 << 20])
    }

    fn compact(&mut self) -> Action {
        let limits = PassLimits { keys_max: self.dice.pick(&[1, 5, 1000]), entry_bytes_max: self.entry_bytes_max() };
        let leader = self.dice.pick(&[0, 0, 1]);
        let steps = self.dice.pick(&[1, 2, 3, 20]);
        Action::Clean(match self.dice.below(10) {
            0 => Cleaning::DeliverDelayed,
            1 | 2 => Cleaning::DrainOldestSegment { limits },
            3 | 4 => Cleaning::RemoveAborted { leader, steps, limits },
            _ => Cleaning::Compact { leader, target: self.target(), steps, limits, is_delayed: self.dice.percent(15) },
        })
    }

    fn relocate(&mut self) -> Action {
        let bytes_max = self.entry_bytes_max();
        let from_percent = self.dice.pick(&[0, 0, 20, 60]);
        let is_delayed = self.dice.percent(50);
        Action::Clean(match self.dice.below(5) {
            0 => Cleaning::DeliverDelayed,
            1 | 2 => Cleaning::RelocateOldestSegment { bytes_max, merges_extents: self.dice.percent(30) },
            _ => Cleaning::Relocate { target: self.target(), from_percent, bytes_max, is_delayed },
        })
    }

    fn outage(&mut self) -> Outage {
        if self.dice.percent(40) { Outage::Kill } else { Outage::PowerLoss { seed: self.dice.below(10_000) } }
    }

    fn restart(&mut self) -> Action {
        let outages = if self.dice.percent(40) { vec![Outage::Kill, self.outage()] } else { vec![self.outage()] };
        Action::Restart { fails_sync: self.dice.percent(30), outages }
    }

    fn install(&mut self) -> Action {
        match self.dice.below(3) {
            0 => Action::ReplaceDisk { piece_bytes: self.dice.pick(&[7, 100, 1 << 20]) },
            _ => Action::Install { lost_entries: self.dice.pick(&[0, 1, 8]), new_entries: self.dice.below(3) },
        }
    }
}
