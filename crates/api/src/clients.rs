//! Compares the results of `ListClients`.

use crate::v1::{ClientUsage, Share};

/// Operators are warned when this fraction of a limit or a share is used.
pub const WARNING_FRACTION: f64 = 0.8;

impl Share {
    /// How much of the share is used. At 1, requests are refused or wait.
    pub fn fraction(&self) -> f64 {
        self.used as f64 / self.max.max(1) as f64
    }
}

/// Orders clients by how likely an operator is looking for them.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ClientImportance {
    is_near_its_share: bool,
    is_throttled: bool,
    bytes_per_s: u64,
    connections: u32,
}

impl ClientUsage {
    pub fn importance(&self) -> ClientImportance {
        ClientImportance {
            is_near_its_share: self.largest_share.as_ref().is_some_and(|share| share.fraction() >= WARNING_FRACTION),
            is_throttled: self.throttle_ms > 0,
            bytes_per_s: self.produced_bytes_per_s.saturating_add(self.consumed_bytes_per_s),
            connections: self.connections,
        }
    }
}
