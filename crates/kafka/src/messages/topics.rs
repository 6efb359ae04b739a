//! The APIs that create, grow, trim, measure and delete topics.

use super::by_topic::ByTopic;
use super::configs::Config;
use crate::error_code::ErrorCode;
use crate::wire::{Uuid, messages};

messages! {
    CreateTopicsRequest {
        topics: Vec<NewTopic>,
        timeout_ms: i32,
        validate_only: bool [1..],
    }

    NewTopic {
        name: String,
        partitions: i32 = -1,
        replication_factor: i16 = -1,
        assignments: Vec<ReplicaAssignment>,
        configs: Vec<Config>,
    }

    ReplicaAssignment {
        partition: i32,
        broker_ids: Vec<i32>,
    }

    CreateTopicsResponse {
        throttle_time_ms: i32 [2..],
        topics: Vec<CreatedTopic>,
    }

    CreatedTopic {
        name: String,
        id: Uuid [7..],
        error: ErrorCode,
        error_message: Option<String> [1..],
        partitions: i32 [5..] = -1,
        replication_factor: i16 [5..] = -1,
        configs: Option<Vec<CreatedConfig>> [5..] = Some(Vec::new()),
    }

    /// See [`DescribedConfig`](super::DescribedConfig).
    CreatedConfig {
        config: Config,
        read_only: bool,
        source: i8,
        is_sensitive: bool,
    }

    CreatePartitionsResponse {
        throttle_time_ms: i32,
        topics: Vec<TopicResult>,
    }

    TopicResult {
        name: String,
        error: ErrorCode,
        error_message: Option<String>,
    }

    CreatePartitionsRequest {
        topics: Vec<NewPartitions>,
        timeout_ms: i32,
        validate_only: bool,
    }

    NewPartitions {
        name: String,
        /// The old and the new partitions together.
        count: i32,
        assignments: Option<Vec<Replicas>>,
    }

    Replicas {
        broker_ids: Vec<i32>,
    }

    DeleteTopicsRequest {
        topics: Vec<TopicToDelete> [6..],
        names: Vec<String> [..=5],
        timeout_ms: i32,
    }

    /// A request has either the name or the id.
    TopicToDelete {
        name: Option<String>,
        id: Uuid [6..],
    }

    DeleteTopicsResponse {
        throttle_time_ms: i32 [1..],
        topics: Vec<DeletedTopic>,
    }

    DeletedTopic {
        topic: TopicToDelete,
        error: ErrorCode,
        error_message: Option<String> [5..],
    }

    DeleteRecordsRequest {
        topics: Vec<ByTopic<TrimPoint>>,
        timeout_ms: i32,
    }

    TrimPoint {
        partition: i32,
        /// The first offset that stays. -1 deletes all records.
        offset: i64,
    }

    DeleteRecordsResponse {
        throttle_time_ms: i32,
        topics: Vec<ByTopic<TrimmedPartition>>,
    }

    TrimmedPartition {
        partition: i32,
        low_watermark: i64 = -1,
        error: ErrorCode,
    }

    DescribeLogDirsRequest {
        /// `None` means all partitions.
        topics: Option<Vec<ByTopic<i32>>>,
    }

    DescribeLogDirsResponse {
        throttle_time_ms: i32,
        error: ErrorCode [3..],
        directories: Vec<LogDir>,
    }

    LogDir {
        error: ErrorCode,
        path: String,
        topics: Vec<ByTopic<PartitionSize>>,
        total_bytes: i64 [4..] = -1,
        usable_bytes: i64 [4..] = -1,
    }

    PartitionSize {
        partition: i32,
        bytes: i64,
        offset_lag: i64,
        is_future: bool,
    }

    AlterPartitionReassignmentsRequest {
        timeout_ms: i32,
        topics: Vec<ByTopic<NewReplicas>>,
    }

    NewReplicas {
        partition: i32,
        /// `None` cancels the partition's reassignment.
        broker_ids: Option<Vec<i32>>,
    }

    AlterPartitionReassignmentsResponse {
        throttle_time_ms: i32,
        error: ErrorCode,
        error_message: Option<String>,
        topics: Vec<ByTopic<ReassignedPartition>>,
    }

    ReassignedPartition {
        partition: i32,
        error: ErrorCode,
        error_message: Option<String>,
    }

    ListPartitionReassignmentsRequest {
        timeout_ms: i32,
        /// `None` means all partitions.
        topics: Option<Vec<ByTopic<i32>>>,
    }

    ListPartitionReassignmentsResponse {
        throttle_time_ms: i32,
        error: ErrorCode,
        error_message: Option<String>,
        topics: Vec<ByTopic<Reassignment>>,
    }

    Reassignment {
        partition: i32,
        replicas: Vec<i32>,
        adding_replicas: Vec<i32>,
        removing_replicas: Vec<i32>,
    }
}
