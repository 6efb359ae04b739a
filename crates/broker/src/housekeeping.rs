//! The leader's periodic work. It commits the time that has passed, from which all ages follow. Then it expires
//! transactions, groups and producers, and applies the retention limits.

use crate::cleaner::compaction::shortest_awaited_age_ms;
use crate::groups::expiry::{expire_groups, group_retention_ms};
use crate::retention::{TrimPoints, shortest_age_limit_ms, trim_partitions};
use crate::transactions::expiry::TransactionExpiry;
use seedlog_raft::{Applied, Node, Role};
use seedlog_runtime::clock::{self, Instant};
use seedlog_runtime::select;
use std::time::Duration;

/// The leader commits a time count this often, and more often if an age limit is short.
const COUNT_EVERY: Duration = Duration::from_secs(60);
/// The number of time counts in a short age limit.
const COUNTS_PER_LIMIT: u64 = 16;
/// The time that a commit takes is not counted. So the next time count covers this multiple of it, or a whole interval
/// between two checks.
const COUNTED_PER_LOST: u32 = 16;

/// The time that this leader has not counted yet.
struct Uncounted {
    term: u64,
    since: Instant,
    /// The next time count covers at least this time.
    length_min: Duration,
}

/// Runs until the node stops.
pub async fn run(node: Node) {
    let every = node.config().retention_check;
    let mut uncounted: Option<Uncounted> = None;
    let mut trim_points = TrimPoints::default();
    let mut transactions = TransactionExpiry::default();
    let mut freed = node.watch_freed();
    let has_work = |applied: &Applied| {
        applied.kept_records > 0
            || applied.has_groups
            || applied.has_transactional_ids
            || applied.producer_bytes > node.config().limits.producer_bytes / 4
    };

    loop {
        select! {
            _ = node.stopped() => return,
            _ = node.progress().wait_for(has_work) => {}
        }

        let status = node.monitor().status();
        if status.role == Role::Leader {
            let term = status.term;
            // Another leader may have counted the time before this node's election.
            let uncounted = match &mut uncounted {
                Some(uncounted) if uncounted.term == term => uncounted,
                other => other.insert(Uncounted { term, since: clock::now(), length_min: Duration::ZERO }),
            };
            count(&node, uncounted).await;
            transactions.check(&node, term).await;
            expire_groups(&node, count_max(&node)).await;
            forget_producers(&node).await;
            if let Err(error) = trim_partitions(&node, &mut trim_points).await {
                // This leader or the next one tries again. The log only keeps some records for too long.
                tracing::warn!(%error, "cannot apply the retention limits; trying again");
            }
        }

        // A check that came too early for a time count must not postpone it.
        let until_count = uncounted.as_ref().map(|uncounted| every.saturating_sub(uncounted.since.elapsed()));
        let pause = until_count.filter(|left| !left.is_zero()).unwrap_or(every);
        select! {
            _ = node.stopped() => return,
            // Also after each new segment: a fast producer would fill many of them within a second.
            _ = freed.changed() => {}
            () = clock::sleep(pause) => {}
        }
    }
}

/// Commits a time count if it is time for one. The leader also counts without an age limit, because a topic can get one
/// later. A full disk takes only the counts that can lead to a trim or a compaction.
async fn count(node: &Node, uncounted: &mut Uncounted) {
    let shortest =
        shortest_age_limit_ms(node).into_iter().chain(shortest_awaited_age_ms(&node.monitor().state())).min();
    let every = shortest.map_or(COUNT_EVERY, count_every).min(count_every(idle_ms_min(node)));
    let ran = uncounted.since.elapsed();
    if ran < every.max(uncounted.length_min) || (shortest.is_none() && node.monitor().is_disk_full()) {
        return;
    }

    let proposed_at = clock::now();
    if let Err(error) = node.commit_time_count(uncounted.term, ran.min(count_max(node))).await {
        tracing::debug!(%error, "a time count may be missing in the log: some records stay a little longer");
    }
    // Also after an error, because the log may have taken this time count. The next one must not begin before.
    uncounted.since = clock::now();
    uncounted.length_min = node.config().retention_check.min(proposed_at.elapsed() * COUNTED_PER_LOST);
}

/// The shortest time after which an idle group or producer can go.
fn idle_ms_min(node: &Node) -> u64 {
    group_retention_ms(node).min(node.config().limits.producer_idle_ms)
}

fn count_every(limit_ms: u64) -> Duration {
    COUNT_EVERY.min(Duration::from_millis(limit_ms / COUNTS_PER_LIMIT))
}

/// The longest time count. The leader may not have counted for long: the log was empty, the disk was full, or the
/// process was paused. That time must not make a later commit old, or surprise the operator who sets an age limit.
fn count_max(node: &Node) -> Duration {
    count_every(idle_ms_min(node)) + node.config().retention_check
}

async fn forget_producers(node: &Node) {
    let Some(command) = node.config().limits.forget_producers(&node.monitor().state()) else { return };
    if node.submit_command(command).await.is_ok() {
        tracing::info!("expired the longest idle producers, because new ones need their share of `memory`");
    }
}
