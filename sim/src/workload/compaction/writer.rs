//! Overwrites and deletes a few keys. The keys in use change slowly, so that no later write hides a mistake.

use super::*;

const KEYS_IN_USE: u32 = 6;

pub async fn produce(mut context: ClientContext, compaction: Compaction) {
    let mut caller = context.caller();
    let mut oldest_key = 0;
    // The first write may reach a node that does not know the topic yet, so it is often one that the topic refuses.
    let mut keyless_chance = 0.5;
    while !context.is_over() {
        clock::sleep(draw_pause(compaction.pause_ms_mean, &mut context.rng)).await;
        let is_keyless = context.rng.random_bool(keyless_chance);
        let records = if is_keyless { vec![Record::default()] } else { draw_batch(&mut context, &mut oldest_key) };
        keyless_chance = 0.02;

        // A new client has another codec.
        let client = if context.rng.random_bool(0.2) { caller.fresh_client() } else { caller.client().clone() };
        match topics::with_short_timeout(client.produce(records.clone())).await {
            Ok(produced) => check_acknowledged(&context, &records, produced.first_offset),
            Err(Error::Server(refusal)) if records[0].key.is_none() && refusal.is_caused_by_the_records() => {
                context.world.count("keyless_record_refused");
            }
            Err(_) => caller.fail_over(),
        }
    }
}

fn draw_batch(context: &mut ClientContext, oldest_key: &mut u32) -> Vec<Record> {
    let rng = &mut context.rng;
    let mut records = Vec::new();
    if rng.random_bool(0.15) {
        records.push(draw_record(*oldest_key, 0.75, rng));
        *oldest_key += 1;
    }
    for _ in 0..rng.random_range(1..=3) {
        let key = *oldest_key + rng.random_range(0..KEYS_IN_USE);
        records.push(draw_record(key, 0.15, rng));
    }
    records.into_iter().map(|record| context.vary(record)).collect()
}

fn draw_record(key: u32, tombstone_chance: f64, rng: &mut ChaCha12Rng) -> Record {
    let tombstone = rng.random_bool(tombstone_chance);
    // Some values are empty, and must not be taken for tombstones.
    let repeats = if tombstone { 0 } else { pick(&[0, 1, 2, 3, 5, 8, 13, 21], rng) };
    Record {
        // An empty key is not a missing one.
        key: Some(if key == 3 { "".into() } else { format!("key {key}").into() }),
        value: format!("{:08x}:", rng.random::<u32>()).repeat(repeats).into(),
        timestamp_ms: Some(rng.random_range(0..1_000_000)),
        tombstone,
        ..Record::default()
    }
}

fn check_acknowledged(
    ClientContext { client, place, world, .. }: &ClientContext,
    records: &[Record],
    first_offset: u64,
) {
    for (offset, record) in (first_offset..).zip(records) {
        if record.key.is_none() {
            world.fail("table", format!("offset {offset} of {place} was accepted without a key"));
        }
        world.verify("acked survives", format_args!("client {client} wrote offset {offset} of {place}"), |model| {
            model.partition(*place)?.check_record(&Record { offset, ..record.clone() })
        });
    }
}
