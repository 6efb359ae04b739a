//! The peer call `Coordinate`, which carries a request of a consumer group's member to the leader. This crate only
//! transports the bytes; `seedlog-broker` encodes and handles them.

use super::status_reason;
use crate::error::{LeaderHint, ReadError};
use crate::node::Node;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use std::sync::Arc;
use tonic::Status;

/// Responds on the leader to an encoded request that another node has forwarded.
pub type CoordinatorHandler = Arc<dyn Fn(Bytes) -> BoxFuture<'static, Result<Bytes, Status>> + Send + Sync>;

/// An encoded request for the leader's group coordinator.
pub struct CoordinatorCall {
    pub request: Bytes,
    /// The memory that the decoded request takes on the leader.
    pub memory_bytes: usize,
    /// Whether the response may wait for other members. Such a call has no timeout.
    pub may_wait: bool,
}

impl Node {
    /// Sends `call` to the leader's [`CoordinatorHandler`], and returns the encoded response.
    ///
    /// # Errors
    /// [`ReadError::NoQuorum`] if the leader refuses the call or does not respond.
    pub fn call_coordinator<'a>(
        &'a self,
        leader: &'a LeaderHint,
        call: CoordinatorCall,
    ) -> BoxFuture<'a, Result<Bytes, ReadError>> {
        Box::pin(async move {
            let response = self.peers().coordinate(leader, call).await;
            response.map_err(|status| ReadError::NoQuorum { reason: status_reason(&status) })
        })
    }
}
