//! Sizes the disk reserve so that relocation can always free a full disk.
//!
//! Segments are purged oldest first, so reaching deleted records may require copying any number of live segments, one
//! at a time. That takes room for two segments, because a follower's segment boundaries differ from the leader's. The
//! copies are also slightly larger than the originals.

use crate::node::Node;
use seedlog_log::EXTENT_OVERHEAD_BYTES;
use seedlog_runtime::{blocking, clock};
use seedlog_state::cleaner::RELOCATION_TARGET_BYTES_MIN;

/// About what an extent adds to each checkpoint.
const EXTENT_CHECKPOINT_BYTES: u64 = 32;
/// The estimated overhead is capped at the live bytes divided by this number.
const OVERHEAD_CAP_DIVISOR: u64 = 8;

/// Keeps the reserve up to date. The caller drops this future when the node stops.
pub(crate) async fn run(node: Node) {
    let space = node.disk_space();
    let mut is_growth_pending = node.config().reserve_grows;
    let mut has_warned = false;
    loop {
        let reader = node.log_reader();
        let segment_bytes = node.monitor().segment_bytes();
        let largest_bytes = reader.segment_sizes().fold(segment_bytes, u64::max);
        space.set_relocation_needs(2 * largest_bytes, overhead_bytes(&node, segment_bytes));
        space.update_log_sizes(reader);

        if is_growth_pending {
            let space = space.clone();
            is_growth_pending = !blocking(move || space.try_grow_reserve()).await;
        }
        if is_growth_pending && !std::mem::replace(&mut has_warned, true) {
            tracing::warn!(
                wanted_bytes = space.grown_reserve_bytes(),
                reserve_bytes = space.reserve_bytes(),
                "the disk has no room for the whole reserve; if it fills up, deleting records may not free it"
            );
        }
        clock::sleep(node.config().retention_check).await;
    }
}

/// An estimate of what relocating all live records would add: the headers of new extents, and larger checkpoints.
fn overhead_bytes(node: &Node, segment_bytes: u64) -> u64 {
    let live_bytes = node.monitor().live_bytes();
    let topics = node.monitor().state().topics;
    let partitions = topics.partitions().filter(|partition| partition.local_records() > 0).count() as u64;
    let segments = live_bytes.div_ceil(segment_bytes);

    let unused_extents = node.config().limits.extents.saturating_sub(topics.extent_count()) as u64;
    // One extent for each partition in each segment, and one more for each full relocation entry.
    let new_extents = segments.saturating_mul(partitions).saturating_add(live_bytes / RELOCATION_TARGET_BYTES_MIN);
    let new_extents = new_extents.min(unused_extents);
    // On average, a checkpoint holds half of the new extents.
    let mean_checkpoint_bytes = node.log_reader().checkpoint_bytes() + new_extents * EXTENT_CHECKPOINT_BYTES / 2;

    let overhead_bytes =
        segments.saturating_mul(mean_checkpoint_bytes).saturating_add(new_extents * EXTENT_OVERHEAD_BYTES);
    overhead_bytes.min(live_bytes / OVERHEAD_CAP_DIVISOR)
}
