//! Turns a proposal into the request that a client would send in the model's current state, with the step's mistakes.

use super::reference::{Model, Request};
use super::steps::*;
use seedlog_records::{Batch, ProducerSequence};
use seedlog_state::access::{AccessUpdate, Secret};
use seedlog_state::entry::{Append, Conditions, EntryId};
use seedlog_state::groups::{Committer, Generation, GroupChange, GroupMember, GroupOffset, TransactionOffsets};
use seedlog_state::settings::{ConfigKey, MirrorConditions, Settings, TopicChange};
use seedlog_state::transactions::{ProducerEpoch, TransactionChange, Turns};
use seedlog_state::{Command, FeatureLevel};

/// The ids of idempotent producers are below this one.
const FIRST_TRANSACTIONAL_PRODUCER_ID: u64 = 1 << 40;

pub struct Client<'a> {
    pub model: &'a Model,
    pub entry: EntryId,
    pub mistakes: &'a [Mistake],
}

pub fn partition_id(model: &Model, target: Target) -> u32 {
    match target {
        Target::Nth(nth) => *model.partitions.keys().cycle().nth(nth as usize + 1).unwrap(),
        Target::Deleted => (0..u32::MAX).find(|id| !model.partitions.contains_key(id)).unwrap(),
    }
}

impl Client<'_> {
    /// The next proposal that must be applied before `proposal` can succeed.
    pub fn preparation(&self, proposal: &Proposal) -> Option<Proposal> {
        match *proposal {
            _ if self.error(Field::Preparation) != 0 => None,
            Proposal::Append { by: Sender::Idempotent { id, any_start: false }, .. } => {
                let register = Proposal::Verbatim(Command::RegisterProducer { id }.into());
                (!self.model.producers.contains_key(&id)).then_some(register)
            }
            Proposal::Append { by: Sender::Transactional { id, .. }, .. } => self.transaction_preparation(id),
            Proposal::Transaction { id, verb: TransactionVerb::Offsets { group, commit } } => {
                self.transaction_preparation(id).or_else(|| self.member_preparation(group, commit.by))
            }
            Proposal::Group { group, verb: GroupVerb::Commit(commit) } => self.member_preparation(group, commit.by),
            _ => None,
        }
    }

    /// A node proposes no skip while the partition has an open transaction.
    fn offset_after_skip(&self, target: Target, skipped: i64) -> u64 {
        let end = self.next_offset(target);
        let partition = self.model.partitions.get(&partition_id(self.model, target));
        let has_open_transaction = partition.is_some_and(|it| it.stable_end() < end);
        if has_open_transaction { end } else { end.saturating_add_signed(skipped) }
    }

    fn transaction_preparation(&self, id: u64) -> Option<Proposal> {
        let verb = match self.model.transactional_ids.get(&transactional_id(id)) {
            None => TransactionVerb::Init { names_producer: false },
            Some(owner) if owner.open().is_none() => TransactionVerb::Begin,
            Some(_) => return None,
        };
        Some(Proposal::Transaction { id, verb })
    }

    fn member_preparation(&self, group: u64, role: Role) -> Option<Proposal> {
        let generation = self.generation(group);
        let verb = match role {
            Role::NonMember | Role::Admin | Role::Mirror => return None,
            _ if generation.number == 0 => GroupVerb::Rebalance { members: 2, expected_bytes: 0 },
            _ if generation.is_assigned => return None,
            _ => GroupVerb::Assign,
        };
        Some(Proposal::Group { group, verb })
    }

    pub fn request(&self, proposal: &Proposal) -> Request {
        let model = self.model;
        let term = self.skewed(Field::Version, self.entry.term);
        let command = match proposal.clone() {
            Proposal::Append { target, by, is_conditional, batch } => {
                return Request::Append(self.append(target, by, is_conditional, batch.build()));
            }
            Proposal::Membership => return Request::Membership(self.entry.to_string().into()),
            Proposal::CreateTopic { name, partitions, policy } => {
                let settings = TopicChange { partitions: Some(partitions).filter(|it| *it != 1), ..Default::default() }
                    .with(ConfigKey::CleanupPolicy, policy)
                    .with(ConfigKey::RetentionBytes, 1500)
                    .with(ConfigKey::DeleteRetentionMs, 2);
                Command::CreateTopic { name: name.into(), settings }
            }
            Proposal::SetTopic { target, edit } => {
                Command::SetTopic { topic: self.topic_id(target), change: self.topic_change(target, edit) }
            }
            Proposal::DeleteTopic { target } => Command::DeleteTopic { topic: self.topic_id(target) },
            Proposal::Trim { target, percent } => {
                let all = || model.partitions.keys().copied().collect();
                let ids = target.map_or_else(all, |target| vec![partition_id(model, target)]);
                let point = |id| model.partitions.get(&id).map_or(0, |it| it.offset_at_percent(percent));
                Command::Trim(ids.into_iter().map(|id| (id, self.skewed(Field::Offset, point(id)))).collect())
            }
            Proposal::ContinueAt { target, skipped } => Command::ContinueAt {
                partition: partition_id(model, target),
                offset: self.offset_after_skip(target, skipped),
                expected_offset: Some(self.skewed(Field::Offset, self.next_offset(target))),
                fencing_token: self.token(target),
                mirror_claim: self.claim(target),
                source_clean_end: Some(self.entry.index),
            },
            Proposal::CountTime { ms } => Command::CountTime { term, ms },
            Proposal::RaiseLevel => Command::RaiseLevel { term, level: FeatureLevel(FeatureLevel::FIRST.0 - 1) },
            Proposal::ForgetProducers { idle_ms } => {
                Command::ForgetProducers { before_ms: (model.counted_ms + 1).saturating_sub(idle_ms) }
            }
            Proposal::Transaction { id, verb } => {
                Command::Transaction { name: transactional_id(id), change: self.transaction_change(id, verb) }
            }
            Proposal::ForgetTransactionalIds { unseen_entries } => Command::ForgetTransactionalIds {
                producer_ids: (0..3).rev().map(|id| self.transactional_producer(id).id).collect(),
                seen_index: self.entry.index.saturating_sub(1 + unseen_entries),
            },
            Proposal::Group { group, verb } => {
                Command::Group { name: group_name(group), change: self.group_change(group, verb) }
            }
            Proposal::Access(changes) => Command::Access(AccessUpdate {
                revision: self.skewed(Field::Version, model.access.revision),
                random: Secret(self.entry.to_string().into()),
                changes,
            }),
            Proposal::Verbatim(command) => *command,
        };
        Request::Command(command)
    }

    fn error(&self, field: Field) -> i64 {
        self.mistakes.iter().find(|it| it.field == field).map_or(0, |it| it.by.into())
    }

    fn skewed(&self, field: Field, correct: impl Into<u64>) -> u64 {
        correct.into().saturating_add_signed(self.error(field))
    }

    fn topic_id(&self, target: Target) -> u32 {
        let id = partition_id(self.model, target);
        self.model.partitions.get(&id).map_or(id, |it| it.state.topic)
    }

    fn next_offset(&self, target: Target) -> u64 {
        self.model.partitions.get(&partition_id(self.model, target)).map_or(0, |it| it.state.next_offset)
    }

    fn settings(&self, target: Target) -> Settings {
        self.model.topics.get(&self.topic_id(target)).map(|it| it.settings.clone()).unwrap_or_default()
    }

    fn token(&self, target: Target) -> Option<u64> {
        let fence = self.settings(target).fence;
        let error = self.error(Field::Token);
        fence.token.checked_add_signed(error).filter(|_| fence.required || error != 0)
    }

    fn claim(&self, target: Target) -> u32 {
        self.skewed(Field::Claim, self.settings(target).mirror_claim) as u32
    }

    fn append(&self, target: Target, by: Sender, is_conditional: bool, batch: Batch) -> Append {
        let partition = partition_id(self.model, target);
        let claim_error = self.error(Field::Claim);
        let is_mirror = if self.settings(target).mirror_of.is_empty() { claim_error > 0 } else { claim_error >= -1 };
        let conditions = Conditions {
            expected_offset: is_conditional.then(|| self.skewed(Field::Offset, self.next_offset(target))),
            fencing_token: self.token(target),
            mirror_claim: is_mirror.then(|| self.claim(target)),
            any_start: false,
            principal: None,
        };
        let sequence = |next: u32| (i64::from(next) + self.error(Field::Sequence)).rem_euclid(1 << 31) as u32;
        let position = |id| self.model.sequences_of(id).and_then(|it| it.position(id, partition)).unwrap_or_default();

        let mut append = Append { partition, conditions, gap: 0, batch };
        match by {
            Sender::Plain { .. } if append.batch.count() == 0 => {}
            Sender::Plain { gap } => append.gap = gap,
            Sender::Idempotent { id, any_start } => {
                let next = position(id);
                let epoch = self.skewed(Field::Epoch, next.epoch) as u16;
                let sequence = sequence(if epoch > next.epoch { 0 } else { next.sequence });
                append.conditions.any_start = any_start;
                append.batch = append.batch.with_producer(Some(ProducerSequence { id, epoch, sequence }));
            }
            Sender::Transactional { id, any_start } => {
                let ProducerEpoch { id, epoch } = self.transactional_producer(id);
                let producer = ProducerSequence { id, epoch, sequence: sequence(position(id).sequence) };
                append.conditions.any_start = any_start;
                append.batch = match self.error(Field::TransactionalFlag) {
                    0 => append.batch.in_transaction(producer),
                    _ => append.batch.with_producer(Some(producer)),
                };
            }
        }
        append
    }

    fn topic_change(&self, target: Target, edit: TopicEdit) -> TopicChange {
        let partitions = self.model.partitions_of(self.topic_id(target));
        let mut change = TopicChange::default();
        match edit {
            TopicEdit::AddPartitions(added) => change.partitions = (partitions.len() as u32).checked_add_signed(added),
            TopicEdit::Fence { raised_by, required } => {
                change.fencing_token = self.settings(target).fence.token.checked_add_signed(raised_by);
                change.token_required = required;
            }
            TopicEdit::Mirror { source_bytes } => {
                let sum: u64 = partitions.iter().map(|it| it.next_offset).sum();
                change.mirror_of = Some("m".repeat(source_bytes));
                change.mirror_conditions = Some(MirrorConditions {
                    claim: self.claim(target),
                    fencing_token: self.token(target),
                    end_offset_sum: (source_bytes > 0).then(|| self.skewed(Field::Offset, sum)),
                });
            }
            TopicEdit::Config { key, change: config } => change.configs = [(key, config)].into(),
        }
        change
    }

    fn transactional_producer(&self, id: u64) -> ProducerEpoch {
        let unknown = ProducerEpoch { id: 99, epoch: 0 };
        let correct = self.model.transactional_ids.get(&transactional_id(id)).map_or(unknown, |it| it.producer);
        let epoch = self.skewed(Field::Epoch, correct.epoch) as u16;
        ProducerEpoch { id: self.skewed(Field::ProducerId, correct.id), epoch }
    }

    fn transaction_change(&self, id: u64, verb: TransactionVerb) -> TransactionChange {
        let owner = self.model.transactional_ids.get(&transactional_id(id));
        let producer = self.transactional_producer(id);
        let turns = owner.map_or(Turns::default(), |it| it.turns);
        let version = |correct: u64| self.skewed(Field::Version, correct);
        match verb {
            TransactionVerb::Init { names_producer } => TransactionChange::Init {
                named: names_producer.then_some(producer),
                new_id: match self.model.producers.keys().next() {
                    Some(taken) if self.error(Field::ProducerId) > 0 => *taken,
                    _ => FIRST_TRANSACTIONAL_PRODUCER_ID + self.entry.index,
                },
                timeout_ms: self.entry.index as u32,
                seen_index: version(owner.map_or(0, |it| it.init_index)),
            },
            TransactionVerb::Begin => TransactionChange::Begin { producer },
            TransactionVerb::Offsets { group, commit } => {
                let is_member = matches!(commit.by, Role::Member | Role::AdvancingMember);
                let by = is_member.then(|| self.committer(group, OffsetCommit { by: Role::Member, ..commit }));
                let offset = group_offset(commit).unwrap_or_default();
                let offsets = commit.targets.map(|target| (partition_id(self.model, target), offset.clone())).into();
                let offsets = TransactionOffsets { group: group_name(group), by, offsets };
                TransactionChange::Offsets { producer, turn: version(turns.offsets), offsets }
            }
            TransactionVerb::End(ending) => TransactionChange::End { producer, turn: version(turns.end), ending },
            TransactionVerb::Expire => {
                TransactionChange::Expire { index: version(owner.and_then(|it| it.open()).map_or(0, |it| it.index)) }
            }
        }
    }

    fn generation(&self, group: u64) -> Generation {
        self.model.groups.get(&group_name(group)).map(|it| it.generation.clone()).unwrap_or_default()
    }

    fn member_id(&self, group: u64, nth: usize) -> String {
        match self.generation(group).members.get(nth) {
            Some(member) if self.error(Field::Member) == 0 => member.id.clone(),
            _ if self.error(Field::Member) > 0 => String::new(),
            _ => "stranger".into(),
        }
    }

    fn committer(&self, group: u64, commit: OffsetCommit) -> Committer {
        let generation = self.skewed(Field::Generation, self.generation(group).number) as u32;
        let id = self.member_id(group, 0);
        let instance_id = Some("static".to_owned());
        match commit.by {
            Role::Member => Committer::Member { generation, id, instance_id },
            Role::AdvancingMember => Committer::AdvancingMember { generation, id, instance_id },
            Role::NonMember => Committer::NonMember,
            Role::Admin => Committer::Admin { generation },
            Role::Mirror => {
                let target = commit.targets[0];
                let claims = [(self.topic_id(target), self.claim(target))].into();
                Committer::Mirror { claims, fencing_token: self.token(target) }
            }
        }
    }

    fn group_change(&self, group: u64, verb: GroupVerb) -> GroupChange {
        let current = self.generation(group);
        let generation = self.skewed(Field::Generation, current.number) as u32;
        match verb {
            GroupVerb::Rebalance { members, expected_bytes } => GroupChange::BeginGeneration(Generation {
                number: generation + 1,
                protocol_type: "consumer".into(),
                protocol: "range".into(),
                leader: "member-0".into(),
                members: (0..members).map(|nth| member(format!("member-{nth}"), nth == 0)).collect(),
                is_assigned: false,
                expected_bytes,
            }),
            GroupVerb::Assign => {
                let assignments = (0..current.members.len()).map(|nth| vec![7; 3 + nth]).collect();
                GroupChange::Assign { generation, assignments }
            }
            GroupVerb::ReplaceMember { nth } => {
                let member = member(format!("successor-{}", self.entry.index), true);
                GroupChange::ReplaceMember { generation, old_id: self.member_id(group, nth), member }
            }
            GroupVerb::RemoveMember { nth } => {
                GroupChange::RemoveMembers { generation, ids: vec![self.member_id(group, nth)] }
            }
            GroupVerb::Commit(commit) => GroupChange::CommitOffsets {
                by: self.committer(group, commit),
                offsets: commit.targets.map(|target| (partition_id(self.model, target), group_offset(commit))).into(),
            },
            GroupVerb::Delete => GroupChange::Delete,
        }
    }
}

fn transactional_id(id: u64) -> String {
    format!("job-{id}")
}

fn group_name(group: u64) -> String {
    format!("group-{group}")
}

fn group_offset(commit: OffsetCommit) -> Option<GroupOffset> {
    Some(GroupOffset { offset: commit.offset?, metadata: "m".repeat(commit.metadata_bytes).into(), is_copied: false })
}

fn member(id: String, is_static: bool) -> GroupMember {
    GroupMember {
        id,
        instance_id: is_static.then(|| "static".into()),
        client_id: "client".into(),
        client_host: "host".into(),
        session_timeout_ms: 45_000,
        rebalance_timeout_ms: 300_000,
        protocols: vec!["range".into()],
        subscription: vec![1, 2, 3],
        ..GroupMember::default()
    }
}
