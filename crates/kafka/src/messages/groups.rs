//! The APIs of the members of a consumer group, and of its committed offsets.

use super::ByTopic;
use crate::error_code::ErrorCode;
use crate::wire::messages;
use bytes::Bytes;

messages! {
    JoinGroupRequest {
        group: String,
        session_timeout_ms: i32,
        rebalance_timeout_ms: i32 [1..] = -1,
        member_id: String,
        instance_id: Option<String> [5..],
        protocol_type: String,
        protocols: Vec<GroupProtocol>,
        reason: Option<String> [8..],
    }

    GroupProtocol {
        name: String,
        subscription: Bytes,
    }

    JoinGroupResponse {
        throttle_time_ms: i32 [2..],
        error: ErrorCode,
        generation: i32 = -1,
        protocol_type: Option<String> [7..],
        /// After an error, seedlog puts the reason here. Kafka's own clients ignore it.
        protocol: String,
        leader_id: String,
        /// Tells a restarted static leader that the group keeps its assignments (KIP-814).
        skip_assignment: bool [9..],
        member_id: String,
        members: Vec<JoinedMember>,
    }

    JoinedMember {
        member_id: String,
        instance_id: Option<String> [5..],
        subscription: Bytes,
    }

    SyncGroupRequest {
        group: String,
        generation: i32,
        member_id: String,
        instance_id: Option<String> [3..],
        protocol_type: Option<String> [5..],
        protocol: Option<String> [5..],
        assignments: Vec<MemberAssignment>,
    }

    MemberAssignment {
        member_id: String,
        assignment: Bytes,
    }

    SyncGroupResponse {
        throttle_time_ms: i32 [1..],
        error: ErrorCode,
        protocol_type: Option<String> [5..],
        protocol: Option<String> [5..],
        assignment: Bytes,
    }

    HeartbeatRequest {
        group: String,
        generation: i32,
        member_id: String,
        instance_id: Option<String> [3..],
    }

    HeartbeatResponse {
        throttle_time_ms: i32 [1..],
        error: ErrorCode,
    }

    LeaveGroupRequest {
        group: String,
        member_id: String [..=2],
        members: Vec<LeavingMember> [3..],
    }

    /// The id may be empty if the instance id is given.
    LeavingMember {
        member_id: String,
        instance_id: Option<String>,
        reason: Option<String> [5..],
    }

    LeaveGroupResponse {
        throttle_time_ms: i32 [1..],
        error: ErrorCode,
        members: Vec<LeftMember> [3..],
    }

    LeftMember {
        member_id: String,
        instance_id: Option<String>,
        error: ErrorCode,
    }

    OffsetCommitRequest {
        group: String,
        /// The generation or, with the consumer protocol, the member's epoch.
        generation: i32 = -1,
        member_id: String,
        instance_id: Option<String> [7..],
        retention_ms: i64 [2..=4] = -1,
        topics: Vec<ByTopic<OffsetToCommit>>,
    }

    OffsetToCommit {
        partition: i32,
        offset: i64,
        commit_time_ms: i64 [..=1] = -1,
        leader_epoch: i32 [6..] = -1,
        metadata: Option<String>,
    }

    OffsetCommitResponse {
        throttle_time_ms: i32 [3..],
        topics: Vec<ByTopic<CommitResult>>,
    }

    CommitResult {
        partition: i32,
        error: ErrorCode,
    }

    /// See [`OffsetFetchRequest::of_group`].
    OffsetFetchRequest {
        group: GroupOffsetsQuery [..GROUP_LIST_FROM_VERSION],
        groups: Vec<GroupOffsetsQuery> [GROUP_LIST_FROM_VERSION..],
        /// Whether to wait for the offsets of open transactions.
        require_stable: bool [7..],
    }

    GroupOffsetsQuery {
        name: String,
        member_id: Option<String> [9..],
        member_epoch: i32 [9..] = -1,
        /// `None` means all topics.
        topics: Option<Vec<ByTopic<i32>>>,
    }

    OffsetFetchResponse {
        throttle_time_ms: i32 [3..],
        group: GroupOffsets [..GROUP_LIST_FROM_VERSION],
        groups: Vec<GroupOffsets> [GROUP_LIST_FROM_VERSION..],
    }

    GroupOffsets {
        name: String [GROUP_LIST_FROM_VERSION..],
        topics: Vec<ByTopic<CommittedOffset>>,
        error: ErrorCode [2..],
    }

    CommittedOffset {
        partition: i32,
        offset: i64 = -1,
        leader_epoch: i32 [5..] = -1,
        metadata: Option<String>,
        error: ErrorCode,
    }
}

/// From this version on, OffsetFetch has a list of groups (KIP-709).
pub const GROUP_LIST_FROM_VERSION: i16 = 8;

impl OffsetFetchRequest {
    /// Asks for the offsets of one group, in any version. `None` means all topics.
    pub fn of_group(name: &str, topics: Option<Vec<ByTopic<i32>>>) -> OffsetFetchRequest {
        let group = GroupOffsetsQuery { name: name.to_owned(), topics, ..GroupOffsetsQuery::default() };
        OffsetFetchRequest { groups: vec![group.clone()], group, require_stable: false }
    }
}

impl OffsetFetchResponse {
    /// The result for the only group of the request, in any version.
    pub fn into_single(mut self) -> GroupOffsets {
        self.groups.pop().unwrap_or(self.group)
    }
}
