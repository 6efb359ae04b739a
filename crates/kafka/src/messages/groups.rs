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
    }

    LeaveGroupResponse {
        throttle_time_ms: i32 [1..],
        error: ErrorCode,
        members: Vec<LeftMember> [3..],
    }

    LeftMember {
        member: LeavingMember,
        error: ErrorCode,
    }

    OffsetCommitRequest {
        group: String,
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

    OffsetFetchRequest {
        group: String,
        /// `None` means all topics.
        topics: Option<Vec<ByTopic<i32>>>,
        /// Whether to wait for the offsets of open transactions.
        require_stable: bool [7..],
    }

    OffsetFetchResponse {
        throttle_time_ms: i32 [3..],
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
