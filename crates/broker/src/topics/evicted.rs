//! Reads evicted records for a [`ReadView`], which never waits for the bucket: it serves the objects that are cached,
//! and starts the loads of a few others.

use super::view::{PartitionSlice, ReadView, SliceOutcome};
use crate::tier::OBJECT_BYTES;
use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, select_all};
use seedlog_log::BatchPage;
use seedlog_state::topics::PartitionId;
use seedlog_tier::{CachedFolder, LoadedObject, PartitionObjects, TierError};
use std::sync::Arc;

/// The load for the position with this number.
struct ObjectLoad {
    position: usize,
    objects: PartitionObjects,
    loading: BoxFuture<'static, Result<Arc<LoadedObject>, TierError>>,
}

impl ReadView {
    pub(super) fn is_evicted(&self, id: PartitionId, offset: u64) -> bool {
        self.partition(id).is_some_and(|partition| partition.is_evicted(offset))
    }

    /// Replaces the outcomes of the evicted slices, which are empty pages, where the cache has their objects.
    pub(super) fn read_evicted(&self, slices: &[PartitionSlice], outcomes: &mut [SliceOutcome], mut bytes_left: usize) {
        let Ok(folder) = self.tier.folder(&self.node) else {
            for (slice, outcome) in slices.iter().zip(outcomes) {
                if self.is_evicted(slice.partition, slice.offsets.start) {
                    *outcome = SliceOutcome::MustReadAlone;
                }
            }
            return;
        };

        let positions: Vec<_> = slices.iter().map(|slice| (slice.partition, slice.offsets.start)).collect();
        let mut has_read = false;
        for ObjectLoad { position, objects, loading } in self.loads(folder, &positions) {
            let PartitionSlice { offsets, records_max, bytes_max, .. } = slices[position].clone();
            outcomes[position] = match loading.now_or_never() {
                Some(Ok(object)) if bytes_left > 0 || !has_read => {
                    let page = objects.read(&object, offsets, records_max, bytes_max.min(bytes_left));
                    bytes_left = bytes_left.saturating_sub(page.list.iter().map(|it| it.batch.bytes().len()).sum());
                    has_read = true;
                    SliceOutcome::Read(page)
                }
                Some(Err(_)) => SliceOutcome::MustReadAlone,
                // Neither an unfinished load nor a full response is a gap.
                Some(Ok(_)) | None => SliceOutcome::Read(BatchPage::empty_at(offsets.start)),
            };
        }
    }

    /// Starts the loads that a read at these positions would start. The future returns when one of them has ended, and
    /// never if no position is evicted.
    pub fn start_loads(&self, positions: &[(PartitionId, u64)]) -> impl Future<Output = ()> + use<> {
        let folder = if positions.is_empty() { None } else { self.tier.folder(&self.node).ok() };
        let loads = folder.map(|folder| self.loads(folder, positions)).unwrap_or_default();
        let mut loads: Vec<_> = loads.into_iter().map(|load| load.loading).collect();
        let count = loads.len();
        loads.retain_mut(|load| load.now_or_never().is_none());
        async move {
            if count == 0 {
                std::future::pending::<()>().await;
            } else if loads.len() == count {
                _ = select_all(loads).await;
            }
        }
    }

    /// Chooses the evicted positions whose turn it is: those whose objects are cached or loading, and then the first
    /// others. So each object is read to its end before another one takes its memory.
    fn loads(&self, folder: &CachedFolder, positions: &[(PartitionId, u64)]) -> Vec<ObjectLoad> {
        let objects_max = folder.objects_per_reader(OBJECT_BYTES.get());
        let mut chosen: Vec<_> =
            positions.iter().enumerate().filter(|(_, (id, at))| self.is_evicted(*id, *at)).collect();
        let ahead_max = (objects_max / chosen.len().max(1)).saturating_sub(1);
        chosen.sort_by_cached_key(|(_, (id, offset))| folder.cached_object(*id, *offset).is_none());
        chosen.truncate(objects_max);
        chosen.sort();

        let load = |(position, &(id, offset)): (usize, &(PartitionId, u64))| {
            let objects = PartitionObjects::new(folder, &self.topics, self.partition(id)?);
            let loader = objects.clone();
            let owner = self.node.owner().clone();
            let loading = async move { loader.load(&owner, offset, ahead_max).await }.boxed();
            Some(ObjectLoad { position, objects, loading })
        };
        chosen.into_iter().filter_map(load).collect()
    }
}
