//! Full disks must accept records again once enough is deleted or overwritten, although their oldest segments are live.

use super::{IncidentContext, ScriptResult, change_of, record};
use crate::client::RECOVERY_TIMEOUT;
use crate::machine::address;
use futures_util::future::join_all;
use madsim::time::{Instant, sleep};
use rand::RngExt as _;
use seedlog_client::{Client, TopicClient};
use std::time::Duration;

const RECORD_BYTES: usize = 8 << 10;
/// Each node groups concurrent records into its own write batches, so the segments of the nodes differ.
const WRITERS: u32 = 4;

pub async fn play(mut context: IncidentContext) -> ScriptResult {
    let segment_bytes = context.plan.config.segment_bytes_max;
    let live_bytes = context.rng.random_range(2 * segment_bytes..6 * segment_bytes);
    let disk_bytes = live_bytes + 8 * segment_bytes;
    for node in &context.nodes {
        node.disk.set_space_bytes(Some(disk_bytes + context.rng.random_range(0..segment_bytes / 2)));
    }

    let partitions = context.rng.random_range(1..=12);
    let orders = context.create_topic("orders", partitions, &[]).await?;
    let runaway = context.create_topic("runaway", 1, &[]).await?;
    write(&orders, partitions, live_bytes, RECOVERY_TIMEOUT).await?;
    let Err(refusal) = write(&runaway, 1, disk_bytes, Duration::from_secs(3)).await else {
        return Err("the disks have accepted more than they hold".into());
    };
    context.world.event(format!("the disks are full: {refusal}"));

    // A full follower cannot resolve the topic's name, so the guide sends the operator to the leader.
    let (leader, _) = context.world.leader().ok_or("the cluster has no leader")?;
    let at_leader = Client::connect(&address(0, leader))?.topic("runaway");
    let resumed = if context.rng.random_bool(0.5) {
        context.world.event("topic runaway is deleted");
        at_leader.delete_topic().await?;
        write(&orders, partitions, 2 * segment_bytes, RECOVERY_TIMEOUT).await
    } else {
        // With the default settings, compaction would spare all these records.
        context.world.event("topic runaway is compacted from now on");
        at_leader.set_topic(change_of(&[("cleanup.policy", "compact")])).await?;
        write(&runaway, 1, 8 * segment_bytes, RECOVERY_TIMEOUT).await
    };
    let held_back = context.leader()?.status().held_back();
    resumed.map_err(|error| format!("writes did not resume: {error}; the leader reports {held_back:?}").into())
}

/// Writes about `bytes` with a few keys. Fails if the cluster accepts no record for `stall_max`.
async fn write(topic: &TopicClient, partitions: u32, bytes: u64, stall_max: Duration) -> ScriptResult {
    let mut written = 0;
    let mut progress_at = Instant::now();
    while u64::from(written) * (RECORD_BYTES as u64) < bytes {
        let send = |writer| {
            let partition = topic.partition((written + writer) % partitions);
            async move { partition.produce_batch(vec![record(writer, RECORD_BYTES)]).await }
        };
        for result in join_all((0..WRITERS).map(send)).await {
            match result {
                Ok(_) => {
                    written += 1;
                    progress_at = Instant::now();
                }
                Err(error) if progress_at.elapsed() > stall_max => return Err(error.into()),
                Err(_) => sleep(Duration::from_millis(50)).await,
            }
        }
    }
    Ok(())
}
