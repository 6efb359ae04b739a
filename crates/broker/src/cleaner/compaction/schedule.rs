//! Which partitions need a pass, and in which order. Each partition has its own trigger, whatever the rest of the log
//! holds. So a small changelog beside a huge topic stays small.

use super::debt::Debts;
use super::spared::share_bytes;
use super::status::CompactionProblem;
use seedlog_log::{AbortedStretch, Cleanable, ReadError, Reader};
use seedlog_runtime::clock::Instant;
use seedlog_state::State;
use seedlog_state::settings::{CompactionSettings, SparedRecords};
use seedlog_state::topics::{PartitionId, PartitionState};
use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::time::Duration;

/// Fewer dirty bytes are not worth a pass at once.
const URGENT_BYTES_MIN: u64 = 1 << 20;

/// A partition that needs a pass.
pub(super) struct Due {
    pub partition: PartitionState,
    pub cleanable_end: u64,
    pub expired_end: u64,
    /// Set for a pass that removes only the aborted transactions among these offsets.
    pub aborted: Option<Range<u64>>,
    /// The partition has many dirty bytes. Other passes are due only because time has passed.
    pub is_urgent: bool,
    dirty_ratio: f64,
    since: Instant,
}

/// What the leader remembers about the compacted partitions.
#[derive(Default)]
pub(super) struct Schedule {
    watched: BTreeMap<PartitionId, Watched>,
    pub debts: Debts,
}

#[derive(Default)]
struct Watched {
    /// Since when the dirty ratio has been reached.
    dirty_since: Option<Instant>,
    due_since: Option<Instant>,
    retry_at: Option<Instant>,
    problem: Option<CompactionProblem>,
    cache: Cache,
}

/// The results of reads. They hold as long as the partition has this revision and first offset.
#[derive(Default)]
struct Cache {
    revision: u64,
    first_offset: u64,
    /// The entry that appended the first dirty record.
    first_dirty_index: Option<u64>,
    /// By age in milliseconds.
    aged: BTreeMap<u64, Aged>,
}

/// The dirty records in the entries before `index`.
#[derive(Clone, Copy)]
struct Aged {
    index: u64,
    records: Cleanable,
}

/// A partition of a compacted topic.
pub(super) struct Compacted<'a> {
    partition: &'a PartitionState,
    settings: CompactionSettings,
    spared: SparedRecords,
}

/// The input of [`Schedule::round`].
pub(super) struct Survey {
    pub reader: Reader,
    /// Its entries must be on the disk.
    pub state: State,
    pub now: Instant,
    /// How long a partition with few dirty bytes waits.
    pub patience: Duration,
    /// See [`StateLimits::ranges_without_cleaning`](seedlog_state::limits::StateLimits::ranges_without_cleaning).
    pub ranges_max: usize,
    /// The limit for the spared records of all partitions together.
    pub spared_bytes_max: u64,
}

impl Schedule {
    /// The passes that are due: the urgent ones by their dirty ratio, then the others by their wait. Blocking.
    pub fn round(&mut self, survey: &Survey) -> VecDeque<Due> {
        let mut earlier = std::mem::take(&mut self.watched);
        let mut round = Vec::new();
        self.debts.pay(survey.now);

        let wanted = compacted_partitions(&survey.state).map(|it| it.partition.dirty_bytes().min(it.spared.bytes_max));
        let spared_bytes_max = share_bytes(wanted.collect(), survey.spared_bytes_max);
        for mut compacted in compacted_partitions(&survey.state) {
            compacted.spared.bytes_max = compacted.spared.bytes_max.min(spared_bytes_max);
            let partition = compacted.partition;
            let watched = self.watched.entry(partition.id).or_insert(earlier.remove(&partition.id).unwrap_or_default());
            if watched.retry_at.is_some_and(|at| survey.now < at) {
                continue;
            }

            match watched.check(survey, compacted, &self.debts) {
                Ok(Some(due)) => round.push(due),
                Ok(None) => {
                    watched.due_since = None;
                    watched.problem = None;
                }
                // The records have moved, and the next round finds them.
                Err(ReadError::Trimmed { .. } | ReadError::Purged { .. }) => {}
                Err(_) => watched.problem = Some(CompactionProblem::Damage),
            }
        }

        self.add_passes_without_keys(survey, &mut earlier, &mut round);

        let priority = |due: &Due| if due.is_urgent { due.dirty_ratio } else { -1.0 };
        round.sort_by(|a, b| priority(b).total_cmp(&priority(a)).then(a.since.cmp(&b.since)));
        round.into()
    }

    /// If there are too many ranges, adds passes until a quarter of them would be gone.
    fn add_passes_without_keys(
        &mut self,
        survey: &Survey,
        earlier: &mut BTreeMap<PartitionId, Watched>,
        round: &mut Vec<Due>,
    ) {
        let mut ranges = survey.state.topics.ranges();
        if ranges <= survey.ranges_max {
            return;
        }

        let planned: BTreeMap<PartitionId, u64> =
            round.iter().map(|due| (due.partition.id, due.cleanable_end)).collect();
        for stretch in AbortedStretch::all(&survey.state.topics) {
            let id = stretch.partition.id;
            let watched = self.watched.entry(id).or_insert(earlier.remove(&id).unwrap_or_default());
            if watched.retry_at.is_some_and(|at| survey.now < at) {
                continue;
            }

            // An ordinary pass does not reach the aborted transactions among the spared records.
            if planned.get(&id).is_none_or(|end| *end < stretch.offsets.end) {
                round.retain(|due| due.partition.id != id);
                round.push(Due {
                    partition: stretch.partition,
                    cleanable_end: stretch.offsets.end,
                    expired_end: 0,
                    aborted: Some(stretch.offsets),
                    is_urgent: true,
                    dirty_ratio: 1.0,
                    since: survey.now,
                });
            }
            ranges -= stretch.ranges;
            if ranges <= survey.ranges_max / 4 * 3 {
                return;
            }
        }
    }

    /// The partitions with dirty records that are old enough, whether a pass is due or not. Spares none. Blocking.
    pub fn cleanable(&mut self, survey: &Survey) -> Vec<(PartitionState, Cleanable)> {
        let mut found = Vec::new();
        for Compacted { partition, settings, .. } in compacted_partitions(&survey.state) {
            let watched = self.watched.entry(partition.id).or_default();
            if watched.problem != Some(CompactionProblem::Damage)
                && let Ok(cleanable) = watched.cache.cleanable(survey, partition, settings.lag_ms_min)
                && cleanable.bytes > 0
            {
                found.push((*partition, cleanable));
            }
        }
        found
    }

    /// The pass has compacted the partition up to `clean_end`.
    pub fn note_completed(&mut self, due: &Due, clean_end: u64) {
        let watched = self.watched.entry(due.partition.id).or_default();
        if clean_end >= due.cleanable_end {
            *watched = Watched::default();
            return;
        }

        let covered = clean_end.saturating_sub(due.partition.dirty_offsets().start);
        let further_passes = (due.cleanable_end - clean_end) / covered.max(1);
        watched.problem = (further_passes >= 3).then_some(CompactionProblem::TooManyKeys);
    }

    /// Returns whether the problem is new.
    pub fn note_failed(&mut self, id: PartitionId, problem: Option<CompactionProblem>, retry_at: Instant) -> bool {
        let watched = self.watched.entry(id).or_default();
        watched.retry_at = Some(retry_at);
        std::mem::replace(&mut watched.problem, problem) != problem
    }

    pub fn due_since(&self) -> Option<Instant> {
        self.watched.values().filter_map(|watched| watched.due_since).min()
    }

    /// The most serious problem of each topic.
    pub fn problems(&self, state: &State) -> BTreeMap<String, CompactionProblem> {
        let mut problems = BTreeMap::new();
        for (id, watched) in &self.watched {
            if let Some(problem) = watched.problem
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

impl Watched {
    fn check(
        &mut self,
        survey: &Survey,
        Compacted { partition, settings, spared }: Compacted<'_>,
        debts: &Debts,
    ) -> Result<Option<Due>, ReadError> {
        let PartitionState { first_offset, compaction, .. } = *partition;
        let allowed = self.cache.cleanable(survey, partition, settings.lag_ms_min)?;
        let aged = self.cache.cleanable(survey, partition, spared.age_ms_max.max(settings.lag_ms_min))?;
        let excess_bytes = partition.dirty_bytes().saturating_sub(spared.bytes_max).min(allowed.bytes);
        let cleanable_bytes = aged.bytes.max(excess_bytes);

        let has_dirty = aged.end > partition.dirty_offsets().start || excess_bytes > 0;
        let dirty_ratio = cleanable_bytes as f64 / cleanable_bytes.saturating_add(compaction.clean_bytes).max(1) as f64;
        let is_dirty = has_dirty && dirty_ratio >= settings.dirty_ratio_min;
        self.dirty_since = is_dirty.then(|| self.dirty_since.unwrap_or(survey.now));

        let is_urgent = is_dirty && cleanable_bytes >= URGENT_BYTES_MIN;
        let has_waited = self.dirty_since.is_some_and(|since| since + survey.patience <= survey.now);
        let is_overdue = has_dirty && self.cache.is_older(survey, partition, settings.lag_ms_max)?;
        // Also if a trim has deleted the expired tombstones: later ones begin to wait only after this pass.
        let expired_end = compaction.expired_end(&survey.state.ages, settings.tombstone_retention_ms);
        let has_expired = expired_end > 0 && compaction.clean_end > first_offset;
        let is_wanted = is_urgent || has_waited || has_expired;
        let is_affordable = debts.allows_pass(partition.id, cleanable_bytes, compaction.clean_bytes);
        if !(is_overdue || (is_wanted && is_affordable)) {
            return Ok(None);
        }

        let mut cleanable_end = aged.end;
        if excess_bytes > aged.bytes {
            let location = survey.state.topics.location(partition.id);
            cleanable_end =
                survey.reader.start_of_last_bytes(partition, &location, aged.end..allowed.end, spared.bytes_max)?;
        }
        // The sizes are estimates, so the excess may turn out to have no record.
        if cleanable_end <= partition.dirty_offsets().start && !has_expired {
            return Ok(None);
        }

        let since = *self.due_since.get_or_insert(survey.now);
        Ok(Some(Due {
            partition: *partition,
            cleanable_end,
            expired_end,
            aborted: None,
            is_urgent,
            dirty_ratio,
            since,
        }))
    }
}

impl Cache {
    /// The dirty records that have reached the age `lag_ms_min`.
    fn cleanable(
        &mut self,
        survey: &Survey,
        partition: &PartitionState,
        lag_ms_min: u64,
    ) -> Result<Cleanable, ReadError> {
        let PartitionState { first_offset, compaction, .. } = *partition;
        if self.revision != compaction.revision || self.first_offset != first_offset {
            *self = Cache { revision: compaction.revision, first_offset, ..Cache::default() };
        }
        if lag_ms_min == 0 || partition.dirty_offsets().is_empty() {
            return Ok(Cleanable::all(partition));
        }

        let aged_index = survey.state.ages.older_than(lag_ms_min);
        if aged_index == 0 {
            return Ok(Cleanable { end: partition.dirty_offsets().start, bytes: 0 });
        }
        if let Some(&Aged { index, records }) = self.aged.get(&lag_ms_min)
            && (index == aged_index || records.end == partition.next_offset)
        {
            return Ok(records);
        }
        let cleanable = survey.reader.cleanable(partition, &survey.state.topics.location(partition.id), aged_index)?;
        let is_held_back = partition.first_open_offset == Some(cleanable.end);
        if !is_held_back {
            self.aged.insert(lag_ms_min, Aged { index: aged_index, records: cleanable });
        }
        Ok(cleanable)
    }

    /// Whether the first dirty record has reached this age.
    fn is_older(&mut self, survey: &Survey, partition: &PartitionState, age_ms: u64) -> Result<bool, ReadError> {
        let aged_index = survey.state.ages.older_than(age_ms);
        if aged_index > 0 && self.first_dirty_index.is_none() {
            let location = survey.state.topics.location(partition.id);
            self.first_dirty_index = Some(survey.reader.index_of(&location, partition.dirty_offsets().start)?);
        }
        Ok(self.first_dirty_index.is_some_and(|index| index < aged_index))
    }
}

/// The partitions of compacted topics that have records.
pub(super) fn compacted_partitions(state: &State) -> impl Iterator<Item = Compacted<'_>> {
    let topics = state.topics.iter().filter_map(|topic| Some((topic, topic.settings.compaction()?)));
    topics.flat_map(|(topic, settings)| {
        let spared = topic.settings.spared_records();
        let partitions = topic.partitions.iter().filter_map(|id| state.topics.partition(*id));
        partitions.filter(|partition| partition.kept_records() > 0).map(move |partition| Compacted {
            partition,
            settings,
            spared,
        })
    })
}

/// The shortest age that compaction waits for, in milliseconds. The leader must count the time finely enough for it.
pub(crate) fn shortest_awaited_age_ms(state: &State) -> Option<u64> {
    let mut ages = Vec::new();
    for Compacted { partition, settings, spared } in compacted_partitions(state) {
        if !partition.dirty_offsets().is_empty() {
            let lags = [settings.lag_ms_min, settings.lag_ms_max, spared.age_ms_max];
            ages.extend(lags.into_iter().filter(|lag_ms| (1..i64::MAX.cast_unsigned()).contains(lag_ms)));
        }
        if partition.compaction.waiting_tombstones.is_some() {
            ages.push(settings.tombstone_retention_ms);
        }
    }
    ages.into_iter().filter(|age_ms| state.ages.older_than(*age_ms) < state.aging_end()).min()
}
