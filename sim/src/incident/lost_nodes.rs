//! Nodes leave or die, and nothing replaces them. The cluster must remove them while three voters remain: one that
//! leaves at once, and a dead one after its grace period.

use super::{IncidentContext, ScriptResult, expect_eq, record};
use crate::side_cluster::{Node, wait_until};
use crate::spawn::SpawnBoxed as _;
use madsim::time::{sleep, timeout};
use rand::RngExt as _;
use rand::seq::SliceRandom as _;
use seedlog_runtime::disk::SimDisk;
use seedlog_runtime::ids::NodeId;
use std::time::Duration;

pub const GRACE: Duration = Duration::from_secs(8);

pub async fn play(mut context: IncidentContext) -> ScriptResult {
    let topic = context.create_topic("events", 1, &[]).await?;
    let mut nodes = context.nodes.clone();
    nodes.shuffle(&mut context.rng);

    for node in &nodes[..2] {
        let node_id = id_of(&context, node)?;
        if context.rng.random_bool(0.4) {
            let agent = context.world.agent(node.number).ok_or("a node is down")?;
            node.machine().spawn_boxed(async move { agent.leave().await }).await??;
            node.kill();
            let removal = timeout(GRACE / 2, wait_until(|| is_removed(&context, node_id))).await;
            expect_eq("a node that has left is removed at once", removal.unwrap_or(false), true)?;
        } else {
            kill_and_expect_removal(&context, node).await?;
        }
        topic.produce(record(0, 10)).await?;
    }

    // A new node dies as soon as it is a member, usually before it votes.
    let mut newcomer = nodes[0].clone();
    newcomer.disk = SimDisk::new(0);
    context.world.forget_node_id(newcomer.number);
    newcomer.start();
    let has_joined = || id_of(&context, &newcomer).is_ok_and(|node_id| is_member(&context, node_id) == Some(true));
    expect_eq("a new node has joined", wait_until(has_joined).await, true)?;
    kill_and_expect_removal(&context, &newcomer).await?;

    // Two voters would tolerate no failure either, so the third stays.
    let last = &nodes[2];
    let node_id = id_of(&context, last)?;
    last.kill();
    sleep(3 * GRACE).await;
    expect_eq("a dead third voter is a member", is_member(&context, node_id), Some(true))?;
    topic.produce(record(0, 10)).await?;
    last.start();
    expect_eq("the third voter serves again", wait_until(|| last.is_ready()).await, true)
}

async fn kill_and_expect_removal(context: &IncidentContext, node: &Node) -> ScriptResult {
    let node_id = id_of(context, node)?;
    node.kill();
    sleep(GRACE).await;
    expect_eq("a dead node is removed within its grace period", is_removed(context, node_id), false)?;
    expect_eq("a dead node is removed after its grace period", wait_until(|| is_removed(context, node_id)).await, true)
}

fn id_of(context: &IncidentContext, node: &Node) -> ScriptResult<NodeId> {
    Ok(context.world.id_of(node.number).ok_or("a node has not started")?)
}

/// `None` without a leader.
fn is_member(context: &IncidentContext, node_id: NodeId) -> Option<bool> {
    let members = context.leader().ok()?.node().monitor().status().members;
    Some(members.iter().any(|member| member.node_id == node_id))
}

fn is_removed(context: &IncidentContext, node_id: NodeId) -> bool {
    is_member(context, node_id) == Some(false)
}
