//! Forwards the requests of group members from a follower to the coordinator on the leader.

use super::coordinator::coordinate_here;
use super::queue::CoordinatorQueue;
use crate::queues::coordinator::{CallSender, call_here};
use bytes::Bytes;
use seedlog_groups::queues::QueueCall;
use seedlog_groups::{Request, Response};
use seedlog_raft::{CoordinatorCall, LeaderHint, Node, ReadError};
use tonic::Status;

/// Sends a request to the leader and decodes the response. Runs on the follower.
pub(super) async fn send(node: &Node, leader: &LeaderHint, request: &Request) -> Result<Response, ReadError> {
    let call = CoordinatorCall {
        request: request.encode().into(),
        memory_bytes: request.bytes(),
        may_wait: request.may_wait(),
    };
    let response = node.call_coordinator(leader, call).await?;
    Response::decode(&response).ok_or_else(|| ReadError::NoQuorum { reason: "cannot decode the response".to_owned() })
}

/// Handles a forwarded request and encodes the response. Runs on the leader.
pub(crate) async fn serve(
    node: &Node,
    queue: &CoordinatorQueue,
    queue_calls: &CallSender,
    encoded: Bytes,
) -> Result<Bytes, Status> {
    let Ok(_permit) = queue.forwarded_call_permits.try_acquire() else {
        return Err(Status::unavailable("the leader has too many pending consumer group requests"));
    };
    if let Some(call) = QueueCall::decode(&encoded) {
        let reply = call_here(node, queue_calls, call).await;
        return reply.map(|reply| reply.encode().into()).map_err(|error| Status::unavailable(error.to_string()));
    }
    let request = Request::decode(&encoded).ok_or_else(|| Status::invalid_argument("cannot decode the request"))?;
    // Free the buffer now, because a join may wait for minutes.
    drop(encoded);

    match coordinate_here(node, queue, request).await {
        Ok(response) => Ok(response.encode().into()),
        Err(error) => Err(Status::unavailable(error.to_string())),
    }
}
