//! [`Command`]: every change of the replicated state other than appending records. Commands originate from client
//! requests or from the leader's background tasks, and take effect when their entry is applied.

use crate::access::AccessUpdate;
use crate::cleaner::{ErasureChange, Relocation};
use crate::entry::BadPayload;
use crate::groups::GroupChange;
use crate::groups::queue::QueueChange;
use crate::owners::PrincipalId;
use crate::quotas::QuotaChange;
use crate::settings::{ConfigKey, Retention, TopicChange};
use crate::tier::TierChange;
use crate::topics::{PartitionId, TopicId};
use crate::transactions::TransactionChange;
use crate::{FeatureLevel, codec};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The payload of a command entry, in postcard's encoding. Its first byte is the number of the variant, so a new
/// variant goes to the end.
///
/// From level 6 on, a command that [can create an owned object](Command::can_create_owned_object) may be followed by the
/// eight bytes of its sender's [`PrincipalId`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    CreateTopic {
        name: String,
        settings: TopicChange,
    },
    SetTopic {
        topic: TopicId,
        change: TopicChange,
    },
    DeleteTopic {
        topic: TopicId,
    },
    /// Deletes the records of each partition before its offset, but none from its stable end on.
    Trim(Vec<(PartitionId, u64)>),
    /// Moves the end of a mirrored partition forward, and deletes its records.
    ContinueAt {
        partition: PartitionId,
        offset: u64,
        /// This field and the next two are preconditions; see [`Conditions`](crate::entry::Conditions).
        expected_offset: Option<u64>,
        fencing_token: Option<u64>,
        mirror_claim: u32,
        /// Replaces [`CompactionState::source_clean_end`](crate::cleaner::CompactionState::source_clean_end).
        source_clean_end: Option<u64>,
    },
    RegisterProducer {
        id: u64,
    },
    /// The leader's monotonic clock ran for this time since its last time count. See [`crate::retention::EntryAges`].
    CountTime {
        /// The term in which this time began. In another term, the count is void: another leader may have counted the
        /// same time.
        term: u64,
        ms: u64,
    },
    /// Raises the feature level of the cluster. All members supported this level when the leader proposed the command.
    RaiseLevel {
        /// The term of this leader. In another term, the command is void: another leader may have added a member.
        term: u64,
        level: FeatureLevel,
    },
    Group {
        name: String,
        change: GroupChange,
    },
    /// Deletes the groups that have had neither a member nor a commit for this counted time.
    ExpireGroups {
        idle_ms: u64,
        /// The same for a group without committed offsets.
        without_offsets_ms: u64,
    },
    /// The frames of the records follow the command in the payload.
    Relocate(Relocation),
    /// As [`Command::Trim`], with the limits from which the leader computed each offset. A partition keeps its records
    /// if its limits have changed since.
    ApplyRetention(Vec<(PartitionId, u64, Retention)>),
    /// Forgets the producers that were last active before the sum of the time counts reached `before_ms`.
    ForgetProducers {
        before_ms: u64,
    },
    /// Records that a process has become leader for the first time. See [`crate::history::History`].
    NewRun {
        run_id: u64,
    },
    Transaction {
        /// The transactional id.
        name: String,
        change: TransactionChange,
    },
    /// Forgets the transactional ids of these producers, unless they have an open transaction or have changed after
    /// the entry `seen_index`.
    ForgetTransactionalIds {
        producer_ids: Vec<u64>,
        seen_index: u64,
    },
    /// See [`Checkpoint::reset_transactions_entry`](crate::checkpoint::Checkpoint::reset_transactions_entry).
    ResetTransactions,
    /// Changes users or ACL bindings.
    Access(AccessUpdate),
    /// Sets or removes byte-rate quotas. Needs level 6.
    SetQuotas(Vec<QuotaChange>),
    /// Sets the cluster's defaults for topic settings. `None` removes one. Needs level 6.
    SetTopicDefaults(BTreeMap<ConfigKey, Option<String>>),
    /// Needs level 7.
    Erasure(ErasureChange),
    /// Needs level 7.
    Tier(TierChange),
    /// Changes a share group. Needs level 7.
    Queue {
        name: String,
        change: QueueChange,
    },
    /// A no-op that belongs to the next feature level. The simulation uses it to verify that a node never receives a
    /// format that it does not support.
    #[cfg(feature = "next_version")]
    Next,
}

/// The number of commands that this version knows.
const KNOWN_COMMAND_COUNT: u8 = if cfg!(feature = "next_version") { 24 } else { 23 };

/// Returns the variant number of an encoded command if this version does not know it.
pub fn unknown_tag(payload: &[u8]) -> Option<u8> {
    payload.first().copied().filter(|tag| *tag >= KNOWN_COMMAND_COUNT)
}

impl Command {
    /// The level that a node must support to follow this command.
    pub fn level(&self) -> FeatureLevel {
        match self {
            Command::RaiseLevel { level, .. } => *level,
            Command::Access(update) if update.changes_denials() => FeatureLevel::V0_4,
            Command::Tier(_) | Command::Queue { .. } => FeatureLevel::V0_3,
            _ if self.enables_tiering() => FeatureLevel::V0_3,
            Command::SetQuotas(_)
            | Command::SetTopicDefaults(_)
            | Command::Group { change: GroupChange::UpdateMembers(_), .. } => FeatureLevel::V0_2,
            Command::Erasure(_) => FeatureLevel::V0_3,
            Command::CreateTopic { settings: change, .. } | Command::SetTopic { change, .. }
                if change.replication_factor.is_some() =>
            {
                FeatureLevel::V0_3
            }
            #[cfg(feature = "next_version")]
            Command::Next => FeatureLevel::SUPPORTED,
            Command::CreateTopic { .. }
            | Command::SetTopic { .. }
            | Command::DeleteTopic { .. }
            | Command::Trim(_)
            | Command::ContinueAt { .. }
            | Command::RegisterProducer { .. }
            | Command::CountTime { .. }
            | Command::Group { .. }
            | Command::ExpireGroups { .. }
            | Command::Relocate(_)
            | Command::ApplyRetention(_)
            | Command::ForgetProducers { .. }
            | Command::NewRun { .. }
            | Command::Transaction { .. }
            | Command::ForgetTransactionalIds { .. }
            | Command::ResetTransactions
            | Command::Access(_) => FeatureLevel::FIRST,
        }
    }

    /// Whether the command changes records, topics or committed offsets, so that clients must notice its loss.
    pub fn changes_history(&self) -> bool {
        match self {
            Command::CreateTopic { .. }
            | Command::SetTopic { .. }
            | Command::DeleteTopic { .. }
            | Command::ContinueAt { .. }
            | Command::ApplyRetention(_)
            | Command::SetTopicDefaults(_)
            | Command::ResetTransactions => true,
            Command::Transaction { change, .. } => change.may_end(),
            Command::Trim(points) => !points.is_empty(),
            Command::Group { change, .. } => matches!(change, GroupChange::CommitOffsets { .. } | GroupChange::Delete),
            Command::RegisterProducer { .. }
            | Command::CountTime { .. }
            | Command::RaiseLevel { .. }
            | Command::ExpireGroups { .. }
            | Command::Relocate(_)
            | Command::ForgetProducers { .. }
            | Command::ForgetTransactionalIds { .. }
            | Command::Access(_)
            | Command::SetQuotas(_)
            | Command::Erasure(_)
            | Command::Tier(_)
            | Command::Queue { .. }
            | Command::NewRun { .. } => false,
            #[cfg(feature = "next_version")]
            Command::Next => false,
        }
    }

    /// Whether the command sets `remote.storage.enable=true`, for a topic or as the cluster's default.
    pub fn enables_tiering(&self) -> bool {
        match self {
            Command::CreateTopic { settings: change, .. } | Command::SetTopic { change, .. } => {
                change.enables_tiering()
            }
            Command::SetTopicDefaults(changes) => {
                changes.get(&ConfigKey::RemoteStorage).is_some_and(|value| value.as_deref() == Some("true"))
            }
            _ => false,
        }
    }

    /// Whether the command can create a producer, a group or a transactional id.
    pub fn can_create_owned_object(&self) -> bool {
        matches!(
            self,
            Command::RegisterProducer { .. }
                | Command::Group {
                    change: GroupChange::BeginGeneration(_)
                        | GroupChange::UpdateMembers(_)
                        | GroupChange::CommitOffsets { .. },
                    ..
                }
                | Command::Queue {
                    change: QueueChange::Create | QueueChange::Join { .. } | QueueChange::Configure(_),
                    ..
                }
                | Command::Transaction {
                    change: TransactionChange::Init { .. } | TransactionChange::Offsets { .. },
                    ..
                }
        )
    }

    pub fn encode(&self) -> Bytes {
        self.encode_with_principal(None)
    }

    /// Encodes the command, followed by `principal` if the command can create an owned object.
    pub fn encode_with_principal(&self, principal: Option<PrincipalId>) -> Bytes {
        let mut payload = codec::encode(self);
        if let Some(PrincipalId(bytes)) = principal.filter(|_| self.can_create_owned_object()) {
            payload.extend(bytes);
        }
        payload.into()
    }

    /// # Errors
    /// If the bytes are not a valid command.
    pub fn decode(payload: &[u8]) -> Result<Command, BadPayload> {
        Command::decode_with_principal(payload).map(|(command, _)| command)
    }

    /// Decodes a command and the principal that follows it.
    ///
    /// # Errors
    /// If the bytes are not a valid command.
    pub fn decode_with_principal(payload: &[u8]) -> Result<(Command, Option<PrincipalId>), BadPayload> {
        let bad = BadPayload { what: "command", length: payload.len() };
        let Some((command, rest)) = codec::decode_start::<Command>(payload) else { return Err(bad) };
        if let Ok(bytes) = rest.try_into()
            && command.can_create_owned_object()
        {
            return Ok((command, Some(PrincipalId(bytes))));
        }

        let frame_bytes = if let Command::Relocate(relocation) = &command { relocation.bytes } else { 0 };
        if rest.len() as u64 == frame_bytes { Ok((command, None)) } else { Err(bad) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::entry::{ERASURE_TAG, RELOCATE_TAG};
    use crate::settings::MirrorConditions;

    /// The bytes are part of the data format.
    #[test]
    fn each_command_has_its_bytes_and_no_prefix_of_them_decodes() {
        let change = TopicChange { partitions: Some(3), token_required: Some(true), ..TopicChange::default() };
        let mirror_conditions = Some(MirrorConditions { claim: 6, fencing_token: None, end_offset_sum: Some(8) });
        for (command, bytes) in [
            (Command::CreateTopic { name: "a".into(), settings: change }, &[0, 1, b'a', 2, 0, 3, 2, 1][..]),
            (
                Command::SetTopic { topic: 9, change: TopicChange::default().with(ConfigKey::RetentionMs, 7) },
                &[1, 9, 1, 4, 1, 0, 1, b'7'],
            ),
            (
                Command::SetTopic { topic: 9, change: TopicChange { mirror_conditions, ..TopicChange::default() } },
                &[1, 9, 1, 5, 6, 0, 1, 8],
            ),
            (Command::DeleteTopic { topic: 9 }, &[2, 9]),
            (Command::Trim(vec![(9, 128)]), &[3, 1, 9, 128, 1]),
            (
                Command::ContinueAt {
                    partition: 9,
                    offset: 8,
                    expected_offset: None,
                    fencing_token: Some(7),
                    mirror_claim: 6,
                    source_clean_end: Some(5),
                },
                &[4, 9, 8, 0, 1, 7, 6, 1, 5],
            ),
            (Command::RegisterProducer { id: 9 }, &[5, 9]),
            (Command::CountTime { term: 3, ms: 4 }, &[6, 3, 4]),
            (Command::RaiseLevel { term: 3, level: FeatureLevel(9) }, &[7, 3, 9]),
            (Command::Group { name: "g".into(), change: GroupChange::Delete }, &[8, 1, b'g', 4]),
            (Command::ExpireGroups { idle_ms: 9, without_offsets_ms: 3 }, &[9, 9, 3]),
            (Command::ForgetProducers { before_ms: 7 }, &[12, 7]),
            (Command::NewRun { run_id: 7 }, &[13, 7]),
            (Command::Erasure(ErasureChange::Begin), &[ERASURE_TAG, 0]),
            (
                Command::Relocate(Relocation { begins_segment: true, to: 5, rows: vec![(3, 4)], ..Default::default() }),
                &[RELOCATE_TAG, 1, 0, 0, 5, 0, 0, 0, 1, 3, 4, 0, 0],
            ),
            (Command::ApplyRetention(vec![(9, 8, Retention { bytes_max: 7, age_ms_max: 6 })]), &[11, 1, 9, 8, 7, 6]),
        ] {
            assert_eq!(command.encode(), bytes);
            assert_eq!((Command::decode(bytes), unknown_tag(bytes)), (Ok(command), None));
            assert!((0..bytes.len()).all(|end| Command::decode(&bytes[..end]).is_err()));
            assert!(Command::decode(&[bytes, &[0]].concat()).is_err());
        }
    }

    #[test]
    fn only_a_command_that_can_create_an_object_has_a_principal() {
        // The check value of CRC-64/NVME.
        let principal = PrincipalId::of("123456789");
        let bytes = 0xae8b_1486_0a79_9888_u64.to_le_bytes();
        let register = Command::RegisterProducer { id: 9 };
        let payload = register.encode_with_principal(Some(principal));
        assert_eq!(payload, [&[5, 9][..], &bytes].concat());
        assert_eq!(Command::decode_with_principal(&payload), Ok((register, Some(principal))));

        assert_eq!(Command::DeleteTopic { topic: 9 }.encode_with_principal(Some(principal)), [2, 9][..]);
        assert!(Command::decode(&[&[2, 9][..], &bytes].concat()).is_err());
    }
}
