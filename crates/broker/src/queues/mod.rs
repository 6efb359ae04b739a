//! [`Queue`]: the operations on a share group, available on every node.
//!
//! Members and settings are changed by commands. Locks and member timeouts belong to the coordinator on the leader
//! (`coordinator.rs`).

pub(crate) mod coordinator;

use coordinator::{CallSender, call_here};
use seedlog_groups::queues::{Exchange, QueueCall, QueueReply, QueueRequest, SessionId};
use seedlog_raft::{AttemptError, CoordinatorCall, KnownLeader, LeaderHint, Node, ProposeError, ReadError};
use seedlog_runtime::{clock, select};
use seedlog_state::Command;
use seedlog_state::groups::queue::QueueChange;

/// A handle to a share group, which need not exist.
#[derive(Clone)]
pub struct Queue {
    pub(crate) node: Node,
    pub(crate) calls: CallSender,
    pub(crate) name: String,
}

impl Queue {
    pub fn name(&self) -> &str {
        &self.name
    }

    /// # Errors
    /// As [`Group::commit`](crate::Group::commit).
    pub async fn change(&self, change: QueueChange) -> Result<(), ProposeError> {
        self.node.submit_command(Command::Queue { name: self.name.clone(), change }).await.map(drop)
    }

    /// Restarts the timeout of a member.
    ///
    /// # Errors
    /// If no leader responds.
    pub async fn heartbeat(&self, member_id: String) -> Result<(), ReadError> {
        self.call(QueueRequest::Heartbeat { member_id }).await.map(drop)
    }

    /// Settles and acquires records for a session.
    ///
    /// # Errors
    /// If no leader responds. The call may have taken effect.
    pub async fn exchange(&self, session: SessionId, exchange: Exchange) -> Result<QueueReply, ReadError> {
        self.call(QueueRequest::Exchange(session, exchange)).await
    }

    async fn call(&self, request: QueueRequest) -> Result<QueueReply, ReadError> {
        let node = &self.node;
        let call = &QueueCall { group: self.name.clone(), request };
        let attempt = async |known_leader: KnownLeader| {
            let result = match &known_leader {
                KnownLeader::ThisNode => call_here(node, &self.calls, call.clone()).await,
                KnownLeader::OtherNode(leader) => select! {
                    result = forward(node, leader, call) => result,
                    () = node.wait_for_leader_change(&known_leader) => Err(ReadError::NotLeader { leader: None }),
                },
                KnownLeader::Unknown => Err(ReadError::NotLeader { leader: None }),
            };
            let may_repeat = matches!(call.request, QueueRequest::Heartbeat { .. }) && node.stop_reason().is_none();
            result.map_err(if may_repeat { AttemptError::Retriable } else { AttemptError::Final })
        };
        node.call_leader(clock::now() + node.config().leader_wait_max, attempt).await
    }
}

async fn forward(node: &Node, leader: &LeaderHint, call: &QueueCall) -> Result<QueueReply, ReadError> {
    let request = call.encode();
    let call = CoordinatorCall { memory_bytes: 8 * request.len(), request: request.into(), may_wait: call.may_wait() };
    let response = clock::timeout(node.config().response_timeout, node.call_coordinator(leader, call)).await;
    let response = response.map_err(|late| ReadError::NoQuorum { reason: late.to_string() })??;
    QueueReply::decode(&response).ok_or_else(|| ReadError::NoQuorum { reason: "cannot decode the response".to_owned() })
}
