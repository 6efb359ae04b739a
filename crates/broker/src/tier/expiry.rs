//! Applies limits to whole objects, by the numbers in their links: the local limits evict them, and the retention
//! limits trim them. `retention.rs` trims the records that are still local, also during an outage of the bucket.

use super::{TierFailure, TierTask};
use futures_util::future::join_all;
use seedlog_runtime::buggify::Threshold;
use seedlog_state::settings::{Retention, Settings};
use seedlog_state::tier::{Eviction, Link, ObjectInfo, TierChange};
use seedlog_state::topics::{PartitionId, PartitionState};
use seedlog_state::{Command, State};
use seedlog_tier::{CachedFolder, PartitionObjects, TierError};
use std::collections::BTreeMap;

/// How many partitions share a command, and how many objects of each it evicts at most.
const STEP_PARTITIONS_MAX: Threshold = Threshold::new(16, "short_steps", 2);
const STEP_OBJECTS_MAX: Threshold = Threshold::new(16, "short_steps", 2);

/// A partition with one pair of limits.
#[derive(Clone, Copy)]
struct LimitedPartition {
    partition: PartitionState,
    limits: Retention,
    /// The entries before this index have reached the age limit.
    aged_index: u64,
    newest: ObjectInfo,
}

impl LimitedPartition {
    /// A size limit counts only uploaded bytes. Adding the local ones would count some twice.
    fn has_expired(&self, object: &ObjectInfo) -> bool {
        let later_bytes = self.newest.uploaded_bytes.saturating_sub(object.uploaded_bytes);
        object.last_index < self.aged_index || (self.limits.bytes_max > 0 && later_bytes >= self.limits.bytes_max)
    }
}

/// For each partition, the oldest object that was within the limits. The bucket is not asked until it expires.
#[derive(Default)]
struct OldestObjects(BTreeMap<PartitionId, ObjectInfo>);

impl OldestObjects {
    /// The partitions whose first object from `start_of` on may have exceeded the `limits_of` their topic.
    fn due(
        &mut self,
        state: &State,
        limits_of: fn(&Settings) -> Retention,
        start_of: fn(&PartitionState) -> Option<u64>,
    ) -> Vec<LimitedPartition> {
        let topics = &state.topics;
        self.0.retain(|id, oldest| topics.partition(*id).and_then(start_of).is_some_and(|it| it < oldest.end_offset));

        let mut due = Vec::new();
        for topic in topics.iter().filter(|topic| !limits_of(&topic.settings).keeps_all()) {
            let limits = limits_of(&topic.settings);
            let aged_index = if limits.age_ms_max == 0 { 0 } else { state.ages.aged_index(limits.age_ms_max) };
            let limited = topic.partitions.iter().filter_map(|id| {
                let (&partition, newest) = topics.partition(*id).zip(topics.newest_object(*id))?;
                (start_of(&partition)? < newest.end_offset).then_some(LimitedPartition {
                    partition,
                    limits,
                    aged_index,
                    newest,
                })
            });
            due.extend(limited.filter(|it| self.0.get(&it.partition.id).is_none_or(|oldest| it.has_expired(oldest))));
        }
        due
    }
}

/// What the local limits ask for in one partition.
enum EvictionStep {
    /// This object, the first local one, is within the limits.
    Keep(ObjectInfo),
    Evict(Vec<Link>),
    /// The first local object is lost, but the log still has its records.
    Rewind,
}

struct Expiry<'a> {
    task: &'a TierTask,
    oldest_local: OldestObjects,
    oldest_evicted: OldestObjects,
    /// The last one of this pass. It does not stop the other partitions.
    failure: Option<TierFailure>,
}

pub(super) async fn run(task: TierTask) {
    let mut expiry =
        Expiry { task: &task, oldest_local: Default::default(), oldest_evicted: Default::default(), failure: None };
    loop {
        task.wait_until_leader().await;
        let trimmed = expiry.trim().await;
        let evicted = expiry.evict().await;
        let has_more = evicted.as_ref().is_ok_and(|objects| *objects >= STEP_OBJECTS_MAX.get());
        task.report(trimmed.err().or(evicted.err()).or(expiry.failure.take()));
        if !has_more {
            task.pause().await;
        }
    }
}

impl Expiry<'_> {
    async fn trim(&mut self) -> Result<(), TierFailure> {
        let state = self.task.node.monitor().state();
        let start_of = |it: &PartitionState| (it.evicted_records() > 0).then_some(it.first_offset);
        let due = self.oldest_evicted.due(&state, Settings::effective_retention, start_of);
        for step in due.chunks(STEP_PARTITIONS_MAX.get()) {
            let Some(folder) = self.task.writable_folder() else { break };
            let found = join_all(step.iter().map(|limited| trim_point(folder, &state, limited))).await;

            let mut points = Vec::new();
            for (LimitedPartition { partition, limits, .. }, found) in step.iter().zip(found) {
                match found {
                    Ok((offset, oldest_kept)) => {
                        points.extend((offset > partition.first_offset).then_some((partition.id, offset, *limits)));
                        // If the trim fails or has no effect, the next pass must find it again.
                        let oldest = oldest_kept.filter(|_| offset <= partition.first_offset);
                        self.oldest_evicted.0.extend(oldest.map(|oldest| (partition.id, oldest)));
                    }
                    Err(error) => self.failure = Some(error.into()),
                }
            }
            if !points.is_empty() {
                self.task.node.submit_command(Command::ApplyRetention(points)).await?;
            }
        }
        Ok(())
    }

    /// Returns the number of evicted objects.
    async fn evict(&mut self) -> Result<usize, TierFailure> {
        let state = self.task.node.monitor().state();
        let due = self.oldest_local.due(&state, Settings::local_retention, |it| Some(it.local_start()));
        let mut count = 0;
        for step in due.chunks(STEP_PARTITIONS_MAX.get()) {
            let Some(folder) = self.task.writable_folder() else { break };
            let found = join_all(step.iter().map(|limited| eviction_step(folder, &state, limited))).await;

            let mut evictions = Vec::new();
            for (LimitedPartition { partition, newest, .. }, found) in step.iter().zip(found) {
                match found {
                    Ok(EvictionStep::Keep(oldest)) => _ = self.oldest_local.0.insert(partition.id, oldest),
                    Ok(EvictionStep::Evict(objects)) => evictions.push(Eviction { partition: partition.id, objects }),
                    Ok(EvictionStep::Rewind) => {
                        let offset = partition.local_start();
                        let partition = partition.id;
                        tracing::warn!(partition, offset, "the bucket has lost an object; uploading its records again");
                        self.task.commit(TierChange::Rewind { partition, newest: *newest }).await?;
                    }
                    Err(error) => self.failure = Some(error.into()),
                }
            }
            if !evictions.is_empty() {
                count += evictions.iter().map(|eviction| eviction.objects.len()).sum::<usize>();
                self.task.commit(TierChange::Evict(evictions)).await?;
            }
        }
        Ok(count)
    }
}

/// The end of the expired objects, and the first object after them.
async fn trim_point(
    folder: &CachedFolder,
    state: &State,
    limited: &LimitedPartition,
) -> Result<(u64, Option<ObjectInfo>), TierError> {
    let objects = PartitionObjects::new(folder, &state.topics, &limited.partition);
    let mut walk = objects.walk(limited.partition.first_offset);
    let kept = walk.next(|link| !limited.has_expired(&link.last)).await?;
    Ok(kept.map_or((walk.position(), None), |kept| (kept.offsets.start, Some(kept.link.last))))
}

async fn eviction_step(
    folder: &CachedFolder,
    state: &State,
    limited: &LimitedPartition,
) -> Result<EvictionStep, TierError> {
    let partition = &limited.partition;
    let objects = PartitionObjects::new(folder, &state.topics, partition);
    let mut walk = objects.walk(partition.local_start());
    let mut expired = Vec::new();
    while expired.len() < STEP_OBJECTS_MAX.get()
        && let Some(stretch) = walk.next(|_| true).await?.filter(|stretch| stretch.lost_offsets().is_empty())
    {
        match limited.has_expired(&stretch.link.last) {
            true => expired.push(stretch.link),
            false if expired.is_empty() => return Ok(EvictionStep::Keep(stretch.link.last)),
            false => break,
        }
    }

    // A lifecycle rule, or the source of a restored cluster, may have deleted an object since its upload.
    let checks = join_all(expired.iter().map(|link| folder.folder.check_object(partition.id, &link.last))).await;
    expired.truncate(checks.iter().take_while(|check| check.is_ok()).count());
    match checks.into_iter().next() {
        Some(Ok(())) => Ok(EvictionStep::Evict(expired)),
        None | Some(Err(TierError::Lost { .. })) => Ok(EvictionStep::Rewind),
        Some(Err(error)) => Err(error),
    }
}
