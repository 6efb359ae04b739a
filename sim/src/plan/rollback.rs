//! Draws the rollback of a whole cluster to an earlier copy of its data directories.

use rand::RngExt as _;
use seedlog_runtime::rng::keyed;
use serde::{Deserialize, Serialize};

/// The rollback has its own cluster, so no other field of the plan affects it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Rollback {
    pub seed: u32,
    pub nodes: u32,
    /// Whether the nodes are stopped for the copy. Otherwise it is a snapshot of all disks at one instant.
    pub stops_for_copy: bool,
    /// Whether the leader restarts after the copy, so that a whole term is lost.
    pub restarts_leader: bool,
    /// How long clients work after the copy, and again after the restart of the leader.
    pub lost_ms: u64,
}

impl Rollback {
    pub(super) fn draw(seed: u64, nodes: u32) -> Rollback {
        let mut rng = keyed(seed, &["plan".into(), "rollback".into()]);
        Rollback {
            seed: rng.random(),
            nodes: nodes.min(3),
            stops_for_copy: seed % 3 == 2,
            restarts_leader: rng.random_bool(0.3),
            lost_ms: rng.random_range(100..600),
        }
    }
}
