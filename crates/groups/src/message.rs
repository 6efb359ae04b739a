//! The requests of members and their responses, and how a follower exchanges them with the leader:
//!
//! ```text
//! | kind u8 | the fields of Kafka's message | for a join request: the client |
//! ```
//!
//! Each kind has the fields of one fixed version, in the classic encoding. So this format stays the same when a node
//! offers newer versions to its clients.

use seedlog_kafka::messages::{
    HeartbeatRequest, HeartbeatResponse, JoinGroupRequest, JoinGroupResponse, LeaveGroupRequest, LeaveGroupResponse,
    SyncGroupRequest, SyncGroupResponse,
};
use seedlog_kafka::{Decoder, ErrorCode, Version, Wire};
use seedlog_state::refusal::BadGroup;

const JOIN: u8 = 0;
const SYNC: u8 = 1;
const HEARTBEAT: u8 = 2;
const LEAVE: u8 = 3;

fn version_of(kind: u8) -> Version {
    Version::classic(match kind {
        JOIN => 7,
        SYNC => 5,
        _ => 4,
    })
}

/// The memory of an element of a list, without its texts.
const ELEMENT_BYTES: usize = 128;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Request {
    Join(JoinGroupRequest, Client),
    Sync(SyncGroupRequest),
    Heartbeat(HeartbeatRequest),
    /// Only the field `members` counts.
    Leave(LeaveGroupRequest),
}

/// The sender of a join, as the node that took the join knows it.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Client {
    pub id: String,
    pub host: String,
    /// The id for a new member. The node draws it, so that the node can send the request again.
    pub new_member_id: String,
    /// Whether the client understands MEMBER_ID_REQUIRED.
    pub joins_twice: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Response {
    Join(JoinGroupResponse),
    Sync(SyncGroupResponse),
    Heartbeat(HeartbeatResponse),
    Leave(LeaveGroupResponse),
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
        }
    }

    /// At least the memory of the request, and of a response that repeats it.
    pub fn bytes(&self) -> usize {
        let elements = match self {
            Request::Join(request, _) => request.protocols.len(),
            Request::Sync(request) => request.assignments.len(),
            Request::Heartbeat(_) => 0,
            Request::Leave(request) => request.members.len(),
        };
        self.encode().len() + (4 + elements) * ELEMENT_BYTES
    }

    /// Whether the response may wait for other members.
    pub fn waits(&self) -> bool {
        matches!(self, Request::Join(..) | Request::Sync(_))
    }

    pub fn encode(&self) -> Vec<u8> {
        match self {
            Request::Join(request, Client { id, host, new_member_id, joins_twice }) => {
                let mut out = encoded(JOIN, request);
                for text in [id, host, new_member_id] {
                    text.encode(version_of(JOIN), &mut out);
                }
                joins_twice.encode(version_of(JOIN), &mut out);
                out
            }
            Request::Sync(request) => encoded(SYNC, request),
            Request::Heartbeat(request) => encoded(HEARTBEAT, request),
            Request::Leave(request) => encoded(LEAVE, request),
        }
    }

    /// `None` if the bytes are no request.
    pub fn decode(bytes: &[u8]) -> Option<Request> {
        let (&kind, fields) = bytes.split_first()?;
        let from = &mut Decoder::of_request(fields, version_of(kind));
        Some(match kind {
            JOIN => Request::Join(
                next(from)?,
                Client { id: next(from)?, host: next(from)?, new_member_id: next(from)?, joins_twice: next(from)? },
            ),
            SYNC => Request::Sync(next(from)?),
            HEARTBEAT => Request::Heartbeat(next(from)?),
            LEAVE => Request::Leave(next(from)?),
            _ => return None,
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
        }
    }

    /// Whether the member gives up its generation after this response.
    pub fn makes_the_member_join(&self) -> bool {
        [
            ErrorCode::REBALANCE_IN_PROGRESS,
            ErrorCode::ILLEGAL_GENERATION,
            ErrorCode::UNKNOWN_MEMBER_ID,
            ErrorCode::FENCED_INSTANCE_ID,
        ]
        .contains(&self.error())
    }

    pub(crate) fn join_error(error: ErrorCode, reason: impl ToString) -> Response {
        Response::Join(JoinGroupResponse { error, protocol: reason.to_string(), ..JoinGroupResponse::default() })
    }

    pub(crate) fn sync_error(error: ErrorCode) -> Response {
        Response::Sync(SyncGroupResponse { error, ..SyncGroupResponse::default() })
    }

    pub fn encode(&self) -> Vec<u8> {
        match self {
            Response::Join(response) => encoded(JOIN, response),
            Response::Sync(response) => encoded(SYNC, response),
            Response::Heartbeat(response) => encoded(HEARTBEAT, response),
            Response::Leave(response) => encoded(LEAVE, response),
        }
    }

    /// `None` if the bytes are no response.
    pub fn decode(bytes: &[u8]) -> Option<Response> {
        let (&kind, fields) = bytes.split_first()?;
        let from = &mut Decoder::of_response(fields, version_of(kind));
        Some(match kind {
            JOIN => Response::Join(next(from)?),
            SYNC => Response::Sync(next(from)?),
            HEARTBEAT => Response::Heartbeat(next(from)?),
            LEAVE => Response::Leave(next(from)?),
            _ => return None,
        })
    }
}

fn encoded(kind: u8, message: &impl Wire) -> Vec<u8> {
    let mut out = vec![kind];
    message.encode(version_of(kind), &mut out);
    out
}

fn next<T: Wire>(from: &mut Decoder<'_>) -> Option<T> {
    T::decode(from).ok()
}

/// Kafka's code for a refusal of the log.
pub fn code_of(refusal: BadGroup) -> ErrorCode {
    match refusal {
        BadGroup::Unknown => ErrorCode::GROUP_ID_NOT_FOUND,
        BadGroup::Generation { .. } | BadGroup::NewTopic => ErrorCode::ILLEGAL_GENERATION,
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
