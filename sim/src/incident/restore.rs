//! A cluster that is restored from a backup must acknowledge no write until a majority of its founders votes. After
//! that, it must not wait for them again.

use super::{GROUP, IncidentContext, ScriptResult, expect_eq, record};
use crate::machine::{address, name};
use crate::side_cluster::{self, Node, wait_until};
use crate::spawn::SpawnBoxed as _;
use futures_util::future::join4;
use madsim::time::sleep;
use rand::RngExt as _;
use rand::seq::SliceRandom as _;
use seedlog_agent::NewCluster;
use seedlog_api::v1::PartitionOffset;
use seedlog_backup::Target;
use seedlog_client::kafka::messages::{ByTopic, ProducePartition, ProduceRequest};
use seedlog_client::kafka::{Connection, ErrorCode};
use seedlog_client::{Client, Compression, Dialer};
use seedlog_runtime::disk::{Disk, SimDisk};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

const TOPIC: &str = "payments";
const RESTORED_RECORDS: u64 = 10;
/// Ample time for the leader to add and promote a node that has started.
const JOIN_WAIT: Duration = Duration::from_secs(5);

pub async fn play(mut context: IncidentContext) -> ScriptResult {
    let mut nodes = lose_disks_and_restore(&mut context).await?;
    // One node more than these is a majority.
    let completing = nodes.split_off(nodes.len() / 2).remove(0);
    let restored = &nodes[0];

    for (count, node) in (1..).zip(&nodes) {
        node.start();
        sleep(JOIN_WAIT).await;
        expect_no_acknowledgement(&nodes[..count]).await?;
        restart(&mut context, restored).await;
        sleep(JOIN_WAIT).await;
        expect_no_acknowledgement(&nodes[..count]).await?;
    }

    completing.start();
    nodes.push(completing);
    if !wait_until(|| nodes.iter().all(Node::is_ready)).await {
        return Err("a majority of the founders runs, and the restored cluster does not serve".into());
    }

    // No new record shows that the cluster once had its majority.
    let restored = &nodes[0];
    for node in &nodes[1..] {
        let agent = context.world.agent(node.number).ok_or("a node has stopped")?;
        node.machine().spawn_boxed(async move { agent.leave().await }).await??;
        node.kill();
    }
    restart(&mut context, restored).await;
    if !wait_until(|| restored.is_ready()).await {
        return Err("the cluster was shrunk on purpose, and waits for its founders again".into());
    }
    let produced = client(restored)?.produce(vec![record(0, 10)]).await?;
    expect_eq("the offset of the first new record", produced.first_offset, RESTORED_RECORDS)
}

/// Returns the stopped nodes. The first one has the restored log, and the others have empty disks.
async fn lose_disks_and_restore(context: &mut IncidentContext) -> ScriptResult<Vec<Node>> {
    let topic = context.create_topic(TOPIC, 1, &[]).await?;
    topic.produce_batch(vec![record(0, 10); RESTORED_RECORDS as usize]).await?;
    let mut backup = Target::directory(Arc::new(SimDisk::new(0)), Path::new("/backup"));
    let (leader, _) = context.world.leader().ok_or("the cluster has no leader")?;
    seedlog_backup::take(&mut backup, &Client::connect(&address(0, leader))?, |_, _| {}).await?;

    let mut nodes = context.nodes.clone();
    for node in &nodes {
        node.kill();
        node.disk.wipe();
    }
    nodes.shuffle(&mut context.rng);

    let disk: Arc<dyn Disk> = Arc::new(nodes[0].disk.clone());
    let new = NewCluster::begin(&disk, Path::new("/data"))?;
    seedlog_backup::plan(&mut backup, None).await?.write(&disk, &new.log_dir()).await?;
    new.finish(&name(0, nodes[0].number), "")?;
    context.world.event(format!("node {} is restored from a backup, and the other disks are empty", nodes[0].number));
    Ok(nodes)
}

/// A shutdown would hand the leadership to another voter.
async fn restart(context: &mut IncidentContext, node: &Node) {
    if context.rng.random() {
        side_cluster::shut_down(std::slice::from_ref(node)).await;
    } else {
        node.kill();
        node.disk.power_loss(context.rng.random());
    }
    node.start();
}

/// Sends each kind of write to each of the `running` nodes.
async fn expect_no_acknowledgement(running: &[Node]) -> ScriptResult {
    for node in running {
        let client = client(node)?;
        let (produced, kafka_error, committed, deleted) = join4(
            client.produce(vec![record(0, 10)]),
            produce_with_kafka(node),
            client.commit(GROUP, vec![PartitionOffset { offset: 1, ..PartitionOffset::default() }]),
            client.delete_topic(),
        )
        .await;
        let writes = [
            ("a record", produced.is_ok()),
            ("a Kafka record", kafka_error.is_ok_and(|error| error == ErrorCode::NONE)),
            ("a commit", committed.is_ok()),
            ("the deletion of a topic", deleted.is_ok()),
        ];
        if let Some((write, _)) = writes.iter().find(|(_, is_acked)| *is_acked) {
            let (number, count) = (node.number, running.len());
            return Err(
                format!("node {number} acknowledges {write} after a restore, with {count} of the founders").into()
            );
        }
    }
    Ok(())
}

async fn produce_with_kafka(node: &Node) -> ScriptResult<ErrorCode> {
    let batch = seedlog_api::encode(&[record(0, 10)], 0, Compression::None)?;
    let partitions = vec![ProducePartition { partition: 0, batch: batch.bytes().clone() }];
    let request = ProduceRequest { topics: vec![ByTopic { name: TOPIC.to_owned(), partitions }], ..Default::default() };
    let response = Connection::open(&Dialer::default(), &address(0, node.number)).await?.call(&request).await?;
    Ok(response.topics[0].partitions[0].error)
}

fn client(node: &Node) -> ScriptResult<Client> {
    Ok(Client::connect(&address(0, node.number))?.topic(TOPIC))
}
