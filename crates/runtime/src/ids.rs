//! The ids of clusters and nodes.

use derive_more::{Display, From};
use serde::{Deserialize, Serialize};
use std::num::ParseIntError;
use std::str::FromStr;

/// Random, and never reused. Its text has 32 hex digits.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Display, Serialize, Deserialize)]
#[display("{_0:032x}")]
#[serde(transparent)]
pub struct ClusterId(pub u128);

impl ClusterId {
    /// Stands for the cluster of a node that belongs to none yet.
    pub const NONE: ClusterId = ClusterId(0);
}

impl FromStr for ClusterId {
    type Err = ParseIntError;

    fn from_str(text: &str) -> Result<ClusterId, ParseIntError> {
        u128::from_str_radix(text, 16).map(ClusterId)
    }
}

/// Random, and new for each data directory. Its text has 16 hex digits.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Display, From, Serialize, Deserialize)]
#[display("{_0:016x}")]
#[serde(transparent)]
pub struct NodeId(pub u64);

impl FromStr for NodeId {
    type Err = ParseIntError;

    fn from_str(text: &str) -> Result<NodeId, ParseIntError> {
        u64::from_str_radix(text, 16).map(NodeId)
    }
}
