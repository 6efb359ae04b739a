//! Overwrites and deletes a few keys. The keys in use change slowly, so that no later write hides a mistake.

use super::*;

const KEYS_IN_USE: u32 = 6;

pub async fn produce(mut maker: Maker, compaction: Compaction) {
    let mut caller = maker.caller();
    let mut oldest_key = 0;
    while !maker.is_over() {
        clock::sleep(pause(compaction.pause_ms_mean, &mut maker.rng)).await;
        let records = draw_batch(&mut maker, &mut oldest_key);

        // A new client has another codec.
        let client = if maker.rng.random_bool(0.2) { caller.fresh() } else { caller.client().clone() };
        match topics::in_time(client.produce(records.clone())).await {
            Ok(produced) => check_acknowledged(&maker, &records, produced.first_offset),
            Err(Error::Server(refusal)) if records[0].key.is_none() && refusal.is_caused_by_the_records() => {
                maker.world.fired("keyless_record_refused");
            }
            Err(_) => caller.failed(),
        }
    }
}

fn draw_batch(maker: &mut Maker, oldest_key: &mut u32) -> Vec<Record> {
    let rng = &mut maker.rng;
    if rng.random_bool(0.02) {
        return vec![Record::default()];
    }

    let mut records = Vec::new();
    if rng.random_bool(0.15) {
        records.push(draw_record(*oldest_key, 0.75, rng));
        *oldest_key += 1;
    }
    for _ in 0..rng.random_range(1..=3) {
        let key = *oldest_key + rng.random_range(0..KEYS_IN_USE);
        records.push(draw_record(key, 0.15, rng));
    }
    records.into_iter().map(|record| maker.vary(record)).collect()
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

fn check_acknowledged(Maker { client, place, world, .. }: &Maker, records: &[Record], first_offset: u64) {
    for (offset, record) in (first_offset..).zip(records) {
        if record.key.is_none() {
            world.complain("table", format!("offset {offset} of {place} was accepted without a key"));
        }
        world.verify("acked survives", format_args!("client {client} wrote offset {offset} of {place}"), |model| {
            model.partition(*place)?.check_record(&Record { offset, ..record.clone() })
        });
    }
}
