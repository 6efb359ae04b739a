//! The compacted topic in a restored backup, and in the destination of a mirror.

use super::*;
use seedlog_log::{ReadError, Reader, StoredValue};
use seedlog_mirror::{Mirror, MirrorEvent};
use seedlog_state::topics::{PartitionState, Topics};
use tokio::sync::Notify;

/// Long enough for the source to overwrite and compact what a mirror is about to copy.
const SUSPENSION: Duration = Duration::from_secs(4);

/// A restored log must have exactly the records that the cluster had after the same entry.
pub fn check_restored(world: &World, reader: &Reader, topics: &Topics) {
    // The workload `transactions` checks the partition that it shares.
    for place in places(world).into_iter().filter(|place| !view(world, *place, |it| it.has_transactions)) {
        let Some(topic) = topics.info(place.topic_id) else { return };
        let restored = topic.partitions[place.partition as usize];
        let read = read_all(reader, topics, &restored);

        world.verify("backup", format_args!("a restore of {place}"), |model| {
            let read = read.map_err(|error| error.to_string())?;
            let appended = model.partition(place)?.records.range(restored.first_offset..restored.next_offset);
            let kept = appended.filter(|(_, it)| it.removal.is_none_or(|it| it.index > restored.compaction.revision));
            let expected: Vec<_> = kept.map(|(offset, it)| (*offset, &it.record.value)).collect();
            let found: Vec<_> = read.iter().map(|value| (value.offset, &value.bytes)).collect();
            if found == expected { Ok(()) } else { Err(format!("it has {found:?}, expected {expected:?}")) }
        });
    }
}

/// The committed and local records of a partition of a restored log.
pub fn read_all(reader: &Reader, topics: &Topics, partition: &PartitionState) -> Result<Vec<StoredValue>, ReadError> {
    let mut values = Vec::new();
    let mut unread = partition.local_start()..partition.next_offset;
    while !unread.is_empty() {
        let batches = reader.read(&topics.location(partition.id), unread.clone(), 256, 1 << 20)?;
        values.extend(seedlog_log::values(&batches.list, unread.start));
        unread.start = batches.next_offset;
    }
    Ok(values)
}

/// Runs a mirror with `ends_at_end`, and suspends it once it knows the source's end.
pub async fn mirror_once(mirror: Mirror, world: &World, destination: &World) {
    let sources = places(world);
    let ends: Vec<u64> = sources.iter().map(|place| view(world, *place, model::Partition::end)).collect();
    let earlier_copies = places(destination);

    let began = Notify::new();
    let mut running = std::pin::pin!(mirror.run(|event| {
        if let MirrorEvent::Began(_) = event {
            began.notify_one();
        }
    }));
    let ended = seedlog_runtime::select! {
        ended = &mut running => ended,
        () = began.notified() => {
            clock::sleep(SUSPENSION).await;
            running.await
        }
    };
    world.event(format!("mirror: a single run ends with {ended:?}"));
    if ended.is_err() {
        return;
    }

    // The operator of a competing mirror may have replaced the copy.
    let copies = places(destination);
    if !earlier_copies.is_empty() && copies != earlier_copies {
        return;
    }
    for ((place, end), copy) in sources.into_iter().zip(ends).zip(copies) {
        world.verify("mirror", format_args!("a mirror has completed a single run"), |model| {
            view(destination, copy, |copy| model.partition(place)?.check_snapshot(copy, end))
        });
        world.count("mirrored_once");
    }
}

/// Waits until each copy ends where its source does, and compares their tables.
pub async fn compare_mirrored(world: &World, destination: &World) {
    let end = |world, place| view(world, place, model::Partition::end);
    for place in places(world).into_iter().filter(|place| end(world, *place) > 0) {
        let copy = loop {
            match places(destination).get(place.partition as usize) {
                Some(copy) if end(destination, *copy) == end(world, place) => break *copy,
                _ => clock::sleep(POLL_EVERY).await,
            }
        };
        world.verify("mirror", format_args!("the mirror has caught up"), |model| {
            view(destination, copy, |copy| model.partition(place)?.check_copy(copy))
        });
    }
}

/// Whether compaction has removed any tombstone. Otherwise no mirror can have missed one.
pub fn has_removed_tombstones(world: &World) -> bool {
    let is_removed = |it: &model::ModelRecord| it.record.tombstone && it.removal.is_some();
    places(world).into_iter().any(|place| view(world, place, |it| it.records.values().any(is_removed)))
}
