//! Carries the requests of members from a follower to the leader's coordinator.

use super::coordinator::coordinate_here;
use super::queue::Queue;
use bytes::Bytes;
use seedlog_groups::{Request, Response};
use seedlog_raft::{CoordinatorCall, LeaderHint, Node, ReadError};
use tonic::Status;

/// The follower's side.
pub(super) async fn send(node: &Node, leader: &LeaderHint, request: &Request) -> Result<Response, ReadError> {
    let call =
        CoordinatorCall { request: request.encode().into(), memory_bytes: request.bytes(), may_wait: request.waits() };
    let response = node.call_coordinator(leader, call).await?;
    Response::decode(&response).ok_or_else(|| ReadError::NoQuorum { reason: "cannot decode the response".to_owned() })
}

/// The leader's side.
pub(crate) async fn serve(node: &Node, queue: &Queue, encoded: Bytes) -> Result<Bytes, Status> {
    let Ok(_permit) = queue.forwarded.try_acquire() else {
        return Err(Status::unavailable("the leader has too many pending consumer group requests"));
    };
    let request = Request::decode(&encoded).ok_or_else(|| Status::invalid_argument("cannot decode the request"))?;
    // A join may wait for minutes.
    drop(encoded);

    match coordinate_here(node, queue, request).await {
        Ok(response) => Ok(response.encode().into()),
        Err(error) => Err(Status::unavailable(error.to_string())),
    }
}
