//! Compaction on a full disk.
//!
//! Space returns only when the oldest segment is purged, and ordinary passes may have to rewrite many whole partitions
//! before that. A drain compacts only the records of the oldest segment, so the disk's reserve is enough for it.

use super::{Compactor, Failure, Mode, Progress};
use seedlog_log::{Cleanable, Need, Pass};
use seedlog_runtime::blocking;
use seedlog_state::topics::{PartitionId, PartitionState};
use std::collections::BTreeMap;

/// The dirty records that are old enough for compaction.
#[derive(Default)]
pub(crate) struct Backlog(BTreeMap<PartitionId, (PartitionState, Cleanable)>);

impl Backlog {
    pub fn bytes(&self) -> u64 {
        self.0.values().map(|(_, cleanable)| cleanable.bytes).sum()
    }

    /// The offset after these records, for each partition.
    pub fn ends(&self) -> impl Iterator<Item = (PartitionId, u64)> {
        self.0.iter().map(|(id, (_, cleanable))| (*id, cleanable.end))
    }
}

impl Compactor {
    pub async fn backlog(&mut self) -> Backlog {
        let Some(survey) = self.survey().await else { return Backlog::default() };
        let mut schedule = std::mem::take(&mut self.schedule);
        let (found, schedule) = blocking(move || (schedule.cleanable(&survey), schedule)).await;
        self.schedule = schedule;
        Backlog(found.into_iter().map(|(partition, cleanable)| (partition.id, (partition, cleanable))).collect())
    }

    /// Compacts the first of `needs` in each partition of `backlog`. Returns whether a need is gone.
    pub async fn drain(&mut self, mut backlog: Backlog, needs: &[Need], mut begins_segment: bool) -> bool {
        let mut has_drained = false;
        for need in needs {
            let Some((partition, cleanable)) = backlog.0.remove(&need.partition) else { continue };
            // The memory suffices for one key map.
            self.running = None;

            let pass = Pass::partial(&partition, self.plan(cleanable.end, 0), need.offsets.clone());
            match self.run_partial(pass.into(), &mut begins_segment).await {
                Ok(()) => has_drained = true,
                Err(Failure::Read(_) | Failure::Produce(_)) => break,
                Err(failure) => tracing::debug!(%failure, "cannot compact records of the oldest segment"),
            }
        }
        has_drained
    }

    async fn run_partial(&mut self, mut pass: Box<Pass>, begins_segment: &mut bool) -> Result<(), Failure> {
        while let Progress::Continues(rest) = self.step(pass, Mode::Drain { begins_segment }).await? {
            pass = rest;
        }
        Ok(())
    }
}
