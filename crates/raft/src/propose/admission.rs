//! What an entry needs before a node proposes, forwards or stores it. A payload is decoded once for all these checks.

use crate::storage::reserve::Purpose;
use seedlog_state::entry::{CheckedBytes, Decoded, Kind, Unreadable};
use seedlog_state::{Command, FeatureLevel};

/// The payload of an entry that is not proposed yet.
pub struct Draft {
    pub(crate) payload: CheckedBytes,
    pub(crate) decoded: Decoded,
}

impl Draft {
    /// # Errors
    /// If this version cannot read the payload.
    pub fn decode(kind: Kind, payload: CheckedBytes) -> Result<Draft, Unreadable> {
        Ok(Draft { decoded: Decoded::of(kind, &payload)?, payload })
    }

    pub fn is_command(&self) -> bool {
        matches!(self.decoded, Decoded::Command(_))
    }

    pub(crate) fn admission(&self) -> Admission {
        Admission::of(&self.decoded)
    }

    /// Whether the entry could undo later changes if it were appended late. Records and transactions have sequences and
    /// turns for that, and a producer with `acks=0` would not repeat refused records.
    pub fn must_be_fresh(&self) -> bool {
        let Decoded::Command(command) = &self.decoded else { return false };
        !matches!(**command, Command::Transaction { .. } | Command::RegisterProducer { .. })
    }

    /// The transactional id, if this is a command of a transaction.
    pub fn transactional_id(&self) -> Option<&str> {
        let Decoded::Command(command) = &self.decoded else { return None };
        let Command::Transaction { name, .. } = &**command else { return None };
        Some(name)
    }
}

impl From<Command> for Draft {
    fn from(command: Command) -> Draft {
        Draft { payload: command.encode().into(), decoded: Decoded::Command(command.into()) }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Admission {
    /// The feature level that all members must support.
    pub level: FeatureLevel,
    /// The purpose for which a leader reserves disk space. `None` for an entry that it always takes, because nobody can
    /// repeat it without end.
    pub purpose: Option<Purpose>,
}

impl Admission {
    pub fn of(decoded: &Decoded) -> Admission {
        let purpose = match decoded {
            Decoded::Records(_) => Some(Purpose::Records),
            Decoded::Other => None,
            Decoded::Command(command) => match &**command {
                Command::CreateTopic { .. } | Command::RegisterProducer { .. } | Command::Group { .. } => {
                    Some(Purpose::Records)
                }
                // Otherwise a transaction would hold back the trims that could free a full disk.
                Command::Transaction { change, .. } if change.may_end() => Some(Purpose::Trim),
                Command::Transaction { .. } => Some(Purpose::Records),
                Command::Relocate(_) => Some(Purpose::Freeing),
                Command::SetTopic { .. } | Command::ContinueAt { .. } => Some(Purpose::TopicChange),
                // An operator must be able to lock out the client that fills the disk.
                Command::Access(_) => Some(Purpose::TopicChange),
                // A node proposes an empty trim when it has lost the end of its log.
                Command::Trim(points) => (!points.is_empty()).then_some(Purpose::Trim),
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
        Admission { level: decoded.level(), purpose }
    }

    /// Whether the entry needs neither the memory of records nor free disk space. The reserve of the disk exists so
    /// that an operator can delete records on a full disk. Of all that producers and consumers cause, only the end
    /// of a transaction may use it.
    pub fn may_use_reserve(self) -> bool {
        !matches!(self.purpose, Some(Purpose::Records | Purpose::Freeing))
    }
}
