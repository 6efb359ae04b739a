//! Tracks which records of each partition are in the bucket, and evicts them from the log.
//!
//! A partition has up to three links: to the last evicted object, to all before it, and to the objects that are not
//! evicted yet. So evicted records depend only on objects that the leader has found in the bucket, and the loss of one
//! of these hides no other.

use super::{PartitionId, PartitionState, Topics};
use crate::tier::{Evicted, Eviction, Link, ObjectInfo, Upload};
use std::sync::Arc;

impl Topics {
    /// The links to all objects of the partition that are not trimmed.
    pub fn links_of(&self, id: PartitionId) -> &[Link] {
        self.links.get(&id).map_or(&[], |links| links)
    }

    /// The partitions that have objects or evicted records, sorted by id.
    pub fn tiered_partitions(&self) -> impl Iterator<Item = &PartitionState> {
        self.partitions().filter(|it| self.has_tiered_records(it))
    }

    pub(crate) fn partition_count_with_objects(&self) -> usize {
        self.links.len()
    }

    pub fn newest_object(&self, id: PartitionId) -> Option<ObjectInfo> {
        self.links_of(id).last().map(|link| link.last)
    }

    /// The first offset that only the log has.
    pub fn tiered_end(&self, partition: &PartitionState) -> u64 {
        self.newest_object(partition.id).map_or(0, |newest| newest.end_offset).max(partition.local_start())
    }

    pub fn has_tiered_records(&self, partition: &PartitionState) -> bool {
        self.tiered_end(partition) > partition.first_offset
    }

    /// Whether a topic is tiered, or still has records in the bucket.
    pub fn uses_tier(&self) -> bool {
        !self.links.is_empty() || self.iter().any(|topic| topic.settings.is_tiered())
    }

    /// The sum of [`PartitionState::local_records`] over all partitions.
    pub fn local_records(&self) -> u64 {
        self.kept_records - self.evicted_records
    }

    pub(crate) fn add_objects(&mut self, Upload { partition: id, previous, revision, objects }: Upload) {
        let Some((partition, settings)) = self.with_settings(id) else { return };
        let follows = previous.filter(|it| it.end_offset > partition.first_offset) == self.newest_object(id);
        let is_new = (self.tiered_end(partition) + 1..=partition.stable_end()).contains(&objects.end_offset());
        // Another revision may lack records that the objects have.
        if !(settings.is_tiered() && follows && is_new && revision == partition.compaction.revision) {
            return;
        }

        let (evicted, local) = self.split_links(partition);
        let local = Link::merged(&[local, &[objects]].concat());
        self.set_links(id, evicted.iter().copied().chain(local).collect());
    }

    pub(crate) fn evict(&mut self, Eviction { partition: id, objects }: Eviction) {
        let Some(partition) = self.partition(id) else { return };
        let start = partition.local_start();
        let objects: Vec<Link> = objects.into_iter().filter(|link| link.end_offset() > start).collect();
        let Some((last, earlier)) = objects.split_last() else { return };
        let ends_before = [start].into_iter().chain(objects.iter().map(Link::end_offset));
        let is_contiguous =
            ends_before.zip(&objects).all(|(end, link)| (link.last.first_offset..link.end_offset()).contains(&end));
        if !is_contiguous || last.end_offset() > self.tiered_end(partition) {
            return;
        }

        let (evicted, local) = self.split_links(partition);
        let earlier = Link::merged(&[evicted, earlier].concat());
        let still_local = local.iter().copied().filter(|link| link.end_offset() > last.end_offset());
        self.set_links(id, earlier.into_iter().chain([*last]).chain(still_local).collect());
        self.evict_before(id, last.end_offset());
    }

    pub(crate) fn rewind(&mut self, id: PartitionId, newest: ObjectInfo) {
        if let Some(partition) = self.partition(id).filter(|_| self.newest_object(id) == Some(newest)) {
            self.set_links(id, self.split_links(partition).0.to_vec());
        }
    }

    /// Removes the records before `offset` from a log that lacks some of them. A trim would give up all that the bucket
    /// has, so a partition with objects evicts them instead. The offsets that no object has then read as lost.
    pub fn give_up(&mut self, id: PartitionId, offset: u64) {
        match self.partition(id) {
            Some(partition) if self.has_tiered_records(partition) => {
                self.evict_before(id, offset.max(self.tiered_end(partition)));
            }
            _ => _ = self.trim(id, offset),
        }
    }

    fn evict_before(&mut self, id: PartitionId, offset: u64) {
        let partition = &mut self.partitions[&id];
        self.evicted_records += partition.evict(offset);
        self.forget_before_local_start(id);
    }

    /// The links to the evicted objects, and to the others.
    fn split_links(&self, partition: &PartitionState) -> (&[Link], &[Link]) {
        let links = self.links_of(partition.id);
        links.split_at(links.partition_point(|link| link.end_offset() <= partition.local_start()))
    }

    pub(super) fn drop_links_before(&mut self, id: PartitionId, first_offset: u64) {
        if let Some(links) = self.links.get(&id) {
            self.set_links(id, links.iter().copied().filter(|link| link.end_offset() > first_offset).collect());
        }
    }

    fn set_links(&mut self, id: PartitionId, links: Vec<Link>) {
        _ = if links.is_empty() { self.links.remove(&id) } else { self.links.insert(id, Arc::from(links)) };
    }

    /// What a checkpoint stores of the tiered partitions.
    pub(crate) fn tiered_rows(&self) -> Vec<(PartitionId, Evicted, Vec<Link>)> {
        self.tiered_partitions().map(|it| (it.id, it.evicted, self.links_of(it.id).to_vec())).collect()
    }

    /// The reverse of [`Topics::tiered_rows`]. `None` if a row has no partition.
    pub(crate) fn with_tiered_rows(mut self, rows: Vec<(PartitionId, Evicted, Vec<Link>)>) -> Option<Topics> {
        for (id, evicted, links) in rows {
            let partition = self.partitions.get_mut(&id)?;
            partition.evicted = evicted;
            self.evicted_records = self.evicted_records.saturating_add(partition.evicted_records());
            self.set_links(id, links);
        }
        Some(self)
    }

    pub(super) fn has_consistent_objects(&self, partition: &PartitionState) -> bool {
        let links = self.links_of(partition.id);
        Link::are_in_order(links)
            && links.first().is_none_or(|link| link.end_offset() > partition.first_offset)
            && (partition.evicted_records() > 0 || partition.evicted == Evicted::default())
            && partition.evicted.bytes <= super::NUMBER_MAX
            && self.tiered_end(partition) <= partition.stable_end()
    }
}
