//! [`PartitionProgress`]: what a node knows about one group in one partition.
//!
//! A partition *waits* while it has unread records and a consumer, but its committed offset stays the same. Time is
//! counted in ticks of the sampler, so it stands still while the node is cut off or the cluster has no leader.

use crate::diagnostics::sampling::SAMPLE_INTERVAL;
use seedlog_api::v1::GroupPartition;

pub const TICK_MS: u64 = SAMPLE_INTERVAL.as_millis() as u64;
pub const MINUTE_TICKS: u64 = 60_000 / TICK_MS;

/// A consumer is crashing if the partition has got a member this often without a commit, and has not been without one
/// for longer than Kubernetes delays a restart.
const CRASH_RESTARTS_MIN: u32 = 2;
const CRASH_PAUSE_TICKS_MAX: u64 = 6 * MINUTE_TICKS;

#[derive(Default)]
pub struct PartitionProgress {
    pub committed: Option<u64>,
    pub waited_ticks: u64,
    /// Unlike `waited_ticks`, this never pauses.
    pub ticks_since_commit: u64,
    /// See `trend.rs`.
    pub backlog: u64,
    /// Whether the last commit has left a backlog.
    pub is_draining: bool,
    /// The readable end at the last tick, and at the last tick with a commit.
    pub end: u64,
    end_at_commit: u64,
    /// The offsets from `committed` to here have no record, for example because of an aborted transaction.
    gap_end: u64,
    unassigned_ticks: u64,
    /// For how many ticks an open transaction has kept `end` where it is.
    pub held_ticks: u64,
    /// How often the partition has got a member since the last commit, while it had unread records.
    restarts: u32,
    /// When the next unread record was appended. This is an estimate, or is outdated, unless that record is at
    /// `measured_offset`.
    next_record_ms: Option<u64>,
    measured_offset: Option<u64>,
    pub wanted_read: Option<WantedRead>,
}

/// What a partition needs to know about the rest of its group at one tick.
#[derive(Clone, Copy)]
pub struct TickContext {
    pub now_ms: u64,
    /// Whether the group's commits come from consumers that are not its members.
    pub is_standalone: bool,
    /// Whether the partition's consumer is working off the backlog of another partition.
    pub is_consumer_busy: bool,
    /// Whether the group has rebalanced since the last tick, so that a member may have come and gone in between.
    pub has_rebalanced: bool,
}

/// How the committed offset has changed during a tick.
pub enum Movement {
    None,
    /// `waited_ticks` is `None` if the partition had no consumer, so that the commit is probably an operator's.
    Forward {
        offsets: u64,
        waited_ticks: Option<u64>,
    },
    Back,
}

/// A record whose append time is needed.
#[derive(Clone, Copy)]
pub struct WantedRead {
    pub partition: u32,
    pub offset: u64,
    /// For how long the sampler has put this read off.
    pub delay_ticks: u64,
}

/// What a read at a group's position has found.
#[derive(Clone, Copy)]
pub enum NextRecord {
    AppendedAt { time_ms: u64 },
    NotBefore { offset: u64 },
}

/// Records behind an open transaction do not count, because a consumer may not be able to read them.
pub fn readable_end(partition: &GroupPartition) -> u64 {
    partition.first_open_offset.unwrap_or(partition.next_offset)
}

/// Without a committed offset, the group may still need all records.
pub fn committed_position(partition: &GroupPartition) -> u64 {
    partition.offset.unwrap_or(0).max(partition.first_offset)
}

pub fn has_member(partition: &GroupPartition) -> bool {
    !partition.member_id.is_empty()
}

impl PartitionProgress {
    pub fn new(partition: &GroupPartition) -> PartitionProgress {
        let end = readable_end(partition);
        let offset = committed_position(partition);
        let read = WantedRead { partition: partition.partition, offset, delay_ticks: 0 };
        PartitionProgress {
            committed: partition.offset,
            end,
            end_at_commit: end,
            backlog: end.saturating_sub(offset),
            wanted_read: (offset < end).then_some(read),
            ..PartitionProgress::default()
        }
    }

    /// Advances by one tick.
    pub fn observe(&mut self, partition: &GroupPartition, context: TickContext) -> Movement {
        let has_moved_back = partition.offset < self.committed;
        // A first commit says nothing about the speed, because the consumer may have begun anywhere.
        if has_moved_back || (self.committed.is_none() && partition.offset.is_some()) {
            *self = PartitionProgress::new(partition);
            return if has_moved_back { Movement::Back } else { Movement::None };
        }
        self.observe_assignment(partition, context.has_rebalanced);
        let has_consumer = has_member(partition) || context.is_standalone || self.is_crashing();

        let end = readable_end(partition);
        self.held_ticks = if partition.first_open_offset == Some(self.end) { self.held_ticks + 1 } else { 0 };
        let mut movement = Movement::None;
        if let Some(committed) = partition.offset
            && let Some(before) = self.committed
            && committed > before
        {
            let offsets = committed.min(end).saturating_sub(before);
            movement = Movement::Forward { offsets, waited_ticks: has_consumer.then_some(self.waited_ticks) };
            self.committed = partition.offset;
            self.measure_backlog(partition);
            self.is_draining = self.backlog > 0;
            self.ticks_since_commit = 0;
            self.end_wait();
        } else {
            self.ticks_since_commit += 1;
            if context.is_consumer_busy {
                // librdkafka, for one, reads a backlog one partition at a time.
                self.measure_backlog(partition);
            } else if has_consumer && self.position(partition) < self.end {
                self.waited_ticks += 1;
            }
        }

        if self.position(partition) >= end {
            self.measure_backlog(partition);
            self.end_wait();
        }
        self.update_next_record(partition, context.now_ms);
        self.end = end;
        movement
    }

    fn observe_assignment(&mut self, partition: &GroupPartition, has_rebalanced: bool) {
        if self.unassigned_ticks > 0 && (has_member(partition) || has_rebalanced) {
            // The partition has got a member since the last tick, even if that member is gone again.
            self.restarts += 1;
            self.unassigned_ticks = 0;
        }
        if !has_member(partition) {
            self.unassigned_ticks += 1;
        }
    }

    fn measure_backlog(&mut self, partition: &GroupPartition) {
        self.backlog = self.end_at_commit.saturating_sub(self.position(partition));
        self.end_at_commit = readable_end(partition);
    }

    pub fn end_wait(&mut self) {
        self.waited_ticks = 0;
        self.restarts = 0;
    }

    fn update_next_record(&mut self, partition: &GroupPartition, now_ms: u64) {
        let offset = self.position(partition);
        // A record that has been appended since the last tick is not worth a read.
        let is_new = offset >= self.end;
        if is_new {
            self.next_record_ms = (offset < readable_end(partition)).then_some(now_ms);
        }
        let delay_ticks = self.wanted_read.map_or(0, |read| read.delay_ticks + 1);
        let needs_read = !is_new && self.measured_offset != Some(offset);
        self.wanted_read = needs_read.then_some(WantedRead { partition: partition.partition, offset, delay_ticks });
    }

    /// Takes the result of a read at `offset`. `None` means that it has failed, and may be tried again later.
    pub fn note_read(&mut self, offset: u64, found: Option<NextRecord>) {
        self.wanted_read = None;
        match found {
            Some(NextRecord::AppendedAt { time_ms }) => {
                self.next_record_ms = Some(time_ms);
                self.measured_offset = Some(offset);
            }
            Some(NextRecord::NotBefore { offset }) => self.gap_end = offset,
            None => {}
        }
    }

    /// The age of the unread record at `position`, which may be newer than the last tick.
    pub fn lag_ms(&self, position: u64, now_ms: u64) -> Option<u64> {
        if position >= self.end { Some(0) } else { self.next_record_ms.map(|time_ms| now_ms.saturating_sub(time_ms)) }
    }

    pub fn is_crashing(&self) -> bool {
        self.restarts >= CRASH_RESTARTS_MIN && self.unassigned_ticks <= CRASH_PAUSE_TICKS_MAX
    }

    /// The first offset that can have an unread record.
    pub fn position(&self, partition: &GroupPartition) -> u64 {
        self.committed.unwrap_or(0).max(partition.first_offset).max(self.gap_end)
    }
}
