//! Decides which commands and membership changes are destructive, and writes their lines of the audit log.

use super::Requester;
use crate::node::Node;
use seedlog_api::raft_v1::change_request::Change;
use seedlog_runtime::ids::NodeId;
use seedlog_state::cleaner::ErasureChange;
use seedlog_state::groups::queue::QueueChange;
use seedlog_state::groups::{Committer, GroupChange, GroupOffset};
use seedlog_state::settings::{ConfigChange, ConfigKey, TopicChange};
use seedlog_state::tier::TierChange;
use seedlog_state::topics::{PartitionId, TopicId};
use seedlog_state::transactions::TransactionChange;
use seedlog_state::{Command, State};
use std::collections::BTreeMap;
use std::sync::Arc;

pub(crate) enum DestructiveAction {
    DeleteTopic {
        topic: Arc<str>,
    },
    ChangeTopic {
        topic: Arc<str>,
        changes: String,
    },
    ChangeDefault {
        setting: &'static str,
        value: Option<String>,
    },
    /// An operator needs `next_offset` to restore the records.
    Trim {
        topic: Arc<str>,
        partition: u32,
        first_offset: u64,
        next_offset: u64,
    },
    ChangeGroup {
        group: String,
        setting: &'static str,
        value: Option<String>,
    },
    DeleteGroup {
        group: String,
    },
    /// `offsets` has `PARTITION:OLD->NEW` for each partition.
    SetOffsets {
        group: String,
        topic: Arc<str>,
        offsets: String,
    },
    AbortTransaction {
        transactional_id: String,
    },
    ChangeErasure(ErasureChange),
    RemoveNode {
        node: String,
    },
    ClaimTier {
        url: String,
    },
    ReplaceNode {
        node: String,
        by: String,
    },
    TransferLeadership {
        node: Option<String>,
    },
    RaiseLevel,
}

impl DestructiveAction {
    /// What a client's `command` would destroy in `state`. `is_consumer` tells whether the client regularly commits
    /// offsets of a group.
    pub fn of_command(command: &Command, state: &State, is_consumer: impl Fn(&str) -> bool) -> Vec<DestructiveAction> {
        match command {
            Command::DeleteTopic { topic } => vec![Self::DeleteTopic { topic: name_of(*topic, state) }],
            Command::SetTopic { topic, change } => {
                vec![Self::ChangeTopic { topic: name_of(*topic, state), changes: changes_text(change) }]
            }
            Command::SetTopicDefaults(changes) => changes
                .iter()
                .map(|(key, value)| Self::ChangeDefault { setting: key.definition().name, value: value.clone() })
                .collect(),
            Command::Trim(points) => points.iter().filter_map(|(id, offset)| trim(*id, *offset, state)).collect(),
            Command::ContinueAt { partition, offset, .. } => {
                let moves_end = state.topics.partition(*partition).is_some_and(|it| it.next_offset < *offset);
                trim(*partition, *offset, state).filter(|_| moves_end).into_iter().collect()
            }
            Command::Group { name, change: GroupChange::Delete } => vec![Self::DeleteGroup { group: name.clone() }],
            Command::Group {
                name,
                change: GroupChange::CommitOffsets { by: Committer::NonMember | Committer::Admin { .. }, offsets },
            } => set_offsets(name, offsets, is_consumer(name), state),
            Command::Queue { name, change: QueueChange::Configure(change) } => (change.values.iter())
                .map(|(key, value)| Self::ChangeGroup { group: name.clone(), setting: key.name(), value: value.clone() })
                .collect(),
            // A new producer aborts the open transaction of the one that it fences.
            Command::Transaction { name, change: TransactionChange::Init { .. } }
                if state.transactions.get(name).is_none_or(|it| it.open().is_none()) =>
            {
                Vec::new()
            }
            Command::Transaction { name, change: TransactionChange::Init { .. } | TransactionChange::Expire { .. } } => {
                vec![Self::AbortTransaction { transactional_id: name.clone() }]
            }
            Command::Erasure(change) => vec![Self::ChangeErasure(*change)],
            Command::Tier(TierChange::Claim { url, .. }) => vec![Self::ClaimTier { url: url.clone() }],
            // The ordinary work of producers and consumers.
            Command::CreateTopic { .. }
            | Command::RegisterProducer { .. }
            | Command::Group { .. }
            | Command::Queue { .. }
            | Command::Transaction { .. }
            // `seedlog-server` logs these, together with the failed logins.
            | Command::Access(_)
            | Command::SetQuotas(_)
            // No client proposes these.
            | Command::CountTime { .. }
            | Command::RaiseLevel { .. }
            | Command::ExpireGroups { .. }
            | Command::Relocate(_)
            | Command::Tier(_)
            | Command::ApplyRetention(_)
            | Command::ForgetProducers { .. }
            | Command::NewRun { .. }
            | Command::ForgetTransactionalIds { .. }
            | Command::ResetTransactions => Vec::new(),
            #[cfg(feature = "next_version")]
            Command::Next => Vec::new(),
        }
    }

    pub fn of_change(change: &Change, node: &Node) -> DestructiveAction {
        match change {
            Change::Remove(id) => Self::RemoveNode { node: node.name_of(NodeId(*id)) },
            Change::Replace(replace) => {
                Self::ReplaceNode { node: node.name_of(NodeId(replace.old)), by: node.name_of(NodeId(replace.new)) }
            }
            Change::Transfer(id) => Self::TransferLeadership { node: Some(node.name_of(NodeId(*id))) },
            Change::TransferToFurthest(_) => Self::TransferLeadership { node: None },
            Change::RaiseLevel(_) => Self::RaiseLevel,
        }
    }

    pub(super) fn log(&self, requester: &Requester, outcome: &str) {
        let subject = requester.identity.as_ref().map(|identity| identity.subject.as_str());
        let address = requester.address.map_or_else(|| "unknown".to_owned(), |address| address.to_string());
        macro_rules! audit {
            ($($fields_and_message:tt)*) => {
                tracing::info!(target: "audit", subject, %address, outcome, $($fields_and_message)*)
            };
        }
        match self {
            Self::DeleteTopic { topic } => audit!(topic = &**topic, "topic deleted"),
            Self::ChangeTopic { topic, changes } => audit!(topic = &**topic, changes, "topic changed"),
            Self::ChangeDefault { setting, value } => audit!(setting, value, "topic default changed"),
            Self::ClaimTier { url } => audit!(url, "tier claimed"),
            Self::Trim { topic, partition, first_offset, next_offset } => {
                audit!(topic = &**topic, partition, first_offset, next_offset, "partition trimmed");
            }
            Self::ChangeGroup { group, setting, value } => audit!(group, setting, value, "group setting changed"),
            Self::DeleteGroup { group } => audit!(group, "group deleted"),
            Self::SetOffsets { group, topic, offsets } => audit!(group, topic = &**topic, offsets, "offsets set"),
            Self::AbortTransaction { transactional_id } => audit!(transactional_id, "transaction aborted"),
            Self::ChangeErasure(change) => audit!(?change, "erasure changed"),
            Self::RemoveNode { node } => audit!(node, "node removed"),
            Self::ReplaceNode { node, by } => audit!(node, by, "node replaced"),
            Self::TransferLeadership { node } => audit!(node, "leadership transferred"),
            Self::RaiseLevel => audit!("feature level raised"),
        }
    }
}

fn name_of(topic: TopicId, state: &State) -> Arc<str> {
    state.topics.get(topic).map_or_else(|| format!("#{topic}").into(), |topic| topic.name.clone())
}

/// `None` if the partition has no records before `first_offset`.
fn trim(id: PartitionId, first_offset: u64, state: &State) -> Option<DestructiveAction> {
    let before = state.topics.partition(id).filter(|it| it.first_offset < first_offset.min(it.next_offset))?;
    let partition = state.topics.topic_partition(id)?.number;
    let topic = name_of(before.topic, state);
    Some(DestructiveAction::Trim { topic, partition, first_offset, next_offset: before.next_offset })
}

fn changes_text(change: &TopicChange) -> String {
    let config = |(key, change): (&ConfigKey, &ConfigChange)| {
        let name = key.definition().name;
        match change {
            ConfigChange::Set(value) => format!("{name}={value}"),
            ConfigChange::Reset => format!("{name}=default"),
            ConfigChange::Append(value) => format!("{name}+={value}"),
            ConfigChange::Subtract(value) => format!("{name}-={value}"),
        }
    };
    let others = [
        change.partitions.map(|count| format!("partitions={count}")),
        change.fencing_token.map(|token| format!("fencing_token={token}")),
        change.token_required.map(|is_required| format!("token_required={is_required}")),
        change.mirror_of.as_ref().map(|source| format!("mirror_of={source}")),
    ];
    change.configs.iter().map(config).chain(others.into_iter().flatten()).collect::<Vec<_>>().join(" ")
}

/// One action for each topic. Of a running consumer, only the offsets that go back or are removed count.
fn set_offsets(
    group: &str,
    offsets: &BTreeMap<PartitionId, Option<GroupOffset>>,
    is_consumer: bool,
    state: &State,
) -> Vec<DestructiveAction> {
    let text = |offset: Option<i64>| offset.map_or_else(|| "none".to_owned(), |offset| offset.to_string());
    let mut by_topic: BTreeMap<TopicId, Vec<String>> = BTreeMap::new();
    for (id, new) in offsets {
        let old = state.groups.get(group).and_then(|group| group.offsets.get(id)).map(|it| it.offset);
        let new = new.as_ref().map(|it| it.offset);
        let is_logged = if is_consumer { new < old } else { new != old };
        if is_logged && let Some(place) = state.topics.topic_partition(*id) {
            by_topic.entry(place.topic).or_default().push(format!("{}:{}->{}", place.number, text(old), text(new)));
        }
    }

    let action = |(topic, offsets): (TopicId, Vec<String>)| DestructiveAction::SetOffsets {
        group: group.to_owned(),
        topic: name_of(topic, state),
        offsets: offsets.join(" "),
    };
    by_topic.into_iter().map(action).collect()
}
