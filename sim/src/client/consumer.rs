//! Consumers: clients that follow the tail.

use super::*;
use crate::history::Seen;
use seedlog_client::Start;
use seedlog_runtime::clock;

/// Follows the tail. After each interruption, continues one past the last record that it saw.
pub async fn tail(maker: Maker) {
    let Maker { client: number, place, mut rng, plan, world, .. } = maker;
    let mut next = None::<u64>;
    let mut caller = Caller::new(&plan, number).at(place).with_tail(if number.is_multiple_of(2) { 1 } else { 16 });
    loop {
        let start = next.map_or(Start::Earliest, Start::Offset);
        let Ok(mut records) = caller.fresh().consume_stream(start).await else {
            caller.failed();
            madsim::time::sleep(backoff(&mut rng)).await;
            continue;
        };
        // Without a record for long, tries another node: the node may be down, the link cut, or no client producing.
        let mut patience = caller.patience();
        while patience > 0 {
            let Ok(Some(record)) = clock::timeout(PATIENCE, records.next()).await else { break };
            patience -= 1;
            match record {
                Ok(record) => {
                    next = Some(record.offset + 1);
                    see(&world, number, place, record);
                }
                Err(error) => {
                    world.event(format!("consumer {number}: {error}"));
                    sent_away(&world, number, place, &error);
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
        caller.failed();
        madsim::time::sleep(backoff(&mut rng)).await;
    }
}

pub fn see(world: &World, client: u32, place: Place, record: Record) {
    fetcher::check_record(world, client, place, &record);
    let mut world = world.lock();
    let at_ns = now_ns();
    world
        .trace
        .event(at_ns, format!("client {client} reads offset {} of term {} in {place}", record.offset, record.term));
    world.tails.insert((client, place), (record.offset + 1, at_ns));
    world.history[place].seen.push(Seen::new(client, &record, at_ns));
}
