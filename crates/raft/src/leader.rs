//! Finds the current leader, and retries calls across leader changes.
//!
//! What a node knows about the leader is only a hint. Only a response from a majority proves who leads.

use crate::error::LeaderHint;
use crate::monitor::Monitor;
use crate::node::Node;
use crate::types::TypeConfig;
use openraft::ServerState;
use openraft::errors::ForwardToLeader;
use seedlog_runtime::clock::{self, Instant};
use seedlog_runtime::ids::NodeId;
use seedlog_runtime::select;

/// The node that leads, as far as this node knows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum KnownLeader {
    ThisNode,
    OtherNode(LeaderHint),
    Unknown,
}

/// Why one attempt of [`Node::call_leader`] failed.
pub enum AttemptError<E> {
    /// It is safe to repeat the call at the next leader.
    Retriable(E),
    Final(E),
}

impl Node {
    /// Runs `attempt` with one leader after another until it succeeds. If no leader is known at `deadline`, or the node
    /// has stopped, `attempt` gets [`KnownLeader::Unknown`].
    ///
    /// # Errors
    /// The first final error, or the last retriable one once `deadline` has passed.
    pub async fn call_leader<T, E, F>(&self, deadline: Instant, attempt: impl Fn(KnownLeader) -> F) -> Result<T, E>
    where
        F: Future<Output = Result<T, AttemptError<E>>>,
    {
        let mut tried = None;
        loop {
            let known_leader = self.next_leader(tried.as_ref(), deadline).await;
            match attempt(known_leader.clone()).await {
                Ok(value) => return Ok(value),
                Err(AttemptError::Retriable(_)) if clock::now() < deadline => tried = Some(known_leader),
                Err(AttemptError::Retriable(error) | AttemptError::Final(error)) => return Err(error),
            }
        }
    }

    /// Returns the leader as far as this node knows, without waiting or contacting another node.
    pub fn known_leader(&self) -> KnownLeader {
        let metrics = self.server_metrics().borrow_watched();
        match metrics.current_leader {
            None => KnownLeader::Unknown,
            Some(leader) if leader == self.config().node_id => match metrics.state {
                ServerState::Leader => KnownLeader::ThisNode,
                // It led before it started, or before the cluster removed it.
                _ => KnownLeader::Unknown,
            },
            Some(leader) => {
                let known = metrics.membership_config.membership().get_node(&leader);
                let known = known.map_or("", |peer| peer.rpc_addr.as_str());
                let rpc_addr = self.addresses().latest_or(leader, known);
                // This node cannot call a leader without an address.
                if rpc_addr.is_empty() {
                    return KnownLeader::Unknown;
                }
                KnownLeader::OtherNode(LeaderHint { node_id: leader, rpc_addr })
            }
        }
    }

    /// Waits until [`Node::known_leader`] returns something other than `known_leader`, or openraft has ended.
    pub async fn wait_for_leader_change(&self, known_leader: &KnownLeader) {
        let mut metrics = self.server_metrics().clone();
        while self.known_leader() == *known_leader && metrics.changed().await.is_ok() {}
    }

    /// Formats the name and the id of a member for log messages.
    pub(crate) fn name_of(&self, node_id: NodeId) -> String {
        let metrics = self.server_metrics().borrow_watched();
        let peer = metrics.membership_config.membership().get_node(&node_id);
        format!("{} ({node_id})", peer.map_or("", |peer| peer.name.as_str()))
    }

    /// Waits for a leader until `deadline`.
    pub(crate) async fn wait_for_leader(&self, deadline: Instant) -> KnownLeader {
        self.next_leader(None, deadline).await
    }

    /// Waits for another leader than `tried`, which refused the call. After a heartbeat, returns the same leader again:
    /// a new leader refuses calls until a majority has confirmed it.
    async fn next_leader(&self, tried: Option<&KnownLeader>, deadline: Instant) -> KnownLeader {
        if tried.is_none()
            && let now @ (KnownLeader::ThisNode | KnownLeader::OtherNode(_)) = self.known_leader()
        {
            return now;
        }

        let mut metrics = self.server_metrics().clone();
        let retry_same_at = clock::now() + self.config().heartbeat;
        let known = async {
            loop {
                let now = self.known_leader();
                let is_same_leader = Some(&now) == tried && clock::now() < retry_same_at;
                if now != KnownLeader::Unknown && !is_same_leader {
                    return now;
                }

                select! {
                    // openraft is shutting down, and `stopped` below returns soon. A response here would make the
                    // caller try again without end.
                    changed = metrics.changed() => if changed.is_err() {
                        return std::future::pending().await;
                    },
                    () = clock::sleep_until(retry_same_at), if is_same_leader => {}
                }
            }
        };

        select! {
            now = known => now,
            _ = self.stopped() => KnownLeader::Unknown,
            () = clock::sleep_until(deadline) => KnownLeader::Unknown,
        }
    }
}

impl Monitor {
    /// Waits until this node has been the leader and another node has taken over.
    pub async fn leadership_moved(&self) {
        let mut metrics = self.node.server_metrics().clone();
        let mut has_led = false;
        loop {
            has_led |= self.node.known_leader() == KnownLeader::ThisNode;
            if has_led && self.leader_elsewhere().is_some() {
                return;
            }
            if metrics.changed().await.is_err() {
                return std::future::pending().await;
            }
        }
    }

    /// The leader, if it is another node.
    pub fn leader_elsewhere(&self) -> Option<LeaderHint> {
        match self.node.known_leader() {
            KnownLeader::OtherNode(leader) => Some(leader),
            KnownLeader::ThisNode | KnownLeader::Unknown => None,
        }
    }
}

/// Extracts the leader from openraft's error, if it names one.
pub fn leader_hint(forward: ForwardToLeader<TypeConfig>) -> Option<LeaderHint> {
    let peer = forward.leader_node?;
    Some(LeaderHint { node_id: forward.leader_id?, rpc_addr: peer.rpc_addr })
}
