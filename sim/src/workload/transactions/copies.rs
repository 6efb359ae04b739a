//! The outputs in a restored backup, and in the destination of a mirror.

use super::*;
use crate::model::{CommitStatus, ModelRecord};
use crate::workload::compaction::copies::read_all;
use seedlog_state::State;

/// The last record of the last transaction that has committed. It was still open when this record was appended.
pub fn last_committed(world: &World) -> Option<(TopicPartition, ModelRecord)> {
    let place = place_of(world, OUTPUTS)?;
    let last = view(world, place, |it| it.live().filter(|it| it.is_committed()).last().cloned())?;
    Some((place, last))
}

/// A log that is restored up to the entry `index` has the transactions that had committed by then, and no trace of the
/// others. Their producers may still be alive, and must not be able to commit what is left of them.
pub fn check_restored(world: &World, reader: &seedlog_log::Reader, state: &State, index: u64) {
    if let Some((name, _)) = state.transactions.iter().next() {
        world.fail("atomic", format!("a log that is restored up to entry {index} still knows {name}"));
    }

    for place in outputs(world).into_iter().flatten() {
        let Some(topic) = state.topics.info(place.topic_id) else { continue };
        let restored = topic.partitions[0];
        let read = read_all(reader, &state.topics, &restored);

        world.verify("atomic", format_args!("a restore of {place} up to entry {index}"), |model| {
            let read = read.map_err(|error| error.to_string())?;
            let is_kept = |it: &&ModelRecord| {
                matches!(it.fate, CommitStatus::Committed { index: ended } if ended <= index)
                    && it.removal.is_none_or(|removal| removal.index > index)
            };
            let appended = model.partition(place)?.records.range(restored.local_start()..).map(|(_, it)| it);
            let expected: Vec<_> = appended.filter(is_kept).map(|it| (it.record.offset, &it.record.value)).collect();
            let found: Vec<_> = read.iter().map(|value| (value.offset, &value.bytes)).collect();
            if found == expected { Ok(()) } else { Err(format!("it has {found:?}, expected {expected:?}")) }
        });
    }
}

/// The mirror has caught up. It must have copied all committed records that the source still has, and no others.
pub fn compare_mirrored(world: &World, destination: &World) {
    for place in outputs(world).into_iter().flatten() {
        let Some(copy) = place_of(destination, place.topic) else {
            return world.fail("mirror", format!("the mirror has caught up, and there is no copy of {place}"));
        };
        world.verify("mirror", format_args!("the mirror has caught up"), |model| {
            view(destination, copy, |copy| model.partition(place)?.check_committed_copy(copy))
        });
    }
}
