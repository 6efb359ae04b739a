//! Decodes the payload of an entry that may come from another version.

use crate::command::unknown_tag;
use crate::entry::append::unknown_flags;
use crate::entry::{Append, AppendHeader, BadPayload, EntryKind};
use crate::owners::PrincipalId;
use crate::{Command, FeatureLevel};

/// Why this version cannot read the payload of an entry.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum UnreadablePayload {
    #[error("this version does not know the {what} {value}")]
    Unknown { what: &'static str, value: u8 },
    #[error(transparent)]
    Bad(#[from] BadPayload),
}

/// What the state machine reads of an entry's payload.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DecodedPayload {
    Records(AppendHeader),
    Command {
        command: Box<Command>,
        principal: Option<PrincipalId>,
    },
    /// A blank entry or a membership.
    Other,
}

impl DecodedPayload {
    /// # Errors
    /// If this version cannot read the payload.
    pub fn of(kind: EntryKind, payload: &[u8]) -> Result<DecodedPayload, UnreadablePayload> {
        match kind {
            EntryKind::Blank | EntryKind::Membership => Ok(DecodedPayload::Other),
            EntryKind::Records => match unknown_flags(payload) {
                Some(value) => Err(UnreadablePayload::Unknown { what: "condition flags", value }),
                None => Ok(DecodedPayload::Records(Append::inspect(payload)?)),
            },
            EntryKind::Command => match unknown_tag(payload) {
                Some(value) => Err(UnreadablePayload::Unknown { what: "command", value }),
                None => {
                    let (command, principal) = Command::decode_with_principal(payload)?;
                    Ok(DecodedPayload::Command { command: command.into(), principal })
                }
            },
        }
    }

    /// Whether the entry gets a [`Bookmark`](crate::history::Bookmark) unless it is refused.
    pub fn changes_history(&self) -> bool {
        match self {
            DecodedPayload::Records(_) => true,
            DecodedPayload::Command { command, .. } => command.changes_history(),
            DecodedPayload::Other => false,
        }
    }

    /// The authenticated client that owns the objects which the entry creates.
    pub fn principal(&self) -> Option<PrincipalId> {
        match self {
            DecodedPayload::Records(append) => append.conditions.principal,
            DecodedPayload::Command { principal, .. } => *principal,
            DecodedPayload::Other => None,
        }
    }

    /// The level that a node must support to read the payload and to apply it.
    pub fn level(&self) -> FeatureLevel {
        match self {
            DecodedPayload::Records(append) => append.conditions.level(),
            DecodedPayload::Command { command, principal: None } => command.level(),
            DecodedPayload::Command { command, principal: Some(_) } => command.level().max(FeatureLevel::V0_2),
            DecodedPayload::Other => FeatureLevel::FIRST,
        }
    }
}

impl From<Command> for DecodedPayload {
    fn from(command: Command) -> DecodedPayload {
        DecodedPayload::Command { command: command.into(), principal: None }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_later_version_added_is_named_and_damage_is_not_taken_for_it() {
        let said = |kind, payload: &[u8]| DecodedPayload::of(kind, payload).unwrap_err().to_string();
        // The flags 64 and 1.
        let flagged = [65, 0, 0, 0, 0];
        assert_eq!(said(EntryKind::Records, &flagged), "this version does not know the condition flags 64");
        assert_eq!(said(EntryKind::Command, &[200, 1]), "this version does not know the command 200");
        assert_eq!(said(EntryKind::Command, &[1]), "a payload of 1 bytes is not a valid command");
        assert_eq!(said(EntryKind::Records, &[1]), "a payload of 1 bytes is not a valid record batch");
    }

    #[test]
    fn a_raise_can_only_be_followed_by_nodes_that_support_its_level() {
        let level = FeatureLevel(7);
        let raise = Command::RaiseLevel { term: 1, level }.encode();
        assert_eq!(DecodedPayload::of(EntryKind::Command, &raise).unwrap().level(), level);
        let trim = Command::Trim(vec![(0, 1)]).encode();
        assert_eq!(DecodedPayload::of(EntryKind::Command, &trim).unwrap().level(), FeatureLevel::FIRST);
    }
}
