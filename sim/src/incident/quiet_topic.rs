//! Gathering must make quiet partitions contiguous within its limits, and end when the producers stop.

use super::{IncidentContext, ScriptResult, expect_eq, record};
use crate::side_cluster::wait_until;
use futures_util::future::try_join_all;
use madsim::time::sleep;
use rand::RngExt as _;
use seedlog_client::{Fetch, Start, TopicClient};
use std::time::Duration;

/// Gathering may use a quarter of them, which is less than it would like.
pub const EXTENTS_MAX: usize = 8;
const QUIET_BYTES: usize = 2 << 10;
/// About 64 KiB, from which a partition is due.
const WAITING_RECORDS_MAX: u64 = 32;
const BUSY_BYTES: usize = 16_000;
const BUSY_PER_QUIET_RECORD: usize = 5;
/// Several steps of gathering.
const CALM: Duration = Duration::from_secs(5);

pub async fn play(mut context: IncidentContext) -> ScriptResult {
    let busy = context.create_topic("busy", 1, &[]).await?;
    let quiet = context.create_topic("quiet", 3, &[]).await?;
    let leader = context.leader()?;
    let gathered_bytes = || leader.status().gathering().gathered_bytes;
    let topics = || leader.node().applied().state.topics.clone();
    let records = context.rng.random_range(70..90);

    context.world.event("topic quiet is written between the batches of a busy one");
    write(&busy, &quiet, 0, records).await?;
    let waiting_records = || {
        let topics = topics();
        let partition = topics.find("quiet").and_then(|id| topics.partition(id));
        partition.map_or(u64::MAX, |it| it.next_offset - topics.first_unrelocated_offset(it))
    };
    if !wait_until(|| waiting_records() <= WAITING_RECORDS_MAX).await {
        return Err(format!("{} records of a quiet partition are not gathered", waiting_records()).into());
    }
    // The rest may be just large enough for one more entry.
    sleep(CALM).await;
    let settled_bytes = gathered_bytes();
    sleep(CALM).await;
    expect_eq("the gathered bytes after the producers have stopped", gathered_bytes(), settled_bytes)?;
    let quiet_bytes = records * QUIET_BYTES as u64;
    if settled_bytes > 3 * quiet_bytes {
        return Err(format!("gathering has written {settled_bytes} bytes for a partition of {quiet_bytes}").into());
    }

    if context.rng.random_bool(0.5) {
        context.world.event("the free space becomes smaller than the log");
        let log_bytes: u64 = leader.node().log_reader().segment_sizes().sum();
        for node in &context.nodes {
            node.disk.set_space_bytes(Some(2 * log_bytes + context.plan.config.reserve_bytes));
        }
        write(&busy, &quiet, 1, WAITING_RECORDS_MAX + 8).await?;
        sleep(CALM).await;
        expect_eq("the gathered bytes on a disk that is half full", gathered_bytes(), settled_bytes)?;
    } else {
        context.world.event("topic quiet is written to more partitions than gathering has extents for");
        for partition in 1..3 {
            write(&busy, &quiet, partition, WAITING_RECORDS_MAX + 8).await?;
        }
        sleep(CALM).await;
        expect_eq("the extents", topics().extent_count(), EXTENTS_MAX / 4)?;
    }

    let fetch = Fetch { start: Start::Offset(0), records_max: 100, bytes_max: 1 << 20, wait: Duration::ZERO };
    let keys: Vec<_> = quiet.partition(0).fetch(fetch).await?.into_iter().map(|record| record.key).collect();
    let expected: Vec<_> = (0..records as u32).map(|key| record(key, 0).key).collect();
    expect_eq("the keys of the gathered partition", keys, expected)
}

/// Writes `records` small batches to a partition of `quiet`, and large ones between them.
async fn write(busy: &TopicClient, quiet: &TopicClient, partition: u32, records: u64) -> ScriptResult {
    for key in 0..records as u32 {
        quiet.partition(partition).produce_batch(vec![record(key, QUIET_BYTES)]).await?;
        try_join_all((0..BUSY_PER_QUIET_RECORD).map(|_| busy.produce_batch(vec![record(key, BUSY_BYTES)]))).await?;
        sleep(Duration::from_millis(50)).await;
    }
    Ok(())
}
