//! A cluster is restored beside its running source, and both go their own ways in the same folder. Neither may delete
//! what the other needs, even after a mistaken claim. When one is gone, the other must empty the bucket.

use super::{Archive, DELETE_DELAY, bucket_of, expect_finding, settings_of};
use crate::bucket::BucketFaults;
use crate::incident::{IncidentContext, ScriptResult};
use crate::machine::{address, agent_config, name};
use crate::plan::Plan;
use crate::side_cluster::wait_until;
use crate::spawn::SpawnBoxed as _;
use madsim::net::NetSim;
use madsim::runtime::Handle;
use madsim::task::NodeId;
use madsim::time::sleep;
use rand::RngExt as _;
use seedlog_agent::{Agent, NewCluster};
use seedlog_backup::Target;
use seedlog_client::Client;
use seedlog_runtime::disk::{Disk, SimDisk};
use seedlog_state::FeatureLevel;
use std::path::Path;
use std::sync::Arc;

const COPY_SITE: u32 = 2;
const VALUE_BYTES: usize = 300;

pub async fn play(mut context: IncidentContext) -> ScriptResult {
    let source = context.leader_client()?;
    let mut orders = Archive::create(&source, "orders").await?;
    let mut doomed = Archive::create(&source, "doomed").await?;
    for archive in [&mut orders, &mut doomed] {
        archive.write("source", context.rng.random_range(10..40), VALUE_BYTES).await?;
        archive.wait_until_evicted().await?;
    }
    // The source has old marks when it is copied. The backup has some records that are not evicted yet.
    sleep(2 * DELETE_DELAY).await;
    orders.write("source", context.rng.random_range(0..10), VALUE_BYTES).await?;
    let mut backup = Target::directory(Arc::new(SimDisk::new(0)), Path::new("/backup"));
    seedlog_backup::take(&mut backup, &source, |_, _| {}).await?;

    let copy = Client::connect(&address(COPY_SITE, 1))?;
    let mut of_copy = [orders.at(&copy), doomed.at(&copy)];
    orders.trim(context.rng.random_range(5..10)).await?;
    doomed.client.delete_topic().await?;
    sleep(DELETE_DELAY.mul_f64(context.rng.random_range(0.0..0.5))).await;
    let copy_machine = start_copy(&context, backup).await?;

    // The new topics of both clusters get the same partition id, and their records the same offsets.
    let mut of_source = [orders, Archive::create(&source, "later").await?];
    let mut later = Archive::create(&copy, "later").await?;
    let bucket = bucket_of(&context.world);
    bucket.lock().faults = BucketFaults::draw(&mut context.rng);
    for (writer, archive) in [("copy", &mut of_copy[0]), ("copy", &mut later)] {
        archive.write(writer, 20, VALUE_BYTES).await?;
    }
    for archive in &mut of_source {
        archive.write("source", 20, VALUE_BYTES).await?;
    }
    sleep(DELETE_DELAY / 3).await;
    bucket.lock().faults = BucketFaults { latency_ms_max: 20, ..BucketFaults::default() };
    for archive in of_source.iter().chain(&of_copy).chain([&later]) {
        archive.wait_until_evicted().await?;
    }
    later.trim(later.end()).await?;

    sleep(3 * DELETE_DELAY).await;
    expect_finding(&source, "TIER_DELETION_BLOCKED").await?;
    for archive in of_source.iter().chain(&of_copy) {
        archive.expect_whole("beside another cluster").await?;
    }

    let mistaken = if context.rng.random_bool(0.5) { &source } else { &copy };
    mistaken.claim_tier().await?;
    sleep(3 * DELETE_DELAY).await;
    for archive in of_source.iter().chain(&of_copy) {
        archive.expect_whole("after a mistaken claim").await?;
    }

    Handle::current().kill(copy_machine);
    source.claim_tier().await?;
    let [mut orders, later] = of_source;
    later.client.delete_topic().await?;
    orders.trim(orders.end()).await?;
    sleep(2 * DELETE_DELAY).await;
    if !wait_until(|| bucket.objects().is_empty()).await {
        return Err(format!("all records are deleted, and the bucket keeps {:?}", bucket.objects()).into());
    }
    Ok(())
}

async fn start_copy(context: &IncidentContext, mut backup: Target) -> ScriptResult<NodeId> {
    let plan = Plan { site: COPY_SITE, nodes: 1, ..Plan::clone(&context.plan) };
    let mut config = agent_config(1, &plan, &plan.config, FeatureLevel::V0_4, 0);
    config.tier = Some(settings_of(&bucket_of(&context.world), &context.world));
    let machine = Handle::current().create_node().name("copy").ip(config.rpc_addr.ip()).build();
    NetSim::current().add_dns_record(&name(COPY_SITE, 1), config.rpc_addr.ip());
    context.world.event("the backup is restored beside its source");

    let starting = async move {
        let disk: Arc<dyn Disk> = Arc::new(SimDisk::new(0));
        let new = NewCluster::begin(&disk, &config.data_dir)?;
        seedlog_backup::plan(&mut backup, None).await?.write(&disk, &new.log_dir()).await?;
        new.with_voters(Some(1)).finish(&config.node_name, "")?;
        let agent = Agent::start(config, disk).await?;
        agent.node().monitor().ready().await?;
        drop(seedlog_runtime::spawn(async move { agent.stopped().await }));
        ScriptResult::Ok(())
    };
    machine.spawn_boxed(starting).await??;
    Ok(machine.id())
}
