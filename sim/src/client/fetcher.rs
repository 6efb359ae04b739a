//! Clients that read with single requests instead of streams, and the checks of read results that all readers share.

use super::*;
use crate::history::ReadRecord;
use seedlog_client::{Fetch, Start};
use seedlog_runtime::clock;

/// Sends random requests: fetches from an offset, from the end or from a time, and descriptions of the topic.
pub async fn send_random_reads(context: ClientContext) {
    let ClientContext { client: number, place, mut rng, plan, world, .. } = context;
    let mut caller = Caller::new(&plan, number).at(place);
    // The timestamps of the records that this client read.
    let mut times: Vec<i64> = vec![0];
    loop {
        madsim::time::sleep(draw_pause(2 * plan.traffic.pause_ms_mean, &mut rng)).await;
        let called_ns = now_ns();
        let client_now = &caller.client().clone();
        let follower = world.is_follower(caller.node());
        let answered = match rng.random_range(0..5) {
            0 => {
                let described = describe(&world, client_now, number, place, called_ns).await;
                if described && follower && world.is_follower(caller.node()) {
                    world.count("read_index_on_follower");
                }
                described
            }
            1 => {
                let time_ms = times[rng.random_range(0..times.len())].saturating_add(rng.random_range(-1..=1));
                fetch_from_time(&world, client_now, number, place, time_ms).await
            }
            kind => {
                let end = world.lock().history[place].acked_next_offset();
                let start = match kind {
                    2 => Start::Offset(rng.random_range(0..=end)),
                    3 => Start::Latest,
                    _ => Start::Offset(end + rng.random_range(0..3)),
                };
                let wait = Duration::from_millis(if rng.random_bool(0.5) { 0 } else { rng.random_range(1..600) });
                let fetch = requests::draw_fetch(start, wait, &mut rng);
                let read = fetch_and_check(&world, client_now, number, place, fetch).await;
                times.extend(read.iter().flatten());
                read.is_some()
            }
        };
        if !answered {
            caller.fail_over();
            madsim::time::sleep(draw_backoff(&mut rng)).await;
        }
    }
}

/// Reads old records from one node, even while it has no leader, so that reads race with the purge of their segment.
pub async fn read_old(context: ClientContext, node: u32) {
    let ClientContext { client: number, place, mut rng, plan, world, .. } = context;
    let mut caller = Caller::pinned_to(&plan, node).at(place);
    loop {
        madsim::time::sleep(draw_pause(150, &mut rng)).await;
        let first = world.start_offset(place);
        let end = world.lock().history[place].acked_next_offset();
        if first < end {
            let start = Start::Offset(rng.random_range(first..=first.midpoint(end)));
            let fetch = Fetch { start, records_max: 1, bytes_max: 0, wait: Duration::ZERO };
            let read = fetch_and_check(&world, caller.client(), number, place, fetch);
            // The node may have gone down, and the first moments after its start matter most.
            if !matches!(clock::timeout(Duration::from_millis(700), read).await, Ok(Some(_))) {
                caller.fail_over();
            }
        }
    }
}

/// Fails the run if a node said that a record is trimmed which no node has trimmed.
pub fn check_trimmed(world: &World, client: u32, place: TopicPartition, error: &Error) {
    if let Error::Server(ApiError::OffsetOutOfRange { asked, first, .. }) = *error
        && asked < first
        && first > world.start_offset(place)
    {
        let live = asked.max(world.start_offset(place));
        let what = format!("client {client} was told that {place} starts at {first}, but offset {live} is not trimmed");
        world.fail("linearizable", what);
    }
}

pub fn describe_failed_read(client: u32, place: TopicPartition, offset: u64, error: &Error) -> String {
    format!("client {client} cannot read offset {offset} of {place}: {error}")
}

/// Fails the run if a node could not read its log, although no disk had a fault.
pub fn check_failed_read(world: &World, called_ns: u64, what: String, error: &Error) {
    if matches!(error, Error::Server(ApiError::Internal { .. })) && world.are_disks_sound_since(called_ns) {
        world.fail("acked survives", format!("without a disk fault, {what}"));
    } else if matches!(error, Error::Server(ApiError::EvictedRecordLost { .. })) {
        world.fail("acked survives", what);
    } else if error.out_of_range().is_none() {
        world.event(what);
    }
}

async fn describe(world: &World, client: &Client, number: u32, place: TopicPartition, called_ns: u64) -> bool {
    let Ok(topic) = client.info().await.inspect_err(|error| check_read_error(world, number, place, error)) else {
        return false;
    };
    let Some(described) = topic.partitions.get(place.partition as usize).filter(|_| topic.id == place.topic_id) else {
        world.fail("topics", format!("client {number} asked for {place}, and got {topic:?}"));
        return false;
    };
    record_response(
        world,
        number,
        place,
        called_ns,
        PartitionFact::Range { first: described.first_offset, next: described.next_offset },
    );
    let token = topic.fencing.unwrap_or_default().token;
    record_response(world, number, place, called_ns, PartitionFact::FencedBy { token });
    world.count("describe");
    true
}

async fn fetch_from_time(world: &World, client: &Client, number: u32, place: TopicPartition, time_ms: i64) -> bool {
    let called_ns = now_ns();
    let fetch = Fetch { start: Start::Time(time_ms), records_max: 4, bytes_max: 0, wait: Duration::ZERO };
    match client.fetch(fetch).await {
        Ok(records) => {
            let found = records.first().map(|record| record.offset);
            record_read(world, number, place, ReadProtocol::Grpc.call_at(called_ns), records);
            record_response(world, number, place, called_ns, PartitionFact::Since { time_ms, found, next: 0 });
            world.count("start_at_a_time");
            true
        }
        Err(error) => match error.out_of_range() {
            Some(range) => {
                record_response(
                    world,
                    number,
                    place,
                    called_ns,
                    PartitionFact::Since { time_ms, found: None, next: range.end },
                );
                true
            }
            None => false,
        },
    }
}

/// Sends the fetch and checks its response. Returns the timestamps of the records, or `None` without a usable response.
async fn fetch_and_check(
    world: &World,
    client: &Client,
    number: u32,
    place: TopicPartition,
    fetch: Fetch,
) -> Option<Vec<i64>> {
    let called_ns = now_ns();
    match client.fetch(fetch).await {
        Ok(records) => {
            let first = records.first()?.offset;
            let last = records.last()?.offset;
            if let Start::Offset(asked) = fetch.start
                && asked != first
            {
                world.fail("in order", format!("client {number} asked for offset {asked} of {place} and got {first}"));
            }
            if records.len() > fetch.records_max as usize {
                let what = format!("{} records, at most {} were asked for", records.len(), fetch.records_max);
                world.fail("in order", what);
            }
            if fetch.start == Start::Latest || fetch.wait > Duration::ZERO {
                world.count("waited_and_read");
            }
            record_response(world, number, place, called_ns, PartitionFact::Hit { offset: last });
            Some(record_read(world, number, place, ReadProtocol::Grpc.call_at(called_ns), records))
        }
        Err(error) => {
            check_read_error(world, number, place, &error);
            check_trimmed(world, number, place, &error);
            if let Start::Offset(offset) = fetch.start {
                check_failed_read(world, called_ns, describe_failed_read(number, place, offset, &error), &error);
            }

            let Error::Server(ApiError::OffsetOutOfRange { asked, first, next, .. }) = error else { return None };
            let asked_ns = fetch.wait.as_nanos() as u64;
            // Otherwise the record existed and was trimmed.
            let at_the_end = asked >= next;
            if at_the_end {
                record_response(world, number, place, called_ns, PartitionFact::Range { first, next });
                // The node's clock may be fast by up to a quarter.
                if (now_ns() - called_ns) * 10 < asked_ns * 7 {
                    let what = format!(
                        "client {number} asked to wait {asked_ns} ns for a record, and got its response too early"
                    );
                    world.fail("liveness", what);
                }
                world.count(if asked_ns > 0 { "waited_in_vain" } else { "asked_past_the_end" });
            }
            Some(Vec::new())
        }
    }
}

/// Checks that the records of a read are committed and consecutive, and adds them to the history. Returns their
/// timestamps.
pub fn record_read(
    world: &World,
    client: u32,
    place: TopicPartition,
    call: ReadCall,
    records: Vec<Record>,
) -> Vec<i64> {
    let at_ns = now_ns();
    if let Some((first, last)) = records.first().zip(records.last()) {
        let offsets = first.offset..last.offset + 1;
        world.event(format!("client {client} reads offsets {offsets:?} of {place} {call}"));
    }

    for record in &records {
        check_record(world, client, place, record);
    }

    let mut times = Vec::new();
    let mut expected = None;
    for record in records {
        let offset = record.offset;
        if let Some(expected) = expected.filter(|expected| *expected != offset) {
            let what = format!("client {client} must get offset {expected} of {place} next, and got {offset}");
            world.fail("in order", what);
        }
        expected = Some(offset + 1);
        times.push(record.timestamp_ms());
        world.lock().history[place].reads.push(ReadRecord::new(client, &record, at_ns));
    }
    times
}

/// Fails the run if the record differs from the committed one.
pub fn check_record(world: &World, client: u32, place: TopicPartition, record: &Record) {
    if record.partition != place.partition {
        world.fail("topics", format!("client {client} read {place}, and got partition {}", record.partition));
    }
    world.verify("one truth", format_args!("client {client} read offset {} of {place}", record.offset), |model| {
        model.partition(place)?.check_record(record)
    });
}
