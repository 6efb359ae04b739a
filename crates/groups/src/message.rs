//! The requests of members and their responses, and how a follower exchanges them with the leader:
//!
//! ```text
//! | kind u8 | the fields of Kafka's message | for a join request: the client, and its principal if it has one |
//! ```
//!
//! A heartbeat of the consumer protocol has its matched topics and then its client after the fields. A join response
//! ends with `skip_assignment`.
//!
//! Each kind uses one fixed version of the Kafka message, in the classic encoding, so this format does not change when
//! nodes offer newer versions to clients.

use seedlog_kafka::messages::{
    ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, HeartbeatRequest, HeartbeatResponse, JOIN_EPOCH,
    JoinGroupRequest, JoinGroupResponse, LeaveGroupRequest, LeaveGroupResponse, SyncGroupRequest, SyncGroupResponse,
};
use seedlog_kafka::{Decoder, ErrorCode, Version, Wire};
use seedlog_state::owners::PrincipalId;
use seedlog_state::refusal::BadGroup;
use seedlog_state::topics::TopicId;

const JOIN: u8 = 0;
const SYNC: u8 = 1;
const HEARTBEAT: u8 = 2;
const LEAVE: u8 = 3;
/// Needs level 6.
const CONSUMER_HEARTBEAT: u8 = 4;

fn version_of(kind: u8) -> Version {
    Version::classic(match kind {
        JOIN => 7,
        SYNC => 5,
        CONSUMER_HEARTBEAT => 1,
        _ => 4,
    })
}

/// The estimated memory of one list element in a request, excluding its strings.
const ELEMENT_BYTES: usize = 128;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Request {
    Join(JoinGroupRequest, JoiningClient),
    Sync(SyncGroupRequest),
    Heartbeat(HeartbeatRequest),
    /// The coordinator takes the leaving members from the field `members` only.
    Leave(LeaveGroupRequest),
    ConsumerHeartbeat(Box<ConsumerHeartbeat>),
}

/// A heartbeat of the consumer protocol, with what the node that received it knows about its sender.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ConsumerHeartbeat {
    /// Has a member id even in version 0. Here and in the response, a topic's UUID is its [`TopicId`].
    pub request: ConsumerGroupHeartbeatRequest,
    /// The topics that match the member's pattern and that it may see, sorted. `None` if they have not changed.
    pub matched_topics: Option<Vec<TopicId>>,
    pub client: JoiningClient,
}

/// Information about the sender of a join, supplied by the node that received the request.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct JoiningClient {
    pub id: String,
    pub host: String,
    /// The id to assign if the member is new. The receiving node chooses it, so that it stays the same when that node
    /// retries the request.
    pub new_member_id: String,
    /// Whether the client can repeat its first join with the id from a MEMBER_ID_REQUIRED response (KIP-394).
    pub supports_member_id_required: bool,
    /// Owns the group if this join creates it.
    pub principal: Option<PrincipalId>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Response {
    Join(JoinGroupResponse),
    Sync(SyncGroupResponse),
    Heartbeat(HeartbeatResponse),
    Leave(LeaveGroupResponse),
    ConsumerHeartbeat(ConsumerGroupHeartbeatResponse),
}

impl Request {
    /// Asks whether the group waits for its members to join, and changes nothing. See [`Response::waits_for_joins`].
    pub fn waits_for_joins(group: &str) -> Request {
        Request::Heartbeat(HeartbeatRequest { group: group.to_owned(), ..HeartbeatRequest::default() })
    }

    pub fn group(&self) -> &str {
        match self {
            Request::Join(request, _) => &request.group,
            Request::Sync(request) => &request.group,
            Request::Heartbeat(request) => &request.group,
            Request::Leave(request) => &request.group,
            Request::ConsumerHeartbeat(heartbeat) => &heartbeat.request.group,
        }
    }

    /// The id of the sender. It is empty for a new classic member, and for a leave, which may concern any members.
    pub(crate) fn member_id(&self) -> &str {
        match self {
            Request::Join(request, _) => &request.member_id,
            Request::Sync(request) => &request.member_id,
            Request::Heartbeat(request) => &request.member_id,
            Request::Leave(_) => "",
            Request::ConsumerHeartbeat(heartbeat) => &heartbeat.request.member_id,
        }
    }

    /// Whether the request joins the group, under either protocol.
    pub fn is_join(&self) -> bool {
        match self {
            Request::ConsumerHeartbeat(heartbeat) => heartbeat.request.member_epoch == JOIN_EPOCH,
            other => matches!(other, Request::Join(..)),
        }
    }

    /// Whether the request could undo later work of its member if it arrived late. Only a classic heartbeat cannot: it
    /// merely extends a session. Under the consumer protocol a member keeps its id when it joins again, and so does a
    /// static member its instance id.
    pub fn must_be_fresh(&self) -> bool {
        !matches!(self, Request::Heartbeat(_))
    }

    /// Sets the owner of the group, in case this request creates it.
    pub fn set_principal(&mut self, principal: Option<PrincipalId>) {
        match self {
            Request::Join(_, client) => client.principal = principal,
            Request::ConsumerHeartbeat(heartbeat) => heartbeat.client.principal = principal,
            Request::Sync(_) | Request::Heartbeat(_) | Request::Leave(_) => {}
        }
    }

    /// An upper bound for the memory of the request, or of a response that echoes it.
    pub fn bytes(&self) -> usize {
        let elements = match self {
            Request::Join(request, _) => request.protocols.len(),
            Request::Sync(request) => request.assignments.len(),
            Request::Heartbeat(_) => 0,
            Request::Leave(request) => request.members.len(),
            Request::ConsumerHeartbeat(heartbeat) => {
                let ConsumerGroupHeartbeatRequest { topics, owned, .. } = &heartbeat.request;
                topics.as_ref().map_or(0, Vec::len) + owned.as_ref().map_or(0, Vec::len)
            }
        };
        self.encode().len() + (4 + elements) * ELEMENT_BYTES
    }

    /// Whether the response may wait for other members.
    pub fn may_wait(&self) -> bool {
        matches!(self, Request::Join(..) | Request::Sync(_))
    }

    pub fn encode(&self) -> Vec<u8> {
        match self {
            Request::Join(request, client) => {
                let mut out = encode_message(JOIN, request);
                client.encode(&mut out);
                out
            }
            Request::ConsumerHeartbeat(heartbeat) => {
                let ConsumerHeartbeat { request, matched_topics, client } = &**heartbeat;
                let mut out = encode_message(CONSUMER_HEARTBEAT, request);
                let signed = |ids: &Vec<TopicId>| ids.iter().map(|id| id.cast_signed()).collect::<Vec<i32>>();
                matched_topics.as_ref().map(signed).encode(version_of(CONSUMER_HEARTBEAT), &mut out);
                client.encode(&mut out);
                out
            }
            Request::Sync(request) => encode_message(SYNC, request),
            Request::Heartbeat(request) => encode_message(HEARTBEAT, request),
            Request::Leave(request) => encode_message(LEAVE, request),
        }
    }

    /// Returns `None` if the bytes are not a valid request.
    pub fn decode(bytes: &[u8]) -> Option<Request> {
        let (&kind, fields) = bytes.split_first()?;
        let from = &mut Decoder::of_request(fields, version_of(kind));
        Some(match kind {
            JOIN => Request::Join(decode_field(from)?, JoiningClient::decode(from)?),
            CONSUMER_HEARTBEAT => {
                // The node that received the request has limited its elements, by its own memory.
                let from = &mut Decoder::of_response(fields, version_of(kind));
                let request = decode_field(from)?;
                let matched_topics: Option<Vec<i32>> = decode_field(from)?;
                let matched_topics = matched_topics.map(|ids| ids.into_iter().map(i32::cast_unsigned).collect());
                let client = JoiningClient::decode(from)?;
                Request::ConsumerHeartbeat(ConsumerHeartbeat { request, matched_topics, client }.into())
            }
            SYNC => Request::Sync(decode_field(from)?),
            HEARTBEAT => Request::Heartbeat(decode_field(from)?),
            LEAVE => Request::Leave(decode_field(from)?),
            _ => return None,
        })
    }
}

impl JoiningClient {
    /// The client is the last part of a request, because its principal is optional.
    fn encode(&self, out: &mut Vec<u8>) {
        for text in [&self.id, &self.host, &self.new_member_id] {
            text.encode(version_of(JOIN), out);
        }
        self.supports_member_id_required.encode(version_of(JOIN), out);
        if let Some(PrincipalId(bytes)) = self.principal {
            i64::from_be_bytes(bytes).encode(version_of(JOIN), out);
        }
    }

    fn decode(from: &mut Decoder<'_>) -> Option<JoiningClient> {
        Some(JoiningClient {
            id: decode_field(from)?,
            host: decode_field(from)?,
            new_member_id: decode_field(from)?,
            supports_member_id_required: decode_field(from)?,
            principal: decode_field(from).map(i64::to_be_bytes).map(PrincipalId),
        })
    }
}

impl Response {
    pub fn waits_for_joins(&self) -> bool {
        matches!(self, Response::Heartbeat(response) if response.error == ErrorCode::REBALANCE_IN_PROGRESS)
    }

    pub fn error(&self) -> ErrorCode {
        match self {
            Response::Join(response) => response.error,
            Response::Sync(response) => response.error,
            Response::Heartbeat(response) => response.error,
            Response::Leave(response) => response.error,
            Response::ConsumerHeartbeat(response) => response.error,
        }
    }

    /// Whether the member gives up its generation or its epoch after this response.
    pub fn forces_rejoin(&self) -> bool {
        [
            ErrorCode::REBALANCE_IN_PROGRESS,
            ErrorCode::ILLEGAL_GENERATION,
            ErrorCode::UNKNOWN_MEMBER_ID,
            ErrorCode::FENCED_INSTANCE_ID,
            ErrorCode::FENCED_MEMBER_EPOCH,
            ErrorCode::UNRELEASED_INSTANCE_ID,
        ]
        .contains(&self.error())
    }

    /// Whether this is a success from a group with the consumer protocol. Such a join may have written nothing.
    pub fn is_success_of_consumer_group(&self) -> bool {
        let has_no_leader = matches!(self, Response::Join(joined) if joined.leader_id.is_empty());
        self.error() == ErrorCode::NONE && (has_no_leader || matches!(self, Response::ConsumerHeartbeat(_)))
    }

    /// A failure of the same kind as this response.
    pub(crate) fn into_failure(self, error: ErrorCode, reason: &str) -> Response {
        match self {
            Response::Join(_) => Response::join_error(error, reason),
            Response::Sync(_) => Response::sync_error(error),
            Response::Heartbeat(_) => Response::Heartbeat(HeartbeatResponse { error, ..Default::default() }),
            Response::Leave(_) => Response::Leave(LeaveGroupResponse { error, ..Default::default() }),
            Response::ConsumerHeartbeat(_) => Response::consumer_error(error, reason),
        }
    }

    /// The response with which `request` fails.
    pub(crate) fn failure_of(request: &Request, error: ErrorCode, reason: &str) -> Response {
        let empty = match request {
            Request::Join(..) => Response::Join(Default::default()),
            Request::Sync(_) => Response::Sync(Default::default()),
            Request::Heartbeat(_) => Response::Heartbeat(Default::default()),
            Request::Leave(_) => Response::Leave(Default::default()),
            Request::ConsumerHeartbeat(_) => Response::ConsumerHeartbeat(Default::default()),
        };
        empty.into_failure(error, reason)
    }

    pub(crate) fn consumer_error(error: ErrorCode, reason: impl ToString) -> Response {
        let error_message = Some(reason.to_string());
        Response::ConsumerHeartbeat(ConsumerGroupHeartbeatResponse { error, error_message, ..Default::default() })
    }

    /// Builds a failed JoinGroup response. It has no field for a message, so `protocol` carries the reason.
    pub(crate) fn join_error(error: ErrorCode, reason: impl ToString) -> Response {
        Response::Join(JoinGroupResponse { error, protocol: reason.to_string(), ..JoinGroupResponse::default() })
    }

    pub(crate) fn sync_error(error: ErrorCode) -> Response {
        Response::Sync(SyncGroupResponse { error, ..SyncGroupResponse::default() })
    }

    pub fn encode(&self) -> Vec<u8> {
        match self {
            Response::Join(response) => {
                let mut out = encode_message(JOIN, response);
                response.skip_assignment.encode(version_of(JOIN), &mut out);
                out
            }
            Response::ConsumerHeartbeat(response) => encode_message(CONSUMER_HEARTBEAT, response),
            Response::Sync(response) => encode_message(SYNC, response),
            Response::Heartbeat(response) => encode_message(HEARTBEAT, response),
            Response::Leave(response) => encode_message(LEAVE, response),
        }
    }

    /// Returns `None` if the bytes are not a valid response.
    pub fn decode(bytes: &[u8]) -> Option<Response> {
        let (&kind, fields) = bytes.split_first()?;
        let from = &mut Decoder::of_response(fields, version_of(kind));
        Some(match kind {
            JOIN => {
                let response = decode_field(from)?;
                Response::Join(JoinGroupResponse { skip_assignment: decode_field(from).unwrap_or(false), ..response })
            }
            CONSUMER_HEARTBEAT => Response::ConsumerHeartbeat(decode_field(from)?),
            SYNC => Response::Sync(decode_field(from)?),
            HEARTBEAT => Response::Heartbeat(decode_field(from)?),
            LEAVE => Response::Leave(decode_field(from)?),
            _ => return None,
        })
    }
}

fn encode_message(kind: u8, message: &impl Wire) -> Vec<u8> {
    let mut out = vec![kind];
    message.encode(version_of(kind), &mut out);
    out
}

fn decode_field<T: Wire>(from: &mut Decoder<'_>) -> Option<T> {
    T::decode(from).ok()
}

/// Maps a refused group change to Kafka's error code.
pub fn error_code_of(refusal: BadGroup) -> ErrorCode {
    match refusal {
        BadGroup::Unknown | BadGroup::IsShareGroup | BadGroup::NoShareGroup => ErrorCode::GROUP_ID_NOT_FOUND,
        BadGroup::QueueReset => ErrorCode::INVALID_RECORD_STATE,
        BadGroup::Generation { .. } | BadGroup::NewTopic => ErrorCode::ILLEGAL_GENERATION,
        BadGroup::MemberEpoch { .. } => ErrorCode::STALE_MEMBER_EPOCH,
        BadGroup::UnknownMember => ErrorCode::UNKNOWN_MEMBER_ID,
        BadGroup::FencedInstance => ErrorCode::FENCED_INSTANCE_ID,
        BadGroup::Rebalancing => ErrorCode::REBALANCE_IN_PROGRESS,
        BadGroup::HasMembers { .. } | BadGroup::PendingOffsets => ErrorCode::NON_EMPTY_GROUP,
        BadGroup::Backward { .. } => ErrorCode::OFFSET_OUT_OF_RANGE,
        BadGroup::Metadata { .. } => ErrorCode::OFFSET_METADATA_TOO_LARGE,
        BadGroup::TooManyGroups { .. }
        | BadGroup::TooManyMembers { .. }
        | BadGroup::TooLarge { .. }
        | BadGroup::AllTooLarge { .. } => ErrorCode::GROUP_MAX_SIZE_REACHED,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_bytes_of_a_request_cover_the_memory_of_its_empty_elements() {
        let request = LeaveGroupRequest { members: vec![Default::default(); 1_000], ..Default::default() };
        let memory_bytes = size_of_val(request.members.as_slice());
        assert!((memory_bytes..4 * memory_bytes).contains(&Request::Leave(request).bytes()));
    }
}
