//! What relocation and compaction share: the size of their entries, the free space for them, and the wait for a repair.

use crate::node::Node;
use crate::peer::budget::payload_bytes_max;
use crate::settings::NodeConfig;
use crate::storage::reserve::Purpose;
use seedlog_log::ReadError;
use seedlog_runtime::{buggify, clock};
use seedlog_state::cleaner::{RELOCATION_BYTES_MAX, RELOCATION_HEAD_BYTES_MAX};

/// Small entries delay the producers less. They grow with the live bytes, so that the extents suffice.
pub(crate) const ENTRY_BYTES_MIN: u64 = 256 << 10;

/// If `error` is damage, waits for its repair for up to `leader_wait_max`. The repair logs why it fails.
pub(crate) async fn wait_for_repair(node: &Node, error: &ReadError) {
    if error.index_at().is_some() {
        let _ = clock::timeout(node.config().leader_wait_max, node.log_store().wait_for_repair(error, &mut 0)).await;
    }
}

/// A follower that has not said that it is full has room for this many bytes.
pub(crate) fn step_bytes_max(config: &NodeConfig) -> u64 {
    (config.reserve_bytes / 8).max(4 << 10).min(config.in_flight_bytes_max as u64 / 2)
}

/// The bytes of frames for one entry, if the log has this many `extents` and `live_bytes`.
pub(crate) fn entry_bytes(config: &NodeConfig, extents: usize, live_bytes: u64) -> u64 {
    if buggify!("small_relocation") {
        return 1;
    }

    let entry_max = RELOCATION_BYTES_MAX.min(payload_bytes_max().saturating_sub(RELOCATION_HEAD_BYTES_MAX)) as u64;
    let extents_max = config.limits.extents;
    let is_crowded = extents > extents_max / 2;
    let wanted =
        if is_crowded { entry_max } else { (live_bytes / (extents_max as u64).div_ceil(4)).max(ENTRY_BYTES_MIN) };
    wanted.min(entry_max).min(step_bytes_max(config))
}

/// The free space of the leader, and of the followers that it needs.
pub(crate) struct Disks {
    /// The room outside the reserve.
    pub room_bytes: u64,
    /// The room for entries that free space, which may use a part of the reserve.
    pub freeing_room_bytes: u64,
    pub is_full: bool,
}

impl Disks {
    pub fn of(node: &Node) -> Disks {
        let monitor = node.monitor();
        let reserve_bytes = node.disk_space().reserve_bytes();
        let free_bytes = monitor.disk_free_bytes().unwrap_or(u64::MAX);
        let freeing_room_bytes = Purpose::Freeing.room_bytes(free_bytes, reserve_bytes);

        let Some(follower) = monitor.blocked_by_full_disks() else {
            let room_bytes = free_bytes.saturating_sub(reserve_bytes);
            return Disks { room_bytes, freeing_room_bytes, is_full: monitor.is_disk_full() };
        };
        let follower_room_bytes = Purpose::Freeing.room_bytes(follower.free_bytes, follower.reserve_bytes);
        Disks { room_bytes: 0, freeing_room_bytes: freeing_room_bytes.min(follower_room_bytes), is_full: true }
    }
}
