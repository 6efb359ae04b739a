//! The result of a proposal, and its encoding as the leader's response to a forwarded call.

use crate::error::{LeaderHint, ProposeError};
use crate::peer::wire;
use crate::stop::StopReason;
use seedlog_api::raft_v1 as v1;
use seedlog_api::raft_v1::FailureKind;
use seedlog_api::raft_v1::forward_response::Result as Response;
use seedlog_runtime::ids::NodeId;
use seedlog_state::Outcome;
use seedlog_state::history::Bookmark;

/// The result of a proposal.
pub type ProposeResult = Result<AppliedEntry, ProposeError>;

/// An entry that is committed and applied, with the outcome that the state machine computed for it.
#[derive(Debug, Clone, PartialEq)]
pub struct AppliedEntry {
    pub term: u64,
    pub outcome: Outcome,
    /// The bookmark of a state of the leader that includes the entry.
    pub bookmark: Option<Bookmark>,
}

pub(super) fn decode(response: Option<Response>) -> ProposeResult {
    let unknown = |reason: &str| ProposeError::Unknown { reason: reason.to_owned() };
    match response {
        Some(Response::Applied(applied)) => match serde_json::from_slice(&applied.outcome) {
            Ok(outcome) => {
                let bookmark = applied.bookmark.map(wire::decode_bookmark);
                Ok(AppliedEntry { term: applied.term, outcome, bookmark })
            }
            Err(_) => Err(unknown("cannot decode the leader's response")),
        },
        Some(Response::Failure(failure)) => Err(decode_failure(failure)),
        None => Err(unknown("the leader's response is empty")),
    }
}

fn decode_failure(failure: v1::Failure) -> ProposeError {
    let leader = (failure.leader_id != 0)
        .then(|| LeaderHint { node_id: NodeId(failure.leader_id), rpc_addr: failure.leader_rpc_addr.clone() });
    match failure.kind() {
        FailureKind::Unspecified => ProposeError::Unknown { reason: failure.reason },
        FailureKind::NotLeader | FailureKind::Stopped => ProposeError::NotLeader { leader },
        FailureKind::DiskFull => {
            let v1::Failure { wanted_bytes, free_bytes, reserve_bytes, .. } = failure;
            ProposeError::DiskFull { wanted_bytes, free_bytes, reserve_bytes }
        }
        FailureKind::Busy => ProposeError::Busy { reason: failure.reason },
        // This node checks a call before it forwards it. So the leader's version or feature level differs.
        FailureKind::Refused => ProposeError::Unreadable { reason: failure.reason },
    }
}

/// Encodes the leader's error for the follower. [`decode_failure`] decodes it.
fn encode_failure(error: &ProposeError) -> v1::Failure {
    let failure =
        |kind: FailureKind| v1::Failure { kind: kind.into(), reason: error.to_string(), ..v1::Failure::default() };
    match error {
        ProposeError::Unknown { reason } => v1::Failure { reason: reason.clone(), ..v1::Failure::default() },
        ProposeError::NotLeader { leader: None } => failure(FailureKind::NotLeader),
        ProposeError::NotLeader { leader: Some(LeaderHint { node_id, rpc_addr }) } => {
            v1::Failure { leader_id: node_id.0, leader_rpc_addr: rpc_addr.clone(), ..failure(FailureKind::NotLeader) }
        }
        &ProposeError::DiskFull { wanted_bytes, free_bytes, reserve_bytes } => {
            v1::Failure { wanted_bytes, free_bytes, reserve_bytes, ..failure(FailureKind::DiskFull) }
        }
        ProposeError::Busy { reason } => v1::Failure { reason: reason.clone(), ..failure(FailureKind::Busy) },
        ProposeError::Stopped(StopReason::Shutdown | StopReason::Failed(_)) => failure(FailureKind::Stopped),
        ProposeError::Empty
        | ProposeError::TooLarge { .. }
        | ProposeError::Refused(_)
        | ProposeError::Unreadable { .. } => failure(FailureKind::Refused),
    }
}

/// The leader's response to a forwarded call.
pub(super) fn encode(id: u64, applied: ProposeResult) -> v1::ForwardResponse {
    let result = match applied {
        Ok(AppliedEntry { term, outcome, bookmark }) => {
            let outcome = serde_json::to_vec(&outcome).expect("numbers always encode").into();
            let bookmark = bookmark.map(wire::encode_bookmark);
            Response::Applied(v1::Applied { term, outcome, bookmark })
        }
        // For the follower, a refusal by the leader is the same as one by the state machine.
        Err(ProposeError::Refused(refusal)) => {
            return encode(id, Ok(AppliedEntry { term: 0, outcome: Outcome::Refused(refusal), bookmark: None }));
        }
        Err(error) => Response::Failure(encode_failure(&error)),
    };
    v1::ForwardResponse { id, result: Some(result) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedlog_state::refusal::Refusal;

    #[test]
    fn the_logs_decision_arrives_unchanged() {
        let refused = Outcome::Refused(Refusal::ExpectedOffset { expected: 3, next: u64::MAX });
        let bookmark = Some(Bookmark { run_id: 1, term: 2, index: 3 });
        for outcome in [Outcome::Appended { first_offset: u64::MAX, count: 2 }, refused, Outcome::Nothing] {
            let response = encode(7, Ok(AppliedEntry { term: 4, bookmark, outcome: outcome.clone() }));
            assert_eq!(response.id, 7);
            assert_eq!(decode(response.result), Ok(AppliedEntry { term: 4, bookmark, outcome }));
        }
    }

    #[test]
    fn a_forwarded_error_keeps_its_meaning() {
        let leader = Some(LeaderHint { node_id: NodeId(9), rpc_addr: "a:1".into() });
        let as_it_was = [
            ProposeError::NotLeader { leader },
            ProposeError::NotLeader { leader: None },
            ProposeError::DiskFull { wanted_bytes: 3, free_bytes: 1, reserve_bytes: 2 },
            ProposeError::Unknown { reason: "why".into() },
            ProposeError::Busy { reason: "too much at once".into() },
            ProposeError::Unreadable { reason: "this version does not know the command 9".into() },
        ];
        for error in as_it_was {
            assert_eq!(decode(encode(0, Err(error.clone())).result), Err(error));
        }
        assert!(matches!(decode(None), Err(ProposeError::Unknown { .. })));
        // Another node may accept the call.
        let stopped = encode(0, Err(ProposeError::Stopped(StopReason::Shutdown)));
        assert_eq!(decode(stopped.result), Err(ProposeError::NotLeader { leader: None }));
    }
}
