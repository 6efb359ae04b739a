//! Determines what an entry requires before a node proposes, forwards or stores it: a feature level, and a class of
//! disk space. An [`EntryDraft`] keeps the decoded payload, so that it is decoded only once for all checks.

use crate::storage::reserve::WritePurpose;
use seedlog_state::entry::{CheckedBytes, DecodedPayload, EntryKind, UnreadablePayload};
use seedlog_state::{Command, FeatureLevel};

/// The payload of an entry that is not proposed yet.
pub struct EntryDraft {
    pub(crate) payload: CheckedBytes,
    pub(crate) decoded: DecodedPayload,
}

impl EntryDraft {
    /// Creates a draft from an encoded payload.
    ///
    /// # Errors
    /// If this version cannot read the payload.
    pub fn decode(kind: EntryKind, payload: CheckedBytes) -> Result<EntryDraft, UnreadablePayload> {
        Ok(EntryDraft { decoded: DecodedPayload::of(kind, &payload)?, payload })
    }

    pub fn is_command(&self) -> bool {
        matches!(self.decoded, DecodedPayload::Command { .. })
    }

    pub(crate) fn requirements(&self) -> EntryRequirements {
        EntryRequirements::of(&self.decoded)
    }

    /// Whether the entry could undo later changes if it were appended late. Records and transactions have sequences and
    /// turns for that, and a producer with `acks=0` would not repeat refused records.
    pub fn must_be_fresh(&self) -> bool {
        let DecodedPayload::Command { command, .. } = &self.decoded else { return false };
        !matches!(**command, Command::Transaction { .. } | Command::RegisterProducer { .. })
    }

    /// The transactional id, if this is a command of a transaction.
    pub fn transactional_id(&self) -> Option<&str> {
        let DecodedPayload::Command { command, .. } = &self.decoded else { return None };
        let Command::Transaction { name, .. } = &**command else { return None };
        Some(name)
    }
}

impl From<Command> for EntryDraft {
    fn from(command: Command) -> EntryDraft {
        EntryDraft { payload: command.encode().into(), decoded: command.into() }
    }
}

/// The conditions under which a node admits an entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct EntryRequirements {
    /// The feature level that all members must support.
    pub level: FeatureLevel,
    /// The purpose for which the leader reserves disk space. `None` if the entry is accepted even on a full disk,
    /// because no client can cause an unlimited number of such entries.
    pub purpose: Option<WritePurpose>,
}

impl EntryRequirements {
    pub fn of(decoded: &DecodedPayload) -> EntryRequirements {
        let purpose = match decoded {
            DecodedPayload::Records(_) => Some(WritePurpose::Records),
            DecodedPayload::Other => None,
            DecodedPayload::Command { command, .. } => match &**command {
                Command::CreateTopic { .. }
                | Command::RegisterProducer { .. }
                | Command::Group { .. }
                | Command::Queue { .. } => Some(WritePurpose::Records),
                // Otherwise a transaction would hold back the trims that could free a full disk.
                Command::Transaction { change, .. } if change.may_end() => Some(WritePurpose::Trim),
                Command::Transaction { .. } => Some(WritePurpose::Records),
                Command::Relocate(_) => Some(WritePurpose::Freeing),
                Command::SetTopic { .. } | Command::SetTopicDefaults(_) | Command::ContinueAt { .. } => {
                    Some(WritePurpose::TopicChange)
                }
                // An operator must be able to lock out the client that fills the disk.
                Command::Access(_) | Command::SetQuotas(_) => Some(WritePurpose::TopicChange),
                Command::Erasure(_) => Some(WritePurpose::TopicChange),
                // Only an upload and an eviction can free a disk that has filled up during an outage of the bucket.
                Command::Tier(change) if change.frees_space() => Some(WritePurpose::Trim),
                Command::Tier(_) => Some(WritePurpose::TopicChange),
                // A node proposes an empty trim when it has lost the end of its log.
                Command::Trim(points) => (!points.is_empty()).then_some(WritePurpose::Trim),
                Command::DeleteTopic { .. }
                | Command::CountTime { .. }
                | Command::RaiseLevel { .. }
                | Command::ExpireGroups { .. }
                | Command::ApplyRetention(_)
                | Command::ForgetProducers { .. }
                | Command::ForgetTransactionalIds { .. }
                | Command::ResetTransactions
                | Command::NewRun { .. } => None,
                #[cfg(feature = "next_version")]
                Command::Next => None,
            },
        };
        EntryRequirements { level: decoded.level(), purpose }
    }

    /// Whether the entry is a small command that has its own memory pool and may use the disk reserve. The reserve
    /// exists so that an operator can delete records on a full disk. Among the requests of producers and consumers,
    /// only the end of a transaction qualifies.
    pub fn is_small(self) -> bool {
        !matches!(self.purpose, Some(WritePurpose::Records | WritePurpose::Freeing))
    }
}
