//! The lag and the status of a whole consumer group.

use crate::v1::{ConsumerStatus, Group, GroupPartition, GroupTopic};

impl Group {
    /// The sum of the lags of all partitions. Unknown if the group has none.
    pub fn lag(&self) -> Option<u64> {
        self.topics.iter().filter_map(GroupTopic::lag).reduce(u64::saturating_add)
    }

    /// The largest lag in time of any partition, in milliseconds. Unknown if it is not known for any.
    pub fn lag_ms(&self) -> Option<u64> {
        self.topics.iter().filter_map(GroupTopic::lag_ms).max()
    }

    /// The most severe status of the group's topics. While some topics have a member, the others do not count, because
    /// a group keeps the offsets of topics that it no longer subscribes to.
    pub fn status(&self) -> ConsumerStatus {
        let has_member = |topic: &&GroupTopic| topic.partitions.iter().any(|it| !it.member_id.is_empty());
        let of_assigned = self.topics.iter().filter(has_member).map(GroupTopic::status).reduce(ConsumerStatus::worse);
        let of_all = || self.topics.iter().map(GroupTopic::status).reduce(ConsumerStatus::worse);
        of_assigned.or_else(of_all).unwrap_or_default()
    }

    /// The sum of [`GroupTopic::uncommitted_partitions`].
    pub fn uncommitted_partitions(&self) -> usize {
        self.topics.iter().map(GroupTopic::uncommitted_partitions).sum()
    }
}

impl GroupTopic {
    /// The sum of the lags of the partitions.
    pub fn lag(&self) -> Option<u64> {
        self.partitions.iter().filter_map(|partition| partition.lag).reduce(u64::saturating_add)
    }

    /// The largest lag in time of any partition.
    pub fn lag_ms(&self) -> Option<u64> {
        self.partitions.iter().filter_map(|partition| partition.lag_ms).max()
    }

    /// How many partitions have a member and records, but no committed offset.
    pub fn uncommitted_partitions(&self) -> usize {
        self.partitions.iter().filter(|it| !it.member_id.is_empty() && it.has_records_but_no_offset()).count()
    }
}

impl GroupPartition {
    /// If so, the lag is an upper bound, because a consumer may begin at the end.
    pub fn has_records_but_no_offset(&self) -> bool {
        self.offset.is_none() && self.first_offset < self.next_offset
    }
}

impl ConsumerStatus {
    /// The status that needs an operator more urgently.
    pub fn worse(self, other: ConsumerStatus) -> ConsumerStatus {
        use ConsumerStatus::{
            Blocked, CatchingUp, CaughtUp, FallingBehind, KeepingUp, Measuring, NotCommitting, Stalled, Stopped,
        };
        let by_severity =
            [CaughtUp, KeepingUp, CatchingUp, Measuring, Blocked, Stopped, NotCommitting, FallingBehind, Stalled];
        std::cmp::max_by_key(self, other, |status| by_severity.iter().position(|it| it == status))
    }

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
            ConsumerStatus::Blocked => "blocked",
        }
    }
}
