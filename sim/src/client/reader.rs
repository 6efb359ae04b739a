//! The client that reads the whole log at the end, and once more after a bit has flipped.

use super::*;
use crate::history::{ReadRecord, show};
#[cfg(not(madsim))]
use crate::history::{Replica, ReplicaRecord};
use seedlog_client::{Fetch, Start};
use seedlog_runtime::rng::keyed;

/// Waits at the end of the log for a bounded time. Returns whether a record arrived.
pub async fn wait_at_the_end(mut caller: Caller, world: World, end: u64) -> bool {
    let fetch = Fetch { start: Start::Offset(end), records_max: 1, bytes_max: 0, wait: Duration::from_secs(3) };
    let answer = caller.client().fetch(fetch).await;
    world.event(format!("reader: the wait at the end of the log returned {answer:?}"));
    if answer.is_ok() {
        world.count("woken_by_a_record");
    }
    answer.is_ok()
}

/// Reads and notes these offsets, up to the end of the partition or the first failure.
pub async fn read_range(
    client: Client,
    world: World,
    number: u32,
    place: TopicPartition,
    mut offsets: std::ops::Range<u64>,
) {
    while !offsets.is_empty() {
        let start = Start::Offset(offsets.start);
        let call = ReadProtocol::Grpc.call_now();
        match client.fetch(Fetch { start, records_max: 256, bytes_max: 1 << 20, wait: Duration::ZERO }).await {
            Ok(records) => offsets.start += fetcher::record_read(&world, number, place, call, records).len() as u64,
            // A trim may have removed the records.
            Err(error) => match error.out_of_range() {
                Some(range) if offsets.start < range.start => offsets.start = range.start,
                _ => return,
            },
        }
    }
}

/// Reads all partitions, and stores their final contents in the history.
pub async fn read_all(plan: Plan, world: World) {
    let topics =
        Caller::new(&plan, READER).retry_until_ok(|client| async move { client.list_topics().await }).await.topics;
    let list = topics.iter().map(|topic| (topic.name.clone(), topic.id, topic.partitions.len()));
    world.lock().history.lists.push((format!("client {READER}"), list.collect()));
    // The check "topics" fails the run if a partition is not in the list.
    let listed = world.existing_partitions().into_iter().filter_map(|place| {
        let listed =
            topics.iter().find(|topic| topic.id == place.topic_id)?.partitions.get(place.partition as usize)?;
        Some(read_partition(&plan, world.clone(), place, (listed.first_offset, listed.next_offset)))
    });
    join_all(listed.collect::<Vec<_>>()).await;
}

async fn read_partition(plan: &Plan, world: World, place: TopicPartition, (first, next): (u64, u64)) {
    let mut caller = Caller::new(plan, READER).at(place);
    let mut rng = keyed(0, &["reader".into()]);
    let (first, last) = read(&mut caller, &world, &mut rng, place, (first, next)).await;
    let last = last.into_iter().map(|(record, at_ns)| ReadRecord::new(READER, &record, at_ns));
    let mut world = world.lock();
    world.event(format!("reader: read all of {place}, offsets {first}..{next}"));
    world.history[place].is_final_read_complete = true;
    world.history[place].last_range = (first, next);
    world.history[place].final_records = last.collect();
}

/// Reads the copy of the log that real node `number` has. A node serves reads from its own copy.
#[cfg(not(madsim))]
pub async fn read_copy(plan: &Plan, world: &World, number: u32) {
    for place in world.existing_partitions() {
        let range = world.lock().history[place].last_range;
        let mut rng = keyed(0, &["copy".into(), u64::from(number).into()]);
        let (first_offset, records) =
            read(&mut Caller::pinned_to(plan, number).at(place), world, &mut rng, place, range).await;
        let copied = records.into_iter().map(|(record, _)| {
            let Record { offset, term, append_time_ms, value, .. } = record;
            ReplicaRecord { offset, term, append_time_ms, value: value.to_vec() }
        });
        let replica = Replica { owner: format!("node {number}"), first_offset, records: copied.collect() };
        world.lock().history[place].replicas.push(replica);
    }
}

/// Reads these offsets. Returns the first that is not trimmed, and the records with the times of their responses.
async fn read(
    caller: &mut Caller,
    world: &World,
    rng: &mut ChaCha12Rng,
    place: TopicPartition,
    (mut first, next): (u64, u64),
) -> (u64, Vec<(Record, u64)>) {
    let mut read = Vec::new();
    while first + (read.len() as u64) < next {
        let offset = first + read.len() as u64;
        let start = Start::Offset(offset);
        let called_ns = now_ns();
        let fetch = Fetch { start, records_max: 256, bytes_max: 1 << 20, wait: Duration::ZERO };
        match caller.client().fetch(fetch).await {
            Ok(records) => {
                for record in &records {
                    fetcher::check_record(world, READER, place, record);
                }
                read.extend(records.into_iter().map(|record| (record, now_ns())));
            }
            Err(error) => match error.out_of_range() {
                // The retention had already started this trim before it was removed.
                Some(range) if offset < range.start => {
                    fetcher::check_trimmed(world, READER, place, &error);
                    read.clear();
                    first = range.start;
                }
                // If the network loses messages, a call may find no connection.
                _ => {
                    let what = fetcher::describe_failed_read(READER, place, offset, &error);
                    world.lock().failed_reads.insert(place, what.clone());
                    fetcher::check_failed_read(world, called_ns, what, &error);
                    caller.fail_over();
                    madsim::time::sleep(draw_backoff(rng)).await;
                }
            },
        }
    }
    world.lock().failed_reads.remove(&place);
    (first, read)
}

/// Reads all partitions again from `node`, after a bit has flipped on its disk.
pub async fn read_damaged(plan: Plan, world: World, node: u32) {
    let read = |place| read_again(Caller::pinned_to(&plan, node).at(place), world.clone(), place, node, plan.nodes > 1);
    join_all(world.existing_partitions().into_iter().map(read)).await;
}

/// Compares the partition with its contents before the damage. A node without peers may refuse the read, but one with
/// peers must repair the damage.
async fn read_again(mut caller: Caller, world: World, place: TopicPartition, node: u32, has_peers: bool) {
    let expected = world.lock().history[place].final_records.clone();
    let mut at = 0;
    let mut refusals = 0;
    while at < expected.len() && refusals < 5 {
        let start = Start::Offset(expected[at].offset);
        let fetch = Fetch { start, records_max: 256, bytes_max: 1 << 20, wait: Duration::ZERO };
        match caller.client().fetch(fetch).await {
            Ok(records) => {
                for record in records {
                    let Some(seen) = expected.get(at) else { break };
                    if (record.offset, &record.value[..]) != (seen.offset, &seen.value[..]) {
                        let found = show(&record.value);
                        let value = show(&seen.value);
                        let what = format!(
                            "after a bit flipped, offset {} of {place} has {found} instead of {value}",
                            seen.offset
                        );
                        return world.fail("one truth", what);
                    }
                    at += 1;
                }
            }
            Err(error) if error.out_of_range().is_some() => {
                let what = format!("after a bit flipped, offset {} of {place} is gone: {error}", expected[at].offset);
                return world.fail("acked survives", what);
            }
            Err(error @ Error::Server(_)) => {
                world.event(format!("reader: {error}"));
                refusals += 1;
            }
            // A failure of the network says nothing about the bit.
            Err(_) => {
                caller.fail_over();
                madsim::time::sleep(Duration::from_millis(100)).await;
            }
        }
    }
    if at == expected.len() {
        world.count("rot_harmless");
    } else if has_peers {
        let what =
            format!("offset {} of {place} on node {node} has a flipped bit and is not repaired", expected[at].offset);
        world.fail("liveness", what);
    } else {
        world.count("rot_unread");
    }
}
