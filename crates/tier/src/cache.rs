//! [`CachedFolder`]: keeps heads and objects in memory, and lets concurrent readers share one load.
//!
//! Each load is a task of its own. A caller that must not wait can therefore poll a read once and drop it: the loads
//! continue, and a later read finds their results. That includes failures, which stay for a moment.

use crate::error::TierError;
use crate::folder::{Folder, REQUEST_TIMEOUT};
use futures_util::FutureExt as _;
use futures_util::future::Shared;
use seedlog_log::ObjectRecords;
use seedlog_runtime::buggify::Threshold;
use seedlog_runtime::clock::{self, Instant};
use seedlog_runtime::{FairPermit, FairSemaphore, Mutex, ResourceOwner, Task};
use seedlog_state::tier::{HEAD_BYTES_MAX, ObjectHead, ObjectInfo};
use seedlog_state::topics::PartitionId;
use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

/// An unused object stays this long, unless a load needs its memory.
const OBJECT_IDLE_MAX: Duration = Duration::from_secs(5);

/// A reader that has begun an object is expected back within this time.
const READER_PAUSE_MAX: Duration = Duration::from_millis(100);

/// If a load needs memory, it takes that of any object that has been unused for this long.
const ABANDONED_AFTER: Threshold<Duration> = Threshold::new(Duration::from_secs(1), "small_objects", READER_PAUSE_MAX);

/// How long a failure stays after a reader has seen it.
const FAILURE_AGE_MAX: Duration = Duration::from_secs(1);

/// The memory of a head in a partition of a few terabytes.
const USUAL_HEAD_BYTES: usize = 8 << 10;

const HEADS_MAX: Threshold = Threshold::new(usize::MAX, "small_caches", 32);
const OBJECT_MEMORY_BYTES_MAX: Threshold = Threshold::new(usize::MAX, "small_caches", 4 * HEAD_BYTES_MAX);

type Load<T> = Shared<Task<Result<Arc<T>, TierError>>>;

/// The partition, the end offset and the random part of an object's name.
type ObjectKey = (PartitionId, u64, [u8; 8]);

/// Cheap to clone.
#[derive(Clone)]
pub struct CachedFolder {
    pub folder: Folder,
    cache: Arc<Cache>,
}

struct Cache {
    heads_max: usize,
    heads: Mutex<BTreeMap<ObjectKey, Slot<ObjectHead>>>,
    object_bytes_max: usize,
    memory: FairSemaphore,
    objects: Mutex<BTreeMap<ObjectKey, ObjectSlot>>,
}

struct Slot<T> {
    load: Load<T>,
    used_at: Instant,
    failure_seen_at: Option<Instant>,
}

struct ObjectSlot {
    slot: Slot<LoadedObject>,
    info: ObjectInfo,
    owner: ResourceOwner,
    usage: ObjectUsage,
    /// Its reader has finished the object before it.
    is_sequential: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ObjectUsage {
    Unread,
    Begun,
    Finished,
}

pub struct LoadedObject {
    pub(crate) info: ObjectInfo,
    pub(crate) records: ObjectRecords,
    _memory: FairPermit,
}

fn key(partition: PartitionId, info: &ObjectInfo) -> ObjectKey {
    (partition, info.end_offset, info.random)
}

impl<T: Send + Sync + 'static> Slot<T> {
    fn start(load: impl Future<Output = Result<T, TierError>> + Send + 'static) -> Slot<T> {
        let load = Task::spawn(async move { load.await.map(Arc::new) }).shared();
        Slot { load, used_at: clock::now(), failure_seen_at: None }
    }

    fn is_loaded(&self) -> bool {
        matches!(self.load.clone().now_or_never(), Some(Ok(_)))
    }

    fn has_failed(&self) -> bool {
        matches!(self.load.clone().now_or_never(), Some(Err(_)))
    }

    /// Returns the load for a reader. `None` if it must be repeated.
    fn reuse(&mut self) -> Option<Load<T>> {
        let is_forgotten = self.has_failed() && {
            let seen_at = *self.failure_seen_at.get_or_insert_with(clock::now);
            seen_at.elapsed() > FAILURE_AGE_MAX || self.used_at.elapsed() > OBJECT_IDLE_MAX
        };
        self.used_at = clock::now();
        (!is_forgotten).then(|| self.load.clone())
    }

    fn is_awaited(&self) -> bool {
        self.load.strong_count().is_some_and(|count| count > 1)
    }
}

impl CachedFolder {
    /// The caches take about `memory_bytes`. Call [`CachedFolder::drop_idle_objects`] regularly.
    pub fn new(folder: Folder, memory_bytes: usize) -> CachedFolder {
        let object_bytes_max = (memory_bytes / 4 * 3).min(OBJECT_MEMORY_BYTES_MAX.get());
        let cache = Cache {
            heads_max: (memory_bytes / 4 / USUAL_HEAD_BYTES).min(HEADS_MAX.get()),
            heads: Mutex::default(),
            object_bytes_max,
            memory: FairSemaphore::new(object_bytes_max),
            objects: Mutex::default(),
        };
        CachedFolder { folder, cache: Arc::new(cache) }
    }

    /// How many objects of about `object_bytes` one reader should have cached or loading.
    pub fn objects_per_reader(&self, object_bytes: usize) -> usize {
        (self.cache.object_bytes_max / 2 / (HEAD_BYTES_MAX + object_bytes)).clamp(1, 8)
    }

    pub fn drop_idle_objects(&self) {
        self.cache.objects.lock().retain(|_, ObjectSlot { slot, .. }| {
            if slot.is_awaited() {
                slot.used_at = clock::now();
            }
            slot.used_at.elapsed() < OBJECT_IDLE_MAX
        });
    }

    pub(crate) fn head(&self, partition: PartitionId, info: ObjectInfo) -> Load<ObjectHead> {
        let cached = self.cache.heads.lock().get_mut(&key(partition, &info)).and_then(Slot::reuse);
        cached.unwrap_or_else(|| {
            let folder = self.folder.clone();
            self.add_head(key(partition, &info), Slot::start(async move { folder.head(partition, &info).await }))
        })
    }

    /// Keeps the head of an object that this node has just stored.
    pub(crate) fn remember_head(&self, partition: PartitionId, info: &ObjectInfo, head: ObjectHead) {
        drop(self.add_head(key(partition, info), Slot::start(async move { Ok(head) })));
    }

    fn add_head(&self, key: ObjectKey, slot: Slot<ObjectHead>) -> Load<ObjectHead> {
        let mut heads = self.cache.heads.lock();
        if heads.len() >= self.cache.heads_max {
            let oldest = heads.iter().min_by_key(|(_, slot)| slot.used_at).map(|(key, _)| *key);
            heads.remove(&oldest.unwrap_or(key));
        }
        let load = slot.load.clone();
        heads.insert(key, slot);
        load
    }

    /// The object with this offset, if it is cached or loading.
    pub fn cached_object(&self, partition: PartitionId, offset: u64) -> Option<ObjectInfo> {
        let objects = self.cache.objects.lock();
        let ((found, ..), next) = objects.range((partition, offset.checked_add(1)?, [0; 8])..).next()?;
        (*found == partition && next.info.first_offset <= offset && !next.slot.has_failed()).then_some(next.info)
    }

    /// Starts the load of an object, or joins it.
    pub(crate) fn object(&self, owner: &ResourceOwner, partition: PartitionId, info: ObjectInfo) -> Load<LoadedObject> {
        let key = key(partition, &info);
        let mut objects = self.cache.objects.lock();
        if let Some(load) = objects.get_mut(&key).and_then(|cached| cached.slot.reuse()) {
            return load;
        }

        let is_sequential = objects.range(..key).next_back().is_some_and(|(&(of, end, _), previous)| {
            (of, end) == (partition, info.first_offset)
                && (previous.is_sequential || previous.usage == ObjectUsage::Finished)
        });
        let slot = Slot::start(self.clone().load_object(owner.clone(), partition, info));
        let load = slot.load.clone();
        objects.insert(key, ObjectSlot { slot, info, owner: owner.clone(), usage: ObjectUsage::Unread, is_sequential });
        load
    }

    pub(crate) fn is_read_sequentially(&self, partition: PartitionId, info: &ObjectInfo) -> bool {
        self.cache.objects.lock().get(&key(partition, info)).is_some_and(|cached| cached.is_sequential)
    }

    pub(crate) fn note_usage(&self, partition: PartitionId, info: &ObjectInfo, usage: ObjectUsage) {
        if let Some(cached) = self.cache.objects.lock().get_mut(&key(partition, info)) {
            cached.usage = usage;
        }
    }

    async fn load_object(
        self,
        owner: ResourceOwner,
        partition: PartitionId,
        info: ObjectInfo,
    ) -> Result<LoadedObject, TierError> {
        let charging = self.cache.charge(&owner, HEAD_BYTES_MAX + info.frame_bytes as usize);
        let memory = clock::timeout(REQUEST_TIMEOUT.get(), charging).await.map_err(|_| TierError::NoMemory)?;
        let records = self.folder.records(partition, &info).await?;
        if let Some(cached) = self.cache.objects.lock().get_mut(&key(partition, &info)) {
            cached.slot.used_at = clock::now();
        }
        Ok(LoadedObject { info, records, _memory: memory })
    }
}

impl Cache {
    /// Waits for memory, and drops the objects that have served their purpose until there is enough.
    async fn charge(&self, owner: &ResourceOwner, bytes: usize) -> FairPermit {
        let mut permit = pin!(self.memory.acquire(owner, bytes));
        loop {
            if let Some(permit) = permit.as_mut().now_or_never() {
                return permit;
            }
            if !self.drop_used_object(owner)
                && let Ok(permit) = clock::timeout(READER_PAUSE_MAX / 10, permit.as_mut()).await
            {
                return permit;
            }
        }
    }

    /// Drops the oldest object that was read to its end, or else one that its reader has left. Returns whether there
    /// was one.
    fn drop_used_object(&self, owner: &ResourceOwner) -> bool {
        let is_used = |it: &ObjectSlot| match it.usage {
            ObjectUsage::Finished => true,
            ObjectUsage::Begun if it.owner == *owner => it.slot.used_at.elapsed() > READER_PAUSE_MAX,
            ObjectUsage::Begun | ObjectUsage::Unread => {
                it.slot.used_at.elapsed() > ABANDONED_AFTER.get() && it.slot.is_loaded()
            }
        };
        let mut objects = self.objects.lock();
        let used = objects.iter().filter(|(_, it)| is_used(it));
        let oldest = used.min_by_key(|(_, it)| (it.usage != ObjectUsage::Finished, it.slot.used_at));
        oldest.map(|(key, _)| *key).is_some_and(|key| objects.remove(&key).is_some())
    }
}
