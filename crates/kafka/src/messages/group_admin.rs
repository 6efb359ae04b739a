//! The APIs that list, describe and delete consumer groups.

use crate::error_code::ErrorCode;
use crate::wire::messages;
use bytes::Bytes;

messages! {
    ListGroupsRequest {}

    ListGroupsResponse {
        throttle_time_ms: i32 [1..],
        error: ErrorCode,
        groups: Vec<ListedGroup>,
    }

    ListedGroup {
        name: String,
        protocol_type: String,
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
        name: String,
        /// `Dead` if there is no such group.
        state: String,
        protocol_type: String,
        protocol: String,
        members: Vec<DescribedMember>,
        /// The default means that the node does not tell.
        authorized_operations: i32 [3..] = i32::MIN,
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
}
