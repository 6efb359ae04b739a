//! [`PartitionObjects`]: reads and searches the evicted records of a partition, and stores its new objects.

use crate::cache::{CachedFolder, LoadedObject, ObjectUsage};
use crate::error::TierError;
use crate::walk::Walk;
use bytes::Bytes;
use futures_util::FutureExt as _;
use seedlog_log::{BatchPage, CandidateRange, ReadRequest};
use seedlog_runtime::ResourceOwner;
use seedlog_state::tier::{Link, ObjectHead, ObjectInfo};
use seedlog_state::topics::{PartitionId, PartitionState, Topics};
use std::ops::Range;
use std::sync::Arc;

/// The objects of a partition in one version of the state.
#[derive(Clone)]
pub struct PartitionObjects {
    cached: CachedFolder,
    partition: PartitionId,
    evicted: Range<u64>,
    pub(crate) links: Vec<Link>,
}

impl PartitionObjects {
    pub fn new(cached: &CachedFolder, topics: &Topics, partition: &PartitionState) -> PartitionObjects {
        PartitionObjects {
            cached: cached.clone(),
            partition: partition.id,
            evicted: partition.first_offset..partition.local_start(),
            links: topics.links_of(partition.id).to_vec(),
        }
    }

    /// Visits all objects from this offset on.
    pub fn walk(&self, from_offset: u64) -> Walk<'_> {
        Walk::new(self, &self.links, from_offset)
    }

    pub(crate) fn walk_evicted(&self, from_offset: u64) -> Walk<'_> {
        let count = self.links.partition_point(|link| link.end_offset() <= self.evicted.end);
        Walk::new(self, &self.links[..count], from_offset.max(self.evicted.start))
    }

    /// `None` if it is lost.
    pub(crate) async fn head(&self, object: ObjectInfo) -> Result<Option<Arc<ObjectHead>>, TierError> {
        match self.cached.head(self.partition, object).await {
            Err(TierError::Lost { .. }) => Ok(None),
            found => found.map(Some),
        }
    }

    /// Describes the object with an evicted offset.
    pub async fn object_at(&self, offset: u64) -> Result<ObjectInfo, TierError> {
        if let Some(object) = self.cached.cached_object(self.partition, offset) {
            return Ok(object);
        }
        let stretch = self.walk_evicted(offset).next(|_| true).await?.filter(|it| it.lost_offsets().is_empty());
        stretch.and_then(|it| it.object()).ok_or_else(|| TierError::Lost {
            what: format!("the object with offset {offset} of the partition with id {}", self.partition),
        })
    }

    /// Loads the object with an evicted offset. For a sequential reader, also starts the loads of up to `ahead_max`
    /// later objects.
    pub async fn load(
        &self,
        owner: &ResourceOwner,
        offset: u64,
        ahead_max: usize,
    ) -> Result<Arc<LoadedObject>, TierError> {
        let info = self.object_at(offset).await?;
        let loaded = self.cached.object(owner, self.partition, info).await?;
        if self.cached.is_read_sequentially(self.partition, &info) {
            self.read_ahead(owner, info.end_offset, ahead_max).now_or_never();
        }
        Ok(loaded)
    }

    async fn read_ahead(&self, owner: &ResourceOwner, from_offset: u64, count_max: usize) {
        let mut walk = self.walk_evicted(from_offset);
        for _ in 0..count_max {
            let Some(info) = walk.next(|_| true).await.ok().flatten().and_then(|it| it.object()) else { return };
            drop(self.cached.object(owner, self.partition, info));
        }
    }

    /// Reads from the object that [`PartitionObjects::load`] has returned for `offsets.start`. The limits are those of
    /// [`ReadRequest`].
    pub fn read(&self, object: &LoadedObject, offsets: Range<u64>, records_max: usize, bytes_max: usize) -> BatchPage {
        let request = ReadRequest { location: self.partition.into(), offsets, records_max, bytes_max };
        let page = object.records.read(&request);
        let usage = if page.next_offset < object.info.end_offset { ObjectUsage::Begun } else { ObjectUsage::Finished };
        self.cached.note_usage(self.partition, &object.info, usage);
        page
    }

    /// The first evicted offset that was appended at or after `time_ms`, if there is one.
    pub async fn first_appended_since(&self, owner: &ResourceOwner, time_ms: u64) -> Result<Option<u64>, TierError> {
        let found = self.walk_evicted(0).next(|link| link.last.last_time_ms >= time_ms).await?;
        let Some(start) = found.map(|stretch| stretch.offsets.start) else { return Ok(None) };
        let object = self.load(owner, start, 0).await?;
        self.cached.note_usage(self.partition, &object.info, ObjectUsage::Begun);
        Ok(object.records.first_appended_since(time_ms).map(|offset| offset.max(start)))
    }

    /// As [`seedlog_log::Reader::candidate_ranges`], for the evicted records.
    pub async fn candidate_ranges(
        &self,
        from_offset: u64,
        timestamp_ms: u64,
        count_max: usize,
    ) -> Result<Vec<CandidateRange>, TierError> {
        let mut walk = self.walk_evicted(from_offset);
        let mut found = Vec::new();
        while found.len() < count_max
            && let Some(stretch) = walk.next(|link| link.timestamp_ms_max >= timestamp_ms).await?
        {
            found.push(CandidateRange { offsets: stretch.offsets, timestamp_ms_max: stretch.link.timestamp_ms_max });
        }
        Ok(found)
    }

    /// The links from which the head of the next object is built.
    pub async fn links_for_successor(&self) -> Result<Vec<Link>, TierError> {
        let Some(newest) = self.links.last() else { return Ok(Vec::new()) };
        Ok(self.head(newest.last).await?.map_or_else(|| self.links.clone(), |head| head.links.clone()))
    }

    /// Stores a new object. If this fails, the object may exist, and stays until its offsets are trimmed.
    pub async fn store(&self, info: ObjectInfo, head: ObjectHead, frames: Bytes) -> Result<(), TierError> {
        self.cached.folder.put_object(self.partition, &info, &head, frames).await?;
        self.cached.remember_head(self.partition, &info, head);
        Ok(())
    }
}
