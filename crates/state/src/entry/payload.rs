//! Decodes the payload of an entry that may come from another version.

use crate::command::unknown_tag;
use crate::entry::append::unknown_flags;
use crate::entry::{Append, AppendHeader, BadPayload, Kind};
use crate::{Command, FeatureLevel};

/// Why this version cannot read the payload of an entry.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Unreadable {
    #[error("this version does not know the {what} {value}")]
    Unknown { what: &'static str, value: u8 },
    #[error(transparent)]
    Bad(#[from] BadPayload),
}

/// What the state machine reads of an entry's payload.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Decoded {
    Records(AppendHeader),
    Command(Box<Command>),
    /// A blank entry or a membership.
    Other,
}

impl Decoded {
    /// # Errors
    /// If this version cannot read the payload.
    pub fn of(kind: Kind, payload: &[u8]) -> Result<Decoded, Unreadable> {
        match kind {
            Kind::Blank | Kind::Membership => Ok(Decoded::Other),
            Kind::Records => match unknown_flags(payload) {
                Some(value) => Err(Unreadable::Unknown { what: "condition flags", value }),
                None => Ok(Decoded::Records(Append::inspect(payload)?)),
            },
            Kind::Command => match unknown_tag(payload) {
                Some(value) => Err(Unreadable::Unknown { what: "command", value }),
                None => Ok(Decoded::Command(Command::decode(payload)?.into())),
            },
        }
    }

    /// Whether the entry gets a [`Bookmark`](crate::history::Bookmark) unless it is refused.
    pub fn changes_history(&self) -> bool {
        match self {
            Decoded::Records(_) => true,
            Decoded::Command(command) => command.changes_history(),
            Decoded::Other => false,
        }
    }

    /// The level that a node must support to read the payload and to apply it.
    pub fn level(&self) -> FeatureLevel {
        match self {
            Decoded::Records(append) => append.conditions.level(),
            Decoded::Command(command) => command.level(),
            Decoded::Other => FeatureLevel::FIRST,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_later_version_added_is_named_and_damage_is_not_taken_for_it() {
        let said = |kind, payload: &[u8]| Decoded::of(kind, payload).unwrap_err().to_string();
        // The flags 64 and 1.
        let flagged = [65, 0, 0, 0, 0];
        assert_eq!(said(Kind::Records, &flagged), "this version does not know the condition flags 64");
        assert_eq!(said(Kind::Command, &[200, 1]), "this version does not know the command 200");
        assert_eq!(said(Kind::Command, &[1]), "a payload of 1 bytes is not a valid command");
        assert_eq!(said(Kind::Records, &[1]), "a payload of 1 bytes is not a valid record batch");
    }

    #[test]
    fn a_raise_can_only_be_followed_by_nodes_that_support_its_level() {
        let level = FeatureLevel(7);
        let raise = Command::RaiseLevel { term: 1, level }.encode();
        assert_eq!(Decoded::of(Kind::Command, &raise).unwrap().level(), level);
        let trim = Command::Trim(vec![(0, 1)]).encode();
        assert_eq!(Decoded::of(Kind::Command, &trim).unwrap().level(), FeatureLevel::FIRST);
    }
}
