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

use crate::cleaner::compaction::{Compactor, DirtyBacklog};
use crate::cleaner::entry_size::{entry_bytes, step_bytes_max};
use crate::cleaner::erasure::copy_ahead_bytes_max;
use crate::cleaner::held_back::{CleanerObstacle, HeldBackSpace};
use bytes::Bytes;
use futures_util::future::try_join;
use seedlog_log::{LiveRange, MERGED_BYTES_MAX, ReadError, Reader, SpaceUsage, TrimmedBytes};
use seedlog_raft::{EntryDraft, Node, PendingProposal, ProposeError, QuorumDiskRoom};
use seedlog_runtime::buggify::Threshold;
use seedlog_runtime::clock::{self, Instant};
use seedlog_runtime::{blocking, buggify};
use seedlog_state::cleaner::Relocation;
use seedlog_state::entry::{EntryId, EntryKind};
use seedlog_state::topics::PartitionId;
use seedlog_state::{Command, Outcome, State};
use std::collections::BTreeMap;
use std::error::Error;
use tokio::sync::mpsc;

/// Relocation normally starts when the dead bytes exceed both the live bytes and the size of this many segments.
const DEAD_SEGMENTS_MIN: u64 = 16;
/// When the dead bytes exceed the free space, the leader rewrites up to this many live bytes to free one dead byte.
const LIVE_PER_DEAD_MAX: u64 = 64;
/// The documented bound of the log is 2.5 times the live bytes, plus this many segments.
const BOUND_SEGMENTS: u64 = 19;
/// A log may exceed its bound for this many retention checks before that is reported.
const OVERSIZE_CHECKS_MAX: u32 = 30;
/// The maximum number of entries that one step proposes.
const STEP_ENTRIES_MAX: Threshold = Threshold::new(256, "short_steps", 16);
/// After a step that only an erasure needs, the cleaner pauses for this many times as long as the step took.
const ERASURE_PAUSE_FACTOR: u32 = 2;
/// [`HeldBackSpace`] names this many topics.
const REPORTED_TOPICS_MAX: usize = 10;

pub(crate) enum RelocationOutcome {
    Relocated,
    /// Nothing was written. Contains a report if something prevents the cleaner from freeing space.
    Idle(Option<HeldBackSpace>),
}

pub(crate) struct Relocator {
    node: Node,
    trimmed: TrimmedBytes,
    /// Whether an entry has forced all nodes to start a new segment since disk space became short.
    has_rolled_segment: bool,
    measured: LiveBytesMeasurement,
    sweep: DrainSweep,
    oversize: Option<OversizedLog>,
}

/// The log exceeds its documented bound.
struct OversizedLog {
    since: Instant,
    report: HeldBackSpace,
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

/// A snapshot of the state and the disks, on which one relocation step bases its decisions.
struct RelocationInput {
    /// A partial copy of the applied state, in which only `topics` and `deleted_end` are set.
    state: State,
    /// The last applied entry.
    last: Option<EntryId>,
    disks: QuorumDiskRoom,
    has_full_follower: bool,
    /// Whether an erasure needs the oldest segment purged.
    is_erasing: bool,
    /// The threshold of dead bytes for relocation while the disks have room.
    dead_bytes_min: u64,
    /// The lower threshold that applies when disk space is short.
    worth_freeing_bytes: u64,
}

impl RelocationInput {
    fn of(node: &Node) -> RelocationInput {
        let applied = node.applied();
        let topics = applied.state.topics.clone();
        let state = State { topics, deleted_end: applied.state.deleted_end, ..State::default() };
        let last = applied.last;
        let erasure_end = applied.state.erasures.relocation_end(applied.state.ages.counted_ms());
        drop(applied);

        let log = &node.config().log;
        let checkpoint_bytes = node.log_reader().checkpoint_bytes();
        let usual_min = log.segment_bytes(checkpoint_bytes).saturating_mul(DEAD_SEGMENTS_MIN);
        let worth_freeing_bytes = log.worth_freeing_bytes(checkpoint_bytes);
        // A full follower only lowers the threshold. As long as the majority does not depend on it, it does not justify
        // rewriting more bytes than are freed.
        let has_full_follower = !node.monitor().full_followers().is_empty();
        let dead_bytes_min = if has_full_follower { worth_freeing_bytes } else { usual_min };
        RelocationInput {
            state,
            last,
            disks: QuorumDiskRoom::of(node),
            has_full_follower,
            is_erasing: node.log_reader().first_index() < erasure_end,
            dead_bytes_min,
            worth_freeing_bytes,
        }
    }

    fn applied_index(&self) -> u64 {
        self.last.map_or(0, |last| last.index)
    }

    /// Whether `bytes` exceed the free space, and are worth rewriting `live_bytes`.
    fn is_worth_freeing(&self, bytes: u64, live_bytes: u64) -> bool {
        bytes > self.disks.room_bytes.max(self.worth_freeing_bytes).max(live_bytes / LIVE_PER_DEAD_MAX)
    }

    /// Builds the outcome of a blocked step. `sizes` gives the bytes with which each partition contributes to the
    /// obstacle.
    fn held_back(
        &self,
        obstacle: CleanerObstacle,
        dead_bytes: u64,
        sizes: Vec<(PartitionId, u64)>,
    ) -> RelocationOutcome {
        RelocationOutcome::Idle(Some(HeldBackSpace {
            obstacle,
            dead_bytes,
            topics: largest_topics(&self.state, sizes),
        }))
    }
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
            oversize: None,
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

        let is_forced = buggify!("early_relocation");
        if !is_forced && !input.is_erasing && !self.may_be_due(&input) {
            self.has_rolled_segment = false;
            self.oversize = None;
            return Ok(RelocationOutcome::Idle(None));
        }

        let space = self.measure(&input).await?;
        let SpaceUsage { live_bytes, dead_bytes, .. } = space;
        let is_space_short = input.is_worth_freeing(dead_bytes, live_bytes);
        self.has_rolled_segment &= is_space_short;

        let is_forced = is_forced || self.frees_a_follower(live_bytes, input.worth_freeing_bytes);
        let is_due = is_space_short || is_forced || dead_bytes > input.dead_bytes_min.max(live_bytes);
        if is_due {
            return self.relocate(&input, space, is_space_short).await;
        }
        if input.is_erasing {
            let began = clock::now();
            let outcome = self.relocate(&input, space, false).await?;
            clock::sleep((ERASURE_PAUSE_FACTOR * began.elapsed()).min(self.node.config().retention_check)).await;
            return Ok(outcome);
        }
        if input.disks.is_full && live_bytes > dead_bytes {
            let sizes = input.state.topics.partitions().map(|it| (it.id, self.trimmed.live_bytes(it)));
            return Ok(input.held_back(CleanerObstacle::AllLive, dead_bytes, sizes.collect()));
        }
        Ok(RelocationOutcome::Idle(None))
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
        let begins_segment = space.oldest_segment_end_index.is_none() || !self.has_rolled_segment;
        if !compactor.drain(backlog, &space.live_ranges, begins_segment).await {
            return self.relocate(input, space, true).await;
        }

        self.has_rolled_segment = true;
        self.forget_live_bytes();
        Ok(RelocationOutcome::Relocated)
    }

    /// A cheap test of whether the log might have enough dead bytes. Unlike [`Relocator::measure`], it does not visit
    /// the partitions.
    fn may_be_due(&self, input: &RelocationInput) -> bool {
        let is_any_disk_full = input.disks.is_full || input.has_full_follower;
        let is_measured = self.measured.deleted_end == input.state.deleted_end && !is_any_disk_full;
        let live_min = if is_measured { self.measured.live_bytes } else { 0 };
        let dead_max = self.node.log_reader().bytes_before(input.applied_index()).saturating_sub(live_min);
        dead_max > input.dead_bytes_min.max(live_min)
            || dead_max > input.disks.room_bytes.max(input.worth_freeing_bytes)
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
        self.check_bound(&space);
        Ok(space)
    }

    fn check_bound(&mut self, &SpaceUsage { live_bytes, dead_bytes, .. }: &SpaceUsage) {
        let segment_bytes = self.node.monitor().segment_bytes();
        let bound_bytes = (live_bytes / 2).saturating_mul(5).saturating_add(BOUND_SEGMENTS * segment_bytes);
        let log_bytes = live_bytes.saturating_add(dead_bytes);

        let since = self.oversize.take().map_or_else(clock::now, |oversize| oversize.since);
        let report = HeldBackSpace {
            obstacle: CleanerObstacle::TooSlow { log_bytes, bound_bytes },
            dead_bytes,
            topics: Vec::new(),
        };
        self.oversize = (log_bytes > bound_bytes).then_some(OversizedLog { since, report });
    }

    /// `Some` if the log has exceeded its bound for a while, whatever the cause.
    pub fn oversize(&self) -> Option<HeldBackSpace> {
        let oversize = self.oversize.as_ref()?;
        let has_lasted = oversize.since.elapsed() > OVERSIZE_CHECKS_MAX * self.node.config().retention_check;
        has_lasted.then(|| oversize.report.clone())
    }

    /// Relocates the next live records of the oldest segment.
    async fn relocate(
        &mut self,
        input: &RelocationInput,
        space: SpaceUsage,
        is_space_short: bool,
    ) -> Result<RelocationOutcome, StepError> {
        let SpaceUsage { live_bytes, dead_bytes, oldest_segment_end_index, live_ranges } = space;
        // Without live records, the purge is about to remove the segment.
        if live_ranges.is_empty() {
            return Ok(RelocationOutcome::Idle(None));
        }
        if !is_space_short && let Some(member) = self.node.awaited_member() {
            return Ok(input.held_back(CleanerObstacle::Member { node_id: member.node_id }, dead_bytes, Vec::new()));
        }

        let sizes: Vec<_> = live_ranges.iter().map(|range| (range.partition, range.bytes)).collect();
        let needed_bytes = live_ranges.iter().map(|range| range.bytes).fold(0, u64::saturating_add);
        let room_bytes = input.disks.freeing_room_bytes;
        let Some(left_bytes) = room_bytes.checked_sub(needed_bytes) else {
            return Ok(input.held_back(CleanerObstacle::NoRoom { needed_bytes, room_bytes }, dead_bytes, sizes));
        };

        // Relocation is falling behind if the dead bytes are an eighth above their threshold. It then takes larger
        // steps.
        let is_late = is_space_short || dead_bytes / 9 > input.dead_bytes_min.max(live_bytes) / 8;
        // Copying ahead must leave enough room to relocate the next segment, which may be entirely live.
        let oldest_bytes =
            self.node.log_reader().bytes_before(oldest_segment_end_index.unwrap_or(input.applied_index()));
        let next_segment_bytes = self.node.monitor().relocation_room_bytes().saturating_sub(oldest_bytes);
        let left_bytes = left_bytes.saturating_sub(next_segment_bytes);
        // Copy ahead even on a full disk. Otherwise each small extent would be copied again for every segment, which
        // takes more space than it frees.
        let spare_bytes = if is_space_short { left_bytes / 2 } else { left_bytes.min(input.disks.room_bytes) };
        let limits = self.step_limits(input, live_bytes, live_ranges.len(), is_late, spare_bytes);
        let begins_segment = oldest_segment_end_index.is_none() || (is_space_short && !self.has_rolled_segment);

        let reader = self.node.log_reader().clone();
        let state = input.state.clone();
        let payloads = blocking(move || build_payloads(&reader, state, live_ranges, limits, begins_segment)).await;
        let payloads = match self.wait_for_repair_on_error(payloads).await {
            Err(error) if error.damaged_index().is_some() => {
                return Ok(input.held_back(CleanerObstacle::Damage, dead_bytes, sizes));
            }
            payloads => payloads?,
        };
        if payloads.is_empty() {
            let partitions = input.state.topics.partitions();
            let sizes = partitions.map(|it| (it.id, it.relocated_bytes.min(self.trimmed.live_bytes(it))));
            return Ok(input.held_back(CleanerObstacle::Extents, dead_bytes, sizes.collect()));
        }

        propose_all(&self.node, payloads).await?;
        self.has_rolled_segment |= begins_segment;
        Ok(RelocationOutcome::Relocated)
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

    /// Computes the limits of one step. `live_ranges` is the number of offset ranges to relocate, and `spare_bytes` is
    /// the disk space available for copying ahead.
    fn step_limits(
        &self,
        input: &RelocationInput,
        live_bytes: u64,
        range_count: usize,
        is_late: bool,
        spare_bytes: u64,
    ) -> StepLimits {
        let state = &input.state;
        let config = self.node.config();
        let step_max = step_bytes_max(config);
        let entry_bytes_max = entry_bytes(config, state.topics.extent_count(), live_bytes);
        let extents = config.limits.extents;
        let are_extents_scarce = state.topics.extent_count() > extents / 2;

        let bytes_per_range = entry_bytes_max.min(spare_bytes / range_count as u64);
        // Small extents can be merged later. If extents are scarce, copying only a little ahead would prevent that.
        let copy_ahead_bytes = if are_extents_scarce && bytes_per_range < 2 * MERGED_BYTES_MAX {
            0
        } else if are_extents_scarce || is_late {
            bytes_per_range
        } else if input.is_erasing {
            // All records must move anyway.
            bytes_per_range.min(copy_ahead_bytes_max(input.disks.room_bytes, &state.topics))
        } else {
            bytes_per_range.min(config.log.segment_bytes_max / 4 / range_count as u64)
        };
        StepLimits {
            step_bytes: if is_late { step_max } else { entry_bytes_max },
            entry_bytes_max,
            copy_ahead_bytes,
            extents,
        }
    }
}

/// Proposes the commands in order as the leader, and returns when all of them are applied.
pub(super) async fn propose_all(node: &Node, payloads: Vec<Bytes>) -> Result<(), ProposeError> {
    // Propose and collect outcomes concurrently: an entry holds its memory until its outcome is collected, and the next
    // proposal may be waiting for that memory.
    let (sender, mut proposed) = mpsc::unbounded_channel::<PendingProposal>();
    let proposing = async move {
        for payload in payloads {
            let draft = EntryDraft::decode(EntryKind::Command, payload.into())?;
            let pending = node.propose_here(None, &draft).await?;
            _ = sender.send(pending);
        }
        Ok::<_, ProposeError>(())
    };

    let applying = async {
        while let Some(pending) = proposed.recv().await {
            if let Outcome::Refused(refusal) = pending.applied().await?.outcome {
                return Err(refusal.into());
            }
        }
        Ok(())
    };
    try_join(proposing, applying).await?;
    Ok(())
}

/// The limits of one relocation step. All sizes count whole frames.
#[derive(Clone, Copy)]
struct StepLimits {
    step_bytes: u64,
    entry_bytes_max: u64,
    /// A smaller entry is filled up to this size with later records of its partition, although they need no relocation
    /// yet. Otherwise each segment would add an extent for each partition.
    copy_ahead_bytes: u64,
    /// The maximum number of extents, summed over all partitions.
    extents: usize,
}

/// Reads the records in `live_ranges`, and builds the entry payloads for one step. Each payload is first applied to a
/// copy of `state`, to check that the state machine accepts it and that it respects the extent limit.
fn build_payloads(
    reader: &Reader,
    mut state: State,
    live_ranges: Vec<LiveRange>,
    limits: StepLimits,
    mut begins_segment: bool,
) -> Result<Vec<Bytes>, ReadError> {
    let topics = state.topics.clone();
    let mut payloads = Vec::new();
    let mut bytes = 0;
    let mut last: Option<Relocation> = None;
    for mut range in live_ranges {
        let next_offset = topics.partition(range.partition).map_or(0, |partition| partition.next_offset);
        loop {
            let done = last.as_ref().filter(|last| last.partition == range.partition).map_or(0, |last| last.to);
            range.offsets.start = range.offsets.start.max(done);
            if range.offsets.is_empty() || bytes >= limits.step_bytes || payloads.len() == STEP_ENTRIES_MAX.get() {
                break;
            }

            let (end, bytes_max) = if range.bytes < limits.copy_ahead_bytes {
                (next_offset, limits.copy_ahead_bytes)
            } else {
                (range.offsets.end, limits.entry_bytes_max)
            };
            let wanted = LiveRange { offsets: range.offsets.start..end, ..range.clone() };
            let (relocation, body) = reader.relocation(&topics, wanted, last.as_ref(), bytes_max as usize)?;
            if !range.is_reduced_by(&relocation) {
                // The entry is too small to merge these extents, so skip them.
                range.offsets.start = range.merged.end;
                continue;
            }

            let mut after = state.clone();
            let outcome = after.dry_run(Command::Relocate(relocation.clone()));
            let fits = after.topics.extent_count() <= limits.extents.max(state.topics.extent_count());
            if !fits || !matches!(outcome, Ok(Outcome::Relocated { .. })) {
                break;
            }
            state = after;
            bytes += body.len() as u64;
            range.bytes = range.bytes.saturating_sub(body.len() as u64);
            let command = Relocation { begins_segment, ..relocation.clone() };
            payloads.push(command.payload(&body));
            begins_segment = false;
            last = Some(relocation);
        }
    }
    Ok(payloads)
}

/// Sums the partition `sizes` by topic, and returns the names of the largest topics. Topics below a tenth of the
/// largest are left out.
fn largest_topics(state: &State, sizes: Vec<(u32, u64)>) -> Vec<String> {
    let mut sums: BTreeMap<&str, u64> = BTreeMap::new();
    for (partition, bytes) in sizes.into_iter().filter(|(_, bytes)| *bytes > 0) {
        let topic = state.topics.partition(partition).and_then(|partition| state.topics.get(partition.topic));
        if let Some(topic) = topic {
            *sums.entry(&topic.name).or_default() += bytes;
        }
    }

    let mut sums: Vec<_> = sums.into_iter().collect();
    sums.sort_by_key(|(_, bytes)| std::cmp::Reverse(*bytes));
    let least = sums.first().map_or(0, |(_, bytes)| bytes / 10);
    sums.into_iter()
        .take_while(|(_, bytes)| *bytes >= least)
        .take(REPORTED_TOPICS_MAX)
        .map(|(name, _)| name.to_owned())
        .collect()
}
