//! The leader deletes the consumer groups that have been idle for the group retention.

use seedlog_raft::Node;
use seedlog_state::Command;
use std::time::Duration;

/// A group with neither members nor offsets is deleted after this time.
const UNUSED_GROUP_MS: u64 = 10 * 60_000;

pub(crate) fn group_retention_ms(node: &Node) -> u64 {
    node.config().group_retention.as_millis().try_into().unwrap_or(u64::MAX)
}

/// Proposes the deletion of expired groups, if there are any. `time_count_max` is the longest interval that one time
/// count can cover.
pub(crate) async fn expire_groups(node: &Node, time_count_max: Duration) {
    // Add one interval as a margin, so that no group expires early: the first time count after an offset commit may
    // include time from before the commit.
    let idle_ms = group_retention_ms(node).saturating_add(time_count_max.as_millis() as u64);
    let without_offsets_ms = idle_ms.min(UNUSED_GROUP_MS + time_count_max.as_millis() as u64);
    let state = node.monitor().state();
    let groups = state.groups.expired(state.ages.counted_ms(), idle_ms, without_offsets_ms).count();
    // After an error, the next check tries again.
    if groups > 0 && node.submit_command(Command::ExpireGroups { idle_ms, without_offsets_ms }).await.is_ok() {
        tracing::info!(groups, "deleted idle groups");
    }
}
