//! Commands of an administrator or of the leader, which take effect as entries of the log.

use crate::state::entry::BadPayload;
use crate::state::level::FeatureLevel;
use bytes::{Buf, BufMut, Bytes, BytesMut};
use serde::{Deserialize, Serialize};

/// The payload of a command entry: `| tag u8 | fields |`. Numbers are u64, little endian; a flag is a u8.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Command {
    /// Deletes the records before this offset.
    Trim {
        first_offset: u64,
    },
    Fence(Fence),
    SetRetention(Retention),
    /// The leader's monotonic clock ran for this time since its last time count. See [`crate::Ages`].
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
    /// Belongs to the next level, and changes nothing. With it, the simulation shows that nothing of a level reaches a
    /// node that does not support it.
    #[cfg(feature = "next_version")]
    Next,
}

/// The fencing token of the log. The fold refuses batches with an older token.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Fence {
    pub token: u64,
    /// The fold also refuses batches without a token.
    pub required: bool,
}

/// Limits for the size and age of the log. If a whole segment exceeds a limit, the leader trims the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Retention {
    /// Size of all stores together. 0 means no limit.
    pub bytes_max: u64,
    /// Time since the append, in milliseconds. 0 means no limit.
    pub age_ms_max: u64,
}

impl Retention {
    pub fn keeps_all(self) -> bool {
        self == Retention::default()
    }
}

const TRIM: u8 = 1;
const FENCE: u8 = 2;
const SET_RETENTION: u8 = 3;
const COUNT_TIME: u8 = 4;
const RAISE_LEVEL: u8 = 5;
#[cfg(feature = "next_version")]
const NEXT: u8 = 6;
/// The last command that this version knows.
const LAST: u8 = if cfg!(feature = "next_version") { 6 } else { RAISE_LEVEL };

/// The command in a payload, if this version does not know it.
pub(crate) fn unknown_tag(payload: &[u8]) -> Option<u8> {
    payload.first().copied().filter(|tag| !(TRIM..=LAST).contains(tag))
}

impl Command {
    /// The level that a node must support to follow this command.
    pub fn level(self) -> FeatureLevel {
        match self {
            Command::RaiseLevel { level, .. } => level,
            #[cfg(feature = "next_version")]
            Command::Next => FeatureLevel::SUPPORTED,
            _ => FeatureLevel::FIRST,
        }
    }

    pub fn encode(self) -> Bytes {
        let mut out = BytesMut::with_capacity(17);
        match self {
            Command::Trim { first_offset } => {
                out.put_u8(TRIM);
                out.put_u64_le(first_offset);
            }
            Command::Fence(Fence { token, required }) => {
                out.put_u8(FENCE);
                out.put_u64_le(token);
                out.put_u8(required.into());
            }
            Command::SetRetention(Retention { bytes_max, age_ms_max }) => {
                out.put_u8(SET_RETENTION);
                out.put_u64_le(bytes_max);
                out.put_u64_le(age_ms_max);
            }
            Command::CountTime { term, ms } => {
                out.put_u8(COUNT_TIME);
                out.put_u64_le(term);
                out.put_u64_le(ms);
            }
            Command::RaiseLevel { term, level: FeatureLevel(level) } => {
                out.put_u8(RAISE_LEVEL);
                out.put_u64_le(term);
                out.put_u64_le(level.into());
            }
            #[cfg(feature = "next_version")]
            Command::Next => out.put_u8(NEXT),
        }
        out.freeze()
    }

    /// # Errors
    /// If the bytes are not a valid command.
    pub fn decode(payload: &[u8]) -> Result<Command, BadPayload> {
        let command = match payload.split_first() {
            Some((&TRIM, mut fields)) if fields.len() == 8 => Some(Command::Trim { first_offset: fields.get_u64_le() }),
            Some((&FENCE, mut fields)) if fields.len() == 9 && fields[8] <= 1 => {
                let token = fields.get_u64_le();
                Some(Command::Fence(Fence { token, required: fields.get_u8() == 1 }))
            }
            Some((&SET_RETENTION, mut fields)) if fields.len() == 16 => {
                let bytes_max = fields.get_u64_le();
                Some(Command::SetRetention(Retention { bytes_max, age_ms_max: fields.get_u64_le() }))
            }
            Some((&COUNT_TIME, mut fields)) if fields.len() == 16 => {
                let term = fields.get_u64_le();
                Some(Command::CountTime { term, ms: fields.get_u64_le() })
            }
            Some((&RAISE_LEVEL, mut fields)) if fields.len() == 16 => {
                let term = fields.get_u64_le();
                u32::try_from(fields.get_u64_le())
                    .ok()
                    .map(|level| Command::RaiseLevel { term, level: FeatureLevel(level) })
            }
            #[cfg(feature = "next_version")]
            Some((&NEXT, [])) => Some(Command::Next),
            _ => None,
        };
        command.ok_or(BadPayload { what: "command", length: payload.len() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_round_trips_and_no_prefix_of_it_does() {
        for command in [
            Command::Trim { first_offset: 7 },
            Command::Fence(Fence { token: u64::MAX, required: true }),
            Command::SetRetention(Retention { bytes_max: 1, age_ms_max: 2 }),
            Command::CountTime { term: 3, ms: 4 },
            Command::RaiseLevel { term: 3, level: FeatureLevel(u32::MAX) },
        ] {
            let bytes = command.encode();
            assert_eq!(Command::decode(&bytes), Ok(command));
            assert!((0..bytes.len()).all(|end| Command::decode(&bytes[..end]).is_err()));
            assert!(Command::decode(&[&bytes[..], &[0]].concat()).is_err());
        }
    }
}
