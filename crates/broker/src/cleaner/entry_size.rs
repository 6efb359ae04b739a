//! The size of the entries that relocation and compaction write.

use seedlog_raft::{NodeConfig, payload_bytes_max};
use seedlog_runtime::buggify;
use seedlog_state::cleaner::{RELOCATION_BYTES_MAX, RELOCATION_HEAD_BYTES_MAX, RELOCATION_TARGET_BYTES_MIN};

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
    let wanted = if is_crowded {
        entry_max
    } else {
        (live_bytes / (extents_max as u64).div_ceil(4)).max(RELOCATION_TARGET_BYTES_MIN)
    };
    wanted.min(entry_max).min(step_bytes_max(config))
}
