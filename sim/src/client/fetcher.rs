//! A client that sends single requests: for a record, for the end of the log with and without a wait, for a time, and
//! for a description of the log.

use super::*;
use crate::history::Seen;
use seedlog_client::{Fetch, Start};
use seedlog_runtime::clock;

pub async fn ask(maker: Maker) {
    let Maker { client: number, place, mut rng, plan, world, .. } = maker;
    let mut caller = Caller::new(&plan, number).at(place);
    // The timestamps of the records that this client read.
    let mut times: Vec<i64> = vec![0];
    loop {
        madsim::time::sleep(pause(2 * plan.traffic.pause_ms_mean, &mut rng)).await;
        let called_ns = now_ns();
        let client_now = &caller.client().clone();
        let follower = world.is_follower(caller.node());
        let answered = match rng.random_range(0..5) {
            0 => {
                let described = describe(&world, client_now, number, place, called_ns).await;
                if described && follower && world.is_follower(caller.node()) {
                    world.fired("read_index_on_follower");
                }
                described
            }
            1 => {
                let time_ms = times[rng.random_range(0..times.len())].saturating_add(rng.random_range(-1..=1));
                since(&world, client_now, number, place, time_ms).await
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
                let read = fetch_some(&world, client_now, number, place, fetch).await;
                times.extend(read.iter().flatten());
                read.is_some()
            }
        };
        if !answered {
            caller.failed();
            madsim::time::sleep(backoff(&mut rng)).await;
        }
    }
}

/// Reads old records from one node, also while this node has no leader. So reads meet the purge of their segment.
pub async fn read_old(maker: Maker, node: u32) {
    let Maker { client: number, place, mut rng, plan, world, .. } = maker;
    let mut caller = Caller::of(&plan, node).at(place);
    loop {
        madsim::time::sleep(pause(150, &mut rng)).await;
        let first = world.starts_at(place);
        let end = world.lock().history[place].acked_next_offset();
        if first < end {
            let start = Start::Offset(rng.random_range(first..=first.midpoint(end)));
            let fetch = Fetch { start, records_max: 1, bytes_max: 0, wait: Duration::ZERO };
            let read = fetch_some(&world, caller.client(), number, place, fetch);
            // The node may have gone down, and the first moments after its start matter most.
            if !matches!(clock::timeout(Duration::from_millis(700), read).await, Ok(Some(_))) {
                caller.failed();
            }
        }
    }
}

/// Complains if a node said that a record is trimmed which no node has trimmed.
pub fn check_trimmed(world: &World, client: u32, place: Place, error: &Error) {
    if let Error::Server(ApiError::OffsetOutOfRange { asked, first, .. }) = *error
        && asked < first
        && first > world.starts_at(place)
    {
        let live = asked.max(world.starts_at(place));
        let what = format!("client {client} was told that {place} starts at {first}, but offset {live} is not trimmed");
        world.complain("linearizable", what);
    }
}

pub fn failed_read(client: u32, place: Place, offset: u64, error: &Error) -> String {
    format!("client {client} cannot read offset {offset} of {place}: {error}")
}

/// Complains if a node could not read its log, although no disk had a fault.
pub fn check_failed_read(world: &World, called_ns: u64, what: String, error: &Error) {
    if matches!(error, Error::Server(ApiError::Internal { .. })) && world.is_healthy_since(called_ns) {
        world.complain("acked survives", format!("in a healthy cluster, {what}"));
    } else if error.out_of_range().is_none() {
        world.event(what);
    }
}

async fn describe(world: &World, client: &Client, number: u32, place: Place, called_ns: u64) -> bool {
    let Ok(topic) = client.info().await.inspect_err(|error| sent_away(world, number, place, error)) else {
        return false;
    };
    let Some(described) = topic.partitions.get(place.partition as usize).filter(|_| topic.id == place.topic_id) else {
        world.complain("topics", format!("client {number} asked for {place}, and got {topic:?}"));
        return false;
    };
    said(world, number, place, called_ns, Said::Range { first: described.first_offset, next: described.next_offset });
    let token = topic.fencing.unwrap_or_default().token;
    said(world, number, place, called_ns, Said::FencedBy { token });
    world.fired("describe");
    true
}

async fn since(world: &World, client: &Client, number: u32, place: Place, time_ms: i64) -> bool {
    let called_ns = now_ns();
    let fetch = Fetch { start: Start::Time(time_ms), records_max: 4, bytes_max: 0, wait: Duration::ZERO };
    match client.fetch(fetch).await {
        Ok(records) => {
            let found = records.first().map(|record| record.offset);
            note(world, number, place, records);
            said(world, number, place, called_ns, Said::Since { time_ms, found, next: 0 });
            world.fired("start_at_a_time");
            true
        }
        Err(error) => match error.out_of_range() {
            Some(range) => {
                said(world, number, place, called_ns, Said::Since { time_ms, found: None, next: range.end });
                true
            }
            None => false,
        },
    }
}

/// The timestamps of the records in the response; `None` without a response.
async fn fetch_some(world: &World, client: &Client, number: u32, place: Place, fetch: Fetch) -> Option<Vec<i64>> {
    let called_ns = now_ns();
    match client.fetch(fetch).await {
        Ok(records) => {
            let first = records.first()?.offset;
            let last = records.last()?.offset;
            if let Start::Offset(asked) = fetch.start
                && asked != first
            {
                world.complain(
                    "in order",
                    format!("client {number} asked for offset {asked} of {place} and got {first}"),
                );
            }
            if records.len() > fetch.records_max as usize {
                let what = format!("{} records, at most {} were asked for", records.len(), fetch.records_max);
                world.complain("in order", what);
            }
            if fetch.start == Start::Latest || fetch.wait > Duration::ZERO {
                world.fired("waited_and_read");
            }
            said(world, number, place, called_ns, Said::Hit { offset: last });
            Some(note(world, number, place, records))
        }
        Err(error) => {
            sent_away(world, number, place, &error);
            check_trimmed(world, number, place, &error);
            if let Start::Offset(offset) = fetch.start {
                check_failed_read(world, called_ns, failed_read(number, place, offset, &error), &error);
            }

            let Error::Server(ApiError::OffsetOutOfRange { asked, first, next, .. }) = error else { return None };
            let asked_ns = fetch.wait.as_nanos() as u64;
            // Otherwise the record existed and was trimmed.
            let at_the_end = asked >= next;
            if at_the_end {
                said(world, number, place, called_ns, Said::Range { first, next });
                // The node's clock may be fast by up to a quarter.
                if (now_ns() - called_ns) * 10 < asked_ns * 7 {
                    let what = format!(
                        "client {number} asked to wait {asked_ns} ns for a record, and got its response too early"
                    );
                    world.complain("liveness", what);
                }
                world.fired(if asked_ns > 0 { "waited_in_vain" } else { "asked_past_the_end" });
            }
            Some(Vec::new())
        }
    }
}

/// Adds the records that a client read to the history, and returns their timestamps.
pub fn note(world: &World, client: u32, place: Place, records: Vec<Record>) -> Vec<i64> {
    let at_ns = now_ns();
    if let Some((first, last)) = records.first().zip(records.last()) {
        let offsets = first.offset..last.offset + 1;
        world.event(format!("client {client} reads offsets {offsets:?} of {place}"));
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
            world.complain("in order", what);
        }
        expected = Some(offset + 1);
        times.push(record.timestamp_ms());
        world.lock().history[place].reads.push(Seen::new(client, &record, at_ns));
    }
    times
}

/// Complains if the record differs from the committed one.
pub fn check_record(world: &World, client: u32, place: Place, record: &Record) {
    if record.partition != place.partition {
        world.complain("topics", format!("client {client} read {place}, and got partition {}", record.partition));
    }
    world.verify("one truth", format_args!("client {client} read offset {} of {place}", record.offset), |model| {
        model.partition(place)?.check_record(record)
    });
}
