//! A client whose tails begin late: at the end of the log, at a time, or at the start of a long or trimmed log.

use super::*;
use seedlog_client::Start;
use seedlog_runtime::clock;

/// A tail that begins this many records before the end is far behind.
const FAR_BEHIND: u64 = 1_000;
const TAIL_RECORDS_MAX: u32 = 1_024;

pub async fn open_tails(context: ClientContext) {
    let ClientContext { client: number, place, mut rng, plan, world, .. } = context;
    let mut caller = Caller::new(&plan, number).at(place).with_tail_records_max(TAIL_RECORDS_MAX);
    let mut last_time_ms = 0;
    loop {
        madsim::time::sleep(draw_pause(1_000, &mut rng)).await;
        let start = match rng.random_range(0..3) {
            0 => Start::Latest,
            // Sometimes the log has not reached this time yet.
            1 => Start::Time(last_time_ms + rng.random_range(-500..=3_000)),
            _ => Start::Earliest,
        };
        let before = StateBeforeTail::now(&world, place);
        let acked = before.acked;
        let call = ReadProtocol::Grpc.call_now();
        let read = async {
            let mut records = caller.fresh_client().consume_stream(start).await.ok()?;
            let end = world.applied_end(place);
            let first = records.next().await?.ok()?;
            if start == Start::Latest && first.offset > end {
                let what = format!("a tail was opened when the log had {end} records, and began at {}", first.offset);
                world.fail("linearizable", what);
            }
            check_first_record(&world, number, place, start, &first, before);
            let mut read = vec![first];
            // Reads what the log had at the beginning, which need not take long.
            while read.len() as u64 <= FAR_BEHIND && read.last().is_some_and(|last| last.offset + 1 < acked) {
                read.push(records.next().await?.ok()?);
            }
            Some(read)
        };
        let Ok(Some(read)) = clock::timeout(RESPONSE_TIMEOUT, read).await else {
            caller.fail_over();
            continue;
        };
        if read.len() as u64 > FAR_BEHIND {
            world.count("tail_far_behind");
        }
        last_time_ms = fetcher::record_read(&world, number, place, call, read).last().copied().unwrap_or_default();
    }
}

/// What clients knew before the tail began.
#[derive(Clone, Copy)]
struct StateBeforeTail {
    called_ns: u64,
    /// The log had all records before this offset.
    acked: u64,
}

impl StateBeforeTail {
    fn now(world: &World, place: TopicPartition) -> StateBeforeTail {
        let history = &world.lock().history[place];
        StateBeforeTail { called_ns: now_ns(), acked: history.acked_next_offset() }
    }
}

/// Checks the first record of a tail.
fn check_first_record(
    world: &World,
    number: u32,
    place: TopicPartition,
    start: Start,
    first: &Record,
    before: StateBeforeTail,
) {
    let StateBeforeTail { called_ns, acked } = before;
    let offset = first.offset;
    match start {
        Start::Time(time_ms) => {
            record_response(
                world,
                number,
                place,
                called_ns,
                PartitionFact::Since { time_ms, found: Some(offset), next: 0 },
            );
            world.count("tail_from_a_time");
        }
        Start::Latest => {
            if offset < acked {
                let what = format!("a tail at the end of the log began at {offset}, and the log had {acked} records");
                world.fail("linearizable", what);
            }
            world.count("tail_from_the_end");
        }
        _ => {
            let starts_at = world.start_offset(place);
            // A node that lags may still have trimmed records.
            if offset > starts_at {
                let what = format!("a tail of the whole log began at {offset}, and the log began at {starts_at}");
                world.fail("linearizable", what);
            }
            if offset > 0 {
                world.count("tail_of_a_trimmed_log");
            }
        }
    }
}
