//! Clients on a node's own machine, which reach the node although it is cut off.

use super::admin::run_trim;
use super::*;
use crate::spawn::SpawnBoxed as _;
use crate::world::partition;
use madsim::runtime::Handle;
use madsim::task::NodeId;
use seedlog_raft::ReadError;
use seedlog_runtime::clock;
use std::ops::Range;

/// Makes three produce calls from a client on the node's own machine, which reaches a leader that is cut off. Each call
/// has one record of about half of `bytes`, or a very short one.
pub async fn produce_on_node(world: World, number: u32, machine: NodeId, bytes: usize) {
    for _ in 0..3 {
        let Some(node) = Handle::current().get_node(machine) else { return };
        let site = world.site();
        let Some(place) = world.busy_partition() else { return };
        let noted = Produce { client: LOCAL_CLIENT, ..Produce::default() };
        let (call, record) = producer::prepare_single_record(&world, place, bytes / 2, noted);
        // Waits long enough for the node to reconnect and learn the outcome.
        let options = Options { response_timeout: 4 * RESPONSE_TIMEOUT, ..Options::default() };
        let producing = node.spawn_boxed(async move {
            bind_to_partition(connect_with_options(site, number, options), place).produce(vec![record]).await
        });
        let world = world.clone();
        drop(seedlog_runtime::spawn(async move {
            // If the machine goes down, the task ends, and the outcome stays unknown.
            if let Ok(answer) = producing.await {
                record_produce_response(&world, LOCAL_CLIENT, call, &answer);
            }
        }));
        madsim::time::sleep(Duration::from_millis(10)).await;
    }
}

/// Asks a node directly for one trim, so that a crash can hit the trim.
pub async fn trim(world: World, number: u32, machine: NodeId, place: TopicPartition, first_offset: u64) {
    let Some(agent) = world.agent(number) else { return };
    let Some(node) = Handle::current().get_node(machine) else { return };
    let Some(partition) = partition(&agent, place) else { return };
    // Runs on the node's machine and ends if the machine goes down.
    let trim = node.spawn_boxed(async move { partition.trim(first_offset).await.map_err(|error| error.to_string()) });
    let trim = async {
        match clock::timeout(RESPONSE_TIMEOUT, trim).await {
            Ok(Ok(trimmed)) => trimmed,
            Ok(Err(_)) => Err("the node went down".to_owned()),
            Err(_) => Err("no answer".to_owned()),
        }
    };
    run_trim(&world, place, first_offset, trim).await;
}

/// Reads `records` on the node's machine and then trims them. Because of the read, the checks notice a duplicate even
/// if one of its two copies is trimmed.
pub async fn read_and_trim(world: World, number: u32, machine: NodeId, place: TopicPartition, records: Range<u64>) {
    let Some(node) = Handle::current().get_node(machine) else { return };
    let client = connect_with_options(
        world.site(),
        number,
        Options { response_timeout: RESPONSE_TIMEOUT, ..Options::default() },
    );
    // Ends without a result if the machine goes down.
    let _ = node
        .spawn_boxed(reader::read_range(
            bind_to_partition(client, place),
            world.clone(),
            LOCAL_CLIENT,
            place,
            records.clone(),
        ))
        .await;
    trim(world, number, machine, place, records.end).await;
}

/// Reads all records of a node that has repaired a segment since its start. No fault may be left. The reads at the end
/// of a run are not enough: they mostly follow a restart, which opens all files again.
pub fn read_repaired(world: &World, number: u32, machine: NodeId) {
    let Some(agent) = world.agent(number) else { return };
    let Some(node) = Handle::current().get_node(machine) else { return };
    if agent.node().monitor().live_repairs().segments == 0 {
        return;
    }

    for partition in world.existing_partitions().into_iter().filter_map(|place| partition(&agent, place)) {
        let world = world.clone();
        drop(node.spawn_boxed(async move {
            let (mut offset, end) = partition.range();
            while offset < end {
                match partition.read(offset, 256, 1 << 20).await {
                    Ok(read) => offset = read.next_offset,
                    Err(ReadError::Log(error)) if error.damaged_index().is_some() => {
                        let what = format!("node {number} cannot read its log after a repair: {error}");
                        return world.fail("recovery", what);
                    }
                    // The other clients still trim and delete.
                    Err(_) => return,
                }
            }
        }));
    }
}
