//! Runs the leader's compaction passes, one at a time. [`seedlog_log::CompactionPass`] builds their entries.
//!
//! The compactor works in *rounds*: it asks the schedule (`schedule.rs`) for all passes that are due, and runs them in
//! order. A pass advances in *steps*. Each step reads part of the partition and commits at most one entry, which is
//! applied before the next step begins.
//!
//! Any failure ends the pass, and a later round or leader starts over. This is safe because the latest value of each
//! key is still present after every step. See docs/internals/compaction.md for the design.

mod debt;
mod deleted_keys;
mod drain;
mod schedule;
mod spared;
mod status;

pub use deleted_keys::{SparedValueCause, SweepStatus, has_dirty_records};
pub(crate) use drain::DirtyBacklog;
pub(crate) use schedule::shortest_awaited_age_ms;
pub use status::{CompactionProblem, CompactionStatus};

use crate::cleaner::entry_size::entry_bytes;
use crate::cleaner::held_back::{CleanerObstacle, HeldBackSpace};
use crate::status::BrokerStatus;
use rand::RngExt as _;
use schedule::{CompactionSchedule, ScheduleInput, ScheduledPass, compacted_partitions};
use seedlog_log::{self as log, CompactionEntry, CompactionPass, PassError, PassPlan};
use seedlog_raft::{EntryDraft, Node, ProposeError, QuorumDiskRoom, ReadError, bytes_beside_relocation};
use seedlog_runtime::clock::{self, Instant};
use seedlog_runtime::{blocking, buggify};
use seedlog_state::entry::EntryKind;
use seedlog_state::{Command, Outcome, State};
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

/// How long a partition with few dirty bytes waits for its pass, in `retention_check` intervals (30 s by default).
const SMALL_PASS_DELAY_CHECKS: u32 = 30;
/// Throttles non-urgent and repeatedly failing passes to about 10% of the time: each second of their work is charged as
/// this many seconds.
const THROTTLE_FACTOR: u32 = 10;

/// Schedules and runs compaction passes. The cleaner task calls [`Compactor::work_for`] repeatedly.
pub(crate) struct Compactor {
    node: Node,
    status: Arc<BrokerStatus>,
    schedule: CompactionSchedule,
    sweeps: deleted_keys::Sweeps,
    /// The passes of the current round that have not started yet.
    round: VecDeque<ScheduledPass>,
    next_round_at: Instant,
    /// The live bytes of the log when the round began.
    live_bytes: u64,
    running: Option<RunningPass>,
    /// The bytes that the running pass has written so far.
    written_bytes: u64,
    /// The end of the time charged to non-urgent passes (see [`THROTTLE_FACTOR`]). While it is too far in the future,
    /// no such pass starts.
    throttled_until: Instant,
    /// Only in the simulation: a committed entry that will arrive again, as if it had been delayed.
    stale_entry: Option<CompactionEntry>,
}

struct RunningPass {
    scheduled: ScheduledPass,
    pass: Box<CompactionPass>,
    work_time: Duration,
}

enum PassMode<'a> {
    Ordinary,
    /// A partial pass on a nearly full disk (see `drain.rs`). The first entry consumes the `begins_segment` flag.
    Drain {
        begins_segment: &'a mut bool,
    },
}

enum PassProgress {
    Continues(Box<CompactionPass>),
    Completed { clean_end: u64 },
}

/// Why a pass ends early.
#[derive(Debug, thiserror::Error)]
enum PassFailure {
    #[error(transparent)]
    Problem(#[from] CompactionProblem),
    #[error(transparent)]
    Pass(#[from] PassError),
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error(transparent)]
    Propose(#[from] ProposeError),
}

impl PassFailure {
    /// Returns the problem to report to operators, or `None` if the failure is transient.
    fn problem(&self) -> Option<CompactionProblem> {
        match self {
            PassFailure::Problem(problem) => Some(*problem),
            PassFailure::Propose(ProposeError::DiskFull { .. }) => Some(CompactionProblem::NoRoom),
            PassFailure::Pass(PassError::Read(log::ReadError::Trimmed { .. } | log::ReadError::Purged { .. })) => None,
            PassFailure::Pass(PassError::Read(_) | PassError::Batch { .. }) => Some(CompactionProblem::Damage),
            PassFailure::Pass(PassError::Outdated) | PassFailure::Read(_) | PassFailure::Propose(_) => None,
        }
    }
}

impl Compactor {
    pub fn new(node: Node, status: Arc<BrokerStatus>) -> Compactor {
        let now = clock::now();
        Compactor {
            node,
            status,
            schedule: CompactionSchedule::default(),
            sweeps: deleted_keys::Sweeps::default(),
            round: VecDeque::new(),
            next_round_at: now,
            live_bytes: 0,
            running: None,
            written_bytes: 0,
            throttled_until: now,
            stale_entry: None,
        }
    }

    /// Discards the running pass and the schedule. Called when this node is not the leader or has no records.
    pub fn reset(&mut self) {
        *self = Compactor {
            stale_entry: self.stale_entry.take(),
            ..Compactor::new(self.node.clone(), self.status.clone())
        };
        self.publish_status();
    }

    /// Runs steps until `time_slice` has elapsed or the round is finished. Returns whether any step ran.
    pub async fn work_for(&mut self, time_slice: Duration) -> bool {
        let deadline = clock::now() + time_slice;
        let mut has_searched = false;
        while (!has_searched || clock::now() < deadline) && self.sweep().await {
            has_searched = true;
        }
        self.run_passes(time_slice).await || has_searched
    }

    async fn run_passes(&mut self, time_slice: Duration) -> bool {
        if self.running.is_none() && self.round.is_empty() && self.next_round_at <= clock::now() {
            self.plan_round().await;
            self.publish_status();
        }

        if self.held_back().is_some() {
            // The plans would be outdated by the end of the wait.
            self.round.clear();
            return false;
        }

        let deadline = clock::now() + time_slice;
        let mut has_worked = false;
        while let Some(running) = self.running.take().or_else(|| self.begin_pass()) {
            self.advance(running).await;
            has_worked = true;
            if clock::now() >= deadline {
                break;
            }
        }

        if has_worked {
            self.publish_status();
        }
        has_worked
    }

    /// Returns a report if compaction is paused to let a cluster member catch up. Compaction is never paused while
    /// there are too many transaction ranges, because reaching their limit would block new transactions.
    pub fn held_back(&self) -> Option<HeldBackSpace> {
        let member = self.node.awaited_member()?;
        let has_work = self.running.is_some() || self.schedule.due_since().is_some();
        let has_too_many_ranges =
            self.node.applied().state.topics.range_count() > self.node.config().limits.range_cleaning_threshold();
        let obstacle = CleanerObstacle::Member { node_id: member.node_id };
        (has_work && !has_too_many_ranges).then(|| HeldBackSpace::new(obstacle, 0))
    }

    /// Collects the input for the schedule. Returns `None` if there is nothing to compact.
    async fn schedule_input(&mut self) -> Option<ScheduleInput> {
        let ranges_max = self.node.config().limits.range_cleaning_threshold();
        let applied = self.node.monitor().state();
        if compacted_partitions(&applied).next().is_none() && applied.topics.range_count() <= ranges_max {
            self.schedule = CompactionSchedule::default();
            return None;
        }

        let state = self.durable_state().await.ok()?;
        let reader = self.node.log_reader().clone();
        let small_pass_delay = SMALL_PASS_DELAY_CHECKS * self.node.config().retention_check;
        let spared_bytes_max = self.spared_bytes_max();
        Some(ScheduleInput { reader, state, now: clock::now(), small_pass_delay, ranges_max, spared_bytes_max })
    }

    /// Returns how many bytes of the newest records, summed over all partitions, may be left uncompacted.
    ///
    /// This is normally half of the free disk space. A follower reports its space only once its disk is full, and then
    /// lowers the limit to a quarter of its log. The limit never falls below a quarter of the reserve, because
    /// compacting small partitions would free almost nothing.
    fn spared_bytes_max(&self) -> u64 {
        let mut full = self.node.monitor().full_followers();
        full.retain(|node_id, _| self.node.monitor().is_reachable(*node_id));
        let by_followers = full.values().map(|follower| follower.log_bytes / 4);
        let bytes_max = by_followers.fold(QuorumDiskRoom::of(&self.node).room_bytes / 2, u64::min);
        bytes_max.max(self.node.config().reserve_bytes / 4)
    }

    async fn plan_round(&mut self) {
        self.next_round_at = clock::now() + self.node.config().retention_check;
        let Some(input) = self.schedule_input().await else { return };

        let mut schedule = std::mem::take(&mut self.schedule);
        let (round, schedule) = blocking(move || (schedule.plan_round(&input), schedule)).await;
        self.round = round;
        self.schedule = schedule;
        self.live_bytes = self.node.monitor().live_bytes();
    }

    /// Starts the next pass of the round. Returns `None` if the round is finished or throttled.
    fn begin_pass(&mut self) -> Option<RunningPass> {
        let config = self.node.config();
        let scheduled = self.round.pop_front()?;
        // Allow a burst of one check interval of work, so that many small passes can run in one round.
        let is_throttled = !buggify!("eager_compaction")
            && self.throttled_until > clock::now() + THROTTLE_FACTOR * config.retention_check;
        if is_throttled && !scheduled.is_urgent {
            self.round.clear();
            return None;
        }

        let plan = self.pass_plan(scheduled.cleanable_end, scheduled.expired_end);
        let pass = match scheduled.aborted_offsets.clone() {
            Some(offsets) => CompactionPass::without_keys(&scheduled.partition, plan, offsets),
            None => CompactionPass::new(&scheduled.partition, plan),
        };
        self.written_bytes = 0;
        Some(RunningPass { pass: pass.into(), scheduled, work_time: Duration::ZERO })
    }

    fn pass_plan(&self, cleanable_end: u64, expired_end: u64) -> PassPlan {
        let config = self.node.config();
        let extents = self.node.applied().state.topics.extent_count();
        let bytes_max = if buggify!("small_compaction") { 1 } else { entry_bytes(config, extents, self.live_bytes) };
        PassPlan {
            cleanable_end,
            expired_end,
            keys_max: config.limits.compaction_keys,
            entry_bytes_max: bytes_max as usize,
            secret: seedlog_runtime::rng("compaction secret").random(),
        }
    }

    /// Runs one step of an ordinary pass, records the result in the schedule, and then pauses.
    async fn advance(&mut self, RunningPass { scheduled, pass, work_time }: RunningPass) {
        let check_interval = self.node.config().retention_check;
        let began = clock::now();
        let progress = self.step(pass, PassMode::Ordinary).await;
        // Cap the measured time: a longer step was waiting for a disk or a follower, which should not count as work.
        let step_time = began.elapsed().min(check_interval / THROTTLE_FACTOR);
        let work_time = work_time + step_time;
        if !scheduled.is_urgent {
            self.throttled_until = self.throttled_until.max(began) + THROTTLE_FACTOR * step_time;
        }

        if progress.is_ok() && self.schedule.has_forced_passes() {
            self.status.sweep.lock().steps += 1;
        }

        let partition_id = scheduled.partition.id;
        if self.written_bytes > 0 && !matches!(progress, Ok(PassProgress::Continues(_))) {
            self.schedule.debts.note_pass(partition_id, self.written_bytes, clock::now());
        }
        match progress {
            Ok(PassProgress::Continues(pass)) => self.running = Some(RunningPass { scheduled, pass, work_time }),
            Ok(PassProgress::Completed { clean_end }) => {
                tracing::debug!(partition_id, clean_end, "compacted a partition");
                self.schedule.note_completed(&scheduled, clean_end);
                self.status.compaction.send_modify(|status| status.passes += 1);
                // A pass stops early when its key map is full. Plan the next pass without delay in that case.
                let has_advanced = clean_end > scheduled.partition.compaction.clean_end;
                if has_advanced && clean_end < scheduled.cleanable_end {
                    self.next_round_at = clock::now();
                }
            }
            Err(failure) => self.note_failure(&scheduled, &failure, work_time),
        }

        // Producers and consumers get the disk and the processor for as long as the step took.
        clock::sleep(step_time).await;
    }

    fn note_failure(&mut self, scheduled: &ScheduledPass, failure: &PassFailure, work_time: Duration) {
        let check_interval = self.node.config().retention_check;
        let problem = failure.problem();
        let pause = if problem.is_some() { check_interval + THROTTLE_FACTOR * work_time } else { check_interval };
        let is_new = self.schedule.note_failed(scheduled.partition.id, problem, clock::now() + pause);

        let topics = self.node.monitor().state().topics;
        let topic = topics.get(scheduled.partition.topic);
        let partition = topic.and_then(|topic| topic.partitions.iter().position(|id| *id == scheduled.partition.id));
        let topic = topic.map(|topic| &*topic.name);
        if is_new && problem.is_some() {
            tracing::warn!(topic, partition, %failure, "cannot compact a partition; trying again later");
        } else {
            tracing::debug!(topic, partition, %failure, "a compaction pass has ended early");
        }
    }

    /// Advances the pass by one step, and commits the resulting entry, if there is one.
    async fn step(&mut self, mut pass: Box<CompactionPass>, mode: PassMode<'_>) -> Result<PassProgress, PassFailure> {
        let topics = self.durable_state().await?.topics;
        let reader = self.node.log_reader().clone();
        let (built, mut pass) = blocking(move || (pass.step(&reader, &topics), pass)).await;
        if let Err(PassError::Read(error)) = &built {
            self.node.wait_for_repair(error).await;
        }
        let Some(mut entry) = built? else { return Ok(PassProgress::Continues(pass)) };

        let compacted = entry.relocation.compacted.unwrap_or_default();
        self.check_limits(&entry, &mode)?;
        if let PassMode::Drain { begins_segment } = mode {
            entry.relocation.begins_segment = std::mem::take(begins_segment);
        }
        if buggify!("late_compaction") {
            clock::sleep(Duration::from_millis(400)).await;
        }
        let revision = self.commit(entry.clone()).await?;
        pass.confirm_applied(revision);
        self.written_bytes += entry.relocation.bytes;

        if buggify!("stale_compaction")
            && let Some(stale_entry) = self.stale_entry.replace(entry)
        {
            _ = self.commit(stale_entry).await;
        }

        let removed_bytes = u64::try_from(compacted.removed_bytes).unwrap_or(0);
        self.status.compaction.send_modify(|status| status.removed_bytes += removed_bytes);
        Ok(if pass.is_complete() {
            PassProgress::Completed { clean_end: pass.end() }
        } else {
            PassProgress::Continues(pass)
        })
    }

    /// Checks that there is enough disk space for the entry, and that it does not create too many extents. An ordinary
    /// pass must leave most of the reserve and a quarter of the extent limit for the entries that free disk space.
    fn check_limits(&self, entry: &CompactionEntry, mode: &PassMode<'_>) -> Result<(), CompactionProblem> {
        let is_drain = matches!(mode, PassMode::Drain { .. });
        let reserve_bytes = self.node.monitor().reserve_bytes();
        let kept_bytes = if is_drain { 0 } else { reserve_bytes - bytes_beside_relocation(reserve_bytes) };
        let room_bytes = QuorumDiskRoom::of(&self.node).freeing_room_bytes.saturating_sub(kept_bytes);
        if entry.relocation.bytes > room_bytes {
            return Err(CompactionProblem::NoRoom);
        }

        let mut state = self.node.monitor().state();
        let quarters = if is_drain { 4 } else { 3 };
        let extents_max = (self.node.config().limits.extents * quarters / 4).max(state.topics.extent_count());
        let is_accepted = state.dry_run(Command::Relocate(entry.relocation.clone())).is_ok();
        if is_accepted && state.topics.extent_count() > extents_max {
            return Err(CompactionProblem::Extents);
        }
        Ok(())
    }

    /// Proposes the entry, waits until it is applied, and returns the partition's new revision.
    async fn commit(&self, entry: CompactionEntry) -> Result<u64, ProposeError> {
        let draft = EntryDraft::decode(EntryKind::Command, entry.relocation.payload(&entry.body).into())?;
        let pending = self.node.propose_here(None, &draft).await?;
        match pending.applied().await?.outcome {
            Outcome::Relocated { revision, .. } => Ok(revision),
            Outcome::Refused(refusal) => Err(refusal.into()),
            other => Err(ProposeError::unexpected(&other)),
        }
    }

    /// Returns the applied state, after waiting until its entries can be read from this node's disk.
    async fn durable_state(&self) -> Result<State, ReadError> {
        let applied = self.node.applied().clone();
        self.node.wait_until_durable(applied.last).await?;
        Ok(applied.state)
    }

    fn publish_status(&self) {
        let problems = self.schedule.problems(&self.node.monitor().state());
        let due_since = self.schedule.due_since();
        self.status.compaction.send_modify(|status| {
            status.problems = problems;
            status.due_since = due_since;
        });
    }
}
