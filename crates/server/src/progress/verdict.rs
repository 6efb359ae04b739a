//! [`TopicProgress`]: decides the status of one group in one topic from its own history of commits, as Burrow does
//! (<https://github.com/linkedin/Burrow/wiki/Consumer-Lag-Evaluation-Rules>). This module does no I/O.
//!
//! A partition is stalled when it has waited (see `partition.rs`) much longer than the group usually does. Otherwise
//! the trend of the backlog decides (see `trend.rs`).

use super::partition::{
    MINUTE_TICKS, Movement, NextRecord, PartitionProgress, TICK_MS, TickContext, WantedRead, has_member, readable_end,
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

#[derive(Default)]
pub struct TopicProgress {
    /// The partitions with a committed offset, by number.
    partitions: BTreeMap<u32, PartitionProgress>,
    ticks: u64,
    last_commit_tick: u64,
    waits: RecentWaits,
    trend: BacklogTrend,
    /// See [`BacklogPoint::appended`].
    appended_to_backlog: u64,
    /// For how many ticks no partition has had a member.
    unassigned_ticks: u64,
    /// For how many ticks a member has had a partition with records, but without a committed offset.
    uncommitted_ticks: u64,
    /// Whether the commits come from consumers that are not members of the group, as those of Flink do.
    is_standalone: bool,
}

/// What a topic needs to know about its whole group at one tick.
pub struct GroupContext {
    now_ms: u64,
    has_members: bool,
    has_ever_had_members: bool,
    /// The members that are working off a backlog, with the ticks since their last commit there. The empty id stands
    /// for a standalone consumer.
    busy_members: BTreeMap<String, u64>,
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
        let has_members = !group.members.is_empty();
        GroupContext { now_ms, has_members, has_ever_had_members: group.generation > 0, busy_members }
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
        let least = if self.commits < KNOWN_COMMITS_MIN { UNKNOWN_STALL_TICKS } else { STALL_TICKS_MIN };
        (STALL_FACTOR * self.longest_in_period.max(self.longest_in_last_period)).clamp(least, STALL_TICKS_MAX)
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
            // A member that leaves commits for the last time, so a commit without members counts only after a pause.
            self.is_standalone = !group.has_members && self.unassigned_ticks > 1;
            let backlog = self.partitions.values().map(|it| it.backlog).fold(0, u64::saturating_add);
            self.trend.add(BacklogPoint { tick: self.ticks, backlog, appended: self.appended_to_backlog });
        }
        if !self.partitions.is_empty() && !topic.partitions.iter().any(|it| self.unread_offset(it).is_some()) {
            self.trend = BacklogTrend::keeping_up();
        }
        advanced
    }

    fn observe_membership(&mut self, topic: &GroupTopic, group: &GroupContext) {
        let is_assigned = topic.partitions.iter().any(has_member);
        self.unassigned_ticks = if is_assigned { 0 } else { self.unassigned_ticks + 1 };

        let is_overdue = |it: &GroupPartition| is_uncommitted(it) && !group.is_busy_within(it, u64::MAX);
        self.uncommitted_ticks = if topic.partitions.iter().any(is_overdue) { self.uncommitted_ticks + 1 } else { 0 };

        if self.is_standalone && group.has_members {
            // The last commit was an operator's, and the new members have not waited yet.
            self.partitions.values_mut().for_each(PartitionProgress::end_wait);
        }
        self.is_standalone = !group.has_members && (self.is_standalone || !group.has_ever_had_members);
    }

    fn observe_partitions(&mut self, topic: &GroupTopic, group: &GroupContext) -> Vec<Movement> {
        let mut before = std::mem::take(&mut self.partitions);
        let mut movements = Vec::new();
        for partition in &topic.partitions {
            let Some(committed) = partition.offset else { continue };
            let Some(mut progress) = before.remove(&partition.partition) else {
                self.partitions.insert(partition.partition, PartitionProgress::new(partition, committed));
                continue;
            };
            if progress.backlog > 0 {
                self.appended_to_backlog += readable_end(partition).saturating_sub(progress.end);
            }
            let context = TickContext {
                now_ms: group.now_ms,
                is_standalone: self.is_standalone,
                is_consumer_busy: group.is_busy_within(partition, progress.ticks_since_commit),
            };
            movements.push(progress.observe(partition, committed, context));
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

    /// Sets the status of `topic`, and the `lag_ms` and `stalled_ms` of its partitions. The offsets in `topic` may be
    /// newer than the last tick.
    pub fn annotate(&self, topic: &mut GroupTopic, now_ms: u64) {
        for partition in topic.partitions.iter_mut().filter(|it| it.offset.is_some()) {
            let progress = self.partitions.get(&partition.partition);
            let Some(position) = self.unread_offset(partition) else {
                partition.lag_ms = Some(0);
                continue;
            };
            partition.lag_ms = progress.and_then(|progress| progress.lag_ms(position, now_ms));
            let stalled = progress.filter(|it| partition.offset == Some(it.committed) && self.is_stalled(it));
            partition.stalled_ms = stalled.map(|progress| progress.waited_ticks * TICK_MS);
        }
        topic.set_status(self.status_of_offsets(topic).max(self.status_without_offsets(topic)));
    }

    /// The status of the partitions that have a committed offset.
    fn status_of_offsets(&self, topic: &GroupTopic) -> ConsumerStatus {
        if topic.partitions.iter().any(|it| it.stalled_ms.is_some()) {
            ConsumerStatus::Stalled
        } else if !topic.partitions.iter().any(|it| self.unread_offset(it).is_some()) {
            ConsumerStatus::CaughtUp
        } else if !self.has_consumer() {
            ConsumerStatus::Stopped
        } else {
            self.trend.status()
        }
    }

    fn status_without_offsets(&self, topic: &GroupTopic) -> ConsumerStatus {
        if !topic.partitions.iter().any(is_uncommitted) {
            ConsumerStatus::CaughtUp
        } else if self.uncommitted_ticks < self.waits.stall_ticks() {
            ConsumerStatus::Measuring
        } else {
            ConsumerStatus::NotCommitting
        }
    }

    fn is_stalled(&self, progress: &PartitionProgress) -> bool {
        progress.waited_ticks >= self.waits.stall_ticks() && (self.has_consumer() || progress.is_crashing())
    }

    /// Only its commits show that a standalone consumer runs.
    fn has_consumer(&self) -> bool {
        if self.is_standalone {
            let is_recent = self.ticks - self.last_commit_tick < self.waits.stall_ticks();
            is_recent || self.partitions.values().all(|it| it.waited_ticks < self.waits.stall_ticks())
        } else {
            self.unassigned_ticks < UNASSIGNED_TICKS
        }
    }

    /// The offset from which the group has records to read, if it has any.
    fn unread_offset(&self, partition: &GroupPartition) -> Option<u64> {
        let committed = partition.offset?;
        let progress = self.partitions.get(&partition.partition).filter(|it| it.committed <= committed);
        let position = committed.max(progress.map_or(partition.first_offset, |it| it.position(partition)));
        (position < readable_end(partition)).then_some(position)
    }
}

fn is_uncommitted(partition: &GroupPartition) -> bool {
    has_member(partition) && partition.has_unknown_lag()
}

#[cfg(test)]
mod tests;
