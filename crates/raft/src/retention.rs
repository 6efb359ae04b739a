//! Retention: the leader regularly trims each partition that exceeds the limits of its topic, deletes idle groups,
//! enforces the timeouts of transactions, and forgets idle producers if their space is needed. The limits of topics are
//! part of the log's state, and so is the age of the records: the leader counts the time.

use crate::compaction::shortest_awaited_age_ms;
use crate::node::Node;
use crate::peer::budget::payload_bytes_max;
use crate::status::Role;
use crate::storage::applied::Applied;
use crate::transaction_expiry::TransactionExpiry;
use crate::trim_points::TrimPoints;
use crate::types::Proposal;
use seedlog_runtime::clock::{self, Instant};
use seedlog_runtime::{blocking, select};
use seedlog_state::{Command, Outcome};
use std::error::Error;
use std::time::Duration;

/// The leader commits a time count this often, and more often if an age limit is short.
const COUNT_EVERY: Duration = Duration::from_secs(60);
/// The number of time counts in a short age limit.
const COUNTS_PER_LIMIT: u64 = 16;
/// The time that a commit takes is not counted. So the next time count covers this multiple of it, or a whole interval
/// between two checks.
const COUNTED_PER_LOST: u32 = 16;
/// A group with neither members nor offsets is deleted after this time.
const UNUSED_GROUP_MS: u64 = 10 * 60_000;
/// The most partitions in one trim, and the most bytes that each of them takes there.
const TRIM_PARTITIONS_MAX: usize = 10_000;
const TRIM_PARTITION_BYTES: usize = 40;

/// The time that this leader has not counted yet.
struct Uncounted {
    term: u64,
    since: Instant,
    /// The next time count covers at least this time.
    length_min: Duration,
}

/// Applies the retention limits until the node stops.
pub async fn run(node: Node) {
    let every = node.config().retention_check;
    let mut uncounted: Option<Uncounted> = None;
    let mut trim_points = TrimPoints::default();
    let mut transactions = TransactionExpiry::default();
    let mut freed = node.group.freed.subscribe();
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
            expire_groups(&node).await;
            forget_producers(&node).await;
            if let Err(error) = apply(&node, &mut trim_points).await {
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

    let command = Command::CountTime { term: uncounted.term, ms: ran.min(count_max(node)).as_millis() as u64 };
    // Without an append time, the last append time of the log stays that of the last record or command. This node does
    // not forward the command, because only the leader may count.
    let proposal = Proposal::new(true, 0, command.encode().into());
    let proposed_at = clock::now();
    let counted = clock::timeout(node.config().response_timeout, node.raft().client_write(proposal)).await;
    if !matches!(counted, Ok(Ok(_))) {
        tracing::debug!(?counted, "a time count may be missing in the log: some records stay a little longer");
    }
    // Also after an error, because the log may have taken this time count. The next one must not begin before.
    uncounted.since = clock::now();
    uncounted.length_min = node.config().retention_check.min(proposed_at.elapsed() * COUNTED_PER_LOST);
}

/// Among the topics that have records.
fn shortest_age_limit_ms(node: &Node) -> Option<u64> {
    let topics = node.monitor().state().topics;
    let has_records = |id: &u32| topics.partition(*id).is_some_and(|partition| partition.kept_records() > 0);
    let limits = topics.iter().filter_map(|topic| {
        let age_ms_max = topic.settings.limits().age_ms_max;
        let applies = age_ms_max > 0 && topic.partitions.iter().any(has_records);
        applies.then_some(age_ms_max)
    });
    limits.min()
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

fn group_retention_ms(node: &Node) -> u64 {
    node.config().group_retention.as_millis().try_into().unwrap_or(u64::MAX)
}

async fn expire_groups(node: &Node) {
    // The first time count after a commit may have begun before it.
    let idle_ms = group_retention_ms(node).saturating_add(count_max(node).as_millis() as u64);
    let without_offsets_ms = idle_ms.min(UNUSED_GROUP_MS + count_max(node).as_millis() as u64);
    let state = node.monitor().state();
    let groups = state.groups.expired(state.ages.counted_ms(), idle_ms, without_offsets_ms).count();
    // After an error, the next check tries again.
    if groups > 0 && node.submit_command(Command::ExpireGroups { idle_ms, without_offsets_ms }).await.is_ok() {
        tracing::info!(groups, "deleted idle groups");
    }
}

async fn forget_producers(node: &Node) {
    let Some(command) = node.config().limits.forget_producers(&node.monitor().state()) else { return };
    if node.submit_command(command).await.is_ok() {
        tracing::info!("expired the longest idle producers, because new ones need their share of `memory`");
    }
}

/// Trims the partitions that exceed a limit.
async fn apply(node: &Node, trim_points: &mut TrimPoints) -> Result<(), Box<dyn Error + Send + Sync>> {
    let applied = node.applied().clone();
    if !trim_points.needs_search(&applied) {
        return Ok(());
    }

    node.durable(applied.last).await?;
    let reader = node.log_store().reader().clone();
    let mut searching = std::mem::take(trim_points);
    let search = move || {
        let found = searching.find(&reader, &applied);
        (found, searching)
    };
    let (found, searched) = blocking(search).await;
    *trim_points = searched;

    let partitions_max = TRIM_PARTITIONS_MAX.min(payload_bytes_max() / TRIM_PARTITION_BYTES);
    for points in found.points.chunks(partitions_max) {
        let outcome = node.submit_command(Command::ApplyRetention(points.to_vec())).await?;
        if let Outcome::Trimmed(trimmed) = outcome
            && !trimmed.is_empty()
        {
            tracing::info!(partitions = trimmed.len(), "trimmed by retention");
        }
    }
    found.unreadable.map_or(Ok(()), |error| Err(error.into()))
}
