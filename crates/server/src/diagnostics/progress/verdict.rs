//! [`TopicProgress`]: decides the status of one group in one topic from its own history of commits, as Burrow does
//! (<https://github.com/linkedin/Burrow/wiki/Consumer-Lag-Evaluation-Rules>). This module does no I/O.
//!
//! A partition is stalled when it has waited (see `partition.rs`) much longer than the group usually does. Otherwise
//! the trend of the backlog decides (see `trend.rs`).

use super::partition::{
    MINUTE_TICKS, Movement, NextRecord, PartitionProgress, TICK_MS, TickContext, WantedRead, committed_position,
    has_member, readable_end,
};
use super::trend::{BacklogPoint, BacklogTrend};
use seedlog_api::v1::{ConsumerStatus, Group, GroupPartition, GroupTopic};
use std::collections::BTreeMap;

/// A partition is stalled after this multiple of the longest recent wait, within the following bounds.
const STALL_FACTOR: u64 = 3;
const STALL_TICKS_MIN: u64 = MINUTE_TICKS;
const STALL_TICKS_MAX: u64 = 30 * MINUTE_TICKS;
/// Until the node has seen this many commits, it allows at least [`UNKNOWN_STALL_TICKS`].
const KNOWN_COMMITS_MIN: u64 = 3;
const UNKNOWN_STALL_TICKS: u64 = 3 * MINUTE_TICKS;
/// A long wait is forgotten after one to two of these periods.
const WAIT_PERIOD_TICKS: u64 = 60 * MINUTE_TICKS;
/// A topic has no consumer when none of its partitions has had a member for this long. A rebalance is shorter.
const UNASSIGNED_TICKS: u64 = 3;
/// A transaction blocks a group after this long. Most are over much sooner.
const BLOCKED_TICKS: u64 = 2;

#[derive(Default)]
pub struct TopicProgress {
    /// By number.
    partitions: BTreeMap<u32, PartitionProgress>,
    ticks: u64,
    last_commit_tick: u64,
    waits: RecentWaits,
    trend: BacklogTrend,
    /// See [`BacklogPoint::appended`].
    appended_to_backlog: u64,
    /// For how many ticks no partition has had a member.
    unassigned_ticks: u64,
    /// Whether the group has had members for other topics, but not for this one, when it last had any.
    is_unsubscribed: bool,
    /// The group's generation at the last tick.
    generation: u32,
    /// The number of ticks with a commit since the group last had a member.
    memberless_commits: u64,
}

/// Whether a group has members.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Membership {
    Present,
    Left,
    /// Only operators and standalone consumers have used the group.
    Never,
}

/// What a topic needs to know about its whole group at one tick.
pub struct GroupContext {
    now_ms: u64,
    pub membership: Membership,
    generation: u32,
    has_assignments: bool,
    /// The members that are working off a backlog, with the ticks since their last commit there. The empty id stands
    /// for a standalone consumer.
    busy_members: BTreeMap<String, u64>,
}

impl Membership {
    pub fn of(group: &Group) -> Membership {
        if !group.members.is_empty() {
            Membership::Present
        } else if group.generation == 0 {
            Membership::Never
        } else {
            Membership::Left
        }
    }
}

impl GroupContext {
    /// `progress_of` returns the state of a topic after the previous tick.
    pub fn new<'a>(
        group: &Group,
        progress_of: impl Fn(&GroupTopic) -> Option<&'a TopicProgress>,
        now_ms: u64,
    ) -> GroupContext {
        let mut busy_members = BTreeMap::new();
        for topic in &group.topics {
            let Some(topic_progress) = progress_of(topic) else { continue };
            for partition in &topic.partitions {
                if let Some(progress) = topic_progress.partitions.get(&partition.partition)
                    && progress.is_draining
                    && progress.ticks_since_commit < topic_progress.waits.stall_ticks()
                {
                    let ticks = busy_members.entry(partition.member_id.clone()).or_insert(u64::MAX);
                    *ticks = progress.ticks_since_commit.min(*ticks);
                }
            }
        }
        GroupContext {
            now_ms,
            membership: Membership::of(group),
            generation: group.generation,
            has_assignments: group.topics.iter().flat_map(|topic| &topic.partitions).any(has_member),
            busy_members,
        }
    }

    /// Whether the consumer of `partition` has worked off a backlog within the last `ticks`.
    fn is_busy_within(&self, partition: &GroupPartition, ticks: u64) -> bool {
        self.busy_members.get(&partition.member_id).is_some_and(|ticks_since_commit| *ticks_since_commit < ticks)
    }
}

/// How long the group has recently waited for its commits.
#[derive(Default)]
struct RecentWaits {
    /// The number of ticks with a commit.
    commits: u64,
    longest_in_period: u64,
    longest_in_last_period: u64,
}

impl RecentWaits {
    fn stall_ticks(&self) -> u64 {
        let ticks_min = if self.commits < KNOWN_COMMITS_MIN { UNKNOWN_STALL_TICKS } else { STALL_TICKS_MIN };
        (STALL_FACTOR * self.longest_in_period.max(self.longest_in_last_period)).clamp(ticks_min, STALL_TICKS_MAX)
    }
}

impl TopicProgress {
    /// Advances by one tick, at which the group had the offsets in `topic`. Returns by how many offsets its consumers
    /// have advanced.
    pub fn observe(&mut self, topic: &GroupTopic, group: &GroupContext) -> u64 {
        self.observe_membership(topic, group);
        self.ticks += 1;
        if self.ticks.is_multiple_of(WAIT_PERIOD_TICKS) {
            self.waits.longest_in_last_period = std::mem::take(&mut self.waits.longest_in_period);
        }

        let stall_ticks = self.waits.stall_ticks();
        let mut advanced = 0;
        let mut has_moved_back = false;
        for movement in self.observe_partitions(topic, group) {
            match movement {
                Movement::None => {}
                Movement::Back => has_moved_back = true,
                Movement::Forward { offsets, waited_ticks } => {
                    advanced += offsets;
                    // One long stall must not hide the next. A long interval is learned from several commits.
                    let learned = waited_ticks.map_or(0, |ticks| stall_ticks.min(ticks + 1));
                    self.waits.longest_in_period = self.waits.longest_in_period.max(learned);
                }
            }
        }

        if has_moved_back {
            self.trend = BacklogTrend::default();
        } else if advanced > 0 {
            self.waits.commits += 1;
            self.last_commit_tick = self.ticks;
            self.memberless_commits += u64::from(group.membership != Membership::Present);
            let backlog = self.partitions.values().map(|it| it.backlog).fold(0, u64::saturating_add);
            self.trend.add(BacklogPoint { tick: self.ticks, backlog, appended: self.appended_to_backlog });
        }
        let is_unread =
            |it: &GroupPartition| self.should_consume(it, group.membership) && self.unread_offset(it).is_some();
        if topic.partitions.iter().any(|it| it.offset.is_some()) && !topic.partitions.iter().any(is_unread) {
            self.trend = BacklogTrend::keeping_up();
        }
        self.generation = group.generation;
        advanced
    }

    fn observe_membership(&mut self, topic: &GroupTopic, group: &GroupContext) {
        let is_assigned = topic.partitions.iter().any(has_member);
        self.unassigned_ticks = if is_assigned { 0 } else { self.unassigned_ticks + 1 };
        if group.has_assignments {
            self.is_unsubscribed = !is_assigned;
        }
        if group.membership == Membership::Present {
            if self.memberless_commits > 0 || self.generation == 0 {
                // The last commit was an operator's, and the new members have not waited yet.
                self.partitions.values_mut().for_each(PartitionProgress::end_wait);
            }
            self.memberless_commits = 0;
        }
    }

    /// Whether the commits come from consumers that are not members of the group, as those of Flink do. If the group
    /// has had members, the first few are rather those of a leaving member and of an operator.
    fn is_standalone(&self, membership: Membership) -> bool {
        match membership {
            Membership::Present => false,
            Membership::Left => self.memberless_commits > KNOWN_COMMITS_MIN,
            Membership::Never => true,
        }
    }

    /// Whether the group is expected to read the partition. A standalone consumer chooses its partitions, but only its
    /// regular commits tell it from an operator.
    fn should_consume(&self, partition: &GroupPartition, membership: Membership) -> bool {
        let commits_regularly = self.memberless_commits >= KNOWN_COMMITS_MIN && self.has_recent_commit();
        partition.offset.is_some() || membership != Membership::Never || !commits_regularly
    }

    fn has_recent_commit(&self) -> bool {
        self.ticks - self.last_commit_tick < self.waits.stall_ticks()
    }

    fn observe_partitions(&mut self, topic: &GroupTopic, group: &GroupContext) -> Vec<Movement> {
        let mut before = std::mem::take(&mut self.partitions);
        let mut movements = Vec::new();
        for partition in &topic.partitions {
            if !self.should_consume(partition, group.membership) {
                continue;
            }
            let Some(mut progress) = before.remove(&partition.partition) else {
                self.partitions.insert(partition.partition, PartitionProgress::new(partition));
                continue;
            };
            if progress.backlog > 0 {
                self.appended_to_backlog += readable_end(partition).saturating_sub(progress.end);
            }
            let context = TickContext {
                now_ms: group.now_ms,
                is_standalone: self.is_standalone(group.membership),
                is_consumer_busy: group.is_busy_within(partition, progress.ticks_since_commit),
                has_rebalanced: group.generation != self.generation && !self.is_unsubscribed,
            };
            movements.push(progress.observe(partition, context));
            self.partitions.insert(partition.partition, progress);
        }
        movements
    }

    /// The records whose append times are needed for the lag in time.
    pub fn wanted_reads(&self) -> impl Iterator<Item = WantedRead> {
        self.partitions.values().filter_map(|progress| progress.wanted_read)
    }

    /// See [`PartitionProgress::note_read`].
    pub fn note_read(&mut self, read: WantedRead, found: Option<NextRecord>) {
        if let Some(progress) = self.partitions.get_mut(&read.partition) {
            progress.note_read(read.offset, found);
        }
    }

    /// Sets the status of `topic`, the `lag_ms` and `stalled_ms` of its partitions, and the `lag` of those without an
    /// offset. The offsets in `topic` may be newer than the last tick.
    pub fn annotate(&self, topic: &mut GroupTopic, membership: Membership, now_ms: u64) {
        let has_consumer = self.has_consumer(membership);
        let mut status = ConsumerStatus::CaughtUp;
        for partition in topic.partitions.iter_mut().filter(|it| self.should_consume(it, membership)) {
            partition.lag = partition.lag.or(Some(partition.next_offset.saturating_sub(committed_position(partition))));
            let progress = self.partitions.get(&partition.partition);
            let Some(position) = self.unread_offset(partition) else {
                partition.lag_ms = Some(0);
                status = status.worse(status_at_end(partition, progress, has_consumer));
                continue;
            };
            partition.lag_ms = progress.and_then(|progress| progress.lag_ms(position, now_ms));

            let unchanged = progress.filter(|it| it.committed == partition.offset);
            let of_partition = self.status_with_backlog(partition, unchanged, has_consumer);
            if of_partition == ConsumerStatus::Stalled {
                partition.stalled_ms = unchanged.map(|progress| progress.waited_ticks * TICK_MS);
            }
            status = status.worse(of_partition);
        }
        topic.set_status(status);
    }

    /// The status of a partition with records to read. `unchanged` is absent if it has a commit since the last tick.
    fn status_with_backlog(
        &self,
        partition: &GroupPartition,
        unchanged: Option<&PartitionProgress>,
        has_consumer: bool,
    ) -> ConsumerStatus {
        let waited_ticks = unchanged.map_or(0, |progress| progress.waited_ticks);
        let is_overdue = waited_ticks >= self.waits.stall_ticks();
        if unchanged.is_some_and(PartitionProgress::is_crashing) && waited_ticks >= STALL_TICKS_MIN {
            return ConsumerStatus::Stalled;
        }
        if !has_consumer {
            return ConsumerStatus::Stopped;
        }
        match partition.offset {
            Some(_) if is_overdue => ConsumerStatus::Stalled,
            None if is_overdue => ConsumerStatus::NotCommitting,
            None if waited_ticks > 0 || unchanged.is_none() => self.trend.status().worse(ConsumerStatus::Measuring),
            _ => self.trend.status(),
        }
    }

    fn has_consumer(&self, membership: Membership) -> bool {
        if !self.is_standalone(membership) {
            return membership == Membership::Present && self.unassigned_ticks < UNASSIGNED_TICKS;
        }
        // Only its commits show that a standalone consumer runs.
        self.has_recent_commit() || self.partitions.values().all(|it| it.waited_ticks < self.waits.stall_ticks())
    }

    /// The offset from which the group has records to read, if it has any.
    fn unread_offset(&self, partition: &GroupPartition) -> Option<u64> {
        let progress = self.partitions.get(&partition.partition).filter(|it| it.committed <= partition.offset);
        let position = committed_position(partition).max(progress.map_or(0, |it| it.position(partition)));
        (position < readable_end(partition)).then_some(position)
    }
}

/// The status of a partition without a record that the group could read now.
fn status_at_end(
    partition: &GroupPartition,
    progress: Option<&PartitionProgress>,
    has_consumer: bool,
) -> ConsumerStatus {
    if partition.first_open_offset.is_none() || partition.lag == Some(0) {
        ConsumerStatus::CaughtUp
    } else if !has_consumer {
        ConsumerStatus::Stopped
    } else if progress.is_some_and(|it| it.held_ticks >= BLOCKED_TICKS) {
        ConsumerStatus::Blocked
    } else {
        ConsumerStatus::KeepingUp
    }
}

#[cfg(test)]
mod tests;
