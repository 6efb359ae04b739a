//! Nodes of two versions in one cluster.
//!
//! - Version 0.3 and the current version: fields and methods that version 0.3 does not have never reach such
//!   a node and never come from it.
//! - The current version and the next one: see `levels.rs`.

use crate::event::Subject;
use crate::levels;
use crate::messages::subject;
use crate::released::{ReleasedSchema, strip_unknown_fields};
use crate::world::World;
use prost::Message;
use prost_reflect::MessageDescriptor;
use seedlog_api::raft_v1 as raft;
use seedlog_api::v1 as api;
use seedlog_runtime::sim::{AnyMessage, Call, Versions, set_versions};
use std::any::Any;
use std::net::SocketAddr;
use tonic::Status;

/// Makes the simulated network treat the nodes in the world's `older_nodes` as running the older version.
pub fn install(world: &World) {
    set_versions(MixedVersions { world: world.clone(), released: ReleasedSchema::embedded() });
}

struct MixedVersions {
    world: World,
    released: ReleasedSchema,
}

/// How many ends of a call are of the older version.
#[derive(Clone, Copy, PartialEq, Eq)]
enum OlderEnds {
    None,
    One,
    Both,
}

impl MixedVersions {
    fn older_ends(&self, call: Call<'_>) -> OlderEnds {
        let world = self.world.lock();
        let is_previous = |address: SocketAddr| match subject(address) {
            Some(Subject::Node(number)) => world.older_nodes.contains(&number),
            _ => false,
        };
        match (is_previous(call.client), is_previous(call.server)) {
            (false, false) => OlderEnds::None,
            (true, true) => OlderEnds::Both,
            _ => OlderEnds::One,
        }
    }

    /// Fails the run if the receiver of the message cannot read it.
    fn check_level(&self, receiver: SocketAddr, message: &dyn Any) {
        let Some(Subject::Node(number)) = subject(receiver) else { return };
        let needed = levels::needed_by(message);
        let supported = self.world.lock().level_of(number);
        if needed > supported && !self.world.has_failed() {
            let what = format!("node {number} supports level {supported} and gets something of level {needed}");
            self.world.fail("feature level", what);
        }
    }

    fn count_omission(&self, older_ends: OlderEnds) {
        if older_ends == OlderEnds::One {
            self.world.count("mixed_versions");
        }
    }
}

impl Versions for MixedVersions {
    fn both_support_method(&self, call: Call<'_>) -> bool {
        let older_ends = self.older_ends(call);
        let is_supported = older_ends == OlderEnds::None
            || self.world.lock().to_next_version
            || self.released.method(call.path).is_some();
        if !is_supported {
            self.count_omission(older_ends);
        }
        is_supported
    }

    fn keep_common_fields(&self, call: Call<'_>, is_answer: bool, message: AnyMessage) -> Result<AnyMessage, Status> {
        self.check_level(if is_answer { call.client } else { call.server }, &*message);
        if self.world.lock().to_next_version {
            return Ok(message);
        }

        let older_ends = self.older_ends(call);
        let method = if older_ends == OlderEnds::None { None } else { self.released.method(call.path) };
        let Some(method) = method else { return Ok(message) };
        let descriptor = if is_answer { method.output() } else { method.input() };
        let (message, has_lost_fields) = downgrade(&descriptor, message)?;
        if has_lost_fields {
            self.count_omission(older_ends);
        }
        Ok(message)
    }
}

/// Removes the fields that `descriptor` does not have. Returns the message, and whether a field was removed.
fn downgrade(descriptor: &MessageDescriptor, message: AnyMessage) -> Result<(AnyMessage, bool), Status> {
    macro_rules! one_of {
        ($($package:ident: $($message:ident)*);* $(;)?) => {
            $($(let message = match message.downcast::<$package::$message>() {
                Ok(message) => return downgrade_typed(descriptor, *message),
                Err(other) => other,
            };)*)*
            drop(message);
            panic!("a message of a type that is not in the list: a {} of today", descriptor.full_name());
        };
    }
    one_of! {
        api: ProduceRequest ProduceResponse ConsumeRequest ConsumeResponse GetServersRequest GetServersResponse
            TrimRequest TrimResponse RegisterProducerRequest RegisterProducerResponse CreateTopicRequest
            CreateTopicResponse ListTopicsRequest ListTopicsResponse DescribeTopicRequest DescribeTopicResponse
            SetTopicRequest SetTopicResponse DeleteTopicRequest DeleteTopicResponse ContinueAtRequest ContinueAtResponse
            RaiseFeatureLevelRequest RaiseFeatureLevelResponse
            RemoveServerRequest RemoveServerResponse ReplaceServerRequest
            ReplaceServerResponse TransferLeaderRequest TransferLeaderResponse ScrubRequest ScrubResponse
            BackupRequest BackupResponse GetOffsetsRequest GetOffsetsResponse CommitOffsetsRequest CommitOffsetsResponse
            ListGroupsRequest ListGroupsResponse DescribeGroupRequest DescribeGroupResponse DeleteGroupRequest
            DeleteGroupResponse ListTransactionsRequest ListTransactionsResponse AbortTransactionRequest
            AbortTransactionResponse SetUserRequest SetUserResponse ListUsersRequest ListUsersResponse DeleteUserRequest
            DeleteUserResponse CreateAclsRequest CreateAclsResponse ListAclsRequest ListAclsResponse DeleteAclsRequest
            DeleteAclsResponse CheckAccessRequest CheckAccessResponse SearchRequest SearchResponse
            GetTopicDefaultsRequest GetTopicDefaultsResponse SetTopicDefaultsRequest SetTopicDefaultsResponse
            ListClientsRequest ListClientsResponse ListQuotasRequest ListQuotasResponse SetQuotaRequest SetQuotaResponse
            ReportBackupRequest ReportBackupResponse SetShareGroupRequest SetShareGroupResponse
            SurveyServersRequest SurveyServersResponse EraseDeletedRequest EraseDeletedResponse GetErasureRequest
            GetErasureResponse SetErasureDelayRequest SetErasureDelayResponse VerifyTierRequest VerifyTierResponse
            ClaimTierRequest ClaimTierResponse DiagnoseRequest DiagnoseResponse SetLogLevelsRequest
            SetLogLevelsResponse CompactDeletedRequest CompactDeletedResponse;
        raft: AppendRequest AppendResponse VoteRequest VoteResponse PreVoteRequest PreVoteResponse
            InstallSnapshotRequest InstallSnapshotResponse TransferLeaderRequest TransferLeaderResponse
            ReadIndexRequest ReadIndexResponse ForwardRequest ForwardResponse ChangeRequest ChangeResponse
            RoomRequest RoomResponse EntriesRequest EntriesResponse LostRequest LostResponse CoordinateRequest
            CoordinateResponse PingRequest PingResponse TrafficRequest TrafficResponse ReportRequest ReportResponse
            LogStartRequest LogStartResponse AnnounceRequest AnnounceResponse;
    }
}

fn downgrade_typed<M: Message + Default + 'static>(
    descriptor: &MessageDescriptor,
    message: M,
) -> Result<(AnyMessage, bool), Status> {
    let bad = |error: prost::DecodeError| Status::internal(error.to_string());
    match strip_unknown_fields(descriptor, &message.encode_to_vec()).map_err(bad)? {
        None => Ok((Box::new(message), false)),
        Some(left) => Ok((Box::new(M::decode(&left[..]).map_err(bad)?), true)),
    }
}
