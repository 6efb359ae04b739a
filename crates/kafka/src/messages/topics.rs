//! The APIs that create, grow, trim, measure and delete topics.

use super::by_topic::ByTopic;
use super::configs::Config;
use crate::error_code::ErrorCode;
use crate::wire::messages;

messages! {
    CreateTopicsRequest {
        topics: Vec<NewTopic>,
        timeout_ms: i32,
        validate_only: bool,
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
        assignments: Option<Vec<Vec<i32>>>,
    }

    DeleteTopicsRequest {
        topics: Vec<String>,
        timeout_ms: i32,
    }

    DeleteTopicsResponse {
        throttle_time_ms: i32,
        topics: Vec<DeletedTopic>,
    }

    DeletedTopic {
        name: String,
        error: ErrorCode,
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
        directories: Vec<LogDir>,
    }

    LogDir {
        error: ErrorCode,
        path: String,
        topics: Vec<ByTopic<PartitionSize>>,
    }

    PartitionSize {
        partition: i32,
        bytes: i64,
        offset_lag: i64,
        is_future: bool,
    }
}

pub type CreatePartitionsResponse = CreateTopicsResponse;
