//! A slow node must harm only itself, and one that is twice as fast as the clients must catch up.

use super::{Checked, Stage, expect, record};
use crate::side_cluster::Node;
use madsim::time::{Instant, sleep};
use prost::Message as _;
use rand::RngExt as _;
use seedlog_api::raft_v1::AppendRequest;
use seedlog_client::Cluster;
use seedlog_raft::Obstacle;
use seedlog_runtime::disk::SimDisk;
use seedlog_runtime::{Task, sim};
use std::time::Duration;

const RECORDS_PER_S: u32 = 10;
const KEYS: u32 = 200;

pub async fn slow_follower(mut stage: Stage) -> Checked {
    let record_bytes = 12 << 10;
    let topic = stage.create("events", 1, &[("retention.bytes", "65536")]).await?;
    if stage.rng.random_bool(0.5) {
        // Now each purge needs a relocation.
        stage.create("old", 1, &[]).await?.produce_batch(vec![record(0, 10)]).await?;
    }

    let slow = stage.follower()?;
    let speed = stage.rng.random_range(0.15..0.4);
    limit_bandwidth(&stage, &slow, speed, record_bytes);
    let _writer = Task::spawn(write_steadily(topic, record_bytes));
    // The leader gives the follower some time to show its speed.
    sleep(Duration::from_secs(35)).await;

    let bound_bytes = stage.leader()?.live_bytes() / 2 * 5 + 19 * stage.plan.config.segment_bytes_max;
    for healthy in stage.nodes.iter().filter(|node| node.number != slow.number) {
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

pub async fn slow_replacement(mut stage: Stage) -> Checked {
    let record_bytes = 2 << 10;
    // With this setting, nothing else bounds the passes.
    let topic = stage.create("table", 1, &[("cleanup.policy", "compact"), ("max.compaction.lag.ms", "200")]).await?;
    for key in 0..KEYS {
        topic.produce_batch(vec![record(key, record_bytes)]).await?;
    }
    let _writer = Task::spawn(write_steadily(topic, record_bytes));

    let mut node = stage.follower()?;
    node.kill();
    sleep(Duration::from_secs(5)).await;
    node.disk = SimDisk::new(0);
    let speed = stage.rng.random_range(2.2..4.0);
    limit_bandwidth(&stage, &node, speed, record_bytes);
    node.start();

    let began = Instant::now();
    let was_named = catch_up(&stage, &node, Duration::from_secs(150)).await?;
    // The leader does not wait for a node that catches up within a few seconds.
    if began.elapsed() > Duration::from_secs(10) {
        expect("the status named the member for which compaction waited", was_named, true)?;
    }

    let passes = stage.leader()?.compaction().passes;
    // A node is promoted when it lacks only a few entries, but these may be large.
    for _ in 0..90 {
        if stage.leader()?.compaction().passes > passes {
            return Ok(());
        }
        sleep(Duration::from_secs(1)).await;
    }
    Err("compaction has not resumed".into())
}

pub async fn slow_snapshots(mut stage: Stage) -> Checked {
    sim::set_buggify("small_pieces", 1.0);
    let partitions = stage.rng.random_range(150..250);
    stage.create("wide", partitions, &[]).await?;
    let topic = stage.create("events", 1, &[("retention.bytes", "4096")]).await?;
    let _writer = Task::spawn(write_steadily(topic, 2 << 10));

    let node = stage.follower()?;
    node.kill();
    sleep(Duration::from_secs(5)).await;
    node.start();
    catch_up(&stage, &node, Duration::from_secs(30)).await.map(drop)
}

/// Waits until the node is ready. Returns whether the leader has reported meanwhile that it waits for a member.
async fn catch_up(stage: &Stage, node: &Node, wait_max: Duration) -> Checked<bool> {
    let began = Instant::now();
    let mut was_named = false;
    while !node.is_ready() {
        if began.elapsed() > wait_max {
            return Err(
                format!("node {} is faster than the clients, but not ready after {wait_max:?}", node.number).into()
            );
        }
        was_named |= stage.leader()?.held_back().is_some_and(|it| matches!(it.obstacle, Obstacle::Member { .. }));
        sleep(Duration::from_millis(100)).await;
    }
    stage.world.event(format!("node {} is ready", node.number));
    Ok(was_named)
}

/// Lets the node receive entries `speed` times as fast as [`write_steadily`] writes them.
fn limit_bandwidth(stage: &Stage, node: &Node, speed: f64, record_bytes: usize) {
    let bytes_per_s = speed * f64::from(RECORDS_PER_S) * record_bytes as f64;
    stage.world.event(format!("fault on node {}: it receives only {bytes_per_s:.0} bytes per second", node.number));
    sim::set_transfer_time(node.ip, move |message| {
        let bytes = message.downcast_ref::<AppendRequest>().map_or(0, AppendRequest::encoded_len);
        Duration::from_secs_f64(bytes as f64 / bytes_per_s)
    });
}

async fn write_steadily(topic: Cluster, record_bytes: usize) {
    // Consecutive records overwrite distant keys, so that a pass rewrites the whole table.
    for key in (0..KEYS).cycle().step_by(37) {
        let pause = sleep(Duration::from_secs(1) / RECORDS_PER_S);
        _ = topic.produce_batch(vec![record(key, record_bytes)]).await;
        pause.await;
    }
}
