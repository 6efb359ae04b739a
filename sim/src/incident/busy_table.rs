//! Compaction must spare the newest records, and short-lived tombstones must not make it rewrite a table all the time.

use super::{IncidentContext, ScriptResult, change_of, expect_eq, record};
use madsim::time::{Instant, sleep};
use rand::RngExt as _;
use seedlog_client::{Fetch, Record, Start, TopicClient};
use std::collections::BTreeSet;
use std::time::Duration;

const COMPACT: (&str, &str) = ("cleanup.policy", "compact");
const VALUE_BYTES: usize = 512;
const BATCH_RECORDS: u32 = 8;
/// Longer than a small partition waits for its pass.
const PASS_WAIT: Duration = Duration::from_secs(40);

pub async fn play(mut context: IncidentContext) -> ScriptResult {
    let orders = context.create_topic("orders", 1, &[COMPACT]).await?;
    for _ in 0..3 {
        orders.produce_batch((0..10).map(|key| record(key, 10)).collect()).await?;
    }

    expire_tombstones(&mut context).await?;
    expect_eq("the records of a compacted topic with default settings", count_records(&orders).await?, 30)?;

    orders.set_topic(change_of(&[("segment.ms", "1000")])).await?;
    sleep(PASS_WAIT).await;
    expect_eq("the records that are older than segment.ms", count_records(&orders).await?, 10)?;
    keep_maximum_lag(&context).await
}

/// The spared records must not become overdue one after the other, with a pass for each.
async fn keep_maximum_lag(context: &IncidentContext) -> ScriptResult {
    let topic = context.create_topic("lagged", 1, &[COMPACT, ("max.compaction.lag.ms", "20000")]).await?;
    let mut clean_ends = BTreeSet::new();
    for _ in 0..50 {
        topic.produce_batch(vec![record(0, 10)]).await?;
        clean_ends.insert(topic.info().await?.partitions[0].clean_end);
        sleep(Duration::from_secs(1)).await;
    }
    let passes = clean_ends.len() - 1;
    if (2..=5).contains(&passes) { Ok(()) } else { Err(format!("{passes} passes in 2.5 maximum lags").into()) }
}

async fn expire_tombstones(context: &mut IncidentContext) -> ScriptResult {
    let table =
        context.create_topic("table", 1, &[COMPACT, ("segment.ms", "100"), ("delete.retention.ms", "100")]).await?;
    let keys = BATCH_RECORDS * context.rng.random_range(280..350);
    let tombstone = |key| Record { tombstone: true, ..record(key, 0) };
    table.produce_batch(vec![tombstone(keys)]).await?;
    for first in (0..keys).step_by(BATCH_RECORDS as usize) {
        table.produce_batch((first..first + BATCH_RECORDS).map(|key| record(key, VALUE_BYTES)).collect()).await?;
    }

    let began = Instant::now();
    let mut client_bytes = 0;
    while began.elapsed() < PASS_WAIT {
        // A pass rewrites only the parts that change, so the deletions must reach all of them.
        table.produce_batch((0..5).map(|_| tombstone(context.rng.random_range(0..keys))).collect()).await?;
        client_bytes += 200;
        sleep(Duration::from_millis(200)).await;
    }

    // The bound grows with the clients' writes and with time, and allows two more rewrites of the table for the first
    // and the last pass.
    let table_bytes = u64::from(keys) * (VALUE_BYTES as u64 + 40);
    let bound_bytes = 2 * table_bytes + 9 * client_bytes + (64 << 10) * PASS_WAIT.as_secs();
    let (rewritten_bytes, _) = context.leader()?.node().monitor().relocated();
    if rewritten_bytes > bound_bytes {
        return Err(format!("compaction has written {rewritten_bytes} bytes; the bound is {bound_bytes}").into());
    }
    expect_eq("tombstones have expired", table.info().await?.partitions[0].tombstones_end > 0, true)
}

async fn count_records(topic: &TopicClient) -> ScriptResult<usize> {
    let fetch = Fetch { start: Start::Offset(0), records_max: 100, bytes_max: 1 << 20, wait: Duration::ZERO };
    Ok(topic.only_partition().fetch(fetch).await?.len())
}
