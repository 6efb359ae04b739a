//! Clients on a node's own machine, which reach the node although it is cut off.

use super::admin::noted;
use super::*;
use seedlog_client::{Fetch, Start};
use std::ops::Range;

/// Makes three produce calls from a client on the node's own machine, which reaches a leader that is cut off. Each call
/// has one record of about half of `bytes`, or a very short one.
pub async fn produce_there(world: World, number: u32, machine: NodeId, bytes: usize) {
    for _ in 0..3 {
        let Some(node) = Handle::current().get_node(machine) else { return };
        let site = world.site();
        let mut value = format!("{ON_THE_SPOT}.{} of site {site}:", world.lock().history.produces.len()).into_bytes();
        value.resize(value.len().max(bytes / 2), b'.');
        let (values, client, called_ns) = (vec![value.clone()], ON_THE_SPOT, now_ns());
        let call = world.calls(Produce { client, values, called_ns, ..Produce::default() });
        let record = Record { value: value.into(), ..Default::default() };
        // Waits long enough for the node to reconnect and learn the outcome.
        let options = Options { response_timeout: 4 * PATIENCE, ..Options::default() };
        let producing = node.spawn(async move { client_with(site, number, options).produce(vec![record]).await });
        let world = world.clone();
        drop(tokio::spawn(async move {
            // If the machine goes down, the task ends, and the outcome stays unknown.
            if let Ok(answer) = producing.await {
                answered(&world, ON_THE_SPOT, call, &answer);
            }
        }));
        madsim::time::sleep(Duration::from_millis(10)).await;
    }
}

/// Asks a node directly for one trim, so that a crash can hit the trim.
pub async fn trim(world: World, number: u32, machine: NodeId, first_offset: u64) {
    let (Some(agent), Some(node)) = (world.agent(number), Handle::current().get_node(machine)) else { return };
    // Runs on the node's machine and ends if the machine goes down.
    let trim =
        node.spawn(async move { agent.node().partition().trim(first_offset).await.map_err(|error| error.to_string()) });
    let trim = async {
        match madsim::time::timeout(PATIENCE, trim).await {
            Ok(Ok(trimmed)) => trimmed,
            Ok(Err(_)) => Err("the node went down".to_owned()),
            Err(_) => Err("no answer".to_owned()),
        }
    };
    noted(&world, first_offset, trim).await;
}

/// As [`trim`], for records that a client on the machine has read before. The checks then notice a duplicate even if
/// one of the two records is gone.
pub async fn read_and_trim(world: World, number: u32, machine: NodeId, records: Range<u64>) {
    let Some(node) = Handle::current().get_node(machine) else { return };
    let client = client_with(world.site(), number, Options { response_timeout: PATIENCE, ..Options::default() });
    let Range { start, end } = records;
    let reading = node.spawn(async move {
        let (mut from, mut read) = (start, Vec::new());
        while from < end {
            let fetch =
                Fetch { start: Start::Offset(from), records_max: 256, bytes_max: 1 << 20, wait: Duration::ZERO };
            match client.fetch(fetch).await {
                Ok(records) => {
                    from += records.len() as u64;
                    read.push(records);
                }
                // Another trim may have removed the records.
                Err(error) => match error.out_of_range() {
                    Some(range) if from < range.start => from = range.start,
                    _ => break,
                },
            }
        }
        read
    });
    // Ends without a result if the machine goes down.
    for records in reading.await.unwrap_or_default() {
        asker::note(&world, ON_THE_SPOT, records);
    }
    trim(world, number, machine, end).await;
}
