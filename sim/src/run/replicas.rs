//! Copies each node's records into the histories at the end of a run, so that the checks can compare the replicas with
//! what the clients have read.

use super::POLL_EVERY;
use crate::histories::TopicPartition;
use crate::history::{Replica, ReplicaRecord};
use crate::spawn::SpawnBoxed as _;
use crate::supervisor::Supervisor;
use crate::world::{World, partition};
use futures_util::future::try_join_all;
use madsim::runtime::Handle;
use seedlog_agent::Agent;

/// Reads each node's log from its own disk, once the node has caught up.
pub(super) async fn copy_replicas(world: &World, supervisor: &Supervisor) {
    for machine in supervisor.machines() {
        let number = machine.number;
        let node = Handle::current().get_node(machine.id);
        let (Some(node), Some(agent)) = (node, world.agent(number)) else {
            return world.fail("liveness", format!("node {number} is down although no fault is left"));
        };

        // Runs on the node's machine, whose disk takes the time.
        let task_world = world.clone();
        let copied = node.spawn_boxed(async move {
            let copies = task_world
                .existing_partitions()
                .into_iter()
                .map(|place| copy_replica(&task_world, number, &agent, place));
            try_join_all(copies).await?;

            let topics = agent.node().monitor().topics();
            let list = topics.iter().map(|topic| (topic.name.to_string(), topic.id, topic.partitions.len()));
            task_world.lock().history.lists.push((format!("node {number}"), list.collect()));
            Ok::<_, String>(())
        });
        if let Err(error) = copied.await.expect("a node that was not killed") {
            return world.fail("one truth", format!("node {number} cannot read its own log: {error}"));
        }
    }
}

async fn copy_replica(world: &World, number: u32, agent: &Agent, place: TopicPartition) -> Result<(), String> {
    let partition = loop {
        match partition(agent, place) {
            Some(partition) => break partition,
            None => madsim::time::sleep(POLL_EVERY).await,
        }
    };
    let (_, end) = world.lock().history[place].last_range;
    if let Some(last) = end.checked_sub(1) {
        partition.wait_for(last).await;
    }

    let (first_offset, next_offset) = partition.range();
    let mut records: Vec<ReplicaRecord> = Vec::new();
    while first_offset + (records.len() as u64) < next_offset {
        let from = first_offset + records.len() as u64;
        let read =
            partition.read(from, 256, 1 << 20).await.map_err(|error| format!("offset {from} of {place}: {error}"))?;
        for record in seedlog_log::values(&read.batches, from) {
            records.push(ReplicaRecord::new(record));
        }
    }

    world.lock().history[place].replicas.push(Replica { owner: format!("node {number}"), first_offset, records });
    Ok(())
}
