//! A cluster of one node that starts from a backup while the first cluster continues. It must not hand out the first
//! cluster's producer ids. Because no history tracks its records, it also serves to test a producer whose sequence
//! wraps after two billion records.

use super::*;
use crate::machine::{agent_config, name};
use crate::spawn::SpawnBoxed as _;
use madsim::net::NetSim;
use madsim::runtime::Handle;
use madsim::task::NodeId;
use seedlog_agent::{Agent, NewCluster};
use seedlog_backup::Target;
use seedlog_client::{ProducerOptions, ProducerSequence, Resume};
use seedlog_records::Batch;
use seedlog_runtime::disk::{Disk, SimDisk};
use std::sync::Arc;

const SITE: u32 = 2;
/// The number of producers that each of the two clusters registers after the backup.
const REGISTRATIONS: usize = 6;
const WRAPPING: &str = "wrapping";

type Failure = Box<dyn std::error::Error + Send + Sync>;

/// The node runs until this is dropped.
pub struct RestoredCluster {
    /// Tells clients where the node is.
    pub plan: Plan,
    machine: NodeId,
}

impl Drop for RestoredCluster {
    fn drop(&mut self) {
        Handle::current().kill(self.machine);
    }
}

/// Starts and checks the restored cluster. It keeps running, because a mirror may use it as its source.
pub(super) async fn start_in_time(backups: BackupMachine, source: Plan, world: World) {
    let wait_max = RECOVERY_TIMEOUT + crate::workload::tiering::time_to_read_objects(&source, &world);
    match clock::timeout(wait_max, start(&backups, &source, &world)).await {
        Ok(cluster) => world.lock().restored_cluster = cluster,
        Err(_) => world.fail("backup", "a cluster from the backup did not serve in time"),
    }
}

/// `None` if a check has failed.
async fn start(backups: &BackupMachine, source: &Plan, world: &World) -> Option<RestoredCluster> {
    let target = backups.complete(source, world).await?;
    let plan = Plan { site: SITE, nodes: 1, ..source.clone() };
    let mut config = agent_config(1, &plan, &plan.config, world.lock().level_of(1), 0);
    config.scrub_bytes_per_s = 0;
    config.tier = crate::workload::tiering::node_settings(&plan, world);
    let node = Handle::current().create_node().name("restored").ip(config.rpc_addr.ip()).build();
    NetSim::current().add_dns_record(&name(SITE, 1), config.rpc_addr.ip());
    let cluster = RestoredCluster { plan: plan.clone(), machine: node.id() };
    let agent = node.spawn_boxed(restore(target, config)).await.expect("the machine is up");
    let agent = agent.map_err(|error| world.fail("backup", format!("the restored node fails: {error}"))).ok()?;

    let old = backups.spawn(register(source.clone())).await.expect("the machine is up");
    let new = backups.spawn(register(plan.clone())).await.expect("the machine is up");
    if let Some(id) = new.iter().find(|id| old.contains(id)) {
        world.fail("exactly once", format!("a restored cluster gave the producer id {id} to a second client"));
    }
    world.count("restored_cluster_served");
    match node.spawn_boxed(check_sequence_wrap(agent, plan)).await.expect("the machine is up") {
        Ok(()) => world.count("sequence_wrapped"),
        Err(error) => world.fail("exactly once", format!("a producer whose sequence wraps fails: {error}")),
    }
    Some(cluster)
}

async fn restore(mut target: Target, config: seedlog_agent::Config) -> Result<Arc<Agent>, Failure> {
    let disk: Arc<dyn Disk> = Arc::new(SimDisk::new(0));
    let new = NewCluster::begin(&disk, &config.data_dir)?;
    seedlog_backup::plan(&mut target, None).await?.write(&disk, &new.log_dir()).await?;
    new.with_voters(Some(1)).finish(&config.node_name, "")?;
    let agent = Arc::new(Agent::start(config, disk).await?);
    agent.node().monitor().ready().await?;
    let running = agent.clone();
    drop(seedlog_runtime::spawn(async move { running.stopped().await }));
    Ok(agent)
}

async fn register(plan: Plan) -> Vec<u64> {
    let mut caller = Caller::new(&plan, BACKUP);
    let mut ids = Vec::new();
    while ids.len() < REGISTRATIONS {
        ids.push(caller.retry_until_ok(|client| async move { client.register_producer().await }).await);
    }
    ids
}

/// A producer writes across the last sequence, and a second run of it sends the same records and some more.
async fn check_sequence_wrap(agent: Arc<Agent>, plan: Plan) -> Result<(), Failure> {
    let topics = agent.broker().topics();
    topics.create(WRAPPING, seedlog_state::settings::TopicChange::default()).await?;
    topics.confirm().await?;
    let topic = topics.local(WRAPPING).ok_or("the new topic is missing")?;
    let partition = topic.partition(0).ok_or("the new partition is missing")?;
    let id = topics.register_producer().await?;
    let before = ProducerSequence::SEQUENCE_MAX - (plan.seed % 4) as u32;
    let batch = batch_claiming(before)?.with_producer(Some(ProducerSequence { id, epoch: 0, sequence: 0 }));
    partition
        .produce(seedlog_state::entry::Append {
            partition: partition.id(),
            conditions: Default::default(),
            gap: 0,
            batch,
        })
        .await?;

    let cluster = cluster::connect(BACKUP, &plan).topic(WRAPPING);
    for (count, batch_records_max) in [(6, 2), (9, 3)] {
        let resume = Some(Resume { producer_id: id, sequences: vec![before] });
        let producer = cluster.producer(ProducerOptions { resume, batch_records_max, ..ProducerOptions::default() });
        for _ in 0..count {
            drop(producer.send_to(0, Record::default()).await?);
        }
        producer.close().await?;
        let appended = partition.range().1 - u64::from(before);
        if appended != count {
            return Err(format!("the log has {appended} of its {count} records").into());
        }
    }
    topic.delete().await?;
    Ok(())
}

/// A batch whose header claims `count` records. A node would refuse it, but the log reads only the header.
fn batch_claiming(count: u32) -> Result<Batch, Failure> {
    const LAST_OFFSET_DELTA: usize = 23;
    const COUNT: usize = 57;
    let mut bytes = seedlog_api::encode(&[Record::default()], 0, Compression::None)?.bytes().to_vec();
    bytes[LAST_OFFSET_DELTA..][..4].copy_from_slice(&(count - 1).to_be_bytes());
    bytes[COUNT..][..4].copy_from_slice(&count.to_be_bytes());
    Ok(Batch::parse(bytes.into())?)
}
