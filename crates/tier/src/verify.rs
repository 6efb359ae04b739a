//! Checks that the bucket has the evicted records of all partitions. It follows the same links as a read.

use crate::cache::CachedFolder;
use crate::error::TierError;
use crate::folder::{Folder, object_name};
use crate::objects::PartitionObjects;
use futures_util::future::try_join_all;
use seedlog_runtime::bucket::ListedFile;
use seedlog_runtime::buggify::Threshold;
use seedlog_state::tier::ObjectInfo;
use seedlog_state::topics::{PartitionId, PartitionState, Topics};
use std::ops::Range;

const PAGE_FILES: Threshold = Threshold::new(1000, "short_list_pages", 3);
const CONCURRENT_READS_MAX: usize = 4;
const CACHE_BYTES: usize = 1 << 20;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum VerifyDepth {
    /// Each object is listed, and is not too short.
    Listing,
    /// Each object is read, and all its checksums match.
    Content,
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Verification {
    /// The sound objects, and the length of their frames.
    pub objects: u64,
    pub bytes: u64,
    /// The offsets that cannot be read, in order.
    pub lost: Vec<(PartitionId, Range<u64>)>,
}

struct Verifier {
    /// A cache of its own, because another could still have the heads of lost objects.
    cached: CachedFolder,
    depth: VerifyDepth,
    /// The last listing. The objects are visited in the order of their names.
    page: Vec<ListedFile>,
    result: Verification,
}

/// Checks the evicted records of `topics`, and regularly passes the result so far to `progress`.
///
/// # Errors
/// If a request fails.
pub async fn verify(
    folder: Folder,
    topics: &Topics,
    depth: VerifyDepth,
    mut progress: impl FnMut(&Verification),
) -> Result<Verification, TierError> {
    let cached = CachedFolder::new(folder, CACHE_BYTES);
    let mut verifier = Verifier { cached, depth, page: Vec::new(), result: Verification::default() };
    let partitions: Vec<PartitionState> = topics.partitions().filter(|it| it.evicted_records() > 0).copied().collect();
    for partition in partitions {
        let objects = PartitionObjects::new(&verifier.cached, topics, &partition);
        let mut walk = objects.walk_evicted(0);
        loop {
            let mut stretches = Vec::new();
            while stretches.len() < CONCURRENT_READS_MAX
                && let Some(stretch) = walk.next(|_| true).await?
            {
                stretches.push(stretch);
            }
            if stretches.is_empty() {
                break;
            }

            let infos: Vec<ObjectInfo> = stretches.iter().filter_map(|stretch| stretch.object()).collect();
            let sound = verifier.sound_objects(partition.id, infos).await?;
            for stretch in stretches {
                let is_sound = stretch.object().is_some_and(|object| sound.contains(&object));
                verifier.add_lost(partition.id, if is_sound { stretch.lost_offsets() } else { stretch.offsets });
            }
            verifier.result.objects += sound.len() as u64;
            verifier.result.bytes += sound.iter().map(|object| u64::from(object.frame_bytes)).sum::<u64>();
            progress(&verifier.result);
        }
        verifier.add_lost(partition.id, walk.position()..partition.local_start());
    }
    Ok(verifier.result)
}

impl Verifier {
    async fn sound_objects(&mut self, id: PartitionId, infos: Vec<ObjectInfo>) -> Result<Vec<ObjectInfo>, TierError> {
        let mut verdicts = Vec::new();
        if self.depth == VerifyDepth::Content {
            verdicts = try_join_all(infos.iter().map(|info| self.is_readable(id, info))).await?;
        } else {
            for info in &infos {
                verdicts.push(self.is_listed(id, info).await?);
            }
        }
        Ok(infos.into_iter().zip(verdicts).filter_map(|(info, is_sound)| is_sound.then_some(info)).collect())
    }

    async fn is_readable(&self, partition: PartitionId, info: &ObjectInfo) -> Result<bool, TierError> {
        match self.cached.folder.records(partition, info).await {
            Err(TierError::Lost { .. }) => Ok(false),
            read => read.map(|_| true),
        }
    }

    async fn is_listed(&mut self, partition: PartitionId, info: &ObjectInfo) -> Result<bool, TierError> {
        let name = object_name(partition, info);
        if self.page.last().is_none_or(|last| last.name < name) {
            self.page = self.cached.folder.list_objects(&name[..name.len() - 1], PAGE_FILES.get()).await?;
        }
        let found = self.page.binary_search_by(|file| file.name.cmp(&name));
        Ok(found.is_ok_and(|at| self.page[at].length > info.frame_bytes.into()))
    }

    fn add_lost(&mut self, partition: PartitionId, offsets: Range<u64>) {
        match self.result.lost.last_mut() {
            _ if offsets.is_empty() => {}
            Some((id, last)) if *id == partition && last.end == offsets.start => last.end = offsets.end,
            _ => self.result.lost.push((partition, offsets)),
        }
    }
}
