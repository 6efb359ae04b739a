//! The lag and the status of a whole consumer group.

use crate::v1::{ConsumerStatus, Group, GroupPartition, GroupTopic};

impl Group {
    /// The sum of the lags of all partitions that have a committed offset. Unknown if there is no such partition.
    pub fn lag(&self) -> Option<u64> {
        self.partitions().filter_map(|partition| partition.lag).reduce(u64::saturating_add)
    }

    /// The largest lag in time of any partition, in milliseconds. Unknown if it is not known for any.
    pub fn lag_ms(&self) -> Option<u64> {
        self.partitions().filter_map(|partition| partition.lag_ms).max()
    }

    /// The most severe status of the group's topics. While some topics have a member, the others do not count, because
    /// a group keeps the offsets of topics that it no longer subscribes to.
    pub fn status(&self) -> ConsumerStatus {
        let has_member = |topic: &&GroupTopic| topic.partitions.iter().any(|it| !it.member_id.is_empty());
        let of_assigned = self.topics.iter().filter(has_member).map(GroupTopic::status).max();
        of_assigned.or_else(|| self.topics.iter().map(GroupTopic::status).max()).unwrap_or_default()
    }

    /// How many partitions have a member and records, but no committed offset. [`Group::lag`] leaves them out.
    pub fn uncommitted_partitions(&self) -> usize {
        let assigned = self.partitions().filter(|partition| !partition.member_id.is_empty());
        assigned.filter(|partition| partition.has_unknown_lag()).count()
    }

    fn partitions(&self) -> impl Iterator<Item = &GroupPartition> {
        self.topics.iter().flat_map(|topic| &topic.partitions)
    }
}

impl GroupPartition {
    /// Whether the partition has records, but no committed offset.
    pub fn has_unknown_lag(&self) -> bool {
        self.offset.is_none() && self.first_offset < self.next_offset
    }
}

impl ConsumerStatus {
    /// The name in JSON and in metrics, such as `falling_behind`.
    pub fn name(self) -> &'static str {
        match self {
            ConsumerStatus::Unspecified => "unknown",
            ConsumerStatus::CaughtUp => "caught_up",
            ConsumerStatus::KeepingUp => "keeping_up",
            ConsumerStatus::CatchingUp => "catching_up",
            ConsumerStatus::Measuring => "measuring",
            ConsumerStatus::Stopped => "stopped",
            ConsumerStatus::NotCommitting => "not_committing",
            ConsumerStatus::FallingBehind => "falling_behind",
            ConsumerStatus::Stalled => "stalled",
        }
    }
}
