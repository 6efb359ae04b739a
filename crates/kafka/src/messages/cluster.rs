//! The APIs with which a client begins: versions, brokers, topics and coordinators.

use crate::error_code::ErrorCode;
use crate::wire::messages;

messages! {
    ApiVersionsRequest {}

    ApiVersionsResponse {
        error: ErrorCode,
        apis: Vec<ApiVersions>,
        throttle_time_ms: i32 [1..],
    }

    ApiVersions {
        key: i16,
        min: i16,
        max: i16,
    }

    SaslHandshakeRequest {
        mechanism: String,
    }

    SaslHandshakeResponse {
        error: ErrorCode,
        mechanisms: Vec<String>,
    }

    MetadataRequest {
        /// `None` means all topics. In version 0, an empty list does.
        topics: Option<Vec<String>>,
        allow_auto_topic_creation: bool [4..] = true,
        include_cluster_operations: bool [8..],
        include_topic_operations: bool [8..],
    }

    MetadataResponse {
        throttle_time_ms: i32 [3..],
        brokers: Vec<Broker>,
        cluster_id: Option<String> [2..],
        controller_id: i32 [1..] = -1,
        topics: Vec<TopicMetadata>,
        /// The default means that the node does not tell.
        authorized_operations: i32 [8..] = i32::MIN,
    }

    Broker {
        id: i32 = -1,
        host: String,
        port: i32 = -1,
        rack: Option<String> [1..],
    }

    TopicMetadata {
        error: ErrorCode,
        name: String,
        is_internal: bool [1..],
        partitions: Vec<PartitionMetadata>,
        authorized_operations: i32 [8..] = i32::MIN,
    }

    PartitionMetadata {
        error: ErrorCode,
        partition: i32,
        leader_id: i32,
        leader_epoch: i32 [7..] = -1,
        replicas: Vec<i32>,
        in_sync_replicas: Vec<i32>,
        offline_replicas: Vec<i32> [5..],
    }

    FindCoordinatorRequest {
        key: String,
        /// 0 for a consumer group, 1 for a transactional id.
        key_type: i8 [1..],
    }

    FindCoordinatorResponse {
        throttle_time_ms: i32 [1..],
        error: ErrorCode,
        error_message: Option<String> [1..],
        node_id: i32 = -1,
        host: String,
        port: i32 = -1,
    }
}
