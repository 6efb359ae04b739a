//! Nodes of two versions in one cluster.
//!
//! - The last release and the current version: fields and methods that the last release does not have never reach such
//!   a node and never come from it.
//! - The current version and the next one: see `levels.rs`.

use crate::event::Subject;
use crate::levels;
use crate::messages::subject;
use crate::released::{Released, known};
use crate::world::World;
use prost::Message;
use prost_reflect::MessageDescriptor;
use seedlog_api::raft_v1 as raft;
use seedlog_api::v1 as api;
use seedlog_runtime::sim::{AnyMessage, Call, Versions, set_versions};
use std::any::Any;
use std::net::SocketAddr;
use tonic::Status;

/// From now on, `world` decides which nodes are of the older version.
pub fn distinguish(world: &World) {
    set_versions(Mixed { world: world.clone(), last: Released::last() });
}

struct Mixed {
    world: World,
    last: Released,
}

/// How many ends of a call are of the older version.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Ends {
    None,
    One,
    Both,
}

impl Mixed {
    fn ends(&self, call: Call<'_>) -> Ends {
        let world = self.world.lock();
        let is_previous = |address: SocketAddr| match subject(address) {
            Some(Subject::Node(number)) => world.previous.contains(&number),
            _ => false,
        };
        match (is_previous(call.client), is_previous(call.server)) {
            (false, false) => Ends::None,
            (true, true) => Ends::Both,
            _ => Ends::One,
        }
    }

    /// Complains if the receiver of the message cannot read it.
    fn check_level(&self, receiver: SocketAddr, message: &dyn Any) {
        let Some(Subject::Node(number)) = subject(receiver) else { return };
        let needed = levels::needed_by(message);
        let supported = self.world.lock().level_of(number);
        if needed > supported && !self.world.complained() {
            let what = format!("node {number} supports level {supported} and gets something of level {needed}");
            self.world.complain("feature level", what);
        }
    }

    fn left_out(&self, ends: Ends) {
        if ends == Ends::One {
            self.world.fired("mixed_versions");
        }
    }
}

impl Versions for Mixed {
    fn both_support_method(&self, call: Call<'_>) -> bool {
        let ends = self.ends(call);
        let have = ends == Ends::None || self.world.lock().to_next_version || self.last.method(call.path).is_some();
        if !have {
            self.left_out(ends);
        }
        have
    }

    fn keep_common_fields(&self, call: Call<'_>, is_answer: bool, message: AnyMessage) -> Result<AnyMessage, Status> {
        if self.world.lock().to_next_version {
            self.check_level(if is_answer { call.client } else { call.server }, &*message);
            return Ok(message);
        }

        let ends = self.ends(call);
        let method = if ends == Ends::None { None } else { self.last.method(call.path) };
        let Some(method) = method else { return Ok(message) };
        let of = if is_answer { method.output() } else { method.input() };
        let (message, is_less) = less(&of, message)?;
        if is_less {
            self.left_out(ends);
        }
        Ok(message)
    }
}

/// Removes the fields that `of` does not have. Returns the message, and whether a field was removed.
fn less(of: &MessageDescriptor, message: AnyMessage) -> Result<(AnyMessage, bool), Status> {
    macro_rules! one_of {
        ($($package:ident: $($message:ident)*);* $(;)?) => {
            $($(let message = match message.downcast::<$package::$message>() {
                Ok(message) => return less_of(of, *message),
                Err(other) => other,
            };)*)*
            drop(message);
            panic!("a message of a type that is not in the list: a {} of today", of.full_name());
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
            DeleteAclsResponse CheckAccessRequest CheckAccessResponse SearchRequest SearchResponse;
        raft: AppendRequest AppendResponse VoteRequest VoteResponse PreVoteRequest PreVoteResponse
            InstallSnapshotRequest InstallSnapshotResponse TransferLeaderRequest TransferLeaderResponse
            ReadIndexRequest ReadIndexResponse ForwardRequest ForwardResponse ChangeRequest ChangeResponse
            RoomRequest RoomResponse EntriesRequest EntriesResponse LostRequest LostResponse CoordinateRequest
            CoordinateResponse PingRequest PingResponse;
    }
}

fn less_of<M: Message + Default + 'static>(of: &MessageDescriptor, message: M) -> Result<(AnyMessage, bool), Status> {
    let bad = |error: prost::DecodeError| Status::internal(error.to_string());
    match known(of, &message.encode_to_vec()).map_err(bad)? {
        None => Ok((Box::new(message), false)),
        Some(left) => Ok((Box::new(M::decode(&left[..]).map_err(bad)?), true)),
    }
}
