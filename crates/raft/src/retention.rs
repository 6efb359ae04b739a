//! Retention: the leader regularly compares the log with the retention limits, and trims the log if it exceeds them.
//! The limits are part of the log's state, and so is the age of the records: the leader counts the time.

use crate::error::TrimError;
use crate::node::Node;
use crate::status::Role;
use crate::storage::applied::Applied;
use crate::types::Proposal;
use seedlog_log::Command;
use seedlog_runtime::clock::{self, Instant};
use seedlog_runtime::{blocking, select};
use std::time::Duration;

/// The leader commits a time count this often, and more often if the age limit is short.
const COUNT_EVERY: Duration = Duration::from_secs(60);
/// The number of time counts in a short age limit.
const COUNTS_PER_LIMIT: u64 = 16;

/// The time that this leader has not counted yet.
struct Uncounted {
    term: u64,
    since: Instant,
}

/// Applies the retention limits until the node stops.
pub async fn follow(node: Node) {
    let every = node.config().retention_check;
    let mut uncounted: Option<Uncounted> = None;
    loop {
        let applied = select! {
            _ = node.stopped() => return,
            applied = node.progress().wait_for(|applied| !applied.retention.keeps_all()) => applied,
        };
        let status = node.monitor().status();
        if status.role == Role::Leader {
            let term = status.term;
            // Another leader may have counted the time before this node's election.
            let uncounted = match &mut uncounted {
                Some(uncounted) if uncounted.term == term => uncounted,
                other => other.insert(Uncounted { term, since: clock::now() }),
            };
            count(&node, &applied, uncounted).await;
            if let Err(error) = apply(&node).await {
                // This leader or the next one tries again. The log only keeps some records for too long.
                tracing::warn!(%error, "cannot apply the retention limits; trying again");
            }
        }
        select! {
            _ = node.stopped() => return,
            () = clock::sleep(every) => {}
        }
    }
}

/// Commits a time count if it is time for one. Without records that can still age, the log needs none.
async fn count(node: &Node, applied: &Applied, uncounted: &mut Uncounted) {
    let Applied { retention, first_offset, aged_offset, next_offset, .. } = *applied;
    let every = COUNT_EVERY.min(Duration::from_millis(retention.age_ms_max / COUNTS_PER_LIMIT));
    let ran = uncounted.since.elapsed();
    if retention.age_ms_max == 0 || aged_offset.max(first_offset) == next_offset || ran < every {
        return;
    }
    let command = Command::CountTime { term: uncounted.term, ms: ran.as_millis() as u64 };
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

async fn apply(node: &Node) -> Result<(), TrimError> {
    let reader = node.log_store().reader().clone();
    let Applied { retention, aged_offset, .. } = node.progress().now();
    let point = blocking(move || reader.retention_point(retention.bytes_max, aged_offset)).await?;
    if point <= node.partition().range().0 {
        return Ok(());
    }
    let first_offset = node.partition().trim(point).await?;
    tracing::info!(first_offset, "trimmed by retention");
    Ok(())
}
