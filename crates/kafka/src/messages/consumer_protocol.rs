//! The APIs of the consumer protocol (KIP-848), in which the coordinator assigns the partitions.

use super::OPERATIONS_OMITTED;
use crate::error_code::ErrorCode;
use crate::wire::{Tagged, Uuid, messages};

/// The member epoch with which a member joins its group.
pub const JOIN_EPOCH: i32 = 0;
/// The member epoch with which a member leaves its group.
pub const LEAVE_EPOCH: i32 = -1;
/// The member epoch with which a static member leaves for a restart.
pub const STATIC_LEAVE_EPOCH: i32 = -2;

messages! {
    /// `None` and -1 mean that a value has not changed since the last heartbeat.
    ConsumerGroupHeartbeatRequest {
        group: String,
        /// In version 0, a new member leaves this empty.
        member_id: String,
        member_epoch: i32,
        instance_id: Option<String>,
        rack_id: Option<String>,
        rebalance_timeout_ms: i32 = -1,
        topics: Option<Vec<String>>,
        /// A regular expression for further topics. An empty one removes the previous one.
        pattern: Option<String> [1..],
        assignor: Option<String>,
        owned: Option<Vec<PartitionsById>>,
    }

    PartitionsById {
        topic_id: Uuid,
        partitions: Vec<i32>,
    }

    ConsumerGroupHeartbeatResponse {
        throttle_time_ms: i32,
        error: ErrorCode,
        error_message: Option<String>,
        member_id: Option<String>,
        member_epoch: i32,
        heartbeat_interval_ms: i32,
        /// `None` if the assignment has not changed.
        assignment: Option<Tagged<TopicList<PartitionsById>>>,
    }

    TopicList<T> {
        topics: Vec<T>,
    }

    ConsumerGroupDescribeRequest {
        groups: Vec<String>,
        include_authorized_operations: bool,
    }

    ConsumerGroupDescribeResponse {
        throttle_time_ms: i32,
        groups: Vec<DescribedConsumerGroup>,
    }

    DescribedConsumerGroup {
        error: ErrorCode,
        error_message: Option<String>,
        name: String,
        state: String,
        group_epoch: i32,
        assignment_epoch: i32,
        assignor: String,
        members: Vec<DescribedConsumer>,
        authorized_operations: i32 = OPERATIONS_OMITTED,
    }

    DescribedConsumer {
        member_id: String,
        instance_id: Option<String>,
        rack_id: Option<String>,
        member_epoch: i32,
        client_id: String,
        client_host: String,
        topics: Vec<String>,
        pattern: Option<String>,
        assignment: Tagged<TopicList<NamedPartitions>>,
        target_assignment: Tagged<TopicList<NamedPartitions>>,
        /// 0 for the classic protocol, 1 for the consumer protocol.
        member_type: i8 [1..] = -1,
    }

    NamedPartitions {
        topic_id: Uuid,
        name: String,
        partitions: Vec<i32>,
    }
}

impl ConsumerGroupHeartbeatRequest {
    /// Whether the request has all fields. Clients send such a request after an error, and expect their assignment.
    pub fn is_full(&self) -> bool {
        self.rebalance_timeout_ms != -1 && (self.topics.is_some() || self.pattern.is_some()) && self.owned.is_some()
    }
}
