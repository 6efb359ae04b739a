//! Removes the values of deleted keys before an erasure, which would otherwise copy them like all live records.
//!
//! A *sweep* searches the dirty records of each compacted partition for the newest tombstone that may be compacted, and
//! makes the schedule compact up to it. Ordinary passes do that, so tombstones keep their retention.

use super::schedule::compacted_partitions;
use super::{CompactionProblem, Compactor};
use seedlog_log::{PassError, ReadError};
use seedlog_runtime::blocking;
use seedlog_runtime::clock::{self, Instant};
use seedlog_state::State;
use seedlog_state::topics::{PartitionId, PartitionState};
use std::collections::BTreeMap;
use std::time::Duration;

/// An erasure begins without a sweep of its own if one has ended within this time.
const FRESH_FOR: Duration = Duration::from_secs(60);

/// Why a topic may still have the value of a deleted key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum SparedValueCause {
    #[error("a tombstone is in or behind an open transaction; wait for it to end, or see `seedlog transaction list`")]
    OpenTransaction,
    #[error("a tombstone is younger than the topic's min.compaction.lag.ms; wait, or lower this setting")]
    CompactionLag,
    #[error("its settings of compaction have changed meanwhile")]
    NewSettings,
    #[error("it cannot be compacted, because {0}")]
    Problem(CompactionProblem),
}

/// The sweeps of this node.
#[derive(Debug, Clone, Default)]
pub struct SweepStatus {
    /// A sweep must cover the entries before this index.
    pub(crate) wanted_end: u64,
    /// The last complete sweep has covered the entries before this index.
    pub swept_end: u64,
    /// What this sweep has left, by topic name.
    pub spared: BTreeMap<String, SparedValueCause>,
    /// Grows while a sweep makes progress.
    pub steps: u64,
}

#[derive(Default)]
pub(super) struct Sweeps {
    /// An erasure waits for the end of a sweep.
    is_due: bool,
    running: Option<Sweep>,
    ended_at: Option<Instant>,
}

struct Sweep {
    end_index: u64,
    /// The partitions whose search is not complete.
    searches: Vec<Search>,
    spared: BTreeMap<String, SparedValueCause>,
}

struct Search {
    /// As it was when the sweep began.
    partition: PartitionState,
    cleanable_end: u64,
    next_offset: u64,
    tombstone_end: Option<u64>,
}

/// Whether a sweep could find a tombstone.
pub fn has_dirty_records(state: &State) -> bool {
    compacted_partitions(state).any(|it| !it.partition.dirty_offsets().is_empty())
}

impl Compactor {
    /// Whether an erasure may begin. If not, this asks for a sweep.
    pub fn has_swept(&mut self) -> bool {
        let is_fresh = self.sweeps.ended_at.is_some_and(|at| at.elapsed() < FRESH_FOR);
        if is_fresh || !has_dirty_records(&self.node.monitor().state()) {
            return true;
        }
        self.sweeps.is_due = true;
        false
    }

    /// Runs one step of the sweep, if one is wanted. Returns whether the next step can follow at once.
    pub(super) async fn sweep(&mut self) -> bool {
        let is_wanted = {
            let status = self.status.sweep.lock();
            self.sweeps.is_due || status.wanted_end > status.swept_end
        };
        let sweep = match self.sweeps.running.take() {
            None if is_wanted => self.begin_sweep().await,
            running => running,
        };
        let Some(mut sweep) = sweep else { return false };

        let has_searched = self.search(&mut sweep).await;
        let state = self.node.monitor().state();
        for (id, cause) in self.schedule.settle_forced_passes(&state) {
            sweep.spare(&state, id, cause);
        }

        let mut status = self.status.sweep.lock();
        status.steps += u64::from(has_searched);
        if sweep.searches.is_empty() && !self.schedule.has_forced_passes() {
            (status.swept_end, status.spared) = (sweep.end_index, sweep.spared);
            self.sweeps = Sweeps { ended_at: Some(clock::now()), ..Sweeps::default() };
        } else {
            self.sweeps.running = Some(sweep);
        }
        has_searched
    }

    async fn begin_sweep(&mut self) -> Option<Sweep> {
        let end_index = self.node.applied().next_index();
        let mut sweep = Sweep { end_index, searches: Vec::new(), spared: BTreeMap::new() };
        if !has_dirty_records(&self.node.monitor().state()) {
            return Some(sweep);
        }

        let input = self.schedule_input().await?;
        let mut schedule = std::mem::take(&mut self.schedule);
        let (ends, schedule, state) = blocking(move || (schedule.cleanable_ends(&input), schedule, input.state)).await;
        self.schedule = schedule;
        for (partition, cleanable_end) in ends {
            match cleanable_end {
                Ok(cleanable_end) => {
                    let next_offset = partition.dirty_offsets().start;
                    sweep.searches.push(Search { partition, cleanable_end, next_offset, tombstone_end: None });
                }
                Err(ReadError::Trimmed { .. } | ReadError::Purged { .. }) => return None,
                Err(_) => sweep.spare(&state, partition.id, SparedValueCause::Problem(CompactionProblem::Damage)),
            }
        }
        Some(sweep)
    }

    /// Reads the next batches of a partition. Returns whether this has made progress.
    async fn search(&mut self, sweep: &mut Sweep) -> bool {
        let Some(search) = sweep.searches.last_mut() else { return false };
        let Ok(state) = self.durable_state().await else { return false };
        let id = search.partition.id;
        let dirty_start = state.topics.partition(id).map_or(u64::MAX, |now| now.dirty_offsets().start);
        let start = search.next_offset.max(dirty_start);
        let is_cleanable = start < search.cleanable_end;
        let end = if is_cleanable { search.cleanable_end } else { search.partition.next_offset };

        let mut cause = None;
        if start < end {
            let (reader, location) = (self.node.log_reader().clone(), state.topics.location(id));
            match blocking(move || reader.scan_tombstones(&location, start..end)).await {
                Ok(scan) if is_cleanable || scan.tombstone_end.is_none() => {
                    search.next_offset = scan.next_offset;
                    search.tombstone_end = scan.tombstone_end.or(search.tombstone_end);
                    return true;
                }
                Ok(scan) if scan.tombstone_end > Some(search.partition.stable_end()) => {
                    cause = Some(SparedValueCause::OpenTransaction);
                }
                Ok(_) => cause = Some(SparedValueCause::CompactionLag),
                // The records have moved, and the next step finds them.
                Err(PassError::Read(ReadError::Trimmed { .. } | ReadError::Purged { .. })) => return false,
                Err(_) => cause = Some(SparedValueCause::Problem(CompactionProblem::Damage)),
            }
        }

        if let Some(tombstone_end) = search.tombstone_end {
            self.schedule.force_pass(id, tombstone_end);
            self.next_round_at = clock::now();
        }
        sweep.searches.pop();
        if let Some(cause) = cause {
            sweep.spare(&state, id, cause);
        }
        true
    }
}

impl Sweep {
    fn spare(&mut self, state: &State, id: PartitionId, cause: SparedValueCause) {
        if let Some(topic) = state.topics.partition(id).and_then(|partition| state.topics.get(partition.topic)) {
            self.spared.entry(topic.name.to_string()).or_insert(cause);
        }
    }
}
