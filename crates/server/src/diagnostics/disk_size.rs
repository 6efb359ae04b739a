//! Reports a disk that is too small for the live records. On such a disk, the leader rewrites all of them to free a few
//! deleted ones, and producers are refused whenever it falls behind.

use super::program::finding;
use seedlog_api::v1::{Certainty, Finding};
use seedlog_raft::Monitor;

/// The dead segments that relocation tolerates, and those that it needs for its work; see docs/guides/disks.md.
const SPARE_SEGMENTS: u64 = 19;

pub(crate) fn too_small_disk(node: &Monitor) -> Option<Finding> {
    let log_bytes = node.log_bytes();
    let disk_bytes = node.disk_free_bytes()?.saturating_add(log_bytes);
    let usable_bytes = disk_bytes.saturating_sub(node.reserve_bytes());
    // The size of the log is known without a visit of each partition.
    certainty(usable_bytes, log_bytes)?;

    let live_bytes = node.live_bytes().min(log_bytes);
    let needed_bytes = live_bytes / 2 * 5 + SPARE_SEGMENTS * node.segment_bytes() + node.reserve_bytes();
    let [disk, live, needed] = [disk_bytes, live_bytes, needed_bytes].map(|bytes| bytes.div_ceil(1 << 20));
    let what = format!("the disk is too small: it offers {disk} MiB, and {live} MiB of live records need {needed} MiB");
    let advice = "enlarge the disk, or limit the large topics with `seedlog topic set`";
    Some(finding("DISK_TOO_SMALL", certainty(usable_bytes, live_bytes)?, what, advice))
}

/// Relocation begins when dead records take half of the space beside the live ones. With less than 1.5 times the live
/// bytes, it therefore writes more than four bytes for each one that it frees.
fn certainty(usable_bytes: u64, live_bytes: u64) -> Option<Certainty> {
    if usable_bytes < live_bytes / 2 * 3 {
        Some(Certainty::Certain)
    } else {
        (usable_bytes < live_bytes / 2 * 5).then_some(Certainty::Likely)
    }
}
