//! Retention: the leader regularly trims each partition that exceeds the limits of its topic, and deletes idle groups.
//! The limits are part of the log's state, and so is the age of the records: the leader counts the time.

use crate::node::Node;
use crate::status::Role;
use crate::types::Proposal;
use seedlog_log::{Command, EntryId, Location, Outcome, PartitionId, PartitionState, ReadError, Reader, Retention};
use seedlog_runtime::clock::{self, Instant};
use seedlog_runtime::{blocking, select};
use std::collections::BTreeMap;
use std::error::Error;
use std::time::Duration;

/// The leader commits a time count this often, and more often if an age limit is short.
const COUNT_EVERY: Duration = Duration::from_secs(60);
/// The number of time counts in a short age limit.
const COUNTS_PER_LIMIT: u64 = 16;

/// The time that this leader has not counted yet.
struct Uncounted {
    term: u64,
    since: Instant,
}

/// Applies the retention limits until the node stops.
pub async fn run(node: Node) {
    let every = node.config().retention_check;
    let mut uncounted: Option<Uncounted> = None;
    let (mut checked, mut freed) = (BTreeMap::new(), node.group.freed.subscribe());
    loop {
        select! {
            _ = node.stopped() => return,
            _ = node.progress().wait_for(|applied| applied.kept_records > 0 || applied.has_groups) => {}
        }
        let status = node.monitor().status();
        if status.role == Role::Leader {
            let term = status.term;
            // Another leader may have counted the time before this node's election.
            let uncounted = match &mut uncounted {
                Some(uncounted) if uncounted.term == term => uncounted,
                other => other.insert(Uncounted { term, since: clock::now() }),
            };
            count(&node, uncounted).await;
            expire_groups(&node).await;
            if let Err(error) = apply(&node, &mut checked).await {
                // This leader or the next one tries again. The log only keeps some records for too long.
                tracing::warn!(%error, "cannot apply the retention limits; trying again");
            }
        }
        select! {
            _ = node.stopped() => return,
            // Also after each new segment: a fast producer would fill many of them within a second.
            _ = freed.changed() => {}
            () = clock::sleep(every) => {}
        }
    }
}

/// Commits a time count if it is time for one. The leader also counts without an age limit, because a topic can get one
/// later. A full disk takes only the counts that can lead to a trim.
async fn count(node: &Node, uncounted: &mut Uncounted) {
    let shortest = limited(node).1.iter().map(|it| it.retention.age_ms_max).filter(|limit| *limit > 0).min();
    let every = shortest.map_or(COUNT_EVERY, count_every).min(count_every(group_retention_ms(node)));
    let ran = uncounted.since.elapsed();
    if ran < every || (shortest.is_none() && node.monitor().is_disk_full()) {
        return;
    }
    let command = Command::CountTime { term: uncounted.term, ms: ran.min(count_max(node)).as_millis() as u64 };
    // Without an append time, the last append time of the log stays that of the last record or command. This node does
    // not forward the command, because only the leader may count.
    let proposal = Proposal::new(true, 0, command.encode().into());
    let counted = clock::timeout(node.config().response_timeout, node.raft().client_write(proposal)).await;
    if !matches!(counted, Ok(Ok(_))) {
        tracing::debug!(?counted, "a time count may be missing in the log: some records stay a little longer");
    }
    // Also after an error, because the log may have taken this time count. The next one must not begin before.
    uncounted.since = clock::now();
}

fn count_every(limit_ms: u64) -> Duration {
    COUNT_EVERY.min(Duration::from_millis(limit_ms / COUNTS_PER_LIMIT))
}

/// The longest time count. The leader may not have counted for long: the log was empty, the disk was full, or the
/// process was paused. That time must not make a later commit old, or surprise the operator who sets an age limit.
fn count_max(node: &Node) -> Duration {
    count_every(group_retention_ms(node)) + node.config().retention_check
}

fn group_retention_ms(node: &Node) -> u64 {
    node.config().group_retention.as_millis().try_into().unwrap_or(u64::MAX)
}

async fn expire_groups(node: &Node) {
    // The first time count after a commit may have begun before it.
    let idle_ms = group_retention_ms(node).saturating_add(count_max(node).as_millis() as u64);
    let counted_ms = node.monitor().counted_ms();
    let has_expired = node.applied().state.groups.has_expired(counted_ms, idle_ms);
    // After an error, the next check tries again.
    if has_expired && node.submit_command(Command::ExpireGroups { idle_ms }).await.is_ok() {
        tracing::info!("deleted the groups that were idle for {:?}", node.config().group_retention);
    }
}

/// A partition that has records and a limit.
#[derive(Clone, PartialEq, Eq)]
struct Limited {
    partition: PartitionState,
    location: Location,
    retention: Retention,
    /// The entries before this index have reached the age limit. 0 without such a limit.
    aged_index: u64,
    /// The start of the newest segment. A size limit trims only up to such a start.
    boundary: Option<u64>,
}

/// The last applied entry, and the partitions with records and a limit after it.
fn limited(node: &Node) -> (Option<EntryId>, Vec<Limited>) {
    let applied = node.applied();
    let boundary = applied.last.and_then(|last| node.log_store().reader().last_boundary(last.index));
    let (state, mut limited) = (&applied.state, Vec::new());
    for topic in state.topics.iter().filter(|topic| !topic.settings.limits().keeps_all()) {
        let retention = topic.settings.limits();
        let aged_index = if retention.age_ms_max == 0 { 0 } else { state.ages.older_than(retention.age_ms_max) };
        let partitions = topic.partitions.iter().filter_map(|id| state.topics.partition(*id));
        let with_records = partitions.filter(|partition| partition.kept_records() > 0);
        limited.extend(with_records.map(|&partition| Limited {
            partition,
            location: state.topics.location(partition.id),
            retention,
            aged_index,
            boundary,
        }));
    }
    (applied.last, limited)
}

impl Limited {
    /// The first offset that the limits keep. `index` is the last applied entry.
    fn point(&self, reader: &Reader, index: u64) -> Result<u64, ReadError> {
        let Limited { partition, location, retention, aged_index, .. } = self;
        let by_age = if *aged_index == 0 { 0 } else { reader.age_point(partition, location, *aged_index)? };
        let by_size = if retention.bytes_max == 0 {
            0
        } else {
            reader.size_point(partition, location, index, retention.bytes_max)?
        };
        Ok(by_age.max(by_size))
    }
}

/// Proposes one trim for all partitions that exceed a limit. `checked` has the partitions that needed no trim, so that
/// an unchanged partition causes no read.
async fn apply(node: &Node, checked: &mut BTreeMap<PartitionId, Limited>) -> Result<(), Box<dyn Error + Send + Sync>> {
    let (last, limited) = limited(node);
    let (same, changed): (Vec<_>, Vec<_>) =
        limited.into_iter().partition(|it| checked.get(&it.partition.id) == Some(it));
    *checked = same.into_iter().map(|it| (it.partition.id, it)).collect();
    if changed.is_empty() {
        return Ok(());
    }
    node.durable(last).await?;
    let (reader, index) = (node.log_store().reader().clone(), last.map_or(0, |last| last.index));
    let found: Vec<_> = blocking(move || changed.into_iter().map(|it| (it.point(&reader, index), it)).collect()).await;
    let (mut points, mut unreadable) = (Vec::new(), Ok(()));
    for (point, limited) in found {
        match point {
            Ok(point) if point > limited.partition.first_offset => {
                points.push((limited.partition.id, point, limited.retention))
            }
            Ok(_) => _ = checked.insert(limited.partition.id, limited),
            // A relocation has moved the records, and the next check finds them.
            Err(ReadError::Trimmed { .. } | ReadError::Purged { .. }) => {}
            // Damage in one partition does not stop the retention of the others.
            Err(error) => unreadable = Err(error),
        }
    }
    if !points.is_empty()
        && let Outcome::Trimmed(trimmed) = node.submit_command(Command::ApplyRetention(points)).await?
        && let partitions @ 1.. = trimmed.len()
    {
        tracing::info!(partitions, "trimmed by retention");
    }
    Ok(unreadable?)
}
