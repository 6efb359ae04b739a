//! Restores a backup up to a record or a time. Each partition must then end where it ended at that moment.

use super::*;
use crate::model::ModelRecord;
use rand::seq::IteratorRandom as _;
use seedlog_backup::{Error as BackupError, RestorePoint, Target};
use seedlog_runtime::disk::{Disk, SimDisk};
use seedlog_runtime::rng::keyed;
use std::path::Path;
use std::sync::Arc;

type Failure = Box<dyn std::error::Error>;

/// `target` has all records that the cluster still has.
pub async fn restore(target: &mut Target, world: &World, seed: u64) -> Result<(), Failure> {
    restore_inside_a_pass(target, world).await?;
    if let Some((place, last)) = transactions::copies::last_committed(world)
        && restore_until(target, world, &last, after(place, &last)).await?
    {
        world.count("restored_inside_a_transaction");
    }

    let place = world.busy_partition().expect("all topics exist in the end");
    let chosen = {
        let model = &world.lock().model;
        let batch_ends = model.partition(place)?.live().filter(|it| it.batch_bytes > 0);
        batch_ends.choose(&mut keyed(seed, &["point in time".into()])).cloned()
    };
    let Some(last) = chosen else { return Ok(()) };

    restore_until(target, world, &last, after(place, &last)).await?;
    restore_until(target, world, &last, RestorePoint::Time(last.record.append_time_ms.cast_unsigned() + 1)).await?;
    Ok(())
}

/// Restores the log up to a moment at which a compaction pass had rewritten only a part of its partition.
async fn restore_inside_a_pass(target: &mut Target, world: &World) -> Result<(), Failure> {
    for place in compaction::places(world) {
        let last = compaction::view(world, place, |it| it.records.get(&it.layout.offset_inside_a_pass?).cloned());
        if let Some(last) = last
            && restore_until(target, world, &last, after(place, &last)).await?
        {
            world.count("restored_inside_a_pass");
        }
    }
    Ok(())
}

fn after(place: TopicPartition, last: &ModelRecord) -> RestorePoint {
    RestorePoint::Offset {
        topic: place.topic.to_owned(),
        partition: Some(place.partition),
        offset: last.record.offset + 1,
    }
}

/// Returns whether the backup covers this point.
async fn restore_until(
    target: &mut Target,
    world: &World,
    last: &ModelRecord,
    until: RestorePoint,
) -> Result<bool, Failure> {
    let is_restored = |it: &&ModelRecord| match until {
        RestorePoint::Time(_) => it.record.append_time_ms <= last.record.append_time_ms,
        _ => it.appended_index <= last.appended_index,
    };

    // A backup has gaps where the log was purged first. A restore distrusts append times that are a minute ahead of
    // the backup's time, and the backup itself may have taken half of that.
    let was_far_ahead = world.lock().log_ahead_ms_max > 30_000;
    let may_refuse = world.is_purged(last.appended_index) || (matches!(until, RestorePoint::Time(_)) && was_far_ahead);
    let plan = match seedlog_backup::plan(target, Some(until.clone())).await {
        Err(BackupError::NotCovered { .. }) if may_refuse => return Ok(false),
        plan => plan?,
    };
    let disk: Arc<dyn Disk> = Arc::new(SimDisk::new(0));
    let dir = Path::new("/restored");
    plan.write(&disk, dir).await?;
    let log = seedlog_log::open(disk, dir, seedlog_log::Config::default())?;

    let topics = &log.writer.state().topics;
    compaction::copies::check_restored(world, &log.reader, topics);
    if let RestorePoint::Offset { .. } = until {
        transactions::copies::check_restored(world, &log.reader, log.writer.state(), last.appended_index);
    }
    for place in world.existing_partitions() {
        let restored =
            topics.info(place.topic_id).and_then(|topic| topic.partitions.get(place.partition as usize).copied());
        let restored = restored.unwrap_or_default();
        world.verify("backup", format_args!("a restore of {place} until {until:?}"), |model| {
            let records = &model.partition(place)?.records;
            let end = records.values().rfind(is_restored).map_or(0, |it| it.record.offset + 1);
            if restored.next_offset != end {
                return Err(format!("it ends at offset {}, expected {end}", restored.next_offset));
            }

            let read = log.reader.values(topics.location(restored.id), restored.local_start(), end, 100_000, 1 << 30);
            let read = read.map_err(|error| error.to_string())?;
            let expected = records.range(restored.local_start()..end).map(|(_, it)| &it.record.value);
            if read.iter().map(|value| &value.bytes).eq(expected) {
                Ok(())
            } else {
                Err("it has other records".to_owned())
            }
        });
    }
    world.count("restored_to_a_point_in_time");
    Ok(true)
}
