//! Relocation: the leader copies the live records of the oldest segment to the end of the log, so that all nodes can
//! purge that segment.
//!
//! Records are *live* until they are trimmed, deleted or compacted away; the rest of the log is *dead*. Segments are
//! purged oldest first, so without relocation one old record would keep the dead bytes of all later segments on disk.
//!
//! A small relocation also *copies ahead*: it takes later records of its partition along, which saves extents. When a
//! disk is nearly full, the leader *drains* the oldest segment instead: it compacts these records while it copies them.
//! During an erasure, it relocates whether or not that frees space.
//!
//! The state machine uses the newest copy of a record, so it is harmless if two leaders relocate the same records. It
//! refuses a copy that was read before a compaction.
//!
//! This file decides whether to relocate, based on `input.rs`. `payloads.rs` builds the entries of a step.

mod input;
mod payloads;
mod size_bound;

pub(super) use payloads::state_after;

use crate::cleaner::compaction::{Compactor, DirtyBacklog};
use crate::cleaner::held_back::{CleanerObstacle, HeldBackSpace};
use crate::cleaner::propose::propose_all;
use input::RelocationInput;
use payloads::{StepLimits, build_payloads};
use seedlog_log::{ReadError, SpaceUsage, TrimmedBytes};
use seedlog_raft::Node;
use seedlog_runtime::{blocking, buggify, clock};
use seedlog_state::topics::PartitionId;
use size_bound::SizeBoundCheck;
use std::collections::BTreeMap;
use std::error::Error;

/// After a step that only an erasure needs, the cleaner pauses for this many times as long as the step took.
const ERASURE_PAUSE_FACTOR: u32 = 2;

pub(crate) enum RelocationOutcome {
    Relocated,
    /// There is nothing to relocate now.
    Idle,
    /// Something prevents the cleaner from freeing space.
    HeldBack(HeldBackSpace),
}

pub(crate) struct Relocator {
    node: Node,
    trimmed: TrimmedBytes,
    /// Whether an entry has forced all nodes to start a new segment since disk space became short.
    has_rolled_segment: bool,
    measured: LiveBytesMeasurement,
    sweep: DrainSweep,
    size_bound: SizeBoundCheck,
}

/// One sweep over the log that drains each segment once (see `compaction/drain.rs`). Another sweep starts only when
/// there are new dirty records, because it would otherwise remove nothing.
#[derive(Default)]
struct DrainSweep {
    /// The index after the last entry when the sweep began.
    end_index: u64,
    /// The [`DirtyBacklog::ends`] at that time.
    ends: BTreeMap<PartitionId, u64>,
}

/// The most recent measurement of the live bytes, cached because measuring visits all partitions. It remains a valid
/// lower bound until records are deleted (which changes `deleted_end`) or compacted.
#[derive(Default)]
struct LiveBytesMeasurement {
    live_bytes: u64,
    deleted_end: u64,
}

type StepError = Box<dyn Error + Send + Sync>;

impl Relocator {
    pub fn new(node: Node) -> Relocator {
        Relocator {
            node,
            trimmed: TrimmedBytes::default(),
            has_rolled_segment: false,
            measured: LiveBytesMeasurement::default(),
            sweep: DrainSweep::default(),
            size_bound: SizeBoundCheck::default(),
        }
    }

    /// Discards the cached measurement. Call this whenever compaction may have reduced the live bytes.
    pub fn forget_live_bytes(&mut self) {
        self.measured = LiveBytesMeasurement::default();
    }

    /// Decides whether disk space should be freed, and if so, drains or relocates part of the oldest segment.
    pub async fn step(&mut self, compactor: &mut Compactor) -> Result<RelocationOutcome, StepError> {
        let input = RelocationInput::of(&self.node);
        if let Some(backlog) = self.backlog_to_drain(&input, compactor).await {
            return self.drain(&input, compactor, backlog).await;
        }

        let is_early = buggify!("early_relocation");
        if !is_early && !input.is_erasing && !self.may_be_due(&input) {
            self.has_rolled_segment = false;
            self.size_bound = SizeBoundCheck::default();
            return Ok(RelocationOutcome::Idle);
        }

        let space = self.measure(&input).await?;
        let SpaceUsage { live_bytes, dead_bytes, .. } = space;
        let is_space_short = input.is_worth_freeing(dead_bytes, live_bytes);
        self.has_rolled_segment &= is_space_short;

        let is_forced = is_early || self.frees_a_follower(live_bytes, input.worth_freeing_bytes);
        let is_due = is_space_short || is_forced || dead_bytes > input.dead_bytes_threshold(live_bytes);
        if is_due {
            return self.relocate(&input, space, is_space_short).await;
        }
        if input.is_erasing {
            let began = clock::now();
            let outcome = self.relocate(&input, space, is_space_short).await?;
            clock::sleep((ERASURE_PAUSE_FACTOR * began.elapsed()).min(self.node.config().retention_check)).await;
            return Ok(outcome);
        }
        if input.disks.is_full && live_bytes > dead_bytes {
            let sizes = input.state.topics.partitions().map(|it| (it.id, self.trimmed.live_bytes(it)));
            let report = HeldBackSpace::new(CleanerObstacle::AllLive, dead_bytes);
            return Ok(RelocationOutcome::HeldBack(report.with_largest_topics(&input.state, sizes.collect())));
        }
        Ok(RelocationOutcome::Idle)
    }

    /// The dirty records, if a disk is nearly full, and compacting them may free enough of it.
    async fn backlog_to_drain(&mut self, input: &RelocationInput, compactor: &mut Compactor) -> Option<DirtyBacklog> {
        if input.disks.room_bytes > self.node.monitor().reserve_bytes() {
            return None;
        }
        let backlog = compactor.backlog().await;
        if !input.is_worth_freeing(backlog.bytes(), self.node.monitor().live_bytes()) {
            return None;
        }

        let has_new_records = backlog.ends().any(|(id, end)| Some(&end) > self.sweep.ends.get(&id));
        if has_new_records {
            self.sweep = DrainSweep { end_index: input.applied_index() + 1, ends: backlog.ends().collect() };
        }
        (self.node.log_reader().first_index() < self.sweep.end_index).then_some(backlog)
    }

    /// Compacts the records of the oldest segment, and relocates those that cannot be compacted.
    async fn drain(
        &mut self,
        input: &RelocationInput,
        compactor: &mut Compactor,
        backlog: DirtyBacklog,
    ) -> Result<RelocationOutcome, StepError> {
        let space = self.measure(input).await?;
        let is_space_short = true;
        let begins_segment = self.must_begin_segment(&space, is_space_short);
        if !compactor.drain(backlog, &space.live_ranges, begins_segment).await {
            return self.relocate(input, space, is_space_short).await;
        }

        self.has_rolled_segment = true;
        self.forget_live_bytes();
        Ok(RelocationOutcome::Relocated)
    }

    /// A cheap test of whether the log might have enough dead bytes. Unlike [`Relocator::measure`], it does not visit
    /// the partitions.
    fn may_be_due(&self, input: &RelocationInput) -> bool {
        let is_any_disk_full = input.disks.is_full || input.has_full_follower;
        let trusts_measurement = self.measured.deleted_end == input.state.deleted_end && !is_any_disk_full;
        let live_bytes_min = if trusts_measurement { self.measured.live_bytes } else { 0 };
        let dead_bytes_max = self.node.log_reader().bytes_before(input.applied_index()).saturating_sub(live_bytes_min);
        dead_bytes_max > input.dead_bytes_threshold(live_bytes_min)
            || dead_bytes_max > input.disks.room_bytes.max(input.worth_freeing_bytes)
    }

    /// Measures the live and dead bytes, and finds the records that keep the oldest segment alive.
    async fn measure(&mut self, input: &RelocationInput) -> Result<SpaceUsage, StepError> {
        self.node.wait_until_durable(input.last).await?;

        let mut trimmed = std::mem::take(&mut self.trimmed);
        let topics = input.state.topics.clone();
        let index = input.applied_index();
        let reader = self.node.log_reader().clone();
        let extents_max = self.node.config().limits.extents;
        let measure = move || {
            let space = reader.space(&topics, index, extents_max, &mut trimmed);
            (space, trimmed)
        };
        let (space, trimmed) = blocking(measure).await;
        self.trimmed = trimmed;

        let space = self.wait_for_repair_on_error(space).await?;
        self.measured = LiveBytesMeasurement { live_bytes: space.live_bytes, deleted_end: input.state.deleted_end };
        self.size_bound.note(&space, self.node.monitor().segment_bytes());
        Ok(space)
    }

    /// `Some` if the log has exceeded its bound for a while, whatever the cause.
    pub fn oversize(&self) -> Option<HeldBackSpace> {
        self.size_bound.report(self.node.config().retention_check)
    }

    /// Relocates the next live records of the oldest segment.
    async fn relocate(
        &mut self,
        input: &RelocationInput,
        space: SpaceUsage,
        is_space_short: bool,
    ) -> Result<RelocationOutcome, StepError> {
        // Without live records, the purge is about to remove the segment.
        if space.live_ranges.is_empty() {
            return Ok(RelocationOutcome::Idle);
        }

        let dead_bytes = space.dead_bytes;
        let held_back = |obstacle: CleanerObstacle, sizes: Vec<(PartitionId, u64)>| {
            RelocationOutcome::HeldBack(
                HeldBackSpace::new(obstacle, dead_bytes).with_largest_topics(&input.state, sizes),
            )
        };
        // A member that is catching up needs the old segments, so they stay unless space is short.
        if !is_space_short && let Some(member) = self.node.awaited_member() {
            return Ok(held_back(CleanerObstacle::Member { node_id: member.node_id }, Vec::new()));
        }

        let range_sizes: Vec<_> = space.live_ranges.iter().map(|range| (range.partition, range.bytes)).collect();
        let needed_bytes = space.live_ranges.iter().map(|range| range.bytes).fold(0, u64::saturating_add);
        let room_bytes = input.disks.freeing_room_bytes;
        if needed_bytes > room_bytes {
            return Ok(held_back(CleanerObstacle::NoRoom { needed_bytes, room_bytes }, range_sizes));
        }

        let limits = StepLimits::new(&self.node, input, &space, is_space_short, room_bytes - needed_bytes);
        let begins_segment = self.must_begin_segment(&space, is_space_short);
        let reader = self.node.log_reader().clone();
        let state = input.state.clone();
        let live_ranges = space.live_ranges;
        let built = blocking(move || build_payloads(&reader, state, live_ranges, limits, begins_segment)).await;
        let payloads = match self.wait_for_repair_on_error(built).await {
            Ok(payloads) => payloads,
            Err(error) if error.damaged_index().is_some() => {
                return Ok(held_back(CleanerObstacle::Damage, range_sizes));
            }
            Err(error) => return Err(error.into()),
        };
        if payloads.is_empty() {
            let partitions = input.state.topics.partitions();
            let sizes = partitions.map(|it| (it.id, it.relocated_bytes.min(self.trimmed.live_bytes(it))));
            return Ok(held_back(CleanerObstacle::Extents, sizes.collect()));
        }

        propose_all(&self.node, payloads).await?;
        self.has_rolled_segment |= begins_segment;
        Ok(RelocationOutcome::Relocated)
    }

    /// Whether the next entry must begin a new segment, because only closed segments can be purged. That is so if the
    /// oldest segment is still open, and once when disk space has become short.
    fn must_begin_segment(&self, space: &SpaceUsage, is_space_short: bool) -> bool {
        space.oldest_segment_end_index.is_none() || (is_space_short && !self.has_rolled_segment)
    }

    /// Returns `read` unchanged. If it failed because of damage, first waits for the repair.
    async fn wait_for_repair_on_error<T>(&self, read: Result<T, ReadError>) -> Result<T, ReadError> {
        if let Err(error) = &read {
            self.node.wait_for_repair(error).await;
        }
        read
    }

    /// Whether relocation would let a follower with a full disk recover.
    ///
    /// Such a follower receives no relocation entries. It can drop its segments only once the leader's log begins after
    /// their end, and then needs room for all live records. This is worthwhile if it frees a quarter of the follower's
    /// log.
    fn frees_a_follower(&self, live_bytes: u64, worth_freeing_bytes: u64) -> bool {
        let members = self.node.monitor().status().members;
        let full = self.node.monitor().full_followers();
        let first_index = self.node.log_reader().first_index();
        let members_within_leader_log =
            members.iter().filter(|it| it.matched_index.is_some_and(|last| last + 1 >= first_index));
        members_within_leader_log
            .filter_map(|it| full.get(&it.node_id))
            .any(|it| it.log_bytes / 4 * 3 > live_bytes + worth_freeing_bytes)
    }
}
