//! Decides which partitions need a compaction pass, and in which order.
//!
//! Each partition is evaluated on its own, so a small changelog stays small even next to a huge topic. A pass is due
//! when the partition has reached its dirty ratio, when a dirty record has exceeded `max.compaction.lag.ms`, or when
//! tombstones have expired. The newest records are *spared* from compaction (`spared.rs`), and passes that would
//! rewrite much to remove little are postponed (`debt.rs`).

use super::debt::WriteDebts;
use super::deleted_keys::SparedValueCause;
use super::spared::fair_share_bytes;
use super::status::CompactionProblem;
use seedlog_log::{AbortedStretch, CleanableRecords, ReadError, Reader};
use seedlog_runtime::buggify::Threshold;
use seedlog_runtime::clock::Instant;
use seedlog_state::State;
use seedlog_state::settings::{CompactionSettings, SparedRecords};
use seedlog_state::topics::{PartitionId, PartitionState};
use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::time::Duration;

/// The cleanable bytes that make a pass urgent. Smaller passes wait for [`ScheduleInput::small_pass_delay`].
const URGENT_BYTES_MIN: Threshold<u64> = Threshold::new(1 << 20, "urgent_compaction", 4 << 10);

/// A compaction pass that is due, but has not started yet.
pub(super) struct ScheduledPass {
    pub partition: PartitionState,
    /// The pass compacts the records before this offset.
    pub cleanable_end: u64,
    /// The tombstones before this offset have expired, and may be removed.
    pub expired_end: u64,
    /// Set for a pass that removes only the aborted transactions among these offsets.
    pub aborted_offsets: Option<Range<u64>>,
    /// Urgent passes run first and are not throttled.
    pub is_urgent: bool,
    dirty_ratio: f64,
    due_since: Instant,
}

/// What the leader remembers about the compacted partitions.
#[derive(Default)]
pub(super) struct CompactionSchedule {
    by_partition: BTreeMap<PartitionId, PartitionSchedule>,
    pub debts: WriteDebts,
    /// The offset up to which a partition must be compacted for an erasure, whatever it spares otherwise.
    forced_ends: BTreeMap<PartitionId, u64>,
}

/// The scheduling state of one partition.
#[derive(Default)]
struct PartitionSchedule {
    /// When the partition reached its dirty ratio. `None` while it is below the ratio.
    dirty_since: Option<Instant>,
    due_since: Option<Instant>,
    retry_at: Option<Instant>,
    problem: Option<CompactionProblem>,
    /// The minimum lag was raised after the pass was forced.
    refuses_forced_pass: bool,
    cache: AgeCache,
}

/// Caches the log reads that determine the age of a partition's dirty records. The cache is valid as long as the
/// partition's revision and first offset are unchanged.
#[derive(Default)]
struct AgeCache {
    revision: u64,
    first_offset: u64,
    /// The entry that appended the first dirty record.
    first_dirty_index: Option<u64>,
    /// The dirty records that have reached an age, keyed by that age in milliseconds.
    aged: BTreeMap<u64, AgedRecords>,
}

/// The dirty records in the entries before `index`.
#[derive(Clone, Copy)]
struct AgedRecords {
    index: u64,
    records: CleanableRecords,
}

/// A partition of a compacted topic.
pub(super) struct CompactedPartition<'a> {
    pub partition: &'a PartitionState,
    settings: CompactionSettings,
    spared: SparedRecords,
}

/// The input of [`CompactionSchedule::plan_round`].
pub(super) struct ScheduleInput {
    pub reader: Reader,
    /// The applied state. All its entries must be readable from the disk.
    pub state: State,
    pub now: Instant,
    /// How long a partition with few dirty bytes waits.
    pub small_pass_delay: Duration,
    /// See [`StateLimits::range_cleaning_threshold`](seedlog_state::limits::StateLimits::range_cleaning_threshold).
    pub ranges_max: usize,
    /// The limit for the spared records of all partitions together.
    pub spared_bytes_max: u64,
}

impl CompactionSchedule {
    /// Returns the passes that are due: first the urgent ones, dirtiest first, and then the others, longest waiting
    /// first. Blocks on disk reads.
    pub fn plan_round(&mut self, input: &ScheduleInput) -> VecDeque<ScheduledPass> {
        // Only the partitions that are visited below keep their schedule.
        let mut earlier = std::mem::take(&mut self.by_partition);
        let mut round = Vec::new();
        self.debts.pay(input.now);

        let wanted = compacted_partitions(&input.state).map(|it| it.partition.dirty_bytes().min(it.spared.bytes_max));
        let spared_bytes_max = fair_share_bytes(wanted.collect(), input.spared_bytes_max);
        for mut compacted in compacted_partitions(&input.state) {
            compacted.spared.bytes_max = compacted.spared.bytes_max.min(spared_bytes_max);
            let partition = compacted.partition;
            let schedule =
                self.by_partition.entry(partition.id).or_insert(earlier.remove(&partition.id).unwrap_or_default());
            if schedule.retry_at.is_some_and(|at| input.now < at) {
                continue;
            }

            match schedule.due_pass(input, compacted, &self.debts, self.forced_ends.get(&partition.id).copied()) {
                Ok(Some(scheduled)) => round.push(scheduled),
                Ok(None) => {
                    schedule.due_since = None;
                    schedule.problem = None;
                }
                // The records have moved, and the next round finds them.
                Err(ReadError::Trimmed { .. } | ReadError::Purged { .. }) => {}
                Err(_) => schedule.problem = Some(CompactionProblem::Damage),
            }
        }

        self.add_passes_without_keys(input, &mut earlier, &mut round);

        let priority = |scheduled: &ScheduledPass| if scheduled.is_urgent { scheduled.dirty_ratio } else { -1.0 };
        round.sort_by(|a, b| priority(b).total_cmp(&priority(a)).then(a.due_since.cmp(&b.due_since)));
        round.into()
    }

    /// If the state has too many transaction ranges, adds passes that only remove aborted batches, until the number of
    /// ranges would fall to three quarters of the threshold.
    fn add_passes_without_keys(
        &mut self,
        input: &ScheduleInput,
        earlier: &mut BTreeMap<PartitionId, PartitionSchedule>,
        round: &mut Vec<ScheduledPass>,
    ) {
        let mut ranges = input.state.topics.range_count();
        if ranges <= input.ranges_max {
            return;
        }

        let planned: BTreeMap<PartitionId, u64> =
            round.iter().map(|scheduled| (scheduled.partition.id, scheduled.cleanable_end)).collect();
        for stretch in AbortedStretch::all(&input.state.topics) {
            let id = stretch.partition.id;
            let schedule = self.by_partition.entry(id).or_insert(earlier.remove(&id).unwrap_or_default());
            if schedule.retry_at.is_some_and(|at| input.now < at) {
                continue;
            }

            // An ordinary pass does not reach the aborted transactions among the spared records.
            if planned.get(&id).is_none_or(|end| *end < stretch.offsets.end) {
                round.retain(|scheduled| scheduled.partition.id != id);
                round.push(ScheduledPass {
                    partition: stretch.partition,
                    cleanable_end: stretch.offsets.end,
                    expired_end: 0,
                    aborted_offsets: Some(stretch.offsets),
                    is_urgent: true,
                    dirty_ratio: 1.0,
                    due_since: input.now,
                });
            }
            ranges -= stretch.ranges;
            if ranges <= input.ranges_max / 4 * 3 {
                return;
            }
        }
    }

    /// Returns the dirty records of each partition that have reached `min.compaction.lag.ms`, including those that are
    /// normally spared, whether or not a pass is due. Blocks on disk reads.
    pub fn cleanable(&mut self, input: &ScheduleInput) -> Vec<(PartitionState, CleanableRecords)> {
        let mut found = Vec::new();
        for CompactedPartition { partition, settings, .. } in compacted_partitions(&input.state) {
            let schedule = self.by_partition.entry(partition.id).or_default();
            if schedule.problem != Some(CompactionProblem::Damage)
                && let Ok(cleanable) = schedule.cache.cleanable(input, partition, settings.lag_ms_min)
                && cleanable.bytes > 0
            {
                found.push((*partition, cleanable));
            }
        }
        found
    }

    /// Returns each partition with dirty records, and the end of those that are stable and have reached
    /// `min.compaction.lag.ms`. Blocks on disk reads.
    pub fn cleanable_ends(&mut self, input: &ScheduleInput) -> Vec<(PartitionState, Result<u64, ReadError>)> {
        let dirty = compacted_partitions(&input.state).filter(|it| !it.partition.dirty_offsets().is_empty());
        let with_end = |CompactedPartition { partition, settings, .. }| {
            let cache = &mut self.by_partition.entry(partition.id).or_default().cache;
            (*partition, cache.cleanable(input, partition, settings.lag_ms_min).map(|cleanable| cleanable.end))
        };
        dirty.map(with_end).collect()
    }

    pub fn force_pass(&mut self, id: PartitionId, end: u64) {
        self.forced_ends.insert(id, end);
        // An earlier failure must not count as that of this pass.
        self.by_partition.remove(&id);
    }

    pub fn has_forced_passes(&self) -> bool {
        !self.forced_ends.is_empty()
    }

    /// Forgets the forced passes that are complete, and returns those that have failed or can no longer run.
    pub fn settle_forced_passes(&mut self, state: &State) -> Vec<(PartitionId, SparedValueCause)> {
        let mut failed = Vec::new();
        self.forced_ends.retain(|id, end| {
            let Some(partition) = state.topics.partition(*id).filter(|it| it.dirty_offsets().start < *end) else {
                return false;
            };
            let is_compacted = state.topics.get(partition.topic).is_some_and(|it| it.settings.cleanup().compacts);
            let schedule = self.by_partition.get(id);
            let cause = match schedule.and_then(|schedule| schedule.problem) {
                _ if !is_compacted || schedule.is_some_and(|it| it.refuses_forced_pass) => {
                    SparedValueCause::NewSettings
                }
                None | Some(CompactionProblem::TooManyKeys) => return true,
                Some(problem) => SparedValueCause::Problem(problem),
            };
            failed.push((*id, cause));
            false
        });
        failed
    }

    /// Records that a pass has compacted its partition up to `clean_end`. If it stopped far short of its target, the
    /// partition is reported as having too many keys.
    pub fn note_completed(&mut self, scheduled: &ScheduledPass, clean_end: u64) {
        let schedule = self.by_partition.entry(scheduled.partition.id).or_default();
        if clean_end >= scheduled.cleanable_end {
            *schedule = PartitionSchedule::default();
            return;
        }

        let covered = clean_end.saturating_sub(scheduled.partition.dirty_offsets().start);
        let further_passes = (scheduled.cleanable_end - clean_end) / covered.max(1);
        schedule.problem = (further_passes >= 3).then_some(CompactionProblem::TooManyKeys);
    }

    /// Records a failed pass, and returns whether the problem differs from the previous one.
    pub fn note_failed(&mut self, id: PartitionId, problem: Option<CompactionProblem>, retry_at: Instant) -> bool {
        let schedule = self.by_partition.entry(id).or_default();
        schedule.retry_at = Some(retry_at);
        std::mem::replace(&mut schedule.problem, problem) != problem
    }

    pub fn due_since(&self) -> Option<Instant> {
        self.by_partition.values().filter_map(|schedule| schedule.due_since).min()
    }

    /// The most serious problem of each topic.
    pub fn problems(&self, state: &State) -> BTreeMap<String, CompactionProblem> {
        let mut problems = BTreeMap::new();
        for (id, schedule) in &self.by_partition {
            if let Some(problem) = schedule.problem
                && let Some(partition) = state.topics.partition(*id)
                && let Some(topic) = state.topics.get(partition.topic)
            {
                let worst = problems.entry(topic.name.to_string()).or_insert(problem);
                *worst = problem.min(*worst);
            }
        }
        problems
    }
}

impl PartitionSchedule {
    /// Returns the pass that the partition needs now, if any.
    fn due_pass(
        &mut self,
        input: &ScheduleInput,
        CompactedPartition { partition, settings, spared }: CompactedPartition<'_>,
        debts: &WriteDebts,
        forced_end: Option<u64>,
    ) -> Result<Option<ScheduledPass>, ReadError> {
        let PartitionState { first_offset, compaction, .. } = *partition;
        // A record past the minimum lag is still spared, unless it is too old for that, or exceeds the size limit for
        // spared records.
        let past_lag = self.cache.cleanable(input, partition, settings.lag_ms_min)?;
        let too_old = self.cache.cleanable(input, partition, spared.age_ms_max.max(settings.lag_ms_min))?;
        let excess_bytes = partition.dirty_bytes().saturating_sub(spared.bytes_max).min(past_lag.bytes);
        let cleanable_bytes = too_old.bytes.max(excess_bytes);

        let has_dirty = too_old.end > partition.dirty_offsets().start || excess_bytes > 0;
        let dirty_ratio = cleanable_bytes as f64 / cleanable_bytes.saturating_add(compaction.clean_bytes).max(1) as f64;
        let is_dirty = has_dirty && dirty_ratio >= settings.dirty_ratio_min;
        self.dirty_since = is_dirty.then(|| self.dirty_since.unwrap_or(input.now));

        let is_urgent = is_dirty && cleanable_bytes >= URGENT_BYTES_MIN.get();
        let has_waited = self.dirty_since.is_some_and(|since| since + input.small_pass_delay <= input.now);
        let is_overdue = has_dirty && self.cache.is_first_dirty_older_than(input, partition, settings.lag_ms_max)?;
        // This pass is needed even if a trim has already deleted the expired tombstones, because the retention period
        // of later tombstones begins only after it.
        let expired_end = compaction.expired_end(&input.state.ages, settings.tombstone_retention_ms);
        let has_expired = expired_end > 0 && compaction.clean_end > first_offset;

        if let Some(cleanable_end) = forced_end.filter(|end| *end > partition.dirty_offsets().start) {
            self.refuses_forced_pass = cleanable_end > past_lag.end;
            return Ok((!self.refuses_forced_pass).then(|| ScheduledPass {
                partition: *partition,
                cleanable_end,
                expired_end,
                aborted_offsets: None,
                is_urgent: true,
                dirty_ratio,
                due_since: *self.due_since.get_or_insert(input.now),
            }));
        }

        // Only the maximum lag justifies a pass that would rewrite much to remove little.
        let is_wanted = is_urgent || has_waited || has_expired;
        let is_affordable = debts.allows_pass(partition.id, cleanable_bytes, compaction.clean_bytes);
        if !(is_overdue || (is_wanted && is_affordable)) {
            return Ok(None);
        }

        let mut cleanable_end = too_old.end;
        if excess_bytes > too_old.bytes {
            let location = input.state.topics.location(partition.id);
            cleanable_end =
                input.reader.start_of_last_bytes(partition, &location, too_old.end..past_lag.end, spared.bytes_max)?;
        }
        // The sizes are estimates, so the excess bytes may turn out to contain no record.
        if cleanable_end <= partition.dirty_offsets().start && !has_expired {
            return Ok(None);
        }

        let due_since = *self.due_since.get_or_insert(input.now);
        Ok(Some(ScheduledPass {
            partition: *partition,
            cleanable_end,
            expired_end,
            aborted_offsets: None,
            is_urgent,
            dirty_ratio,
            due_since,
        }))
    }
}

impl AgeCache {
    /// The dirty records that have reached the age `lag_ms_min`.
    fn cleanable(
        &mut self,
        input: &ScheduleInput,
        partition: &PartitionState,
        lag_ms_min: u64,
    ) -> Result<CleanableRecords, ReadError> {
        let PartitionState { first_offset, compaction, .. } = *partition;
        if self.revision != compaction.revision || self.first_offset != first_offset {
            *self = AgeCache { revision: compaction.revision, first_offset, ..AgeCache::default() };
        }
        if lag_ms_min == 0 || partition.dirty_offsets().is_empty() {
            return Ok(CleanableRecords::all(partition));
        }

        let aged_index = input.state.ages.aged_index(lag_ms_min);
        if aged_index == 0 {
            return Ok(CleanableRecords { end: partition.dirty_offsets().start, bytes: 0 });
        }
        if let Some(&AgedRecords { index, records }) = self.aged.get(&lag_ms_min)
            && (index == aged_index || records.end == partition.next_offset)
        {
            return Ok(records);
        }
        let cleanable = input.reader.cleanable(partition, &input.state.topics.location(partition.id), aged_index)?;
        // Do not cache a result that ends at an open transaction, because it changes when the transaction ends.
        let is_held_back = partition.first_open_offset == Some(cleanable.end);
        if !is_held_back {
            self.aged.insert(lag_ms_min, AgedRecords { index: aged_index, records: cleanable });
        }
        Ok(cleanable)
    }

    /// Whether the first dirty record has reached this age.
    fn is_first_dirty_older_than(
        &mut self,
        input: &ScheduleInput,
        partition: &PartitionState,
        age_ms: u64,
    ) -> Result<bool, ReadError> {
        let aged_index = input.state.ages.aged_index(age_ms);
        if aged_index > 0 && self.first_dirty_index.is_none() {
            let location = input.state.topics.location(partition.id);
            self.first_dirty_index = Some(input.reader.index_of(&location, partition.dirty_offsets().start)?);
        }
        Ok(self.first_dirty_index.is_some_and(|index| index < aged_index))
    }
}

/// The partitions of compacted topics that have records.
pub(super) fn compacted_partitions(state: &State) -> impl Iterator<Item = CompactedPartition<'_>> {
    let topics = state.topics.iter().filter_map(|topic| Some((topic, topic.settings.compaction()?)));
    topics.flat_map(|(topic, settings)| {
        let spared = topic.settings.spared_records();
        let partitions = topic.partitions.iter().filter_map(|id| state.topics.partition(*id));
        partitions.filter(|partition| partition.kept_records() > 0).map(move |partition| CompactedPartition {
            partition,
            settings,
            spared,
        })
    })
}

/// Returns the shortest age that some record or tombstone has yet to reach for compaction, in milliseconds. The leader
/// derives the frequency of its time counts from it.
pub(crate) fn shortest_awaited_age_ms(state: &State) -> Option<u64> {
    let mut ages = Vec::new();
    for CompactedPartition { partition, settings, spared } in compacted_partitions(state) {
        if !partition.dirty_offsets().is_empty() {
            let lags = [settings.lag_ms_min, settings.lag_ms_max, spared.age_ms_max];
            // 0 is reached at once, and `i64::MAX` means never.
            ages.extend(lags.into_iter().filter(|lag_ms| (1..i64::MAX.cast_unsigned()).contains(lag_ms)));
        }
        if partition.compaction.waiting_tombstones.is_some() {
            ages.push(settings.tombstone_retention_ms);
        }
    }
    ages.into_iter().filter(|age_ms| state.ages.aged_index(*age_ms) < state.aging_end()).min()
}
