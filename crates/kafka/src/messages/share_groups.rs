//! The APIs of share groups (KIP-932), whose members take single records and acknowledge each of them.

use super::{ByTopic, NamedPartitions, OPERATIONS_OMITTED, PartitionsById, TopicList};
use crate::batches::Batches;
use crate::error_code::ErrorCode;
use crate::wire::{Tagged, Uuid, messages};

/// The epoch that opens a share session.
pub const OPEN_SESSION_EPOCH: i32 = 0;
/// The epoch that closes a share session.
pub const CLOSE_SESSION_EPOCH: i32 = -1;

messages! {
    ShareGroupHeartbeatRequest {
        group: String,
        member_id: String,
        member_epoch: i32,
        rack_id: Option<String>,
        /// `None` if they have not changed since the last heartbeat.
        topics: Option<Vec<String>>,
    }

    ShareGroupDescribeRequest {
        groups: Vec<String>,
        include_authorized_operations: bool,
    }

    ShareGroupDescribeResponse {
        throttle_time_ms: i32,
        groups: Vec<DescribedShareGroup>,
    }

    DescribedShareGroup {
        error: ErrorCode,
        error_message: Option<String>,
        name: String,
        state: String,
        group_epoch: i32,
        assignment_epoch: i32,
        assignor: String,
        members: Vec<DescribedShareMember>,
        authorized_operations: i32 = OPERATIONS_OMITTED,
    }

    DescribedShareMember {
        member_id: String,
        rack_id: Option<String>,
        member_epoch: i32,
        client_id: String,
        client_host: String,
        topics: Vec<String>,
        assignment: Tagged<TopicList<NamedPartitions>>,
    }

    ShareFetchRequest {
        session: ShareSessionKey,
        max_wait_ms: i32,
        min_bytes: i32,
        max_bytes: i32 = i32::MAX,
        max_records: i32,
        batch_size: i32,
        acquire_mode: i8 [2..],
        /// The request renews locks, and wants no records.
        is_renewal: bool [2..],
        /// These partitions join the session.
        topics: Vec<ById<AcknowledgedPartition>>,
        forgotten_topics: Vec<PartitionsById>,
    }

    ShareSessionKey {
        group: Option<String>,
        member_id: Option<String>,
        epoch: i32,
    }

    ById<P> {
        topic_id: Uuid,
        partitions: Vec<P>,
    }

    AcknowledgedPartition {
        partition: i32,
        batches: Vec<AcknowledgementBatch>,
    }

    AcknowledgementBatch {
        first_offset: i64,
        last_offset: i64,
        /// One for all offsets, or one for each.
        types: Vec<i8>,
    }

    ShareFetchResponse {
        throttle_time_ms: i32,
        error: ErrorCode,
        error_message: Option<String>,
        lock_timeout_ms: i32,
        topics: Vec<ById<ShareFetchedPartition>>,
        endpoints: Vec<NodeEndpoint>,
    }

    ShareFetchedPartition {
        partition: i32,
        error: ErrorCode,
        error_message: Option<String>,
        acknowledge_error: ErrorCode,
        acknowledge_error_message: Option<String>,
        current_leader: Tagged<CurrentLeader>,
        /// They can contain records that are not acquired.
        batches: Batches,
        acquired: Vec<AcquiredRecords>,
    }

    CurrentLeader {
        id: i32 = -1,
        epoch: i32 = -1,
    }

    AcquiredRecords {
        first_offset: i64,
        last_offset: i64,
        delivery_count: i16,
    }

    NodeEndpoint {
        node_id: i32,
        host: String,
        port: i32,
        rack: Option<String>,
    }

    ShareAcknowledgeRequest {
        session: ShareSessionKey,
        is_renewal: bool [2..],
        topics: Vec<ById<AcknowledgedPartition>>,
    }

    ShareAcknowledgeResponse {
        throttle_time_ms: i32,
        error: ErrorCode,
        error_message: Option<String>,
        lock_timeout_ms: i32 [2..],
        topics: Vec<ById<AcknowledgeResult>>,
        endpoints: Vec<NodeEndpoint>,
    }

    AcknowledgeResult {
        partition: i32,
        error: ErrorCode,
        error_message: Option<String>,
        current_leader: Tagged<CurrentLeader>,
    }

    DescribeShareGroupOffsetsRequest {
        groups: Vec<ShareOffsetsQuery>,
    }

    ShareOffsetsQuery {
        group: String,
        /// `None` means all partitions with a start offset.
        topics: Option<Vec<ByTopic<i32>>>,
    }

    DescribeShareGroupOffsetsResponse {
        throttle_time_ms: i32,
        groups: Vec<ShareGroupOffsets>,
    }

    ShareGroupOffsets {
        group: String,
        topics: Vec<ByNameAndId<ShareOffset>>,
        error: ErrorCode,
        error_message: Option<String>,
    }

    ByNameAndId<P> {
        name: String,
        topic_id: Uuid,
        partitions: Vec<P>,
    }

    ShareOffset {
        partition: i32,
        start_offset: i64 = -1,
        leader_epoch: i32 = -1,
        lag: i64 [1..] = -1,
        error: ErrorCode,
        error_message: Option<String>,
    }

    AlterShareGroupOffsetsRequest {
        group: String,
        topics: Vec<ByTopic<NewStartOffset>>,
    }

    NewStartOffset {
        partition: i32,
        start_offset: i64,
    }

    AlterShareGroupOffsetsResponse {
        throttle_time_ms: i32,
        error: ErrorCode,
        error_message: Option<String>,
        topics: Vec<ByNameAndId<AlteredStartOffset>>,
    }

    AlteredStartOffset {
        partition: i32,
        error: ErrorCode,
        error_message: Option<String>,
    }

    DeleteShareGroupOffsetsRequest {
        group: String,
        topics: Vec<NamedTopic>,
    }

    NamedTopic {
        name: String,
    }

    DeleteShareGroupOffsetsResponse {
        throttle_time_ms: i32,
        error: ErrorCode,
        error_message: Option<String>,
        topics: Vec<DeletedShareOffsets>,
    }

    DeletedShareOffsets {
        name: String,
        topic_id: Uuid,
        error: ErrorCode,
        error_message: Option<String>,
    }
}

pub type ShareGroupHeartbeatResponse = super::ConsumerGroupHeartbeatResponse;

impl AcknowledgementBatch {
    /// There is no record at the offset.
    pub const GAP: i8 = 0;
    pub const ACCEPT: i8 = 1;
    pub const RELEASE: i8 = 2;
    pub const REJECT: i8 = 3;
    pub const RENEW: i8 = 4;
}
