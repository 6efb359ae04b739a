//! The requests of members and their responses. A follower sends them to the leader in Kafka's encoding:
//!
//! ```text
//! | kind i8: 0 join, 1 sync, 2 heartbeat, 3 leave | the message in its newest version | a join request: the client |
//! ```

use seedlog_kafka::messages::{
    HeartbeatRequest, HeartbeatResponse, JoinGroupRequest, JoinGroupResponse, LeaveGroupRequest, LeaveGroupResponse,
    SyncGroupRequest, SyncGroupResponse,
};
use seedlog_kafka::{Decoder, ErrorCode, Wire};
use seedlog_log::BadGroup;

/// No message of a member has a later version.
const VERSION: i16 = 5;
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
                let mut out = encoded(0, request);
                [id, host, new_member_id].into_iter().for_each(|text| text.encode(VERSION, &mut out));
                joins_twice.encode(VERSION, &mut out);
                out
            }
            Request::Sync(request) => encoded(1, request),
            Request::Heartbeat(request) => encoded(2, request),
            Request::Leave(request) => encoded(3, request),
        }
    }

    /// `None` if the bytes are no request.
    pub fn decode(bytes: &[u8]) -> Option<Request> {
        let from = &mut Decoder::of_request(bytes, VERSION);
        Some(match next::<i8>(from)? {
            0 => Request::Join(
                next(from)?,
                Client { id: next(from)?, host: next(from)?, new_member_id: next(from)?, joins_twice: next(from)? },
            ),
            1 => Request::Sync(next(from)?),
            2 => Request::Heartbeat(next(from)?),
            3 => Request::Leave(next(from)?),
            _ => return None,
        })
    }
}

impl Response {
    pub fn waits_for_joins(&self) -> bool {
        matches!(self, Response::Heartbeat(answer) if answer.error == ErrorCode::REBALANCE_IN_PROGRESS)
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
            Response::Join(response) => encoded(0, response),
            Response::Sync(response) => encoded(1, response),
            Response::Heartbeat(response) => encoded(2, response),
            Response::Leave(response) => encoded(3, response),
        }
    }

    /// `None` if the bytes are no response.
    pub fn decode(bytes: &[u8]) -> Option<Response> {
        let from = &mut Decoder::of_response(bytes, VERSION);
        Some(match next::<i8>(from)? {
            0 => Response::Join(next(from)?),
            1 => Response::Sync(next(from)?),
            2 => Response::Heartbeat(next(from)?),
            3 => Response::Leave(next(from)?),
            _ => return None,
        })
    }
}

fn encoded(kind: u8, message: &impl Wire) -> Vec<u8> {
    let mut out = vec![kind];
    message.encode(VERSION, &mut out);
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
        BadGroup::HasMembers { .. } => ErrorCode::NON_EMPTY_GROUP,
        BadGroup::Metadata { .. } => ErrorCode::OFFSET_METADATA_TOO_LARGE,
        BadGroup::TooManyGroups { .. }
        | BadGroup::TooManyMembers { .. }
        | BadGroup::TooLarge { .. }
        | BadGroup::AllTooLarge { .. } => ErrorCode::GROUP_MAX_SIZE_REACHED,
    }
}
