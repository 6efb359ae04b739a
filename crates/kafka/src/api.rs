//! The APIs that seedlog serves.

use crate::messages;
use crate::wire::Wire;
use std::ops::RangeInclusive;

/// The request of an API.
pub trait Request: Wire {
    const API: Api;
    type Response: Wire;
}

/// Passes the table of the APIs to a macro: name, key, versions, request and response.
macro_rules! with_apis {
    ($user:ident) => {
        $user! {
            // A node refuses the versions 0 to 2. Old librdkafka compresses only if the list has version 0.
            Produce = 0, 0..=8, ProduceRequest, ProduceResponse;
            Fetch = 1, 4..=11, FetchRequest, FetchResponse;
            ListOffsets = 2, 1..=5, ListOffsetsRequest, ListOffsetsResponse;
            Metadata = 3, 0..=8, MetadataRequest, MetadataResponse;
            OffsetCommit = 8, 1..=7, OffsetCommitRequest, OffsetCommitResponse;
            OffsetFetch = 9, 1..=5, OffsetFetchRequest, OffsetFetchResponse;
            FindCoordinator = 10, 0..=2, FindCoordinatorRequest, FindCoordinatorResponse;
            JoinGroup = 11, 0..=5, JoinGroupRequest, JoinGroupResponse;
            Heartbeat = 12, 0..=3, HeartbeatRequest, HeartbeatResponse;
            LeaveGroup = 13, 0..=3, LeaveGroupRequest, LeaveGroupResponse;
            SyncGroup = 14, 0..=3, SyncGroupRequest, SyncGroupResponse;
            DescribeGroups = 15, 0..=4, DescribeGroupsRequest, DescribeGroupsResponse;
            ListGroups = 16, 0..=2, ListGroupsRequest, ListGroupsResponse;
            SaslHandshake = 17, 0..=1, SaslHandshakeRequest, SaslHandshakeResponse;
            ApiVersions = 18, 0..=2, ApiVersionsRequest, ApiVersionsResponse;
            CreateTopics = 19, 2..=4, CreateTopicsRequest, CreateTopicsResponse;
            DeleteTopics = 20, 1..=3, DeleteTopicsRequest, DeleteTopicsResponse;
            DeleteRecords = 21, 0..=1, DeleteRecordsRequest, DeleteRecordsResponse;
            InitProducerId = 22, 0..=1, InitProducerIdRequest, InitProducerIdResponse;
            DescribeConfigs = 32, 1..=3, DescribeConfigsRequest, DescribeConfigsResponse;
            AlterConfigs = 33, 0..=1, AlterConfigsRequest, AlterConfigsResponse;
            DescribeLogDirs = 35, 1..=1, DescribeLogDirsRequest, DescribeLogDirsResponse;
            CreatePartitions = 37, 0..=1, CreatePartitionsRequest, CreatePartitionsResponse;
            DeleteGroups = 42, 0..=1, DeleteGroupsRequest, DeleteGroupsResponse;
            IncrementalAlterConfigs = 44, 0..=0, IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse;
        }
    };
}

#[cfg(any(test, fuzzing))]
pub(crate) use with_apis;

macro_rules! declare {
    ($($name:ident = $key:literal, $versions:expr, $request:ident, $response:ident;)*) => {
        /// The number of a variant is the API's key.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum Api {
            $($name = $key),*
        }

        impl Api {
            pub const ALL: &[Api] = &[$(Api::$name),*];

            pub fn with_key(key: i16) -> Option<Api> {
                Api::ALL.iter().copied().find(|api| *api as i16 == key)
            }

            pub fn versions(self) -> RangeInclusive<i16> {
                match self {
                    $(Api::$name => $versions),*
                }
            }

            /// The name in metrics, logs and traces, such as `KafkaProduce`.
            pub fn method(self) -> &'static str {
                match self {
                    $(Api::$name => concat!("Kafka", stringify!($name))),*
                }
            }
        }

        $(impl Request for messages::$request {
            const API: Api = Api::$name;
            type Response = messages::$response;
        })*
    };
}

with_apis!(declare);
