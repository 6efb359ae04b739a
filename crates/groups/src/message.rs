//! The requests of members and their responses, and how a follower exchanges them with the leader:
//!
//! ```text
//! | kind u8 | the fields of Kafka's message | for a join request: the client, and its principal if it has one |
//! ```
//!
//! Each kind uses one fixed version of the Kafka message, in the classic encoding, so this format does not change when
//! nodes offer newer versions to clients. Version 0.1 ignores the principal.

use seedlog_kafka::messages::{
    HeartbeatRequest, HeartbeatResponse, JoinGroupRequest, JoinGroupResponse, LeaveGroupRequest, LeaveGroupResponse,
    SyncGroupRequest, SyncGroupResponse,
};
use seedlog_kafka::{Decoder, ErrorCode, Version, Wire};
use seedlog_state::owners::PrincipalId;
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

/// The estimated memory of one list element in a request, excluding its strings.
const ELEMENT_BYTES: usize = 128;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Request {
    Join(JoinGroupRequest, JoiningClient),
    Sync(SyncGroupRequest),
    Heartbeat(HeartbeatRequest),
    /// The coordinator takes the leaving members from the field `members` only.
    Leave(LeaveGroupRequest),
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

    /// An upper bound for the memory of the request, or of a response that echoes it.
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
    pub fn may_wait(&self) -> bool {
        matches!(self, Request::Join(..) | Request::Sync(_))
    }

    pub fn encode(&self) -> Vec<u8> {
        match self {
            Request::Join(
                request,
                JoiningClient { id, host, new_member_id, supports_member_id_required, principal },
            ) => {
                let mut out = encode_message(JOIN, request);
                for text in [id, host, new_member_id] {
                    text.encode(version_of(JOIN), &mut out);
                }
                supports_member_id_required.encode(version_of(JOIN), &mut out);
                if let Some(PrincipalId(bytes)) = principal {
                    i64::from_be_bytes(*bytes).encode(version_of(JOIN), &mut out);
                }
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
            JOIN => Request::Join(
                decode_field(from)?,
                JoiningClient {
                    id: decode_field(from)?,
                    host: decode_field(from)?,
                    new_member_id: decode_field(from)?,
                    supports_member_id_required: decode_field(from)?,
                    principal: decode_field(from).map(i64::to_be_bytes).map(PrincipalId),
                },
            ),
            SYNC => Request::Sync(decode_field(from)?),
            HEARTBEAT => Request::Heartbeat(decode_field(from)?),
            LEAVE => Request::Leave(decode_field(from)?),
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
    pub fn forces_rejoin(&self) -> bool {
        [
            ErrorCode::REBALANCE_IN_PROGRESS,
            ErrorCode::ILLEGAL_GENERATION,
            ErrorCode::UNKNOWN_MEMBER_ID,
            ErrorCode::FENCED_INSTANCE_ID,
        ]
        .contains(&self.error())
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
            Response::Join(response) => encode_message(JOIN, response),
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
            JOIN => Response::Join(decode_field(from)?),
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
