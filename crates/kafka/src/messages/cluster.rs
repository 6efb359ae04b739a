//! The APIs with which a client begins: versions, brokers, topics and coordinators.

use crate::error_code::ErrorCode;
use crate::wire::{Uuid, messages};

messages! {
    ApiVersionsRequest {
        software_name: String [3..],
        software_version: String [3..],
    }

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

    MetadataRequest {
        /// `None` means all topics. In version 0, an empty list does.
        topics: Option<Vec<MetadataTopic>>,
        allow_auto_topic_creation: bool [4..] = true,
        include_cluster_operations: bool [8..=10],
        include_topic_operations: bool [8..],
    }

    /// A topic by its name or, from version 12 on, by its id.
    MetadataTopic {
        id: Uuid [10..],
        name: Option<String>,
    }

    MetadataResponse {
        throttle_time_ms: i32 [3..],
        brokers: Vec<Broker>,
        cluster_id: Option<String> [2..],
        controller_id: i32 [1..] = -1,
        topics: Vec<TopicMetadata>,
        authorized_operations: i32 [8..=10] = OPERATIONS_OMITTED,
    }

    Broker {
        id: i32 = -1,
        host: String,
        port: i32 = -1,
        rack: Option<String> [1..],
    }

    TopicMetadata {
        error: ErrorCode,
        /// `None` only for an unknown id.
        name: Option<String>,
        id: Uuid [10..],
        is_internal: bool [1..],
        partitions: Vec<PartitionMetadata>,
        authorized_operations: i32 [8..] = OPERATIONS_OMITTED,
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

    DescribeClusterRequest {
        include_authorized_operations: bool,
        /// [`BROKER_ENDPOINTS`] or [`CONTROLLER_ENDPOINTS`].
        endpoint_type: i8 [1..] = BROKER_ENDPOINTS,
        include_fenced_brokers: bool [2..],
    }

    DescribeClusterResponse {
        throttle_time_ms: i32,
        error: ErrorCode,
        error_message: Option<String>,
        endpoint_type: i8 [1..] = BROKER_ENDPOINTS,
        cluster_id: String,
        controller_id: i32 = -1,
        brokers: Vec<DescribedBroker>,
        authorized_operations: i32 = OPERATIONS_OMITTED,
    }

    DescribedBroker {
        id: i32,
        host: String,
        port: i32,
        rack: Option<String>,
        is_fenced: bool [2..],
    }

    /// See [`FindCoordinatorRequest::of_group`].
    FindCoordinatorRequest {
        key: String [..COORDINATOR_LIST_FROM_VERSION],
        /// 0 for a consumer group, 1 for a transactional id.
        key_type: i8 [1..],
        keys: Vec<String> [COORDINATOR_LIST_FROM_VERSION..],
    }

    FindCoordinatorResponse {
        throttle_time_ms: i32 [1..],
        error: ErrorCode [..COORDINATOR_LIST_FROM_VERSION],
        error_message: Option<String> [1..COORDINATOR_LIST_FROM_VERSION],
        node: CoordinatorNode [..COORDINATOR_LIST_FROM_VERSION],
        coordinators: Vec<FoundCoordinator> [COORDINATOR_LIST_FROM_VERSION..],
    }

    FoundCoordinator {
        key: String,
        node: CoordinatorNode,
        error: ErrorCode,
        error_message: Option<String>,
    }

    CoordinatorNode {
        id: i32 = -1,
        host: String,
        port: i32 = -1,
    }
}

/// From this version on, FindCoordinator has a list of keys (KIP-699).
pub const COORDINATOR_LIST_FROM_VERSION: i16 = 4;

/// The value of `authorized_operations` if the client has not asked. Other values have one bit for each ACL operation.
pub const OPERATIONS_OMITTED: i32 = i32::MIN;

pub const BROKER_ENDPOINTS: i8 = 1;
pub const CONTROLLER_ENDPOINTS: i8 = 2;

impl MetadataTopic {
    pub fn named(name: impl Into<String>) -> MetadataTopic {
        MetadataTopic { name: Some(name.into()), ..MetadataTopic::default() }
    }
}

impl FindCoordinatorRequest {
    /// Asks for the coordinator of one group, in any version.
    pub fn of_group(group: &str) -> FindCoordinatorRequest {
        FindCoordinatorRequest { key: group.to_owned(), key_type: 0, keys: vec![group.to_owned()] }
    }
}

impl FindCoordinatorResponse {
    /// The result for the only key of the request, in any version.
    pub fn into_single(mut self) -> FoundCoordinator {
        let FindCoordinatorResponse { node, error, error_message, .. } = self;
        self.coordinators.pop().unwrap_or(FoundCoordinator { key: String::new(), node, error, error_message })
    }
}
