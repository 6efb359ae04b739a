//! The feature level that an entry needs.

use crate::state::batch::{Append, unknown_flags};
use crate::state::command::{Command, unknown_tag};
use crate::state::entry::{BadPayload, Kind};
use crate::state::level::FeatureLevel;

/// Why this version cannot read the payload of an entry.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Unreadable {
    #[error("this version does not know the {what} {value}")]
    Unknown { what: &'static str, value: u8 },
    #[error(transparent)]
    Bad(#[from] BadPayload),
}

/// The level that a node must support to read this payload and to follow it.
///
/// # Errors
/// If this version cannot read the payload.
pub fn needed_level(kind: Kind, payload: &[u8]) -> Result<FeatureLevel, Unreadable> {
    match kind {
        Kind::Blank | Kind::Membership => Ok(FeatureLevel::FIRST),
        Kind::Records => match unknown_flags(payload) {
            Some(value) => Err(Unreadable::Unknown { what: "condition flags", value }),
            None => Ok(Append::inspect(payload)?.conditions.level()),
        },
        Kind::Command => match unknown_tag(payload) {
            Some(value) => Err(Unreadable::Unknown { what: "command", value }),
            None => Ok(Command::decode(payload)?.level()),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_later_version_added_is_named_and_damage_is_not_taken_for_it() {
        let said = |kind, payload: &[u8]| needed_level(kind, payload).unwrap_err().to_string();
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
        assert_eq!(needed_level(Kind::Command, &raise), Ok(level));
        let trim = Command::Trim(vec![(0, 1)]).encode();
        assert_eq!(needed_level(Kind::Command, &trim), Ok(FeatureLevel::FIRST));
    }
}
