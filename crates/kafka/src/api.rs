//! The table of the Kafka APIs and versions that seedlog supports, from which [`Api`] is generated. A *flexible*
//! version uses the compact encoding of KIP-482 (see `wire.rs`).

use crate::messages;
use crate::wire::{Version, Wire};
use std::ops::RangeInclusive;

/// The request of an API.
pub trait Request: Wire {
    const API: Api;
    type Response: Wire;
}

/// Stands in for the first flexible version of an API that always uses the classic encoding.
const NEVER_FLEXIBLE: i16 = i16::MAX;

/// Passes the table of the APIs to a macro: name, key, versions, first flexible version, request and response.
macro_rules! with_apis {
    ($callback:ident) => {
        $callback! {
            // Versions 0 to 2 are advertised but refused: old librdkafka compresses only if version 0 is listed.
            Produce = 0, 0..=9, 9, ProduceRequest, ProduceResponse;
            Fetch = 1, 4..=15, 12, FetchRequest, FetchResponse;
            ListOffsets = 2, 0..=8, 6, ListOffsetsRequest, ListOffsetsResponse;
            Metadata = 3, 0..=12, 9, MetadataRequest, MetadataResponse;
            OffsetCommit = 8, 1..=9, 8, OffsetCommitRequest, OffsetCommitResponse;
            OffsetFetch = 9, 1..=9, 6, OffsetFetchRequest, OffsetFetchResponse;
            FindCoordinator = 10, 0..=4, 3, FindCoordinatorRequest, FindCoordinatorResponse;
            JoinGroup = 11, 0..=9, 6, JoinGroupRequest, JoinGroupResponse;
            Heartbeat = 12, 0..=4, 4, HeartbeatRequest, HeartbeatResponse;
            LeaveGroup = 13, 0..=5, 4, LeaveGroupRequest, LeaveGroupResponse;
            SyncGroup = 14, 0..=5, 4, SyncGroupRequest, SyncGroupResponse;
            DescribeGroups = 15, 0..=6, 5, DescribeGroupsRequest, DescribeGroupsResponse;
            ListGroups = 16, 0..=5, 3, ListGroupsRequest, ListGroupsResponse;
            SaslHandshake = 17, 0..=1, NEVER_FLEXIBLE, SaslHandshakeRequest, SaslHandshakeResponse;
            ApiVersions = 18, 0..=4, 3, ApiVersionsRequest, ApiVersionsResponse;
            CreateTopics = 19, 0..=7, 5, CreateTopicsRequest, CreateTopicsResponse;
            DeleteTopics = 20, 0..=6, 4, DeleteTopicsRequest, DeleteTopicsResponse;
            DeleteRecords = 21, 0..=2, 2, DeleteRecordsRequest, DeleteRecordsResponse;
            InitProducerId = 22, 0..=4, 2, InitProducerIdRequest, InitProducerIdResponse;
            AddPartitionsToTxn = 24, 0..=3, 3, AddPartitionsToTxnRequest, AddPartitionsToTxnResponse;
            AddOffsetsToTxn = 25, 0..=3, 3, AddOffsetsToTxnRequest, AddOffsetsToTxnResponse;
            EndTxn = 26, 0..=3, 3, EndTxnRequest, EndTxnResponse;
            TxnOffsetCommit = 28, 0..=3, 3, TxnOffsetCommitRequest, TxnOffsetCommitResponse;
            DescribeAcls = 29, 1..=3, 2, DescribeAclsRequest, DescribeAclsResponse;
            CreateAcls = 30, 1..=3, 2, CreateAclsRequest, CreateAclsResponse;
            DeleteAcls = 31, 1..=3, 2, DeleteAclsRequest, DeleteAclsResponse;
            DescribeConfigs = 32, 0..=4, 4, DescribeConfigsRequest, DescribeConfigsResponse;
            AlterConfigs = 33, 0..=2, 2, AlterConfigsRequest, AlterConfigsResponse;
            DescribeLogDirs = 35, 0..=4, 2, DescribeLogDirsRequest, DescribeLogDirsResponse;
            SaslAuthenticate = 36, 0..=2, 2, SaslAuthenticateRequest, SaslAuthenticateResponse;
            CreatePartitions = 37, 0..=3, 2, CreatePartitionsRequest, CreatePartitionsResponse;
            DeleteGroups = 42, 0..=2, 2, DeleteGroupsRequest, DeleteGroupsResponse;
            IncrementalAlterConfigs = 44, 0..=1, 1, IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse;
            AlterPartitionReassignments = 45, 0..=0, 0,
                AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse;
            ListPartitionReassignments = 46, 0..=0, 0,
                ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse;
            OffsetDelete = 47, 0..=0, NEVER_FLEXIBLE, OffsetDeleteRequest, OffsetDeleteResponse;
            DescribeClientQuotas = 48, 0..=1, 1, DescribeClientQuotasRequest, DescribeClientQuotasResponse;
            AlterClientQuotas = 49, 0..=1, 1, AlterClientQuotasRequest, AlterClientQuotasResponse;
            DescribeUserScramCredentials = 50, 0..=0, 0,
                DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse;
            AlterUserScramCredentials = 51, 0..=0, 0,
                AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse;
            DescribeQuorum = 55, 0..=2, 0, DescribeQuorumRequest, DescribeQuorumResponse;
            DescribeCluster = 60, 0..=2, 0, DescribeClusterRequest, DescribeClusterResponse;
            DescribeProducers = 61, 0..=0, 0, DescribeProducersRequest, DescribeProducersResponse;
            DescribeTransactions = 65, 0..=0, 0, DescribeTransactionsRequest, DescribeTransactionsResponse;
            ListTransactions = 66, 0..=1, 0, ListTransactionsRequest, ListTransactionsResponse;
            ConsumerGroupHeartbeat = 68, 0..=1, 0, ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse;
            ConsumerGroupDescribe = 69, 0..=1, 0, ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse;
            ShareGroupHeartbeat = 76, 1..=1, 0, ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse;
            ShareGroupDescribe = 77, 1..=1, 0, ShareGroupDescribeRequest, ShareGroupDescribeResponse;
            ShareFetch = 78, 1..=2, 0, ShareFetchRequest, ShareFetchResponse;
            ShareAcknowledge = 79, 1..=2, 0, ShareAcknowledgeRequest, ShareAcknowledgeResponse;
            DescribeShareGroupOffsets = 90, 0..=1, 0,
                DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsResponse;
            AlterShareGroupOffsets = 91, 0..=0, 0, AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsResponse;
            DeleteShareGroupOffsets = 92, 0..=0, 0, DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsResponse;
        }
    };
}

#[cfg(any(test, fuzzing))]
pub(crate) use with_apis;

macro_rules! declare {
    ($($name:ident = $key:literal, $versions:expr, $flexible:expr, $request:ident, $response:ident;)*) => {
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

            /// The version with this number, and its encoding.
            pub fn version(self, number: i16) -> Version {
                let first_flexible = match self {
                    $(Api::$name => $flexible),*
                };
                Version { number, is_flexible: number >= first_flexible }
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

impl Request for messages::RawFetchRequest {
    const API: Api = Api::Fetch;
    type Response = messages::FetchResponseOf<bytes::Bytes>;
}
