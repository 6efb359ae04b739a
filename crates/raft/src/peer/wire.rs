//! Conversion between openraft's messages and those of `raft.v1`.

use crate::types::{self, LogId, RaftEntry, TypeConfig, Vote};
use bytes::Bytes;
use openraft::raft::{AppendEntriesRequest, AppendError, AppendResult, VoteRequest, VoteResponse};
use seedlog_api::raft_v1 as v1;
use seedlog_log::format::crc32c;
use seedlog_log::{Identity, RAFT_GROUP};
use seedlog_state::entry::{CheckedBytes, Entry, EntryId, Kind};
use seedlog_state::history::Bookmark;
use tonic::Status;

/// A peer's message that lacks a field, or has an invalid one.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("a peer's message has no valid {what}")]
pub struct Malformed {
    pub what: &'static str,
}

/// [`Malformed`] names this if an entry or a checkpoint was damaged on the way.
const CHECKSUM: &str = "checksum: it was damaged in transit";

impl From<Malformed> for Status {
    /// DATA_LOSS says that the message may arrive intact the next time.
    fn from(malformed: Malformed) -> Status {
        match malformed.what {
            CHECKSUM => Status::data_loss(malformed.to_string()),
            _ => Status::invalid_argument(malformed.to_string()),
        }
    }
}

fn need<T>(field: Option<T>, what: &'static str) -> Result<T, Malformed> {
    field.ok_or(Malformed { what })
}

/// # Errors
/// If the bytes do not match their checksum.
pub fn intact(bytes: Bytes, crc: u32) -> Result<CheckedBytes, Malformed> {
    need(CheckedBytes::received(bytes, crc), CHECKSUM)
}

pub fn route(me: Identity, to: u64) -> v1::Route {
    let cluster_id = Bytes::copy_from_slice(&me.cluster_id.to_le_bytes());
    v1::Route { cluster_id, to, from: me.node_id, group: RAFT_GROUP }
}

/// The node and the Raft group to which a route leads.
///
/// # Errors
/// If the route is missing or contains no valid cluster id.
pub fn destination(route: Option<&v1::Route>) -> Result<(Identity, u32), Malformed> {
    let route = need(route, "route")?;
    let cluster_id = <[u8; 16]>::try_from(&route.cluster_id[..]).map_err(|_| Malformed { what: "cluster id" })?;
    Ok((Identity { cluster_id: u128::from_le_bytes(cluster_id), node_id: route.to }, route.group))
}

pub fn log_id(id: LogId) -> v1::LogId {
    let EntryId { term, index } = types::entry_id(&id);
    v1::LogId { term, index }
}

pub fn from_log_id(id: v1::LogId) -> LogId {
    types::log_id(EntryId { term: id.term, index: id.index })
}

pub fn ballot(vote: &Vote) -> v1::Ballot {
    v1::Ballot { term: vote.leader_id.term, node_id: vote.leader_id.voted_for, committed: vote.committed }
}

/// # Errors
/// If the ballot is missing.
pub fn from_ballot(ballot: Option<v1::Ballot>) -> Result<Vote, Malformed> {
    let v1::Ballot { term, node_id, committed } = need(ballot, "ballot")?;
    Ok(if committed { Vote::new_committed(term, node_id) } else { Vote::new(term, node_id) })
}

fn entry(entry: &RaftEntry) -> v1::Entry {
    entry_from_log(types::to_log(entry))
}

/// The payload stays as it is in the log, byte for byte.
pub fn entry_from_log(entry: Entry) -> v1::Entry {
    let head_crc = head_crc(&entry);
    let Entry { id, kind, time_ms, payload } = entry;
    let kind = match kind {
        Kind::Records => v1::Kind::Records,
        Kind::Blank => v1::Kind::Blank,
        Kind::Membership => v1::Kind::Membership,
        Kind::Command => v1::Kind::Command,
    };
    let payload_crc = payload.crc();
    let id = Some(v1::LogId { term: id.term, index: id.index });
    v1::Entry { id, kind: kind.into(), time_ms, payload: payload.into_bytes(), payload_crc, head_crc }
}

/// The checksum of everything in an entry. The payload counts with its own checksum.
fn head_crc(entry: &Entry) -> u32 {
    let mut head = [0; 29];
    head[..8].copy_from_slice(&entry.id.term.to_le_bytes());
    head[8..16].copy_from_slice(&entry.id.index.to_le_bytes());
    head[16] = entry.kind as u8;
    head[17..25].copy_from_slice(&entry.time_ms.to_le_bytes());
    head[25..].copy_from_slice(&entry.payload.crc().to_le_bytes());
    crc32c(&head)
}

fn from_entry(entry: v1::Entry) -> Result<RaftEntry, Malformed> {
    types::from_log(entry_to_log(entry)?).map_err(|_| Malformed { what: "membership" })
}

/// # Errors
/// If the entry has no id or an unknown kind, or if it was damaged on the way.
pub fn entry_to_log(entry: v1::Entry) -> Result<Entry, Malformed> {
    let kind = match entry.kind() {
        v1::Kind::Records => Kind::Records,
        v1::Kind::Blank => Kind::Blank,
        v1::Kind::Membership => Kind::Membership,
        v1::Kind::Command => Kind::Command,
        v1::Kind::Unspecified => return Err(Malformed { what: "kind of entry" }),
    };

    let v1::LogId { term, index } = need(entry.id, "entry id")?;
    let payload = intact(entry.payload, entry.payload_crc)?;
    let received = Entry { id: EntryId { term, index }, kind, time_ms: entry.time_ms, payload };
    if entry.head_crc != head_crc(&received) {
        return Err(Malformed { what: CHECKSUM });
    }
    Ok(received)
}

pub fn bookmark(Bookmark { run_id, term, index }: Bookmark) -> v1::Bookmark {
    v1::Bookmark { run_id, term, index }
}

pub fn from_bookmark(v1::Bookmark { run_id, term, index }: v1::Bookmark) -> Bookmark {
    Bookmark { run_id, term, index }
}

pub fn append(request: &AppendEntriesRequest<TypeConfig>) -> v1::AppendRequest {
    v1::AppendRequest {
        leader: Some(ballot(&request.vote)),
        previous: request.prev_log_id.map(log_id),
        entries: request.entries.iter().map(entry).collect(),
        committed: request.leader_commit.map(log_id),
        ..v1::AppendRequest::default()
    }
}

/// # Errors
/// If a required field is missing.
pub fn from_append(request: v1::AppendRequest) -> Result<AppendEntriesRequest<TypeConfig>, Malformed> {
    Ok(AppendEntriesRequest {
        vote: from_ballot(request.leader)?,
        prev_log_id: request.previous.map(from_log_id),
        entries: request.entries.into_iter().map(from_entry).collect::<Result<_, _>>()?,
        leader_commit: request.committed.map(from_log_id),
    })
}

pub fn appended(result: &AppendResult<TypeConfig>) -> v1::AppendResponse {
    use v1::append_response::Result;
    let result = match result {
        Ok(last) => Result::Matched(v1::Matched { last: last.map(log_id) }),
        Err(AppendError::Conflict { log_id: at, hint: _ }) => Result::Conflict(log_id(*at)),
        Err(AppendError::HigherVote(vote)) => Result::Higher(ballot(vote)),
    };
    v1::AppendResponse { result: Some(result), ..v1::AppendResponse::default() }
}

/// # Errors
/// If the result is missing.
pub fn from_appended(response: v1::AppendResponse) -> Result<AppendResult<TypeConfig>, Malformed> {
    use v1::append_response::Result;
    Ok(match need(response.result, "result")? {
        Result::Matched(matched) => Ok(matched.last.map(from_log_id)),
        // Without a hint, the leader finds the last matching entry by binary search.
        Result::Conflict(at) => Err(AppendError::Conflict { log_id: from_log_id(at), hint: None }),
        Result::Higher(vote) => Err(AppendError::HigherVote(from_ballot(Some(vote))?)),
    })
}

pub fn vote(request: &VoteRequest<TypeConfig>) -> v1::VoteRequest {
    v1::VoteRequest {
        route: None,
        candidate: Some(ballot(&request.vote)),
        last: request.last_log_id.map(log_id),
        leadership_transfer: request.leadership_transfer_from.is_some(),
    }
}

/// `own_vote` is the receiver's current vote.
///
/// A request does not name the leader that asked for a transfer. Its target campaigns in the next term, and a term has
/// only one leader, so the receiver's leader asked for it exactly if the candidate's term follows that leader's.
///
/// # Errors
/// If the candidate is missing.
pub fn from_vote(request: v1::VoteRequest, own_vote: Option<Vote>) -> Result<VoteRequest<TypeConfig>, Malformed> {
    let candidate = from_ballot(request.candidate)?;
    let previous_term = candidate.leader_id.term.checked_sub(1);
    let previous_leader = own_vote.filter(|vote| vote.committed && Some(vote.leader_id.term) == previous_term);
    Ok(VoteRequest {
        vote: candidate,
        last_log_id: request.last.map(from_log_id),
        leadership_transfer_from: previous_leader.filter(|_| request.leadership_transfer),
    })
}

pub fn voted(response: &VoteResponse<TypeConfig>) -> v1::VoteResponse {
    v1::VoteResponse {
        ballot: Some(ballot(&response.vote)),
        granted: response.vote_granted,
        last: response.last_log_id.map(log_id),
        clock_ms: 0,
    }
}

/// # Errors
/// If the ballot is missing.
pub fn from_voted(response: v1::VoteResponse) -> Result<VoteResponse<TypeConfig>, Malformed> {
    Ok(VoteResponse::new(from_ballot(response.ballot)?, response.last.map(from_log_id), response.granted))
}

pub fn pre_vote(request: &VoteRequest<TypeConfig>) -> v1::PreVoteRequest {
    let v1::VoteRequest { candidate, last, .. } = vote(request);
    v1::PreVoteRequest { route: None, candidate, last }
}

/// # Errors
/// As [`from_vote`].
pub fn from_pre_vote(request: v1::PreVoteRequest) -> Result<VoteRequest<TypeConfig>, Malformed> {
    Ok(VoteRequest::new(from_ballot(request.candidate)?, request.last.map(from_log_id)))
}

pub fn pre_voted(response: &VoteResponse<TypeConfig>) -> v1::PreVoteResponse {
    let v1::VoteResponse { ballot, granted, last, .. } = voted(response);
    v1::PreVoteResponse { ballot, granted, last, without_caller: None }
}

/// # Errors
/// As [`from_voted`].
pub fn from_pre_voted(response: v1::PreVoteResponse) -> Result<VoteResponse<TypeConfig>, Malformed> {
    let v1::PreVoteResponse { ballot, granted, last, .. } = response;
    from_voted(v1::VoteResponse { ballot, granted, last, clock_ms: 0 })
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
            Payload::Membership(Membership::from(BTreeMap::from([(u64::MAX, peer)]))),
        ];
        let entries = (8..).zip(payloads).map(|(index, payload)| RaftEntry::new(at(3, index), payload)).collect();
        let request = AppendEntriesRequest {
            vote: Vote::new_committed(3, 7),
            prev_log_id: Some(at(2, 7)),
            entries,
            leader_commit: Some(at(2, 5)),
        };
        let arrived = from_append(append(&request)).unwrap();
        assert_eq!(format!("{arrived:?}"), format!("{request:?}"));
    }

    #[test]
    fn an_entry_with_one_changed_bit_or_without_a_checksum_is_refused() {
        let id = EntryId { term: 3, index: 9 };
        let payload = Bytes::from_static(b"payload").into();
        let sent = entry_from_log(Entry { id, kind: Kind::Records, time_ms: 5, payload });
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
            assert_eq!(entry_to_log(damaged.clone()), Err(Malformed { what: CHECKSUM }), "{damaged:?}");
        }
        assert!(entry_to_log(sent).is_ok());
    }

    #[test]
    fn responses_arrive_as_they_were_given() {
        let results: [AppendResult<TypeConfig>; 4] = [
            Ok(None),
            Ok(Some(at(2, 0))),
            Err(AppendError::Conflict { log_id: at(1, 9), hint: None }),
            Err(AppendError::HigherVote(Vote::new(4, 2))),
        ];
        for result in results {
            assert_eq!(from_appended(appended(&result)), Ok(result));
        }
        for granted in [true, false] {
            let response = VoteResponse::new(Vote::new(4, 2), Some(at(1, 1)), granted);
            assert_eq!(from_voted(voted(&response)).as_ref(), Ok(&response));
            assert_eq!(from_pre_voted(pre_voted(&response)), Ok(response));
        }
        let leader = Some(Vote::new_committed(3, 1));
        for leadership_transfer_from in [leader, None] {
            let request = VoteRequest { leadership_transfer_from, ..VoteRequest::new(Vote::new(4, 2), None) };
            assert_eq!(from_vote(vote(&request), leader), Ok(request));
        }
        let request = VoteRequest::new(Vote::new(4, 2), Some(at(3, 9)));
        assert_eq!(from_pre_vote(pre_vote(&request)), Ok(request));
    }

    #[test]
    fn a_delayed_transfer_is_not_attributed_to_a_later_leader() {
        let leadership_transfer_from = Some(Vote::new_committed(3, 1));
        let sent = vote(&VoteRequest { leadership_transfer_from, ..VoteRequest::new(Vote::new(4, 2), None) });
        let received = from_vote(sent, Some(Vote::new_committed(4, 3))).unwrap();
        assert_eq!(received.leadership_transfer_from, None);
    }

    #[test]
    fn a_missing_field_is_named_and_gets_no_default() {
        assert_eq!(from_append(v1::AppendRequest::default()).unwrap_err(), Malformed { what: "ballot" });
        let entries = vec![v1::Entry { id: Some(v1::LogId::default()), ..v1::Entry::default() }];
        let leader = Some(v1::Ballot::default());
        let request = v1::AppendRequest { leader, entries, ..v1::AppendRequest::default() };
        assert_eq!(from_append(request).unwrap_err(), Malformed { what: "kind of entry" });
        assert_eq!(from_appended(v1::AppendResponse::default()).unwrap_err(), Malformed { what: "result" });
        assert_eq!(from_pre_vote(v1::PreVoteRequest::default()).unwrap_err(), Malformed { what: "ballot" });
        assert_eq!(destination(None).unwrap_err(), Malformed { what: "route" });
        assert_eq!(destination(Some(&v1::Route::default())).unwrap_err(), Malformed { what: "cluster id" });
    }

    #[test]
    fn a_route_names_its_destination() {
        let me = Identity { cluster_id: u128::MAX - 1, node_id: 3 };
        let destined = destination(Some(&route(me, 4))).unwrap();
        assert_eq!(destined, (Identity { node_id: 4, ..me }, 0));
    }
}
