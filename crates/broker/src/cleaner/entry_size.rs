//! Chooses the size of the entries that relocation and compaction write.
//!
//! Small entries delay producers less, but each entry adds an extent, and the number of extents is limited.

use seedlog_raft::{NodeConfig, payload_bytes_max};
use seedlog_runtime::buggify;
use seedlog_state::cleaner::{RELOCATION_BYTES_MAX, RELOCATION_HEAD_BYTES_MAX, RELOCATION_TARGET_BYTES_MIN};

/// Returns the maximum bytes to write in one step. This is small enough to fit on any follower that has not reported a
/// full disk.
pub(crate) fn step_bytes_max(config: &NodeConfig) -> u64 {
    (config.reserve_bytes / 8).max(4 << 10).min(config.in_flight_bytes_max as u64 / 2)
}

/// Returns the target size of one entry's frames, given the current number of `extents` and the log's `live_bytes`.
///
/// The size is chosen so that all live bytes would take a quarter of the extent limit. Once more than half of that
/// limit is in use, entries are as large as possible.
pub(crate) fn entry_bytes(config: &NodeConfig, extents: usize, live_bytes: u64) -> u64 {
    if buggify!("small_relocation") {
        return 1;
    }

    let are_extents_scarce = extents > config.limits.extents / 2;
    usual_entry_bytes(config, if are_extents_scarce { u64::MAX } else { live_bytes })
}

/// The result of [`entry_bytes`] while at most half of the extents are in use.
pub(crate) fn usual_entry_bytes(config: &NodeConfig, live_bytes: u64) -> u64 {
    let entry_max = RELOCATION_BYTES_MAX.min(payload_bytes_max().saturating_sub(RELOCATION_HEAD_BYTES_MAX)) as u64;
    let wanted = (live_bytes / (config.limits.extents as u64).div_ceil(4)).max(RELOCATION_TARGET_BYTES_MIN);
    wanted.min(entry_max).min(step_bytes_max(config))
}
