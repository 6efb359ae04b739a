//! The generator of records. A workload sets the fields that it needs, and the generator varies all others.

use super::*;
use crate::plan::Network;
use seedlog_client::Header;
use seedlog_runtime::clock;

/// A value of random length that begins with `prefix`.
pub fn draw_value(prefix: String, plan: &Plan, rng: &mut ChaCha12Rng) -> Vec<u8> {
    let mut value = prefix.into_bytes();
    let length = rng.random_range(0..=plan.traffic.record_bytes_max as usize);
    // Only records that no codec can shorten reach the limit for messages.
    let has_small_messages = plan.network.message_bytes_max < Network::default().message_bytes_max;
    // The model counts uncompressed bytes, so its bound on the disks is only tight for such records.
    let must_free_space = plan.faulty_minority.is_some() && plan.topics.has_old;
    if has_small_messages || must_free_space || rng.random_bool(0.1) {
        value.extend((value.len()..length).map(|_| rng.random::<u8>()));
    } else {
        let first_letter = rng.random_range(0..26);
        value.extend((value.len()..length).map(|position| b'a' + ((first_letter + position) % 26) as u8));
    }
    value
}

/// Varies the key and the timestamp unless they are set, adds headers, and sets the type. Together they stay below
/// 100 bytes, which the checks of sizes rely on.
pub fn vary(mut record: Record, plan: &Plan, rng: &mut ChaCha12Rng) -> Record {
    if !plan.traffic.varied_records {
        return record;
    }

    record.key = record.key.or_else(|| match rng.random_range(0..20) {
        0 => Some("".into()),
        1 => Some(vec![0, 0xff, rng.random()].into()),
        // Some of these keys begin with others.
        2..13 => Some(format!("Key {}", rng.random_range(0..16)).into()),
        _ => None,
    });
    record.timestamp_ms = record.timestamp_ms.or_else(|| match rng.random_range(0..20) {
        0 => Some(rng.random_range(-2..=2)),
        1..17 => Some(clock::wall_ms().cast_signed() + rng.random_range(-3_000..=1_000)),
        _ => None,
    });
    for _ in 0..pick(&[0, 0, 0, 0, 1, 1, 3], rng) {
        let name = pick(&["Origin", "Origin", "trace", ""], rng);
        let value = pick(&["Shop 1", "Shop 2", "Shop 12", ""], rng);
        record.headers.push(Header::new(name, value));
    }
    if rng.random_bool(0.1) {
        record.r#type = pick(&[1, 4, u32::MAX], rng);
    }
    record
}
