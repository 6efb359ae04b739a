//! Runs the leader's compaction passes, one at a time. [`seedlog_log::Pass`] builds their entries.
//!
//! Each entry is applied before the next one is built. Any failure ends the pass, and a later pass or leader begins
//! again. That loses nothing, because every prefix of a pass leaves the last value of each key.

mod debt;
mod drain;
mod schedule;
mod spared;
mod status;

pub(crate) use drain::Backlog;
pub(crate) use schedule::shortest_awaited_age_ms;
pub use status::{CompactionProblem, CompactionStatus};

use crate::cleaner::entry_size::entry_bytes;
use crate::cleaner::held_back::{HeldBack, Obstacle};
use crate::status::BrokerStatus;
use rand::RngExt as _;
use schedule::{Due, Schedule, Survey, compacted_partitions};
use seedlog_log::{self as log, CompactionEntry, Pass, PassError, PassPlan};
use seedlog_raft::{Disks, Draft, Node, ProduceError, ReadError, bytes_beside_relocation};
use seedlog_runtime::clock::{self, Instant};
use seedlog_runtime::{blocking, buggify};
use seedlog_state::entry::Kind;
use seedlog_state::{Command, Outcome, State};
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

/// A partition with few dirty bytes waits for this many retention checks: 30 s.
const PATIENCE_CHECKS: u32 = 30;
/// Passes that are not urgent, and passes that keep failing, take one part of the time in this many.
const TIME_PARTS: u32 = 10;

pub(crate) struct Compactor {
    node: Node,
    status: Arc<BrokerStatus>,
    schedule: Schedule,
    round: VecDeque<Due>,
    next_round_at: Instant,
    /// The live bytes of the log when the round began.
    live_bytes: u64,
    running: Option<Running>,
    /// What the running pass has appended.
    written_bytes: u64,
    /// When the passes that were not urgent will have taken no more than their part of the time.
    rested_at: Instant,
    /// Only in the simulation: a committed entry that will arrive again, as if it had been delayed.
    stale: Option<CompactionEntry>,
}

struct Running {
    due: Due,
    pass: Box<Pass>,
    worked: Duration,
}

enum Mode<'a> {
    Ordinary,
    /// See `drain.rs`. The first entry takes `begins_segment`.
    Drain {
        begins_segment: &'a mut bool,
    },
}

enum Progress {
    Continues(Box<Pass>),
    Completed { clean_end: u64 },
}

/// Why a pass ends early.
#[derive(Debug, thiserror::Error)]
enum Failure {
    #[error(transparent)]
    Problem(#[from] CompactionProblem),
    #[error(transparent)]
    Pass(#[from] PassError),
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error(transparent)]
    Produce(#[from] ProduceError),
}

impl Failure {
    /// `None` if the next pass will probably succeed.
    fn problem(&self) -> Option<CompactionProblem> {
        match self {
            Failure::Problem(problem) => Some(*problem),
            Failure::Produce(ProduceError::DiskFull { .. }) => Some(CompactionProblem::NoRoom),
            Failure::Pass(PassError::Read(log::ReadError::Trimmed { .. } | log::ReadError::Purged { .. })) => None,
            Failure::Pass(PassError::Read(_) | PassError::Batch { .. }) => Some(CompactionProblem::Damage),
            Failure::Pass(PassError::Outdated) | Failure::Read(_) | Failure::Produce(_) => None,
        }
    }
}

impl Compactor {
    pub fn new(node: Node, status: Arc<BrokerStatus>) -> Compactor {
        let now = clock::now();
        Compactor {
            node,
            status,
            schedule: Schedule::default(),
            round: VecDeque::new(),
            next_round_at: now,
            live_bytes: 0,
            running: None,
            written_bytes: 0,
            rested_at: now,
            stale: None,
        }
    }

    /// Gives up the pass and the schedule, because this node does not lead or has no records.
    pub fn reset(&mut self) {
        *self = Compactor { stale: self.stale.take(), ..Compactor::new(self.node.clone(), self.status.clone()) };
        self.publish();
    }

    /// Makes one step, and further ones until `turn` has passed. Returns whether there was work.
    pub async fn work_for(&mut self, turn: Duration) -> bool {
        if self.running.is_none() && self.round.is_empty() && self.next_round_at <= clock::now() {
            self.plan_round().await;
            self.publish();
        }

        if self.held_back().is_some() {
            // The plans would be outdated by the end of the wait.
            self.round.clear();
            return false;
        }

        let deadline = clock::now() + turn;
        let mut has_worked = false;
        while let Some(running) = self.running.take().or_else(|| self.begin_pass()) {
            self.advance(running).await;
            has_worked = true;
            if clock::now() >= deadline {
                break;
            }
        }

        if has_worked {
            self.publish();
        }
        has_worked
    }

    /// `Some` while passes are due, but wait for a member. They do not wait if transactions need their ranges.
    pub fn held_back(&self) -> Option<HeldBack> {
        let member = self.node.awaited_member()?;
        let has_work = self.running.is_some() || self.schedule.due_since().is_some();
        let needs_ranges =
            self.node.applied().state.topics.ranges() > self.node.config().limits.ranges_without_cleaning();
        let obstacle = Obstacle::Member { node_id: member.node_id };
        (has_work && !needs_ranges).then_some(HeldBack { obstacle, dead_bytes: 0, topics: Vec::new() })
    }

    /// `None` if there is nothing to compact.
    async fn survey(&mut self) -> Option<Survey> {
        let ranges_max = self.node.config().limits.ranges_without_cleaning();
        let applied = self.node.monitor().state();
        if compacted_partitions(&applied).next().is_none() && applied.topics.ranges() <= ranges_max {
            self.schedule = Schedule::default();
            return None;
        }

        let state = self.durable_state().await.ok()?;
        let reader = self.node.log_reader().clone();
        let patience = PATIENCE_CHECKS * self.node.config().retention_check;
        let spared_bytes_max = self.spared_bytes_max();
        Some(Survey { reader, state, now: clock::now(), patience, ranges_max, spared_bytes_max })
    }

    /// Half of the free space. A follower reports its space only when none is left, and must then get a part of its log
    /// back. Small partitions keep their records in any case, because compacting them would free next to nothing.
    fn spared_bytes_max(&self) -> u64 {
        let mut full = self.node.monitor().full_followers();
        full.retain(|node_id, _| self.node.monitor().is_reachable(*node_id));
        let by_followers = full.values().map(|follower| follower.log_bytes / 4);
        let bytes_max = by_followers.fold(Disks::of(&self.node).room_bytes / 2, u64::min);
        bytes_max.max(self.node.config().reserve_bytes / 4)
    }

    async fn plan_round(&mut self) {
        self.next_round_at = clock::now() + self.node.config().retention_check;
        let Some(survey) = self.survey().await else { return };

        let mut schedule = std::mem::take(&mut self.schedule);
        (self.round, self.schedule) = blocking(move || (schedule.round(&survey), schedule)).await;
        self.live_bytes = self.node.monitor().live_bytes();
    }

    fn begin_pass(&mut self) -> Option<Running> {
        let config = self.node.config();
        let due = self.round.pop_front()?;
        // The allowance lets many small passes run in one round.
        let must_rest =
            !buggify!("eager_compaction") && self.rested_at > clock::now() + TIME_PARTS * config.retention_check;
        if must_rest && !due.is_urgent {
            self.round.clear();
            return None;
        }

        let plan = self.plan(due.cleanable_end, due.expired_end);
        let pass = match due.aborted.clone() {
            Some(offsets) => Pass::without_keys(&due.partition, plan, offsets),
            None => Pass::new(&due.partition, plan),
        };
        self.written_bytes = 0;
        Some(Running { pass: pass.into(), due, worked: Duration::ZERO })
    }

    fn plan(&self, cleanable_end: u64, expired_end: u64) -> PassPlan {
        let config = self.node.config();
        let extents = self.node.applied().state.topics.extents();
        let bytes_max = if buggify!("small_compaction") { 1 } else { entry_bytes(config, extents, self.live_bytes) };
        PassPlan {
            cleanable_end,
            expired_end,
            keys_max: config.limits.compaction_keys,
            entry_bytes_max: bytes_max as usize,
            secret: seedlog_runtime::rng("compaction secret").random(),
        }
    }

    async fn advance(&mut self, Running { due, pass, worked }: Running) {
        let check = self.node.config().retention_check;
        let began = clock::now();
        let progress = self.step(pass, Mode::Ordinary).await;
        // A longer step has waited for a disk or a follower, which is no work.
        let took = began.elapsed().min(check / TIME_PARTS);
        let worked = worked + took;
        if !due.is_urgent {
            self.rested_at = self.rested_at.max(began) + TIME_PARTS * took;
        }

        let partition_id = due.partition.id;
        if self.written_bytes > 0 && !matches!(progress, Ok(Progress::Continues(_))) {
            self.schedule.debts.note_pass(partition_id, self.written_bytes, clock::now());
        }
        match progress {
            Ok(Progress::Continues(pass)) => self.running = Some(Running { due, pass, worked }),
            Ok(Progress::Completed { clean_end }) => {
                tracing::debug!(partition_id, clean_end, "compacted a partition");
                self.schedule.note_completed(&due, clean_end);
                self.status.compaction.send_modify(|status| status.passes += 1);
                let has_advanced = clean_end > due.partition.compaction.clean_end;
                if has_advanced && clean_end < due.cleanable_end {
                    self.next_round_at = clock::now();
                }
            }
            Err(failure) => self.note_failure(&due, &failure, worked),
        }

        // Producers and consumers get the disk and the processor for as long as the step took.
        clock::sleep(took).await;
    }

    fn note_failure(&mut self, due: &Due, failure: &Failure, worked: Duration) {
        let check = self.node.config().retention_check;
        let problem = failure.problem();
        let pause = if problem.is_some() { check + TIME_PARTS * worked } else { check };
        let is_new = self.schedule.note_failed(due.partition.id, problem, clock::now() + pause);

        let topics = self.node.monitor().state().topics;
        let topic = topics.get(due.partition.topic);
        let partition = topic.and_then(|topic| topic.partitions.iter().position(|id| *id == due.partition.id));
        let topic = topic.map(|topic| &*topic.name);
        if is_new && problem.is_some() {
            tracing::warn!(topic, partition, %failure, "cannot compact a partition; trying again later");
        } else {
            tracing::debug!(topic, partition, %failure, "a compaction pass has ended early");
        }
    }

    async fn step(&mut self, mut pass: Box<Pass>, mode: Mode<'_>) -> Result<Progress, Failure> {
        let topics = self.durable_state().await?.topics;
        let reader = self.node.log_reader().clone();
        let (built, mut pass) = blocking(move || (pass.step(&reader, &topics), pass)).await;
        if let Err(PassError::Read(error)) = &built {
            self.node.wait_for_repair(error).await;
        }
        let Some(mut entry) = built? else { return Ok(Progress::Continues(pass)) };

        let compacted = entry.relocation.compacted.unwrap_or_default();
        self.check_limits(&entry, &mode)?;
        if let Mode::Drain { begins_segment } = mode {
            entry.relocation.begins_segment = std::mem::take(begins_segment);
        }
        if buggify!("late_compaction") {
            clock::sleep(Duration::from_millis(400)).await;
        }
        let revision = self.commit(entry.clone()).await?;
        pass.applied(revision);
        self.written_bytes += entry.relocation.bytes;

        if buggify!("stale_compaction")
            && let Some(stale) = self.stale.replace(entry)
        {
            _ = self.commit(stale).await;
        }

        let removed_bytes = u64::try_from(compacted.removed_bytes).unwrap_or(0);
        self.status.compaction.send_modify(|status| status.removed_bytes += removed_bytes);
        Ok(if pass.is_complete() { Progress::Completed { clean_end: pass.end() } } else { Progress::Continues(pass) })
    }

    /// An ordinary pass leaves most of the reserve and a quarter of the extents to the entries that free the disk.
    fn check_limits(&self, entry: &CompactionEntry, mode: &Mode<'_>) -> Result<(), CompactionProblem> {
        let is_drain = matches!(mode, Mode::Drain { .. });
        let reserve_bytes = self.node.monitor().reserve_bytes();
        let kept_bytes = if is_drain { 0 } else { reserve_bytes - bytes_beside_relocation(reserve_bytes) };
        let room_bytes = Disks::of(&self.node).freeing_room_bytes.saturating_sub(kept_bytes);
        if entry.relocation.bytes > room_bytes {
            return Err(CompactionProblem::NoRoom);
        }

        let mut state = self.node.monitor().state();
        let quarters = if is_drain { 4 } else { 3 };
        let extents_max = (self.node.config().limits.extents * quarters / 4).max(state.topics.extents());
        let is_accepted = state.dry_run(Command::Relocate(entry.relocation.clone())).is_ok();
        if is_accepted && state.topics.extents() > extents_max {
            return Err(CompactionProblem::Extents);
        }
        Ok(())
    }

    /// Returns the partition's new revision.
    async fn commit(&self, entry: CompactionEntry) -> Result<u64, ProduceError> {
        let draft = Draft::decode(Kind::Command, entry.relocation.payload(&entry.body).into())?;
        let pending = self.node.propose_here(None, &draft).await?;
        match pending.applied().await?.outcome {
            Outcome::Relocated { revision, .. } => Ok(revision),
            Outcome::Refused(refusal) => Err(refusal.into()),
            other => Err(ProduceError::unexpected(&other)),
        }
    }

    /// The applied state, once this node's disk has its entries.
    async fn durable_state(&self) -> Result<State, ReadError> {
        let applied = self.node.applied().clone();
        self.node.durable(applied.last).await?;
        Ok(applied.state)
    }

    fn publish(&self) {
        let problems = self.schedule.problems(&self.node.monitor().state());
        let due_since = self.schedule.due_since();
        self.status.compaction.send_modify(|status| {
            status.problems = problems;
            status.due_since = due_since;
        });
    }
}
