//! The feature level of a cluster says which formats its nodes may write.
//!
//! Each command, each flag of a batch and each section of a checkpoint belongs to a level. The cluster's level is part
//! of the log's state: [`Command::RaiseLevel`](crate::Command::RaiseLevel) raises it, and nothing lowers it. Below a
//! level, no node writes or sends anything that belongs to it, because members of an older version could not read it.
//!
//! The level also fixes what an entry does. Below level 8, the state machine applies each entry exactly as version
//! 0.3.0 does: with the same outcome, the same refusal and the same state. Any change of this belongs to level 8, even
//! one that looks like a plain fix, because replicas of the two versions would diverge. So it must depend on the level
//! in the state, and a lower level keeps the old behaviour or refuses the request by name before it is proposed.
//!
//! Levels 5 to 7 are frozen. Level 8 is free to change until the release of 0.4.0 freezes it. To change a format,
//! return [`FeatureLevel::V0_4`] for whatever is new:
//!
//! - a command: [`Command::level`](crate::Command::level)
//! - a field after a command: [`DecodedPayload::level`](crate::entry::DecodedPayload::level)
//! - a flag of a batch: [`Conditions::level`](crate::entry::Conditions::level)
//! - a section of the checkpoint: give it a new tag, and write it only if the state has the new level
//! - a topic setting or another enum variant: append it, and return the new level for each command that contains or
//!   causes it. This includes refusals, which the leader sends to followers
//!
//! Then add the new types to `schema.txt`, and the feature to [`FeatureLevel::benefits`]. Keep the code that reads the
//! released formats (docs/reference/compatibility.md).

use derive_more::Display;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, Display)]
#[serde(transparent)]
pub struct FeatureLevel(pub u32);

impl FeatureLevel {
    /// The level of version 0.1, and of a log that has no `RaiseLevel`.
    pub const FIRST: FeatureLevel = FeatureLevel(5);
    /// The level of version 0.2.
    pub const V0_2: FeatureLevel = FeatureLevel(6);
    /// The level of version 0.3.
    pub const V0_3: FeatureLevel = FeatureLevel(7);
    /// The level of version 0.4.
    pub const V0_4: FeatureLevel = FeatureLevel(8);
    /// The level that each node of the cluster must support, because only consecutive versions share a cluster. The
    /// cluster itself may still have a lower one.
    pub const PEER_MIN: FeatureLevel = FeatureLevel::V0_3;
    /// The newest level that this version can read and write. With the Cargo feature `next_version`, which only the
    /// simulation sets, this is the next version.
    pub const SUPPORTED: FeatureLevel = FeatureLevel(if cfg!(feature = "next_version") { 9 } else { 8 });

    /// What a cluster gains with this level, for operators. `None` if it gains nothing, or the level is unknown.
    pub fn benefits(self) -> Option<&'static str> {
        match self {
            FeatureLevel::V0_2 => Some(
                "you can use group.protocol=consumer, quotas and topic defaults, and each user and certificate gets its \
                 own share of the cluster's limits",
            ),
            FeatureLevel::V0_3 => Some(
                "you can use tiered storage and share groups, deleted records are erased from the disks by a deadline, \
                 and topics keep their declared replication factor",
            ),
            FeatureLevel::V0_4 => Some("you can use ACLs that deny"),
            _ => None,
        }
    }
}

impl Default for FeatureLevel {
    fn default() -> FeatureLevel {
        FeatureLevel::FIRST
    }
}
