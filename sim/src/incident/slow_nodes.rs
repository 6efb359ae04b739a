//! A slow node must harm only itself, and one that is twice as fast as the clients must catch up.

use super::{IncidentContext, ScriptResult, expect_eq, record};
use crate::side_cluster::{Node, POLL_EVERY, wait_until};
use madsim::time::{Instant, sleep};
use prost::Message as _;
use rand::RngExt as _;
use seedlog_api::raft_v1::AppendRequest;
use seedlog_broker::CleanerObstacle;
use seedlog_client::TopicClient;
use seedlog_runtime::disk::SimDisk;
use seedlog_runtime::{Task, sim};
use std::time::Duration;

const RECORDS_PER_S: u32 = 10;
const KEYS: u32 = 300;
/// In this time, the clients write several times the bound of the log.
const OBSERVATION_PERIOD: Duration = Duration::from_secs(30);
/// The time in which a lagging member may show its speed, and in which the leader then frees the space.
const GRACE_PERIOD_MAX: Duration = Duration::from_secs(22);
/// A node has caught up when it is at most this far behind the leader.
const LAG_MAX: Duration = Duration::from_millis(500);

pub async fn slow_follower(mut context: IncidentContext) -> ScriptResult {
    let record_bytes = 12 << 10;
    let topic = context.create_topic("events", 1, &[("retention.bytes", "65536")]).await?;
    let slow = context.follower()?;
    let speed = context.rng.random_range(0.15..0.4);
    limit_bandwidth(&context, &slow, speed, record_bytes);
    let _writer = Task::spawn(write_steadily(topic, record_bytes));
    sleep(OBSERVATION_PERIOD).await;
    check_after_grace_period(&context, &slow).await?;

    // Now each purge needs a relocation, and the follower acknowledges so often that it counts as reachable.
    context.create_topic("old", 1, &[]).await?.produce_batch(vec![record(0, 10)]).await?;
    sim::set_buggify("few_entries", 1.0);
    sleep(OBSERVATION_PERIOD).await;
    check_after_grace_period(&context, &slow).await
}

/// Snapshots can keep the follower up to date for a while. When it lags again, it gets another grace period.
async fn check_after_grace_period(context: &IncidentContext, slow: &Node) -> ScriptResult {
    let leader = context.leader()?;
    let is_awaited = || leader.node().awaited_member().is_some();
    let deadline = Instant::now() + if is_awaited() { GRACE_PERIOD_MAX } else { Duration::ZERO };
    while Instant::now() < deadline && (is_awaited() || check_disk_usage(context, slow).is_err()) {
        sleep(POLL_EVERY).await;
    }
    check_disk_usage(context, slow)
}

fn check_disk_usage(context: &IncidentContext, slow: &Node) -> ScriptResult {
    let bound_bytes =
        context.leader()?.node().monitor().live_bytes() / 2 * 5 + 19 * context.plan.config.segment_bytes_max;
    for healthy in context.nodes.iter().filter(|node| node.number != slow.number) {
        // The other files of such small segments take a good part of the disk.
        let used_bytes = healthy.disk.used_bytes();
        if used_bytes > bound_bytes / 2 * 3 {
            let number = healthy.number;
            return Err(format!(
                "beside a slow follower, node {number} uses {used_bytes} bytes; the bound is {bound_bytes}"
            )
            .into());
        }
    }
    Ok(())
}

pub async fn slow_replacement(mut context: IncidentContext) -> ScriptResult {
    let record_bytes = 2 << 10;
    // With this setting, nothing else bounds the passes.
    let topic =
        context.create_topic("table", 1, &[("cleanup.policy", "compact"), ("max.compaction.lag.ms", "200")]).await?;
    for key in 0..KEYS {
        topic.produce_batch(vec![record(key, record_bytes)]).await?;
    }
    let _writer = Task::spawn(write_steadily(topic, record_bytes));

    let mut node = context.follower()?;
    node.kill();
    sleep(Duration::from_secs(5)).await;
    node.disk = SimDisk::new(0);
    let speed = context.rng.random_range(2.2..4.0);
    limit_bandwidth(&context, &node, speed, record_bytes);
    node.start();

    let was_named = catch_up(&context, &node, Duration::from_secs(200)).await?;
    expect_eq("the status named the member for which compaction waited", was_named, true)?;

    let leader = context.leader()?;
    let passes = leader.status().compaction().passes;
    expect_eq("compaction has resumed", wait_until(|| leader.status().compaction().passes > passes).await, true)
}

pub async fn slow_snapshots(mut context: IncidentContext) -> ScriptResult {
    sim::set_buggify("small_pieces", 1.0);
    let partitions = context.rng.random_range(150..250);
    context.create_topic("wide", partitions, &[]).await?;
    let topic = context.create_topic("events", 1, &[("retention.bytes", "4096")]).await?;
    let _writer = Task::spawn(write_steadily(topic, 2 << 10));

    let node = context.follower()?;
    node.kill();
    sleep(Duration::from_secs(5)).await;
    node.start();
    catch_up(&context, &node, Duration::from_secs(30)).await.map(drop)
}

/// Waits until the node is ready and has caught up. Returns whether the leader has reported meanwhile that it waits for
/// a member.
async fn catch_up(context: &IncidentContext, node: &Node, wait_max: Duration) -> ScriptResult<bool> {
    let number = node.number;
    let began = Instant::now();
    let mut was_named = false;
    while began.elapsed() < wait_max {
        let leader = context.leader()?;
        let wanted_index = leader.node().monitor().status().applied_index;
        sleep(LAG_MAX).await;
        was_named |=
            leader.status().held_back().is_some_and(|it| matches!(it.obstacle, CleanerObstacle::Member { .. }));

        // Readiness is not enough: it tolerates a number of missing entries, however old or large they are.
        let members = leader.node().monitor().status().members;
        if node.is_ready() && members.iter().all(|member| member.matched_index >= wanted_index) {
            context.world.event(format!("node {number} has caught up"));
            return Ok(was_named);
        }
    }
    Err(format!("node {number} is faster than the clients, but has not caught up after {wait_max:?}").into())
}

/// Lets the node receive entries `speed` times as fast as [`write_steadily`] writes them.
fn limit_bandwidth(context: &IncidentContext, node: &Node, speed: f64, record_bytes: usize) {
    let bytes_per_s = speed * f64::from(RECORDS_PER_S) * record_bytes as f64;
    context.world.event(format!("fault on node {}: it receives only {bytes_per_s:.0} bytes per second", node.number));
    sim::set_transfer_time(node.ip, move |message| {
        let bytes = message.downcast_ref::<AppendRequest>().map_or(0, AppendRequest::encoded_len);
        Duration::from_secs_f64(bytes as f64 / bytes_per_s)
    });
}

async fn write_steadily(topic: TopicClient, record_bytes: usize) {
    // Consecutive records overwrite distant keys, so that a pass rewrites the whole table.
    for key in (0..KEYS).cycle().step_by(37) {
        let pause = sleep(Duration::from_secs(1) / RECORDS_PER_S);
        _ = topic.produce_batch(vec![record(key, record_bytes)]).await;
        pause.await;
    }
}
