//! Uploads the stable records of tiered partitions, in rounds of a few objects. One command then adds them all.
//!
//! A partition is due when its waiting records fill an object, or when the oldest one is old enough for a smaller one.
//! The partitions that are due take turns.

use super::backlog::BacklogTrend;
use super::{OBJECT_BYTES, TierFailure, TierTask};
use futures_util::future::join_all;
use rand::RngExt as _;
use seedlog_log::{self as log, ObjectBody, UploadStart};
use seedlog_raft::ReadError;
use seedlog_runtime::Task;
use seedlog_runtime::buggify::Threshold;
use seedlog_runtime::clock;
use seedlog_runtime::memory::Budget;
use seedlog_state::State;
use seedlog_state::tier::{Link, ObjectHead, TierChange, Upload};
use seedlog_state::topics::{PartitionId, PartitionState, Topics};
use seedlog_tier::{CachedFolder, PartitionObjects};
use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::sync::Arc;
use tokio::sync::{Mutex, OwnedSemaphorePermit, Semaphore};

const ROUND_OBJECTS_MAX: Threshold = Threshold::new(16, "low_concurrency", 2);

/// How many links of one level a head folds into one.
const FANOUT: Threshold = Threshold::new(32, "small_objects", 2);

/// The memory for the objects that are being stored.
pub(super) fn memory_bytes() -> usize {
    (Budget::current().tier_bytes() / 3).min(20 << 20)
}

struct DuePartition {
    id: PartitionId,
    objects: usize,
}

struct Uploader {
    task: TierTask,
    queue: VecDeque<DuePartition>,
    /// Saves the reads of the next search. Each start has the revision of its partition, which moves positions.
    starts: BTreeMap<PartitionId, (u64, UploadStart)>,
    backlog: BacklogTrend,
    memory: Arc<Semaphore>,
    /// The size of an object is known only after it was read, so only one at a time is read without a charge.
    reading: Mutex<()>,
}

pub(super) async fn run(task: TierTask) {
    let memory = Arc::new(Semaphore::new(memory_bytes()));
    let mut uploader = Uploader {
        task,
        queue: VecDeque::new(),
        starts: BTreeMap::new(),
        backlog: BacklogTrend::default(),
        memory,
        reading: Mutex::new(()),
    };
    loop {
        if !uploader.task.leads() {
            uploader.backlog = BacklogTrend::default();
        }
        uploader.task.wait_until_leader().await;
        let mut failure = None;
        let added = uploader.run_round(&mut failure).await;
        let added = added.map_err(|error| failure = Some(error)).unwrap_or(0);
        uploader.task.report(failure.or(uploader.backlog.growing_bytes.map(TierFailure::GrowingBacklog)));
        if added == 0 {
            uploader.task.pause().await;
        }
    }
}

impl Uploader {
    /// Returns the number of partitions that got objects. The `failure` of one partition does not stop the others.
    async fn run_round(&mut self, failure: &mut Option<TierFailure>) -> Result<usize, TierFailure> {
        let applied = self.task.node.applied().clone();
        self.task.node.wait_until_durable(applied.last).await?;
        if self.queue.is_empty() {
            self.find_due_partitions(&applied.state, failure).await;
        }
        let turns = self.take_turns();
        let Some(folder) = self.task.writable_folder() else {
            self.queue.clear();
            return Ok(0);
        };

        let mut uploads = Vec::new();
        for result in join_all(turns.into_iter().map(|due| self.upload(folder, &applied.state.topics, due))).await {
            match result {
                Ok(upload) => uploads.extend(upload),
                Err(TierFailure::Read(error)) if has_moved(&error) => {}
                Err(error) => *failure = Some(error),
            }
        }
        if uploads.is_empty() {
            return Ok(0);
        }

        // Another round would store the same records again.
        while let Err(error) = self.task.commit(TierChange::Add(uploads.clone())).await {
            if !self.task.leads() {
                return Ok(0);
            }
            self.task.report(Some(error.into()));
            self.task.pause().await;
        }
        Ok(uploads.len())
    }

    async fn find_due_partitions(&mut self, state: &State, failure: &mut Option<TierFailure>) {
        let topics = &state.topics;
        let mut known_starts = std::mem::take(&mut self.starts);
        let mut backlog_bytes = 0;
        let tiered: Vec<_> = topics.iter().filter(|topic| topic.settings.is_tiered()).collect();
        for topic in tiered {
            let aged_index = topic.settings.upload_age_ms().map_or(0, |age_ms| state.ages.aged_index(age_ms));
            for &id in topic.partitions.iter() {
                let Some(partition) = topics.partition(id) else { continue };
                let waiting = waiting_offsets(topics, partition);
                if waiting.is_empty() {
                    continue;
                }

                let revision = partition.compaction.revision;
                let start = match known_starts.remove(&id) {
                    Some((known, start)) if known == revision && start.offset == waiting.start => Ok(start),
                    _ => {
                        let location = topics.location(id);
                        self.task.node.read_log(move |reader| reader.upload_start(&location, waiting.start)).await
                    }
                };
                let start = match start {
                    Ok(start) => start,
                    Err(error) => {
                        *failure = (!has_moved(&error)).then(|| error.into()).or(failure.take());
                        continue;
                    }
                };
                self.starts.insert(id, (revision, start));

                let bytes = partition.bytes_after(start.position);
                let objects = (bytes as usize / OBJECT_BYTES.get()).max((start.index < aged_index).into());
                if objects > 0 {
                    self.queue.push_back(DuePartition { id, objects });
                    backlog_bytes += bytes;
                }
            }
        }
        self.task.tier.status.lock().backlog_bytes = backlog_bytes;
        self.backlog.note(clock::now(), backlog_bytes);
    }

    /// Divides the objects of a round among the first partitions of the queue.
    fn take_turns(&mut self) -> Vec<DuePartition> {
        let mut turns: Vec<DuePartition> = self.queue.drain(..self.queue.len().min(ROUND_OBJECTS_MAX.get())).collect();
        turns.sort_by_key(|due| due.objects);
        let mut objects_left = ROUND_OBJECTS_MAX.get();
        let count = turns.len();
        for (nth, due) in turns.iter_mut().enumerate() {
            due.objects = due.objects.min(objects_left / (count - nth));
            objects_left -= due.objects;
        }
        turns
    }

    /// Stores the next objects of a partition side by side, and returns those that have all their predecessors.
    async fn upload(
        &self,
        folder: &CachedFolder,
        topics: &Topics,
        due: DuePartition,
    ) -> Result<Option<Upload>, TierFailure> {
        let Some((partition, _)) = topics.with_settings(due.id).filter(|(_, settings)| settings.is_tiered()) else {
            return Ok(None);
        };
        let objects = PartitionObjects::new(folder, topics, partition);
        let previous = topics.newest_object(due.id);
        let mut links = objects.links_for_successor().await?;
        let mut offsets = waiting_offsets(topics, partition);
        let mut uploaded_bytes = previous.map_or(0, |previous| previous.uploaded_bytes);

        let mut requests = Vec::new();
        while requests.len() < due.objects
            && let Some((body, memory)) = self.read_body(topics, due.id, offsets.clone(), uploaded_bytes).await?
        {
            let ObjectBody { link, frames } = body;
            let head = ObjectHead::following(&links, link, partition.first_offset, FANOUT.get());
            links.clone_from(&head.links);
            offsets.start = link.end_offset();
            uploaded_bytes = link.last.uploaded_bytes;

            let objects = objects.clone();
            requests.push(Task::spawn(async move {
                let stored = objects.store(link.last, head, frames).await;
                drop(memory);
                stored.map(|()| link)
            }));
        }

        let mut stored = Vec::new();
        for request in requests {
            match request.await {
                Ok(link) => stored.push(link),
                Err(error) if stored.is_empty() => return Err(error.into()),
                Err(_) => break,
            }
        }
        let revision = partition.compaction.revision;
        Ok(Link::merged(&stored).map(|objects| Upload { partition: due.id, previous, revision, objects }))
    }

    async fn read_body(
        &self,
        topics: &Topics,
        id: PartitionId,
        offsets: Range<u64>,
        uploaded_bytes: u64,
    ) -> Result<Option<(ObjectBody, OwnedSemaphorePermit)>, ReadError> {
        let _turn = self.reading.lock().await;
        let location = topics.location(id);
        let random: [u8; 8] = seedlog_runtime::rng("object name").random();
        let read = move |reader: &log::Reader| {
            reader.object_body(&location, offsets.clone(), OBJECT_BYTES.get(), uploaded_bytes, random)
        };
        let Some(body) = self.task.node.read_log(read).await? else { return Ok(None) };
        let memory = self.memory.clone().acquire_many_owned(body.frames.len().min(memory_bytes()) as u32).await;
        Ok(Some((body, memory.expect("the semaphore is never closed"))))
    }
}

/// The records that no object has, and whose transactions have ended.
fn waiting_offsets(topics: &Topics, partition: &PartitionState) -> Range<u64> {
    topics.tiered_end(partition)..partition.stable_end()
}

/// Whether a trim or a relocation has overtaken the read. The next round then finds the records.
fn has_moved(error: &ReadError) -> bool {
    matches!(error, ReadError::Log(log::ReadError::Trimmed { .. } | log::ReadError::Purged { .. }))
}
