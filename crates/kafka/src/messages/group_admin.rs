//! The APIs that list, describe and delete consumer groups, and delete their offsets.

use super::{ByTopic, CommitResult, OPERATIONS_OMITTED};
use crate::error_code::ErrorCode;
use crate::wire::messages;
use bytes::Bytes;

messages! {
    /// An empty filter matches all groups.
    ListGroupsRequest {
        states: Vec<String> [4..],
        group_types: Vec<String> [5..],
    }

    ListGroupsResponse {
        throttle_time_ms: i32 [1..],
        error: ErrorCode,
        groups: Vec<ListedGroup>,
    }

    ListedGroup {
        name: String,
        protocol_type: String,
        state: String [4..],
        group_type: String [5..],
    }

    DescribeGroupsRequest {
        groups: Vec<String>,
        include_authorized_operations: bool [3..],
    }

    DescribeGroupsResponse {
        throttle_time_ms: i32 [1..],
        groups: Vec<DescribedGroup>,
    }

    DescribedGroup {
        error: ErrorCode,
        error_message: Option<String> [6..],
        name: String,
        /// `Dead` if there is no such group.
        state: String,
        protocol_type: String,
        protocol: String,
        members: Vec<DescribedMember>,
        authorized_operations: i32 [3..] = OPERATIONS_OMITTED,
    }

    DescribedMember {
        member_id: String,
        instance_id: Option<String> [4..],
        client_id: String,
        client_host: String,
        subscription: Bytes,
        assignment: Bytes,
    }

    DeleteGroupsRequest {
        groups: Vec<String>,
    }

    DeleteGroupsResponse {
        throttle_time_ms: i32,
        groups: Vec<DeletedGroup>,
    }

    DeletedGroup {
        name: String,
        error: ErrorCode,
    }

    OffsetDeleteRequest {
        group: String,
        topics: Vec<ByTopic<i32>>,
    }

    OffsetDeleteResponse {
        error: ErrorCode,
        throttle_time_ms: i32,
        topics: Vec<ByTopic<CommitResult>>,
    }
}
