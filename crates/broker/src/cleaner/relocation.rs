//! Relocation: the leader appends the live records of its oldest segment again, so that the ordinary purge can remove
//! this segment on all nodes. So an old record does not keep the dead bytes of all later segments on the disk.
//!
//! The state machine takes the newest copy of a record, so two leaders may relocate the same records. It refuses a copy
//! that was read before a compaction.

use crate::cleaner::compaction::{Backlog, Compactor};
use crate::cleaner::entry_size::{entry_bytes, step_bytes_max};
use crate::cleaner::held_back::{HeldBack, Obstacle};
use bytes::Bytes;
use futures_util::future::try_join;
use seedlog_log::{MERGED_BYTES_MAX, Need, ReadError, Reader, Space, TrimmedBytes};
use seedlog_raft::{Disks, Draft, Node, Pending, ProduceError};
use seedlog_runtime::clock::{self, Instant};
use seedlog_runtime::{blocking, buggify};
use seedlog_state::cleaner::Relocation;
use seedlog_state::entry::{EntryId, Kind};
use seedlog_state::topics::PartitionId;
use seedlog_state::{Command, Outcome, State};
use std::collections::BTreeMap;
use std::error::Error;
use tokio::sync::mpsc;

/// The leader relocates when the dead bytes exceed the live ones, and this many segments.
const DEAD_SEGMENTS_MIN: u64 = 16;
/// When the dead bytes exceed the free space, the leader rewrites up to this many live bytes to free one dead byte.
const LIVE_PER_DEAD_MAX: u64 = 64;
/// The documented bound of the log is 2.5 times the live bytes, plus this many segments.
const BOUND_SEGMENTS: u64 = 19;
/// A log may exceed its bound for this many retention checks before that is reported.
const OVERSIZE_CHECKS_MAX: u32 = 30;
/// The most entries that are in progress at a time.
const ENTRIES_MAX: usize = 256;
/// [`HeldBack`] names this many topics.
const TOPICS_MAX: usize = 10;

pub(crate) enum Step {
    Relocated,
    Idle(Option<HeldBack>),
}

pub(crate) struct Relocator {
    node: Node,
    trimmed: TrimmedBytes,
    /// Whether all nodes have closed their newest segment since the space became short.
    has_closed: bool,
    measured: Measured,
    rotation: Rotation,
    oversize: Option<Oversize>,
}

/// The log exceeds its documented bound.
struct Oversize {
    since: Instant,
    report: HeldBack,
}

/// One drain of each segment. A second rotation would remove nothing unless there are further dirty records.
#[derive(Default)]
struct Rotation {
    /// The index after the last entry when the rotation began.
    end_index: u64,
    /// The [`Backlog::ends`] at that time.
    ends: BTreeMap<PartitionId, u64>,
}

/// The last count of the live bytes, which visits all partitions. They do not fall before records are deleted.
#[derive(Default)]
struct Measured {
    live_bytes: u64,
    deleted_end: u64,
}

/// What one step decides from.
struct Facts {
    /// Only the topics and `deleted_end`.
    state: State,
    /// The last applied entry.
    last: Option<EntryId>,
    disks: Disks,
    has_full_follower: bool,
    /// The least dead bytes that start a relocation while the disks have room.
    dead_min: u64,
    /// The least dead bytes that start a relocation at all.
    worth_min: u64,
}

impl Facts {
    fn of(node: &Node) -> Facts {
        let applied = node.applied();
        let topics = applied.state.topics.clone();
        let state = State { topics, deleted_end: applied.state.deleted_end, ..State::default() };
        let last = applied.last;
        drop(applied);

        let log = &node.config().log;
        let checkpoint_bytes = node.log_reader().checkpoint_bytes();
        let usual_min = log.segment_bytes(checkpoint_bytes).saturating_mul(DEAD_SEGMENTS_MIN);
        let worth_min = log.worth_freeing_bytes(checkpoint_bytes);
        // A full follower that the majority does not need is no reason to rewrite more bytes than are freed.
        let has_full_follower = !node.monitor().full_followers().is_empty();
        let dead_min = if has_full_follower { worth_min } else { usual_min };
        Facts { state, last, disks: Disks::of(node), has_full_follower, dead_min, worth_min }
    }

    fn index(&self) -> u64 {
        self.last.map_or(0, |last| last.index)
    }

    /// Whether `bytes` exceed the free space, and are worth rewriting `live_bytes`.
    fn is_worth_freeing(&self, bytes: u64, live_bytes: u64) -> bool {
        bytes > self.disks.room_bytes.max(self.worth_min).max(live_bytes / LIVE_PER_DEAD_MAX)
    }

    /// `sizes` are the bytes of each partition that are in the way.
    fn held_back(&self, obstacle: Obstacle, dead_bytes: u64, sizes: Vec<(PartitionId, u64)>) -> Step {
        Step::Idle(Some(HeldBack { obstacle, dead_bytes, topics: largest(&self.state, sizes) }))
    }
}

type StepError = Box<dyn Error + Send + Sync>;

impl Relocator {
    pub fn new(node: Node) -> Relocator {
        Relocator {
            node,
            trimmed: TrimmedBytes::default(),
            has_closed: false,
            measured: Measured::default(),
            rotation: Rotation::default(),
            oversize: None,
        }
    }

    /// Compaction may have lowered the live bytes.
    pub fn forget_live_bytes(&mut self) {
        self.measured = Measured::default();
    }

    pub async fn step(&mut self, compactor: &mut Compactor) -> Result<Step, StepError> {
        let facts = Facts::of(&self.node);
        if let Some(backlog) = self.backlog_to_drain(&facts, compactor).await {
            return self.drain(&facts, compactor, backlog).await;
        }

        let is_forced = buggify!("early_relocation");
        if !is_forced && !self.may_be_due(&facts) {
            self.has_closed = false;
            self.oversize = None;
            return Ok(Step::Idle(None));
        }

        let space = self.measure(&facts).await?;
        let Space { live_bytes, dead_bytes, .. } = space;
        let is_short = facts.is_worth_freeing(dead_bytes, live_bytes);
        self.has_closed &= is_short;

        let is_forced = is_forced || self.frees_a_follower(live_bytes, facts.worth_min);
        let is_due = is_short || is_forced || dead_bytes > facts.dead_min.max(live_bytes);
        if is_due {
            return self.relocate(&facts, space, is_short).await;
        }
        if facts.disks.is_full && live_bytes > dead_bytes {
            let sizes = facts.state.topics.partitions().map(|it| (it.id, self.trimmed.live_bytes(it)));
            return Ok(facts.held_back(Obstacle::AllLive, dead_bytes, sizes.collect()));
        }
        Ok(Step::Idle(None))
    }

    /// The dirty records, if a disk is nearly full, and compacting them may free enough of it.
    async fn backlog_to_drain(&mut self, facts: &Facts, compactor: &mut Compactor) -> Option<Backlog> {
        if facts.disks.room_bytes > self.node.monitor().reserve_bytes() {
            return None;
        }
        let backlog = compactor.backlog().await;
        if !facts.is_worth_freeing(backlog.bytes(), self.node.monitor().live_bytes()) {
            return None;
        }

        let has_new_records = backlog.ends().any(|(id, end)| Some(&end) > self.rotation.ends.get(&id));
        if has_new_records {
            self.rotation = Rotation { end_index: facts.index() + 1, ends: backlog.ends().collect() };
        }
        (self.node.log_reader().first_index() < self.rotation.end_index).then_some(backlog)
    }

    /// Compacts the records of the oldest segment, and relocates those that cannot be compacted.
    async fn drain(&mut self, facts: &Facts, compactor: &mut Compactor, backlog: Backlog) -> Result<Step, StepError> {
        let space = self.measure(facts).await?;
        let begins_segment = space.oldest_end.is_none() || !self.has_closed;
        if !compactor.drain(backlog, &space.needs, begins_segment).await {
            return self.relocate(facts, space, true).await;
        }

        self.has_closed = true;
        self.forget_live_bytes();
        Ok(Step::Relocated)
    }

    /// Whether the log can have enough dead bytes. Unlike [`Relocator::measure`], this visits no partition.
    fn may_be_due(&self, facts: &Facts) -> bool {
        let is_any_disk_full = facts.disks.is_full || facts.has_full_follower;
        let is_measured = self.measured.deleted_end == facts.state.deleted_end && !is_any_disk_full;
        let live_min = if is_measured { self.measured.live_bytes } else { 0 };
        let dead_max = self.node.log_reader().bytes_before(facts.index()).saturating_sub(live_min);
        dead_max > facts.dead_min.max(live_min) || dead_max > facts.disks.room_bytes.max(facts.worth_min)
    }

    async fn measure(&mut self, facts: &Facts) -> Result<Space, StepError> {
        self.node.durable(facts.last).await?;

        let mut trimmed = std::mem::take(&mut self.trimmed);
        let topics = facts.state.topics.clone();
        let index = facts.index();
        let reader = self.node.log_reader().clone();
        let extents_max = self.node.config().limits.extents;
        let measure = move || {
            let space = reader.space(&topics, index, extents_max, &mut trimmed);
            (space, trimmed)
        };
        let (space, trimmed) = blocking(measure).await;
        self.trimmed = trimmed;

        let space = self.repaired(space).await?;
        self.measured = Measured { live_bytes: space.live_bytes, deleted_end: facts.state.deleted_end };
        self.check_bound(&space);
        Ok(space)
    }

    fn check_bound(&mut self, &Space { live_bytes, dead_bytes, .. }: &Space) {
        let segment_bytes = self.node.monitor().segment_bytes();
        let bound_bytes = (live_bytes / 2).saturating_mul(5).saturating_add(BOUND_SEGMENTS * segment_bytes);
        let log_bytes = live_bytes.saturating_add(dead_bytes);

        let since = self.oversize.take().map_or_else(clock::now, |oversize| oversize.since);
        let report =
            HeldBack { obstacle: Obstacle::TooSlow { log_bytes, bound_bytes }, dead_bytes, topics: Vec::new() };
        self.oversize = (log_bytes > bound_bytes).then_some(Oversize { since, report });
    }

    /// `Some` if the log has exceeded its bound for a while, whatever the cause.
    pub fn oversize(&self) -> Option<HeldBack> {
        let oversize = self.oversize.as_ref()?;
        let has_lasted = oversize.since.elapsed() > OVERSIZE_CHECKS_MAX * self.node.config().retention_check;
        has_lasted.then(|| oversize.report.clone())
    }

    /// Relocates the next live records of the oldest segment.
    async fn relocate(&mut self, facts: &Facts, space: Space, is_short: bool) -> Result<Step, StepError> {
        let Space { live_bytes, dead_bytes, oldest_end, needs } = space;
        // Without live records, the purge is about to remove the segment.
        if needs.is_empty() {
            return Ok(Step::Idle(None));
        }
        if !is_short && let Some(member) = self.node.awaited_member() {
            return Ok(facts.held_back(Obstacle::Member { node_id: member.node_id }, dead_bytes, Vec::new()));
        }

        let sizes: Vec<_> = needs.iter().map(|need| (need.partition, need.bytes)).collect();
        let needed_bytes = needs.iter().map(|need| need.bytes).fold(0, u64::saturating_add);
        let room_bytes = facts.disks.freeing_room_bytes;
        let Some(left_bytes) = room_bytes.checked_sub(needed_bytes) else {
            return Ok(facts.held_back(Obstacle::NoRoom { needed_bytes, room_bytes }, dead_bytes, sizes));
        };

        let is_late = is_short || dead_bytes / 9 > facts.dead_min.max(live_bytes) / 8;
        // Records that are copied early must leave room for the next segment, which may be all live.
        let oldest_bytes = self.node.log_reader().bytes_before(oldest_end.unwrap_or(facts.index()));
        let kept_bytes = self.node.monitor().relocation_room_bytes().saturating_sub(oldest_bytes);
        let left_bytes = left_bytes.saturating_sub(kept_bytes);
        // On a full disk, a further copy of each small extent for each segment would take more space than it frees.
        let spare_bytes = if is_short { left_bytes / 2 } else { left_bytes.min(facts.disks.room_bytes) };
        let limits = self.limits(&facts.state, live_bytes, needs.len(), is_late, spare_bytes);
        let begins_segment = oldest_end.is_none() || (is_short && !self.has_closed);

        let reader = self.node.log_reader().clone();
        let state = facts.state.clone();
        let payloads = blocking(move || read(&reader, state, needs, limits, begins_segment)).await;
        let payloads = match self.repaired(payloads).await {
            Err(error) if error.index_at().is_some() => {
                return Ok(facts.held_back(Obstacle::Damage, dead_bytes, sizes));
            }
            payloads => payloads?,
        };
        if payloads.is_empty() {
            let partitions = facts.state.topics.partitions();
            let sizes = partitions.map(|it| (it.id, it.relocated_bytes.min(self.trimmed.live_bytes(it))));
            return Ok(facts.held_back(Obstacle::Extents, dead_bytes, sizes.collect()));
        }

        propose_all(&self.node, payloads).await?;
        self.has_closed |= begins_segment;
        Ok(Step::Relocated)
    }

    /// After damage, waits for its repair.
    async fn repaired<T>(&self, read: Result<T, ReadError>) -> Result<T, ReadError> {
        if let Err(error) = &read {
            self.node.wait_for_repair(error).await;
        }
        read
    }

    /// A follower with a full disk gets no relocations. It frees its segments only when the leader's log begins after
    /// their end, and then needs room for all live records. This is worth the work if it frees a quarter of its log.
    fn frees_a_follower(&self, live_bytes: u64, worth_min: u64) -> bool {
        let members = self.node.monitor().status().members;
        let full = self.node.monitor().full_followers();
        let first_index = self.node.log_reader().first_index();
        let keeps_its_log = members.iter().filter(|it| it.matched_index.is_some_and(|last| last + 1 >= first_index));
        keeps_its_log.filter_map(|it| full.get(&it.node_id)).any(|it| it.log_bytes / 4 * 3 > live_bytes + worth_min)
    }

    /// `spare_bytes` is the room for records that need no relocation yet.
    fn limits(&self, state: &State, live_bytes: u64, needs: usize, is_late: bool, spare_bytes: u64) -> Limits {
        let config = self.node.config();
        let step_max = step_bytes_max(config);
        let entry = entry_bytes(config, state.topics.extents(), live_bytes);
        let extents = config.limits.extents;
        let is_crowded = state.topics.extents() > extents / 2;

        let share = entry.min(spare_bytes / needs as u64);
        let ahead = if is_crowded && share < 2 * MERGED_BYTES_MAX {
            0
        } else if is_crowded || is_late {
            share
        } else {
            share.min(config.log.segment_bytes_max / 4 / needs as u64)
        };
        Limits { step: if is_late { step_max } else { entry }, entry, ahead, extents }
    }
}

/// Proposes the relocations in order, and returns when all of them are applied.
async fn propose_all(node: &Node, payloads: Vec<Bytes>) -> Result<(), ProduceError> {
    // An entry keeps its memory until its response is taken, and the next entry may wait for this memory.
    let (sender, mut proposed) = mpsc::unbounded_channel::<Pending>();
    let proposing = async move {
        for payload in payloads {
            let draft = Draft::decode(Kind::Command, payload.into())?;
            let pending = node.propose_here(None, &draft).await?;
            _ = sender.send(pending);
        }
        Ok::<_, ProduceError>(())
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

/// The sizes are in bytes of frames.
#[derive(Clone, Copy)]
struct Limits {
    step: u64,
    entry: u64,
    /// An entry with fewer bytes also takes later records of its partition. Otherwise each segment would add an extent
    /// for each partition.
    ahead: u64,
    /// The most extents of all partitions.
    extents: usize,
}

/// The payloads of one step. The state machine would accept each of them after `state`.
fn read(
    reader: &Reader,
    mut state: State,
    needs: Vec<Need>,
    limits: Limits,
    mut begins_segment: bool,
) -> Result<Vec<Bytes>, ReadError> {
    let topics = state.topics.clone();
    let mut payloads = Vec::new();
    let mut bytes = 0;
    let mut last: Option<Relocation> = None;
    for mut need in needs {
        let next_offset = topics.partition(need.partition).map_or(0, |partition| partition.next_offset);
        loop {
            let done = last.as_ref().filter(|last| last.partition == need.partition).map_or(0, |last| last.to);
            need.offsets.start = need.offsets.start.max(done);
            if need.offsets.is_empty() || bytes >= limits.step || payloads.len() == ENTRIES_MAX {
                break;
            }

            let (end, bytes_max) =
                if need.bytes < limits.ahead { (next_offset, limits.ahead) } else { (need.offsets.end, limits.entry) };
            let wanted = Need { offsets: need.offsets.start..end, ..need.clone() };
            let (relocation, body) = reader.relocation(&topics, wanted, last.as_ref(), bytes_max as usize)?;
            if !need.is_reduced_by(&relocation) {
                // The entry is too small for the merge.
                need.offsets.start = need.merged.end;
                continue;
            }

            let mut after = state.clone();
            let outcome = after.dry_run(Command::Relocate(relocation.clone()));
            let fits = after.topics.extents() <= limits.extents.max(state.topics.extents());
            if !fits || !matches!(outcome, Ok(Outcome::Relocated { .. })) {
                break;
            }
            state = after;
            bytes += body.len() as u64;
            need.bytes = need.bytes.saturating_sub(body.len() as u64);
            let command = Relocation { begins_segment, ..relocation.clone() };
            payloads.push(command.payload(&body));
            begins_segment = false;
            last = Some(relocation);
        }
    }
    Ok(payloads)
}

/// The names of the topics with the largest sums, for sizes of partitions. Much smaller topics are left out.
fn largest(state: &State, sizes: Vec<(u32, u64)>) -> Vec<String> {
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
        .take(TOPICS_MAX)
        .map(|(name, _)| name.to_owned())
        .collect()
}
