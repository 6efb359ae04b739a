//! Checks that hold for any input bytes. Each function panics if a check fails. The fuzz targets in `crates/fuzz` and
//! the property tests of this crate call these functions. The product does not contain them.
//!
//! Random bytes almost never have a correct checksum. So some functions read the input as fields or as a script, and
//! compute the checksums, to reach the code behind them.

mod damage;
mod format;
#[cfg(test)]
mod history;
mod input;
mod object;
mod reopen;
#[cfg(test)]
mod samples;
mod store;
#[cfg(test)]
mod tests;

pub use damage::damage;
pub use format::format;
pub use input::Input;
pub use object::object;
pub use store::store;

use crate::segment::format::NUMBER_MAX;
use bytes::Bytes;
use seedlog_state::checkpoint::Checkpoint;
use seedlog_state::entry::{Append, Entry, EntryId, EntryKind};
use seedlog_state::settings::{CONFIG_BYTES_MAX, ConfigKey, Settings, TopicChange};
use seedlog_state::{Command, FeatureLevel};

/// More entries and records than any input contains.
const COUNTER_HEADROOM: u64 = 1 << 40;

/// Decodes the payload of an entry. `decode` and `inspect` must agree, and the result must encode to the same bytes.
/// A text is also tried as the value of each topic setting.
pub fn payloads(payload: &[u8]) {
    if let Ok(text) = str::from_utf8(payload) {
        check_setting_values(text);
    }

    let payload = Bytes::copy_from_slice(payload);
    match (Append::decode(&payload), Append::inspect(&payload)) {
        (Ok(batch), Ok(header)) => {
            assert_eq!((batch.conditions, batch.gap + batch.batch.span()), (header.conditions, header.count));
            assert_eq!((batch.partition, batch.batch.producer()), (header.partition, header.producer));
            assert_eq!(batch.encode(), payload);
        }
        (decoded, inspected) => assert_eq!(decoded.unwrap_err(), inspected.unwrap_err()),
    }
    if let Ok((command, principal)) = Command::decode_with_principal(&payload) {
        let body_bytes = if let Command::Relocate(relocation) = &command { relocation.bytes as usize } else { 0 };
        assert_eq!(command.encode_with_principal(principal), payload[..payload.len() - body_bytes]);
    }
}

/// A client can send back the value that it reads, and only `cleanup.policy` can disable compaction.
fn check_setting_values(text: &str) {
    for &key in ConfigKey::ALL {
        let value_type = key.definition().value_type;
        let Some(value) = value_type.normalize(text) else { continue };
        assert_eq!(value_type.normalize(&value).as_ref(), Some(&value));

        let change = TopicChange::default().with(key, &value).with(ConfigKey::CleanupPolicy, "compact");
        match Settings::default().changed(change) {
            Ok(settings) => assert!(settings.compaction().is_some(), "{key:?} is {value}"),
            // A tiered topic cannot be compacted.
            Err(_) if (key, &*value) == (ConfigKey::RemoteStorage, "true") => {}
            Err(refusal) => assert!(value.len() + "compact".len() > CONFIG_BYTES_MAX, "{refusal:?}"),
        }
    }
}

/// Decodes a checkpoint and applies entries to it. Each checkpoint must survive encoding, no prefix of it may decode,
/// and the state must stay valid.
///
/// ```text
/// | length u16 | checkpoint | cut u16 | per entry: kind u8, time u64, length u8, payload, cut u16 |
/// ```
pub fn checkpoint(input: &[u8]) {
    let mut input = Input::new(input);
    let length = input.u16().into();
    let Ok(mut checkpoint) = Checkpoint::decode_unchecked(input.take(length)) else { return };
    round_trip(&checkpoint, &mut input);
    if largest_number(&checkpoint) > NUMBER_MAX - COUNTER_HEADROOM {
        return;
    }
    while !input.is_empty() {
        let kind = input.kind();
        let id = EntryId { term: checkpoint.last.map_or(1, |last| last.term), index: checkpoint.next_index() };
        let time_ms = input.u64();
        let length = input.u8().into();
        let entry = Entry { id, kind, time_ms, payload: Bytes::copy_from_slice(input.take(length)).into() };
        let before = checkpoint.clone();
        match checkpoint.apply(&entry) {
            Ok(_) => {
                let was = &before.state;
                let is = &checkpoint.state;
                let placement = was.decide(&entry).expect("it was applied").placement;
                assert_eq!(is.appended_records, was.appended_records + u64::from(placement.count));
                assert!(is.time_ms >= was.time_ms.max(entry.time_ms) && is.level >= was.level);
                for (was, is) in was
                    .topics
                    .partitions()
                    .filter_map(|it| was.topics.with_settings(it.id).zip(is.topics.with_settings(it.id)))
                {
                    assert!(is.0.first_offset >= was.0.first_offset && is.0.next_offset >= was.0.next_offset);
                    assert!(is.1.fence.token >= was.1.fence.token);
                }
                if is.level > FeatureLevel::SUPPORTED {
                    // No node continues from here, because this version is too old.
                    return;
                }
                round_trip(&checkpoint, &mut input);
            }
            Err(_) => {
                assert!(matches!(kind, EntryKind::Records | EntryKind::Command));
                assert_eq!(checkpoint, before);
            }
        }
    }
}

fn largest_number(checkpoint: &Checkpoint) -> u64 {
    let state = &checkpoint.state;
    let of_partitions = state.topics.partitions().map(|it| it.next_offset.max(it.appended_bytes).max(it.kept_bytes));
    of_partitions.chain([state.appended_records, state.topics.kept_records()]).fold(checkpoint.next_index(), u64::max)
}

fn round_trip(checkpoint: &Checkpoint, input: &mut Input<'_>) {
    let bytes = checkpoint.encode();
    assert_eq!(Checkpoint::decode(&bytes).as_ref(), Ok(checkpoint));
    let cut = input.below(bytes.len());
    assert!(Checkpoint::decode(&bytes[..cut]).is_err());
}
