//! A cluster that is restored from a backup must acknowledge no write until a majority of its founders votes, even
//! if its settings name none. After that, it must not wait for them again. It must keep what was revoked after the
//! restore point, and report a node that would found a second cluster after the loss of its disk.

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
use seedlog_auth::Password;
use seedlog_backup::{RestorePoint, Target};
use seedlog_client::kafka::messages::{ByTopic, ProducePartition, ProduceRequest};
use seedlog_client::kafka::{Connection, ErrorCode};
use seedlog_client::{Client, Compression, Dialer};
use seedlog_runtime::disk::{Disk, SimDisk};
use seedlog_state::access::{AccessChange, Binding, Effect, Mechanism, Operation, Principal, ResourceType};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

const TOPIC: &str = "payments";
const KEPT_USER: &str = "billing";
const LEAKED_USER: &str = "deploy";
const RESTORED_RECORDS: u64 = 10;
/// Ample time for the leader to add and promote a node that has started.
const JOIN_WAIT: Duration = Duration::from_secs(5);

pub async fn play(mut context: IncidentContext) -> ScriptResult {
    let mut nodes = lose_disks_and_restore(&mut context).await?;
    if context.plan.seed.is_multiple_of(2) {
        nodes.iter_mut().for_each(|node| node.configure = |config| config.bootstrap_expect.clear());
    }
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

    check_revocations(&context)?;
    check_sole_founder_is_reported(&mut context, &nodes).await?;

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
    // The cluster may free the records of a deleted topic at once.
    back_up(context, &mut backup).await?;
    delete_topic_and_revoke(context).await?;
    back_up(context, &mut backup).await?;

    let mut nodes = context.nodes.clone();
    for node in &nodes {
        node.kill();
        node.disk.wipe();
    }
    nodes.shuffle(&mut context.rng);

    let disk: Arc<dyn Disk> = Arc::new(nodes[0].disk.clone());
    let new = NewCluster::begin(&disk, Path::new("/data"))?;
    let until = RestorePoint::Deletion(TOPIC.to_owned());
    seedlog_backup::plan(&mut backup, Some(until)).await?.write(&disk, &new.log_dir()).await?;
    new.finish(&name(0, nodes[0].number), "")?;
    context.world.event(format!("node {} is restored from a backup, and the other disks are empty", nodes[0].number));
    Ok(nodes)
}

async fn back_up(context: &IncidentContext, backup: &mut Target) -> ScriptResult {
    let (leader, _) = context.world.leader().ok_or("the cluster has no leader")?;
    seedlog_backup::take(backup, &Client::connect(&address(0, leader))?, |_, _| {}).await?;
    Ok(())
}

/// Two users have a password and may read a topic. After the deletion, one of them loses both, and is denied the topic.
async fn delete_topic_and_revoke(context: &IncidentContext) -> ScriptResult {
    let update = async |changes| -> ScriptResult {
        let (number, leader) = context.world.leader().ok_or("the cluster has no leader")?;
        let broker = leader.broker().clone();
        let updating = async move { broker.access().update(&broker.access().applied(), changes).await };
        Ok(context.nodes[number as usize - 1].machine().spawn_boxed(updating).await??)
    };
    for user in [KEPT_USER, LEAKED_USER].map(str::to_owned) {
        let credential = Password::new(user.clone(), b"secret".to_vec())?.credential(Mechanism::Sha256, b"salt", 1);
        update(vec![AccessChange::AddBinding(reading(&user)), AccessChange::SetCredential { user, credential }])
            .await?;
    }

    super::connect(&context.plan).topic(TOPIC).delete_topic().await?;
    let password = AccessChange::DeleteCredential { user: LEAKED_USER.to_owned(), mechanism: Mechanism::Sha256 };
    let leaked = reading(LEAKED_USER);
    update(vec![password, AccessChange::RemoveBinding(leaked.clone()), AccessChange::AddDenial(leaked)]).await
}

fn reading(user: &str) -> Binding {
    let (principal, name) = (Principal::User(user.to_owned()), TOPIC.to_owned());
    Binding { principal, resource_type: ResourceType::Topic, is_prefix: false, name, operation: Operation::Read }
}

fn check_revocations(context: &IncidentContext) -> ScriptResult {
    let access = context.leader()?.access().applied();
    expect_eq("the restored users", Vec::from_iter(access.users().map(|(name, _)| &**name)), vec![KEPT_USER])?;
    let bindings = Effect::ALL.map(|effect| Vec::from_iter(access.bindings(effect).iter().cloned()));
    expect_eq("the restored ACLs that deny and allow", bindings, [vec![reading(LEAKED_USER)], vec![reading(KEPT_USER)]])
}

/// Restarts a node with the settings of a single one that has grown into a cluster, and then with its own.
async fn check_sole_founder_is_reported(context: &mut IncidentContext, nodes: &[Node]) -> ScriptResult {
    let mut grown = nodes[1].clone();
    grown.configure = |config| {
        config.bootstrap_expect = vec![config.node_name.clone()];
        config.join.clear();
    };
    for (node, is_hazard) in [(&grown, true), (&nodes[1], false)] {
        restart(context, node).await;
        if !wait_until(|| nodes.iter().all(Node::is_ready)).await {
            return Err("the restarted node does not serve".into());
        }
        let members = client(node)?.members().await?;
        let is_reported = members.own_entry().is_some_and(|own| own.problems.concat().contains("start-join-addrs"));
        expect_eq("the node says that it could found a second cluster", is_reported, is_hazard)?;
    }
    Ok(())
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
