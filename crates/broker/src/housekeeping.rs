//! The leader's periodic work: it counts time, expires transactions, groups and producers, and applies retention.
//!
//! The state machine has no clock. Instead, the leader regularly commits a *time count*, which says how much time has
//! passed since the previous one. All ages are sums of these counts (see [`seedlog_state::retention`]).

use crate::cleaner::compaction::shortest_awaited_age_ms;
use crate::groups::expiry::{expire_groups, group_retention_ms};
use crate::retention::{TrimPointFinder, shortest_age_limit_ms, trim_partitions};
use crate::transactions::expiry::TransactionExpiry;
use seedlog_raft::{AppliedSummary, Node, Role};
use seedlog_runtime::clock::{self, Instant};
use seedlog_runtime::select;
use std::time::Duration;

/// The leader commits a time count this often, and more often if an age limit is short.
const TIME_COUNT_INTERVAL_MAX: Duration = Duration::from_secs(60);
/// How many time counts to commit within the shortest age limit. This determines how precisely the limit is enforced.
const COUNTS_PER_LIMIT: u64 = 16;
/// The time spent committing a time count is itself never counted. To keep this loss small, the next count waits for
/// this multiple of the commit latency, but at most for one check interval.
const COMMIT_LATENCY_FACTOR: u32 = 16;

/// The time that this leader has not counted yet.
struct UncountedTime {
    term: u64,
    since: Instant,
    /// The next time count covers at least this time.
    length_min: Duration,
}

/// Runs until the node stops. `delete_delay` is that of tiered storage.
pub async fn run(node: Node, delete_delay: Option<Duration>) {
    let interval = node.config().retention_check;
    let mut uncounted: Option<UncountedTime> = None;
    let mut finder = TrimPointFinder::default();
    let mut transactions = TransactionExpiry::default();
    let mut freed = node.watch_freed();
    let has_work = |applied: &AppliedSummary| {
        applied.kept_records > 0
            || applied.has_groups
            || applied.has_transactional_ids
            || applied.has_pending_erasure
            || applied.has_tier_folder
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
                other => other.insert(UncountedTime { term, since: clock::now(), length_min: Duration::ZERO }),
            };
            count_time_if_due(&node, uncounted, delete_delay).await;
            transactions.check(&node, term).await;
            expire_groups(&node, time_count_max(&node)).await;
            forget_producers(&node).await;
            if let Err(error) = trim_partitions(&node, &mut finder).await {
                // This leader or the next one tries again. The log only keeps some records for too long.
                tracing::warn!(%error, "cannot apply the retention limits; trying again");
            }
        }

        // After an early wake-up, sleep only for the rest of the interval, so that the next time count is not delayed.
        let until_count = uncounted.as_ref().map(|uncounted| interval.saturating_sub(uncounted.since.elapsed()));
        let pause = until_count.filter(|left| !left.is_zero()).unwrap_or(interval);
        select! {
            _ = node.stopped() => return,
            // Also wake up after each new segment, because a fast producer can fill many segments within one interval.
            _ = freed.changed() => {}
            () = clock::sleep(pause) => {}
        }
    }
}

/// Commits a time count if one is due.
///
/// Time is counted even if no topic has an age limit, because one may be set later. On a full disk, it is counted only
/// if that can lead to a trim, an eviction, a compaction or an erasure.
async fn count_time_if_due(node: &Node, uncounted: &mut UncountedTime, delete_delay: Option<Duration>) {
    let state = node.monitor().state();
    let erasure_ms = state.erasures.backup_wait_ms().filter(|_| state.erasures.is_pending());
    let shortest_age_ms =
        [shortest_age_limit_ms(node), shortest_awaited_age_ms(&state), erasure_ms].into_iter().flatten().min();
    drop(state);
    let interval = shortest_age_ms
        .map_or(TIME_COUNT_INTERVAL_MAX, time_count_interval)
        .min(time_count_interval(idle_ms_min(node)))
        .min(delete_delay.map_or(Duration::MAX, |delay| time_count_interval(delay.as_millis() as u64)));
    let elapsed = uncounted.since.elapsed();
    if elapsed < interval.max(uncounted.length_min) || (shortest_age_ms.is_none() && node.monitor().is_disk_full()) {
        return;
    }

    let proposed_at = clock::now();
    if let Err(error) = node.commit_time_count(uncounted.term, elapsed.min(time_count_max(node))).await {
        tracing::debug!(%error, "a time count may be missing in the log: some records stay a little longer");
    }
    // Restart the interval even after an error: the entry may have been committed anyway, and no time may be counted
    // twice.
    uncounted.since = clock::now();
    uncounted.length_min = node.config().retention_check.min(proposed_at.elapsed() * COMMIT_LATENCY_FACTOR);
}

/// The shortest idle time after which a group or producer can expire.
fn idle_ms_min(node: &Node) -> u64 {
    group_retention_ms(node).min(node.config().limits.producer_idle_ms)
}

fn time_count_interval(limit_ms: u64) -> Duration {
    TIME_COUNT_INTERVAL_MAX.min(Duration::from_millis(limit_ms / COUNTS_PER_LIMIT))
}

/// The longest interval that one time count may cover.
///
/// Counting can stop for a long time, for example while the log is empty, the disk is full or the process is paused.
/// Adding all that time at once would make a recent offset commit look old, or surprise an operator who has just set an
/// age limit.
fn time_count_max(node: &Node) -> Duration {
    time_count_interval(idle_ms_min(node)) + node.config().retention_check
}

async fn forget_producers(node: &Node) {
    let Some(command) = node.config().limits.forget_producers_command(&node.monitor().state()) else { return };
    if node.submit_command(command).await.is_ok() {
        tracing::info!("expired the longest idle producers, because new ones need their share of `memory`");
    }
}
