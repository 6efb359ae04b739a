//! A consumer that follows the tail of one partition through a gRPC stream, at one node after another.

use super::*;
use crate::history::ReadRecord;
use seedlog_client::Start;
use seedlog_runtime::clock;

/// Follows the tail. After each interruption, continues one past the last record that it saw.
pub async fn tail(context: ClientContext) {
    let ClientContext { client: number, place, mut rng, plan, world, .. } = context;
    let mut next = None::<u64>;
    let mut caller =
        Caller::new(&plan, number).at(place).with_tail_records_max(if number.is_multiple_of(2) { 1 } else { 16 });
    loop {
        let start = next.map_or(Start::Earliest, Start::Offset);
        let call = ReadProtocol::Grpc.call_now();
        let Ok(mut records) = caller.fresh_client().consume_stream(start).await else {
            caller.fail_over();
            madsim::time::sleep(draw_backoff(&mut rng)).await;
            continue;
        };
        // If no record arrives in time, the node may be down or cut off, so the consumer changes the node.
        let mut records_left = caller.draw_records_until_switch();
        while records_left > 0 {
            let Ok(Some(record)) = clock::timeout(RESPONSE_TIMEOUT, records.next()).await else { break };
            records_left -= 1;
            match record {
                Ok(record) => {
                    next = Some(record.offset + 1);
                    record_tail_read(&world, number, place, call, record);
                }
                Err(error) => {
                    world.event(format!("consumer {number}: {error}"));
                    check_read_error(&world, number, place, &error);
                    fetcher::check_trimmed(&world, number, place, &error);
                    // The log was trimmed: continue at its new start.
                    if let Some(valid) = error.out_of_range()
                        && next.is_some_and(|next| next < valid.start)
                    {
                        next = Some(valid.start);
                    }
                    break;
                }
            }
        }
        caller.fail_over();
        madsim::time::sleep(draw_backoff(&mut rng)).await;
    }
}

/// Checks a record that a tail has delivered, and adds it to the history.
pub fn record_tail_read(world: &World, client: u32, place: TopicPartition, call: ReadCall, record: Record) {
    fetcher::check_record(world, client, place, &record);
    let mut world = world.lock();
    let at_ns = now_ns();
    world.trace.event(
        at_ns,
        format!("client {client} reads offset {} of term {} in {place} {call}", record.offset, record.term),
    );
    world.tails.insert((client, place), (record.offset + 1, at_ns));
    if let ReadProtocol::Grpc = call.protocol {
        world.count("tail_record_read");
    }
    world.history[place].consumed.push(ReadRecord::new(client, &record, at_ns));
}
