//! Compaction on a full disk.
//!
//! Disk space is freed only when the oldest segment is purged, and ordinary passes may have to rewrite many whole
//! partitions before that is possible. A *drain* compacts only the records in the oldest segment, so its output fits
//! into the disk's reserve. `relocation.rs` decides when to drain.

use super::{Compactor, PassFailure, PassMode, PassProgress};
use seedlog_log::{CleanableRecords, CompactionPass, LiveRange};
use seedlog_runtime::blocking;
use seedlog_state::topics::{PartitionId, PartitionState};
use std::collections::BTreeMap;

/// The dirty records that are old enough for compaction.
#[derive(Default)]
pub(crate) struct DirtyBacklog(BTreeMap<PartitionId, (PartitionState, CleanableRecords)>);

impl DirtyBacklog {
    pub fn bytes(&self) -> u64 {
        self.0.values().map(|(_, cleanable)| cleanable.bytes).sum()
    }

    /// Returns the offset at which the backlog of each partition ends.
    pub fn ends(&self) -> impl Iterator<Item = (PartitionId, u64)> {
        self.0.iter().map(|(id, (_, cleanable))| (*id, cleanable.end))
    }
}

impl Compactor {
    /// Finds all records that could be compacted now, even if no pass is due for them.
    pub async fn backlog(&mut self) -> DirtyBacklog {
        let Some(input) = self.schedule_input().await else { return DirtyBacklog::default() };
        let mut schedule = std::mem::take(&mut self.schedule);
        let (found, schedule) = blocking(move || (schedule.cleanable(&input), schedule)).await;
        self.schedule = schedule;
        DirtyBacklog(found.into_iter().map(|(partition, cleanable)| (partition.id, (partition, cleanable))).collect())
    }

    /// Runs at most one partial pass for each partition in `backlog`, and returns whether any of them completed.
    ///
    /// `live_ranges` lists the offset ranges that keep the oldest segment alive; a pass covers the first range of its
    /// partition. If `begins_segment` is set, the first entry written starts a new segment.
    pub async fn drain(
        &mut self,
        mut backlog: DirtyBacklog,
        live_ranges: &[LiveRange],
        mut begins_segment: bool,
    ) -> bool {
        let mut has_drained = false;
        for range in live_ranges {
            let Some((partition, cleanable)) = backlog.0.remove(&range.partition) else { continue };
            // Abandon the ordinary pass, if one is running: there is memory for only one key map.
            self.running = None;

            let pass = CompactionPass::partial(&partition, self.pass_plan(cleanable.end, 0), range.offsets.clone());
            match self.run_partial(pass.into(), &mut begins_segment).await {
                Ok(()) => has_drained = true,
                Err(PassFailure::Read(_) | PassFailure::Propose(_)) => break,
                Err(failure) => tracing::debug!(%failure, "cannot compact records of the oldest segment"),
            }
        }
        has_drained
    }

    async fn run_partial(
        &mut self,
        mut pass: Box<CompactionPass>,
        begins_segment: &mut bool,
    ) -> Result<(), PassFailure> {
        while let PassProgress::Continues(rest) = self.step(pass, PassMode::Drain { begins_segment }).await? {
            pass = rest;
        }
        Ok(())
    }
}
