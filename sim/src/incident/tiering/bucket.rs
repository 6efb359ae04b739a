//! What operators and providers do to the bucket of one cluster.

use super::{Archive, POLL_EVERY, TIERED, bucket_of, expect_finding, settings_of};
use crate::bucket::{ObjectName, SimBucket};
use crate::client::RECOVERY_TIMEOUT;
use crate::incident::{IncidentContext, ScriptResult, change_of, expect_eq};
use crate::machine::address;
use crate::side_cluster::{self, wait_until, wait_until_ready};
use madsim::time::{Instant, sleep};
use rand::RngExt as _;
use rand::seq::IteratorRandom as _;
use seedlog_client::{Client, Fetch, Record, Start, TopicChange};
use std::time::Duration;

const VALUE_BYTES: usize = 300;

/// Long enough for an upload and its eviction.
const EVICTION_TIME: Duration = Duration::from_secs(8);

/// A leader whose `tier` names a replica must not divide the objects between the two buckets. After a claim, the cluster
/// continues in the replica.
pub async fn moved(mut context: IncidentContext) -> ScriptResult {
    compact_during_an_upload(&context).await?;
    let mut orders = Archive::create(&context.leader_client()?, "orders").await?;
    orders.write("first", context.rng.random_range(10..40), VALUE_BYTES).await?;
    orders.wait_until_evicted().await?;
    let original = bucket_of(&context.world);
    let replica = SimBucket::new("sim://replica", context.plan.seed);
    let replicate = || replica.lock().files.extend(original.lock().files.clone());
    replicate();

    let mut misled = context.follower()?;
    misled.tier = Some(settings_of(&replica, &context.world));
    side_cluster::shut_down(std::slice::from_ref(&misled)).await;
    misled.start();
    wait_until_ready(&context.nodes).await?;
    let misled_id = context.world.id_of(misled.number).ok_or("the node has no id")?;
    orders.client.transfer_leader(Some(&misled_id.to_string())).await?;
    wait_until_ready(&context.nodes).await?;
    orders.write("second", 10, VALUE_BYTES).await?;
    expect_finding(&Client::connect(&address(0, misled.number))?, "TIER_UNAVAILABLE").await?;
    sleep(EVICTION_TIME).await;
    orders.expect_whole("after a leader with another bucket").await?;

    side_cluster::shut_down(&context.nodes).await;
    replicate();
    original.lock().files.clear();
    for node in &mut context.nodes {
        node.tier.clone_from(&misled.tier);
        node.start();
    }
    wait_until_ready(&context.nodes).await?;
    let orders = orders.at(&context.leader_client()?);
    orders.client.claim_tier().await?;
    orders.wait_until_evicted().await?;
    orders.expect_whole("after a move").await
}

/// An object that was read before a compaction must not bring back the records that the compaction has removed.
async fn compact_during_an_upload(context: &IncidentContext) -> ScriptResult {
    const RECORDS: u64 = 10;
    let users = context.leader_client()?.topic("users");
    users.create_topic(TopicChange { partitions: Some(1), ..TopicChange::default() }).await?;
    for _ in 0..RECORDS {
        let record = Record { key: Some("ann".into()), value: vec![0; VALUE_BYTES].into(), ..Record::default() };
        users.produce(vec![record]).await?;
    }

    let bucket = bucket_of(&context.world);
    bucket.lock().held_uploads = Some(0);
    users.set_topic(change_of(&TIERED)).await?;
    if !wait_until(|| bucket.lock().held_uploads > Some(0)).await {
        return Err("no upload begins".into());
    }
    let compacted = [("remote.storage.enable", "false"), ("cleanup.policy", "compact"), ("max.compaction.lag.ms", "1")];
    users.set_topic(change_of(&compacted)).await?;
    let first_offset = || async {
        let fetch = Fetch { start: Start::Offset(0), records_max: 1, bytes_max: 0, wait: Duration::ZERO };
        ScriptResult::Ok(users.fetch(fetch).await?.first().map(|record| record.offset))
    };
    let began = Instant::now();
    while first_offset().await? != Some(RECORDS - 1) {
        if began.elapsed() > RECOVERY_TIMEOUT {
            return Err("the topic is not compacted in time".into());
        }
        sleep(POLL_EVERY).await;
    }

    users.set_topic(change_of(&[("remote.storage.enable", "true"), ("cleanup.policy", "delete")])).await?;
    bucket.lock().held_uploads = None;
    let values = [(RECORDS - 1, vec![0; VALUE_BYTES])].into();
    Archive { client: users.clone(), name: "users", values }.wait_until_evicted().await?;
    expect_eq("the first offset after a compaction and an eviction", first_offset().await?, Some(RECORDS - 1))
}

/// A lifecycle rule stops evictions. A lost object hides no other, and is neither skipped nor called trimmed.
pub async fn damaged(mut context: IncidentContext) -> ScriptResult {
    let bucket = bucket_of(&context.world);
    let leader = context.leader_client()?;
    let mut orders = Archive::create(&leader, "orders").await?;
    bucket.lock().lifecycle_rule = Some("rule-id=\"backups\"".to_owned());
    orders.write("first", context.rng.random_range(10..80), VALUE_BYTES).await?;
    expect_finding(&leader, "TIER_EVICTION_BLOCKED").await?;
    expect_eq("the evicted end under a lifecycle rule", orders.evicted_end().await?, 0)?;

    // The rule has deleted some objects before it is removed.
    bucket.lock().files.retain(|name, _| ObjectName::parse(name).is_none() || context.rng.random_bool(0.9));
    let uploaded: Vec<String> = bucket.lock().files.keys().cloned().collect();
    bucket.lock().lifecycle_rule = None;
    orders.wait_until_evicted().await?;
    orders.expect_whole("after a lifecycle rule").await?;

    // All of these objects are in use, because none of them is uploaded twice.
    let earlier_end = orders.end();
    orders.write("second", context.rng.random_range(1..40), VALUE_BYTES).await?;
    orders.wait_until_evicted().await?;
    let is_new = |name: &String| {
        !uploaded.contains(name) && ObjectName::parse(name).is_some_and(|it| it.end_offset > earlier_end)
    };
    let name = bucket.lock().files.keys().filter(|name| is_new(name)).choose(&mut context.rng).cloned();
    let name = name.ok_or("no object is new")?;
    let end = ObjectName::parse(&name).map_or(0, |object| object.end_offset);
    let start = bucket.objects().iter().map(|it| it.end_offset).filter(|it| *it < end).fold(earlier_end, u64::max);
    let (bytes, version) = bucket.lock().files.remove(&name).ok_or("the object is gone")?;
    if context.rng.random_bool(0.5) {
        let mut flipped = bytes.to_vec();
        // The padding of frames has no checksum.
        let positions = (0..bytes.len()).filter(|at| bytes[*at] != 0);
        flipped[positions.choose(&mut context.rng).unwrap_or(0)] ^= 1;
        bucket.lock().files.insert(name, (flipped.into(), version));
    }

    let orders = orders.at(&Client::connect(&address(0, context.follower()?.number))?);
    expect_eq("the lost offsets", orders.read().await?, (start..end).collect())?;
    let listed = orders.client.verify_tier(true, |_| {}).await?.lost;
    let listed: Vec<_> = listed.iter().map(|it| (it.first_offset, it.next_offset)).collect();
    expect_eq("the offsets that a verification lists", listed, vec![(start, end)])
}

/// While the bucket hangs, the disks fill up and local records stay readable. Afterwards, the cluster frees its disks by
/// itself, and takes several times their size.
pub async fn outage(mut context: IncidentContext) -> ScriptResult {
    const LARGE_VALUE_BYTES: usize = 8 << 10;
    let disk_bytes = context.rng.random_range(7..10) * context.plan.config.segment_bytes_max;
    context.nodes.iter().for_each(|node| node.disk.set_space_bytes(Some(disk_bytes)));
    let bucket = bucket_of(&context.world);
    let leader = context.leader_client()?;
    let mut orders = Archive::create(&leader, "orders").await?;
    orders.write("first", 10, LARGE_VALUE_BYTES).await?;
    orders.wait_until_evicted().await?;

    bucket.lock().faults.hung_per_mille = 1_000;
    let mut local = Archive { values: Default::default(), ..orders.clone() };
    local.write("second", 10, LARGE_VALUE_BYTES).await?;
    expect_finding(&leader, "TIER_UNAVAILABLE").await?;
    let disk_records = disk_bytes as usize / LARGE_VALUE_BYTES;
    if local.write("second", disk_records, LARGE_VALUE_BYTES).await.is_ok() {
        return Err("the disks have accepted more than they hold".into());
    }
    expect_eq("the lost local offsets", local.read().await?, Vec::new())?;
    orders.values.extend(local.values);

    bucket.lock().faults.hung_per_mille = 0;
    let mut progress_at = Instant::now();
    while orders.values.len() < 2 * disk_records {
        match orders.write("third", 1, LARGE_VALUE_BYTES).await {
            Ok(()) => progress_at = Instant::now(),
            Err(error) if progress_at.elapsed() > 2 * RECOVERY_TIMEOUT => {
                return Err(format!("writes do not resume after the outage: {error}").into());
            }
            Err(_) => sleep(POLL_EVERY).await,
        }
    }
    wait_until(|| context.nodes.iter().all(side_cluster::Node::is_ready)).await;
    orders.expect_whole("after an outage").await
}
