//! Wakes the readers that wait for new records in any of their partitions.
//!
//! Partition ids are grouped into blocks of 64, and a reader watches a bit mask in each block. The partitions of a topic
//! have consecutive ids, so a consumer of 1,000 partitions needs about 16 channels. Readers with the same mask share one.

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use seedlog_runtime::{Mutex, watch};
use seedlog_state::topics::PartitionId;
use std::collections::BTreeMap;
use std::future::pending;

/// A partition id divided by 64.
type Block = u32;
/// One bit for each partition of a block.
type Mask = u64;

/// The channels of all waiting readers. Dropping a sender wakes its readers.
#[derive(Default)]
pub(super) struct PartitionWatchers(Mutex<BTreeMap<Block, BTreeMap<Mask, watch::Sender<()>>>>);

/// Notices the changes of some partitions from its creation on.
pub struct PartitionWatch(Vec<watch::Receiver<()>>);

impl PartitionWatchers {
    pub fn watch(&self, partitions: impl IntoIterator<Item = PartitionId>) -> PartitionWatch {
        let masks = masks_of(partitions);
        let mut blocks = self.0.lock();
        let mut receivers = Vec::with_capacity(masks.len());
        for (block, mask) in masks {
            let senders = blocks.entry(block).or_default();
            if !senders.contains_key(&mask) {
                // The masks of readers that have left would otherwise accumulate on idle partitions.
                senders.retain(|_, sender| sender.has_receivers());
            }
            receivers.push(senders.entry(mask).or_default().subscribe());
        }
        PartitionWatch(receivers)
    }

    pub fn wake(&self, partitions: impl IntoIterator<Item = PartitionId>) {
        let masks = masks_of(partitions);
        let mut blocks = self.0.lock();
        for (block, changed) in masks {
            if let Some(senders) = blocks.get_mut(&block) {
                senders.retain(|watched, _| watched & changed == 0);
            }
        }
    }

    pub fn wake_all(&self) {
        self.0.lock().clear();
    }
}

impl PartitionWatch {
    /// Returns as soon as one of the partitions may have changed.
    pub async fn changed(mut self) {
        let mut changes: FuturesUnordered<_> = self.0.iter_mut().map(watch::Receiver::changed).collect();
        if changes.next().await.is_none() {
            pending().await
        }
    }
}

fn masks_of(partitions: impl IntoIterator<Item = PartitionId>) -> BTreeMap<Block, Mask> {
    let mut masks = BTreeMap::new();
    for partition in partitions {
        *masks.entry(partition / Mask::BITS).or_default() |= 1 << (partition % Mask::BITS);
    }
    masks
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt as _;

    #[test]
    fn a_reader_is_woken_by_each_of_its_partitions_and_by_no_other() {
        let watched = [0, 63, 64, 200];
        for changed in 0..300 {
            let watchers = PartitionWatchers::default();
            let watch = watchers.watch(watched);
            watchers.wake([changed]);
            assert_eq!(watch.changed().now_or_never().is_some(), watched.contains(&changed), "{changed}");
        }
    }

    #[test]
    fn readers_that_have_left_are_forgotten_and_the_others_keep_waiting() {
        let watchers = PartitionWatchers::default();
        let waiting = watchers.watch([0]);
        for partition in 1..64 {
            drop(watchers.watch([partition]));
        }
        assert_eq!(watchers.0.lock()[&0].len(), 2);
        assert!(waiting.changed().now_or_never().is_none());
    }
}
