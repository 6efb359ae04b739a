//! Converts between openraft's types and the protobuf messages of `raft.v1`, in which a vote is called a ballot.
//! Decoding checks the required fields and the checksums of entries.

use crate::types::{self, LogId, RaftEntry, TypeConfig, Vote};
use bytes::Bytes;
use openraft::raft::{AppendEntriesRequest, AppendError, AppendResult, VoteRequest, VoteResponse};
use seedlog_api::raft_v1 as v1;
use seedlog_log::format::crc32c;
use seedlog_log::{Identity, RAFT_GROUP};
use seedlog_runtime::ids::{ClusterId, NodeId};
use seedlog_state::entry::{CheckedBytes, Entry, EntryId, EntryKind};
use seedlog_state::history::Bookmark;
use tonic::Status;

/// A peer's message that lacks a field, or has an invalid one.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("a peer's message has no valid {what}")]
pub struct MalformedMessage {
    pub what: &'static str,
}

/// [`MalformedMessage`] names this if an entry or a checkpoint was damaged on the way.
const CHECKSUM: &str = "checksum: it was damaged in transit";

impl From<MalformedMessage> for Status {
    /// DATA_LOSS says that the message may arrive intact the next time.
    fn from(malformed: MalformedMessage) -> Status {
        match malformed.what {
            CHECKSUM => Status::data_loss(malformed.to_string()),
            _ => Status::invalid_argument(malformed.to_string()),
        }
    }
}

fn require<T>(field: Option<T>, what: &'static str) -> Result<T, MalformedMessage> {
    field.ok_or(MalformedMessage { what })
}

/// # Errors
/// If the bytes do not match their checksum.
pub fn verify_checksum(bytes: Bytes, crc: u32) -> Result<CheckedBytes, MalformedMessage> {
    require(CheckedBytes::received(bytes, crc), CHECKSUM)
}

pub fn route(me: Identity, to: NodeId) -> v1::Route {
    let cluster_id = Bytes::copy_from_slice(&me.cluster_id.0.to_le_bytes());
    v1::Route { cluster_id, to: to.0, from: me.node_id.0, group: RAFT_GROUP }
}

/// The node and the Raft group to which a route leads.
///
/// # Errors
/// If the route is missing or contains no valid cluster id.
pub fn destination(route: Option<&v1::Route>) -> Result<(Identity, u32), MalformedMessage> {
    let route = require(route, "route")?;
    let cluster_id =
        <[u8; 16]>::try_from(&route.cluster_id[..]).map_err(|_| MalformedMessage { what: "cluster id" })?;
    Ok((Identity { cluster_id: ClusterId(u128::from_le_bytes(cluster_id)), node_id: NodeId(route.to) }, route.group))
}

pub fn encode_log_id(id: LogId) -> v1::LogId {
    let EntryId { term, index } = types::entry_id(&id);
    v1::LogId { term, index }
}

pub fn decode_log_id(id: v1::LogId) -> LogId {
    types::log_id(EntryId { term: id.term, index: id.index })
}

pub fn encode_ballot(vote: &Vote) -> v1::Ballot {
    v1::Ballot { term: vote.leader_id.term, node_id: vote.leader_id.voted_for.0, committed: vote.committed }
}

/// # Errors
/// If the ballot is missing.
pub fn decode_ballot(ballot: Option<v1::Ballot>) -> Result<Vote, MalformedMessage> {
    let v1::Ballot { term, node_id, committed } = require(ballot, "ballot")?;
    Ok(if committed { Vote::new_committed(term, NodeId(node_id)) } else { Vote::new(term, NodeId(node_id)) })
}

fn encode_entry(entry: &RaftEntry) -> v1::Entry {
    entry_from_log(types::to_log(entry))
}

/// Encodes an entry of the log. The payload is sent unchanged.
pub fn entry_from_log(entry: Entry) -> v1::Entry {
    let head_crc = head_crc(&entry);
    let Entry { id, kind, time_ms, payload } = entry;
    let kind = match kind {
        EntryKind::Records => v1::Kind::Records,
        EntryKind::Blank => v1::Kind::Blank,
        EntryKind::Membership => v1::Kind::Membership,
        EntryKind::Command => v1::Kind::Command,
    };
    let payload_crc = payload.crc();
    let id = Some(v1::LogId { term: id.term, index: id.index });
    v1::Entry { id, kind: kind.into(), time_ms, payload: payload.into_bytes(), payload_crc, head_crc }
}

/// The checksum of everything in an entry. The payload counts with its own checksum.
pub(super) fn head_crc(entry: &Entry) -> u32 {
    let mut head = [0; 29];
    head[..8].copy_from_slice(&entry.id.term.to_le_bytes());
    head[8..16].copy_from_slice(&entry.id.index.to_le_bytes());
    head[16] = entry.kind as u8;
    head[17..25].copy_from_slice(&entry.time_ms.to_le_bytes());
    head[25..].copy_from_slice(&entry.payload.crc().to_le_bytes());
    crc32c(&head)
}

fn decode_entry(entry: v1::Entry) -> Result<RaftEntry, MalformedMessage> {
    types::from_log(entry_to_log(entry)?).map_err(|_| MalformedMessage { what: "membership" })
}

/// # Errors
/// If the entry has no id or an unknown kind, or if it was damaged on the way.
pub fn entry_to_log(entry: v1::Entry) -> Result<Entry, MalformedMessage> {
    let kind = match entry.kind() {
        v1::Kind::Records => EntryKind::Records,
        v1::Kind::Blank => EntryKind::Blank,
        v1::Kind::Membership => EntryKind::Membership,
        v1::Kind::Command => EntryKind::Command,
        v1::Kind::Unspecified => return Err(MalformedMessage { what: "kind of entry" }),
    };

    let v1::LogId { term, index } = require(entry.id, "entry id")?;
    let payload = verify_checksum(entry.payload, entry.payload_crc)?;
    let received = Entry { id: EntryId { term, index }, kind, time_ms: entry.time_ms, payload };
    if entry.head_crc != head_crc(&received) {
        return Err(MalformedMessage { what: CHECKSUM });
    }
    Ok(received)
}

pub fn encode_bookmark(Bookmark { run_id, term, index }: Bookmark) -> v1::Bookmark {
    v1::Bookmark { run_id, term, index }
}

pub fn decode_bookmark(v1::Bookmark { run_id, term, index }: v1::Bookmark) -> Bookmark {
    Bookmark { run_id, term, index }
}

pub fn encode_append_request(request: &AppendEntriesRequest<TypeConfig>) -> v1::AppendRequest {
    v1::AppendRequest {
        leader: Some(encode_ballot(&request.vote)),
        previous: request.prev_log_id.map(encode_log_id),
        entries: request.entries.iter().map(encode_entry).collect(),
        committed: request.leader_commit.map(encode_log_id),
        ..v1::AppendRequest::default()
    }
}

/// # Errors
/// If a required field is missing.
pub fn decode_append_request(request: v1::AppendRequest) -> Result<AppendEntriesRequest<TypeConfig>, MalformedMessage> {
    Ok(AppendEntriesRequest {
        vote: decode_ballot(request.leader)?,
        prev_log_id: request.previous.map(decode_log_id),
        entries: request.entries.into_iter().map(decode_entry).collect::<Result<_, _>>()?,
        leader_commit: request.committed.map(decode_log_id),
    })
}

pub fn encode_append_response(result: &AppendResult<TypeConfig>) -> v1::AppendResponse {
    use v1::append_response::Result;
    let result = match result {
        Ok(last) => Result::Matched(v1::Matched { last: last.map(encode_log_id) }),
        Err(AppendError::Conflict { log_id: at, hint: _ }) => Result::Conflict(encode_log_id(*at)),
        Err(AppendError::HigherVote(vote)) => Result::Higher(encode_ballot(vote)),
    };
    v1::AppendResponse { result: Some(result), ..v1::AppendResponse::default() }
}

/// # Errors
/// If the result is missing.
pub fn decode_append_response(response: v1::AppendResponse) -> Result<AppendResult<TypeConfig>, MalformedMessage> {
    use v1::append_response::Result;
    Ok(match require(response.result, "result")? {
        Result::Matched(matched) => Ok(matched.last.map(decode_log_id)),
        // Without a hint, the leader finds the last matching entry by binary search.
        Result::Conflict(at) => Err(AppendError::Conflict { log_id: decode_log_id(at), hint: None }),
        Result::Higher(vote) => Err(AppendError::HigherVote(decode_ballot(Some(vote))?)),
    })
}

pub fn encode_vote_request(request: &VoteRequest<TypeConfig>) -> v1::VoteRequest {
    v1::VoteRequest {
        route: None,
        candidate: Some(encode_ballot(&request.vote)),
        last: request.last_log_id.map(encode_log_id),
        leadership_transfer: request.leadership_transfer_from.is_some(),
    }
}

/// Decodes a vote request. `own_vote` is the receiver's current vote.
///
/// A request does not name the leader that asked for a transfer. Its target campaigns in the next term, and a term has
/// only one leader, so the receiver's leader asked for it exactly if the candidate's term follows that leader's.
///
/// # Errors
/// If the candidate is missing.
pub fn decode_vote_request(
    request: v1::VoteRequest,
    own_vote: Option<Vote>,
) -> Result<VoteRequest<TypeConfig>, MalformedMessage> {
    let candidate = decode_ballot(request.candidate)?;
    let previous_term = candidate.leader_id.term.checked_sub(1);
    let previous_leader = own_vote.filter(|vote| vote.committed && Some(vote.leader_id.term) == previous_term);
    Ok(VoteRequest {
        vote: candidate,
        last_log_id: request.last.map(decode_log_id),
        leadership_transfer_from: previous_leader.filter(|_| request.leadership_transfer),
    })
}

pub fn encode_vote_response(response: &VoteResponse<TypeConfig>) -> v1::VoteResponse {
    v1::VoteResponse {
        ballot: Some(encode_ballot(&response.vote)),
        granted: response.vote_granted,
        last: response.last_log_id.map(encode_log_id),
        clock_ms: 0,
    }
}

/// # Errors
/// If the ballot is missing.
pub fn decode_vote_response(response: v1::VoteResponse) -> Result<VoteResponse<TypeConfig>, MalformedMessage> {
    Ok(VoteResponse::new(decode_ballot(response.ballot)?, response.last.map(decode_log_id), response.granted))
}

pub fn encode_pre_vote_request(request: &VoteRequest<TypeConfig>) -> v1::PreVoteRequest {
    let v1::VoteRequest { candidate, last, .. } = encode_vote_request(request);
    v1::PreVoteRequest { route: None, candidate, last }
}

/// # Errors
/// As [`decode_vote_request`].
pub fn decode_pre_vote_request(request: v1::PreVoteRequest) -> Result<VoteRequest<TypeConfig>, MalformedMessage> {
    Ok(VoteRequest::new(decode_ballot(request.candidate)?, request.last.map(decode_log_id)))
}

pub fn encode_pre_vote_response(response: &VoteResponse<TypeConfig>) -> v1::PreVoteResponse {
    let v1::VoteResponse { ballot, granted, last, .. } = encode_vote_response(response);
    v1::PreVoteResponse { ballot, granted, last, without_caller: None }
}

/// # Errors
/// As [`decode_vote_response`].
pub fn decode_pre_vote_response(response: v1::PreVoteResponse) -> Result<VoteResponse<TypeConfig>, MalformedMessage> {
    let v1::PreVoteResponse { ballot, granted, last, .. } = response;
    decode_vote_response(v1::VoteResponse { ballot, granted, last, clock_ms: 0 })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{Membership, Payload, Peer, Proposal};
    use openraft::entry::RaftEntry as _;
    use std::collections::BTreeMap;

    fn at(term: u64, index: u64) -> LogId {
        types::log_id(EntryId { term, index })
    }

    #[test]
    fn an_append_of_every_kind_of_entry_arrives_as_it_was_sent() {
        let proposal = |command| Proposal::new(command, 5, Bytes::from_static(b"payload").into());
        let peer = Peer { name: "a".into(), rpc_addr: "a:1".into(), ..Peer::default() };
        let payloads = [
            Payload::Blank,
            Payload::Normal(proposal(false)),
            Payload::Normal(proposal(true)),
            Payload::Membership(Membership::from(BTreeMap::from([(NodeId(u64::MAX), peer)]))),
        ];
        let entries = (8..).zip(payloads).map(|(index, payload)| RaftEntry::new(at(3, index), payload)).collect();
        let request = AppendEntriesRequest {
            vote: Vote::new_committed(3, NodeId(7)),
            prev_log_id: Some(at(2, 7)),
            entries,
            leader_commit: Some(at(2, 5)),
        };
        let arrived = decode_append_request(encode_append_request(&request)).unwrap();
        assert_eq!(format!("{arrived:?}"), format!("{request:?}"));
    }

    #[test]
    fn an_entry_with_one_changed_bit_or_without_a_checksum_is_refused() {
        let id = EntryId { term: 3, index: 9 };
        let payload = Bytes::from_static(b"payload").into();
        let sent = entry_from_log(Entry { id, kind: EntryKind::Records, time_ms: 5, payload });
        let damages: [fn(&mut v1::Entry); 7] = [
            |entry| entry.payload_crc = 0,
            |entry| entry.head_crc = 0,
            |entry| entry.id.as_mut().unwrap().term ^= 4,
            |entry| entry.id.as_mut().unwrap().index ^= 1 << 40,
            |entry| entry.time_ms ^= 64,
            |entry| entry.kind = v1::Kind::Command.into(),
            |entry| entry.payload = Bytes::from_static(b"paylobd"),
        ];
        for damage in damages {
            let mut damaged = sent.clone();
            damage(&mut damaged);
            assert_eq!(entry_to_log(damaged.clone()), Err(MalformedMessage { what: CHECKSUM }), "{damaged:?}");
        }
        assert!(entry_to_log(sent).is_ok());
    }

    #[test]
    fn responses_arrive_as_they_were_given() {
        let results: [AppendResult<TypeConfig>; 4] = [
            Ok(None),
            Ok(Some(at(2, 0))),
            Err(AppendError::Conflict { log_id: at(1, 9), hint: None }),
            Err(AppendError::HigherVote(Vote::new(4, NodeId(2)))),
        ];
        for result in results {
            assert_eq!(decode_append_response(encode_append_response(&result)), Ok(result));
        }
        for granted in [true, false] {
            let response = VoteResponse::new(Vote::new(4, NodeId(2)), Some(at(1, 1)), granted);
            assert_eq!(decode_vote_response(encode_vote_response(&response)).as_ref(), Ok(&response));
            assert_eq!(decode_pre_vote_response(encode_pre_vote_response(&response)), Ok(response));
        }
        let leader = Some(Vote::new_committed(3, NodeId(1)));
        for leadership_transfer_from in [leader, None] {
            let request = VoteRequest { leadership_transfer_from, ..VoteRequest::new(Vote::new(4, NodeId(2)), None) };
            assert_eq!(decode_vote_request(encode_vote_request(&request), leader), Ok(request));
        }
        let request = VoteRequest::new(Vote::new(4, NodeId(2)), Some(at(3, 9)));
        assert_eq!(decode_pre_vote_request(encode_pre_vote_request(&request)), Ok(request));
    }

    #[test]
    fn a_delayed_transfer_is_not_attributed_to_a_later_leader() {
        let leadership_transfer_from = Some(Vote::new_committed(3, NodeId(1)));
        let sent = encode_vote_request(&VoteRequest {
            leadership_transfer_from,
            ..VoteRequest::new(Vote::new(4, NodeId(2)), None)
        });
        let received = decode_vote_request(sent, Some(Vote::new_committed(4, NodeId(3)))).unwrap();
        assert_eq!(received.leadership_transfer_from, None);
    }

    #[test]
    fn a_missing_field_is_named_and_gets_no_default() {
        assert_eq!(
            decode_append_request(v1::AppendRequest::default()).unwrap_err(),
            MalformedMessage { what: "ballot" }
        );
        let entries = vec![v1::Entry { id: Some(v1::LogId::default()), ..v1::Entry::default() }];
        let leader = Some(v1::Ballot::default());
        let request = v1::AppendRequest { leader, entries, ..v1::AppendRequest::default() };
        assert_eq!(decode_append_request(request).unwrap_err(), MalformedMessage { what: "kind of entry" });
        assert_eq!(
            decode_append_response(v1::AppendResponse::default()).unwrap_err(),
            MalformedMessage { what: "result" }
        );
        assert_eq!(
            decode_pre_vote_request(v1::PreVoteRequest::default()).unwrap_err(),
            MalformedMessage { what: "ballot" }
        );
        assert_eq!(destination(None).unwrap_err(), MalformedMessage { what: "route" });
        assert_eq!(destination(Some(&v1::Route::default())).unwrap_err(), MalformedMessage { what: "cluster id" });
    }

    #[test]
    fn a_route_names_its_destination() {
        let me = Identity { cluster_id: ClusterId(u128::MAX - 1), node_id: NodeId(3) };
        let destined = destination(Some(&route(me, NodeId(4)))).unwrap();
        assert_eq!(destined, (Identity { node_id: NodeId(4), ..me }, 0));
    }
}
