//! Sends the produce calls of a follower to the leader. All calls share one stream, so the leader proposes them in the
//! order in which the follower received them.

use super::ack_timeout::InFlight;
use super::budget::payload_bytes_max;
use super::peers::Peers;
use super::session::{Session, cancellable};
use crate::admission::Draft;
use crate::backlog::Place;
use crate::error::{LeaderHint, ProduceError};
use crate::stop::StopReason;
use crate::storage::reserved::Reserved;
use futures_util::stream::{self, Stream, StreamExt};
use prost::Message as _;
use seedlog_api::raft_v1 as v1;
use seedlog_api::raft_v1::forward_response::Result as Answer;
use seedlog_log::{CheckedBytes, Outcome};
use seedlog_runtime::rpc::node_wire as as_encoded;
use seedlog_runtime::select;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use tonic::Status;

/// The tag and the length of the field `trace`.
const TRACE_FIELD_BYTES: usize = 4;

/// The entry's term and its outcome.
pub type Applied = Result<(u64, Outcome), ProduceError>;

/// Forwards proposals to the leader.
#[derive(Clone)]
pub struct Forwarder {
    peers: Peers,
    patience: Duration,
    session: Arc<Mutex<Option<LeaderStream>>>,
}

struct LeaderStream {
    leader_id: u64,
    calls: mpsc::UnboundedSender<Call>,
}

struct Call {
    trace: Option<v1::Trace>,
    command: bool,
    payload: CheckedBytes,
    answer: Waiting,
    /// Kept until the call is sent, even if its caller waits no longer.
    reserved: Reserved,
}

/// The caller of a forwarded call, and the call's place in this node's backlog.
type Waiting = (oneshot::Sender<Applied>, Option<Place>);

impl Forwarder {
    pub fn new(peers: Peers, patience: Duration) -> Forwarder {
        Forwarder { peers, patience, session: Arc::default() }
    }

    /// Queues a proposal for the leader. If the sender of the answer is dropped, the proposal was never sent.
    pub fn submit(
        &self,
        leader: &LeaderHint,
        trace: Option<v1::Trace>,
        draft: &Draft,
        reserved: Reserved,
        place: Option<Place>,
    ) -> oneshot::Receiver<Applied> {
        let (answer, answered) = oneshot::channel();
        let mut call = Call {
            trace,
            command: draft.is_command(),
            payload: draft.payload.clone(),
            answer: (answer, place),
            reserved,
        };
        let mut session = self.session.lock().expect("no holder panics");
        if let Some(open) = &*session
            && open.leader_id == leader.node_id
        {
            match open.calls.send(call) {
                Ok(()) => return answered,
                Err(returned) => call = returned.0,
            }
        }
        let (calls, queue) = mpsc::unbounded_channel();
        // This cannot fail, because `queue` still exists.
        let _ = calls.send(call);
        *session = Some(LeaderStream { leader_id: leader.node_id, calls });
        drop(seedlog_runtime::spawn(run(self.peers.clone(), leader.clone(), self.patience, queue)));
        answered
    }
}

/// The calls that were sent and have no answer yet.
#[derive(Clone, Default)]
struct Unanswered {
    inner: Arc<Mutex<Inner>>,
}

#[derive(Default)]
struct Inner {
    ended: bool,
    next_id: u64,
    by_id: BTreeMap<u64, Waiting>,
}

impl Unanswered {
    /// Returns the id for the call's answer. `None` if the stream has ended.
    fn add(&self, answer: Waiting) -> Option<u64> {
        let mut inner = self.inner.lock().expect("no holder panics");
        if inner.ended {
            return None;
        }
        let id = inner.next_id;
        inner.next_id += 1;
        inner.by_id.insert(id, answer);
        Some(id)
    }

    fn answer(&self, id: u64, applied: Applied) {
        if let Some((answer, place)) = self.inner.lock().expect("no holder panics").by_id.remove(&id) {
            place.filter(|_| applied.is_ok()).into_iter().for_each(Place::committed);
            // The receiver may be gone.
            let _ = answer.send(applied);
        }
    }

    fn end(&self, reason: &str) {
        let mut inner = self.inner.lock().expect("no holder panics");
        inner.ended = true;
        for (answer, _) in std::mem::take(&mut inner.by_id).into_values() {
            let _ = answer.send(Err(ProduceError::Unknown { reason: reason.to_owned() }));
        }
    }
}

async fn run(peers: Peers, leader: LeaderHint, patience: Duration, queue: mpsc::UnboundedReceiver<Call>) {
    let unanswered = Unanswered::default();
    let in_flight = InFlight::default();
    let route = peers.route(leader.node_id);
    let requests = requests(route, queue, unanswered.clone(), in_flight.clone());
    let (_session, requests): (Session, _) = cancellable(requests);
    let ended = select! {
        ended = exchange(&peers, &leader, requests, &unanswered, &in_flight) => ended,
        () = in_flight.overdue(patience) => Status::deadline_exceeded(format!("no answer for {patience:?}")),
    };
    let reason =
        format!("the leader, node {:016x} at {}, failed: {}", leader.node_id, leader.rpc_addr, ended.message());
    unanswered.end(&reason);
}

fn requests(
    route: Option<v1::Route>,
    queue: mpsc::UnboundedReceiver<Call>,
    unanswered: Unanswered,
    in_flight: InFlight,
) -> impl Stream<Item = v1::ForwardRequest> + Send + 'static {
    stream::unfold((route, queue), move |(route, mut queue)| {
        let (unanswered, in_flight) = (unanswered.clone(), in_flight.clone());
        async move {
            let Call { trace, command, payload, answer, reserved: _reserved } = queue.recv().await?;
            let id = unanswered.add(answer)?;
            in_flight.sent(payload.len());
            // The largest payload leaves no space for it.
            let trace =
                trace.filter(|trace| payload.len() + TRACE_FIELD_BYTES + trace.encoded_len() <= payload_bytes_max());
            let payload_crc = Some(payload.crc());
            let payload = payload.into_bytes();
            Some((v1::ForwardRequest { route, id, command, payload, payload_crc, trace }, (None, queue)))
        }
    })
}

/// Returns the status with which the stream ended.
async fn exchange(
    peers: &Peers,
    leader: &LeaderHint,
    requests: impl Stream<Item = v1::ForwardRequest> + Send + 'static,
    unanswered: &Unanswered,
    in_flight: &InFlight,
) -> Status {
    let peer = match peers.connection(leader.node_id, &leader.rpc_addr) {
        Ok(peer) => peer,
        Err(status) => return status,
    };
    let mut answers = match peer.client().forward(requests).await.inspect_err(|_| peer.note_failure()) {
        Ok(answers) => answers.into_inner(),
        Err(status) => return status,
    };
    loop {
        match answers.next().await.map(|answer| answer.and_then(as_encoded)) {
            Some(Ok(answer)) => {
                in_flight.answered();
                unanswered.answer(answer.id, from_answer(answer.result));
            }
            Some(Err(status)) => return status,
            None => return Status::unavailable("the leader ended the stream"),
        }
    }
}

fn from_answer(answer: Option<Answer>) -> Applied {
    let unknown = |reason: &str| ProduceError::Unknown { reason: reason.to_owned() };
    match answer {
        Some(Answer::Applied(applied)) => match serde_json::from_slice(&applied.outcome) {
            Ok(outcome) => Ok((applied.term, outcome)),
            Err(_) => Err(unknown("the leader's answer does not decode")),
        },
        Some(Answer::Failure(failure)) => Err(from_failure(failure)),
        None => Err(unknown("the leader's answer is empty")),
    }
}

pub fn from_failure(failure: v1::Failure) -> ProduceError {
    use v1::FailureKind;
    let leader = (failure.leader_id != 0)
        .then(|| LeaderHint { node_id: failure.leader_id, rpc_addr: failure.leader_rpc_addr.clone() });
    match failure.kind() {
        FailureKind::Unspecified => ProduceError::Unknown { reason: failure.reason },
        FailureKind::NotLeader | FailureKind::Stopped => ProduceError::NotLeader { leader },
        FailureKind::DiskFull => {
            let v1::Failure { wanted_bytes, free_bytes, reserve_bytes, .. } = failure;
            ProduceError::DiskFull { wanted_bytes, free_bytes, reserve_bytes }
        }
        FailureKind::Busy => ProduceError::Busy { reason: failure.reason },
        // This node checks a call before it forwards it. So the leader's version or feature level differs.
        FailureKind::Refused => ProduceError::Unreadable { reason: failure.reason },
    }
}

pub fn failure(error: &ProduceError) -> v1::Failure {
    use v1::FailureKind;
    let failure =
        |kind: FailureKind| v1::Failure { kind: kind.into(), reason: error.to_string(), ..v1::Failure::default() };
    match error {
        ProduceError::Unknown { reason } => v1::Failure { reason: reason.clone(), ..v1::Failure::default() },
        ProduceError::NotLeader { leader } => {
            let (leader_id, leader_rpc_addr) =
                leader.as_ref().map_or((0, String::new()), |leader| (leader.node_id, leader.rpc_addr.clone()));
            v1::Failure { leader_id, leader_rpc_addr, ..failure(FailureKind::NotLeader) }
        }
        &ProduceError::DiskFull { wanted_bytes, free_bytes, reserve_bytes } => {
            v1::Failure { wanted_bytes, free_bytes, reserve_bytes, ..failure(FailureKind::DiskFull) }
        }
        ProduceError::Busy { reason } => v1::Failure { reason: reason.clone(), ..failure(FailureKind::Busy) },
        ProduceError::Stopped(StopReason::Shutdown | StopReason::Failed(_)) => failure(FailureKind::Stopped),
        ProduceError::Empty
        | ProduceError::TooLarge { .. }
        | ProduceError::Refused(_)
        | ProduceError::Unreadable { .. } => failure(FailureKind::Refused),
    }
}

/// The leader's answer to a forwarded call.
pub(super) fn answer_of(id: u64, applied: Applied) -> v1::ForwardResponse {
    let result = match applied {
        Ok((term, outcome)) => {
            let outcome = serde_json::to_vec(&outcome).expect("numbers always encode").into();
            Answer::Applied(v1::Applied { term, outcome })
        }
        // For the follower, a refusal by the leader is the same as one by the fold.
        Err(ProduceError::Refused(refusal)) => return answer_of(id, Ok((0, Outcome::Refused(refusal)))),
        Err(error) => Answer::Failure(failure(&error)),
    };
    v1::ForwardResponse { id, result: Some(result) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedlog_log::Refusal;

    #[test]
    fn the_logs_decision_arrives_unchanged() {
        let refused = Outcome::Refused(Refusal::ExpectedOffset { expected: 3, next: u64::MAX });
        for outcome in [Outcome::Appended { first_offset: u64::MAX, count: 2 }, refused, Outcome::Nothing] {
            let answer = answer_of(7, Ok((4, outcome.clone())));
            assert_eq!(answer.id, 7);
            assert_eq!(from_answer(answer.result), Ok((4, outcome)));
        }
    }

    #[test]
    fn a_forwarded_error_keeps_its_meaning() {
        let leader = Some(LeaderHint { node_id: 9, rpc_addr: "a:1".into() });
        let as_it_was = [
            ProduceError::NotLeader { leader },
            ProduceError::NotLeader { leader: None },
            ProduceError::DiskFull { wanted_bytes: 3, free_bytes: 1, reserve_bytes: 2 },
            ProduceError::Unknown { reason: "why".into() },
            ProduceError::Busy { reason: "too much at once".into() },
            ProduceError::Unreadable { reason: "this version does not know the command 9".into() },
        ];
        for error in as_it_was {
            assert_eq!(from_answer(answer_of(0, Err(error.clone())).result), Err(error));
        }
        assert!(matches!(from_answer(None), Err(ProduceError::Unknown { .. })));
        // Another node may accept the call.
        let stopped = answer_of(0, Err(ProduceError::Stopped(StopReason::Shutdown)));
        assert_eq!(from_answer(stopped.result), Err(ProduceError::NotLeader { leader: None }));
    }

    #[tokio::test]
    async fn when_a_stream_ends_sent_calls_have_an_unknown_outcome_and_others_are_dropped() {
        let unanswered = Unanswered::default();
        let (answer, answered) = oneshot::channel();
        assert_eq!(unanswered.add((answer, None)), Some(0));
        unanswered.end("gone");
        assert_eq!(answered.await.unwrap(), Err(ProduceError::Unknown { reason: "gone".into() }));
        let (answer, answered) = oneshot::channel();
        assert_eq!(unanswered.add((answer, None)), None);
        assert!(answered.await.is_err());
    }
}
