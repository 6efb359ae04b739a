//! The commands that clients have abandoned at a paused node must have no effect. Its records must not be lost.

use super::{GROUP, IncidentContext, ScriptResult, commit, committed, expect_eq, record};
use crate::machine::address;
use crate::side_cluster::{Node, wait_until, wait_until_ready};
use madsim::runtime::Handle;
use madsim::time::sleep;
use rand::RngExt as _;
use seedlog_api::v1::PartitionOffset;
use seedlog_client::kafka::messages::{
    ByTopic, ConsumerGroupHeartbeatRequest, DeleteRecordsRequest, JOIN_EPOCH, LATEST, LEAVE_EPOCH, OffsetCommitRequest,
    OffsetToCommit, ProduceOptions, ProducePartition, ProduceRequest, TrimPoint,
};
use seedlog_client::kafka::{Connection, ErrorCode};
use seedlog_client::{Client, Compression, Dialer, TopicChange};
use seedlog_runtime::Task;
use std::time::Duration;

const ELECTION_WAIT: Duration = Duration::from_secs(5);

pub async fn play(mut context: IncidentContext) -> ScriptResult {
    for round in 0..2 {
        let follower = context.follower()?;
        abandon_commands(&mut context, &follower, &format!("at-follower-{round}")).await?;

        let leader =
            context.nodes.iter().find(|node| !context.world.is_follower(node.number)).ok_or("no leader")?.clone();
        abandon_commands(&mut context, &leader, &format!("at-leader-{round}")).await?;
    }
    abandon_leave(&context).await?;
    produce_without_acks(&context).await
}

/// Under the consumer protocol, a member that leaves and joins again keeps its id.
async fn abandon_leave(context: &IncidentContext) -> ScriptResult {
    context.create_topic("subscribed", 1, &[]).await?;
    let follower = context.follower()?;
    let mut at_follower = connect(&follower).await?;
    let (leader, _) = context.world.leader().ok_or("no leader")?;
    let mut at_leader = Connection::open(&Dialer::default(), &address(0, leader)).await?;
    let heartbeat = |member_epoch| ConsumerGroupHeartbeatRequest {
        group: "returning".to_owned(),
        member_id: "member".to_owned(),
        member_epoch,
        ..Default::default()
    };
    let join = ConsumerGroupHeartbeatRequest {
        rebalance_timeout_ms: 60_000,
        topics: Some(vec!["subscribed".to_owned()]),
        owned: Some(Vec::new()),
        ..heartbeat(JOIN_EPOCH)
    };
    expect_eq("the result of a join", at_follower.call(&join).await?.error, ErrorCode::NONE)?;

    pause(context, &follower);
    at_follower.send(&heartbeat(LEAVE_EPOCH)).await?;
    sleep(Duration::from_millis(1_500)).await;
    at_leader.call(&heartbeat(LEAVE_EPOCH)).await?;
    let epoch = at_leader.call(&join).await?.member_epoch;
    resume(context, &follower);

    drop(at_follower.receive::<ConsumerGroupHeartbeatRequest>().await);
    let after_leave = at_leader.call(&heartbeat(epoch)).await?.error;
    expect_eq("the result of a heartbeat after an abandoned leave", after_leave, ErrorCode::NONE)?;
    sleep(ELECTION_WAIT).await;
    Ok(wait_until_ready(&context.nodes).await?)
}

async fn abandon_commands(context: &mut IncidentContext, node: &Node, name: &str) -> ScriptResult {
    let topic = context.create_topic(name, 1, &[]).await?;
    topic.produce_batch(vec![record(0, 10); 10]).await?;
    let mut deleting = connect(node).await?;
    let mut committing = connect(node).await?;
    let client = Client::connect(&address(0, node.number))?.topic(name);

    // The deletion may arrive before the pause. It must then not reach the later records either.
    let all = by_topic(name, TrimPoint { partition: 0, offset: LATEST });
    deleting.send(&DeleteRecordsRequest { topics: all, ..Default::default() }).await?;
    sleep(Duration::from_millis(context.rng.random_range(0..10))).await;
    pause(context, node);
    let topics = by_topic(name, OffsetToCommit { offset: 10, ..Default::default() });
    committing.send(&OffsetCommitRequest { group: GROUP.to_owned(), topics, ..Default::default() }).await?;
    let limit = TopicChange { bytes_max: Some(1 << 30), ..TopicChange::default() };
    let limiting = Task::spawn(async move { client.set_topic(limit).await.is_ok() });

    sleep(Duration::from_millis(context.rng.random_range(1_100..4_000))).await;
    wait_until(|| context.world.is_follower(node.number)).await;
    let (leader, _) = context.world.leader().ok_or("no leader was elected")?;
    let at_leader = Client::connect(&address(0, leader))?.topic(name);
    at_leader.trim(10).await?;
    at_leader.produce(vec![record(0, 10); 100]).await?;
    at_leader.commit(GROUP, vec![PartitionOffset { offset: 60, ..Default::default() }]).await?;

    resume(context, node);
    sleep(ELECTION_WAIT).await;
    wait_until_ready(&context.nodes).await?;
    expect_eq("the offsets after an abandoned deletion", topic.only_partition().offsets().await?, 10..110)?;
    expect_eq("the group's offset after an abandoned commit", committed(&topic).await?, Some(60))?;
    expect_eq("an abandoned change of settings succeeded", limiting.await, false)?;
    commit(&topic, 70).await
}

/// Checks that a record sent to a paused follower with `acks=0` is appended. The pause is so short that the follower
/// keeps its leader and its connections.
async fn produce_without_acks(context: &IncidentContext) -> ScriptResult {
    let topic = context.create_topic("without-acks", 1, &[]).await?;
    let follower = context.follower()?;
    let mut connection = connect(&follower).await?;

    pause(context, &follower);
    let batch = seedlog_api::encode(&[record(0, 10)], 0, Compression::None).expect("it is no tombstone");
    let topics = by_topic("without-acks", ProducePartition { partition: 0, batch: batch.bytes().clone() });
    connection.send(&ProduceRequest { options: ProduceOptions { acks: 0, ..Default::default() }, topics }).await?;
    sleep(Duration::from_millis(1_500)).await;
    resume(context, &follower);

    sleep(ELECTION_WAIT).await;
    expect_eq("the offsets after a record with acks=0 at a paused node", topic.only_partition().offsets().await?, 0..1)
}

async fn connect(node: &Node) -> ScriptResult<Connection> {
    Ok(Connection::open(&Dialer::default(), &address(0, node.number)).await?)
}

fn by_topic<P>(name: &str, partition: P) -> Vec<ByTopic<P>> {
    vec![ByTopic { name: name.to_owned(), partitions: vec![partition] }]
}

fn pause(context: &IncidentContext, node: &Node) {
    context.world.event(format!("fault on node {}: it is paused", node.number));
    Handle::current().pause(node.id);
}

fn resume(context: &IncidentContext, node: &Node) {
    context.world.event(format!("node {} continues", node.number));
    Handle::current().resume(node.id);
}
