//! The leader that this node knows of. This is a hint: only the response of a majority proves who leads.

use crate::error::LeaderHint;
use crate::monitor::Monitor;
use crate::node::Node;
use crate::types::TypeConfig;
use openraft::ServerState;
use openraft::async_runtime::WatchReceiver as _;
use openraft::errors::ForwardToLeader;
use seedlog_runtime::clock::{self, Instant};
use seedlog_runtime::select;

/// The node that leads, as far as this node knows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Leading {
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
    /// has stopped, `attempt` gets [`Leading::Unknown`].
    ///
    /// # Errors
    /// The first final error, or the last retriable one once `deadline` has passed.
    pub async fn call_leader<T, E, F>(&self, deadline: Instant, attempt: impl Fn(Leading) -> F) -> Result<T, E>
    where
        F: Future<Output = Result<T, AttemptError<E>>>,
    {
        let mut tried = None;
        loop {
            let leading = self.next_leader(tried.as_ref(), deadline).await;
            match attempt(leading.clone()).await {
                Ok(value) => return Ok(value),
                Err(AttemptError::Retriable(_)) if clock::now() < deadline => tried = Some(leading),
                Err(AttemptError::Retriable(error) | AttemptError::Final(error)) => return Err(error),
            }
        }
    }

    pub fn leader_now(&self) -> Leading {
        let seen = self.server_metrics().borrow_watched();
        match seen.current_leader {
            None => Leading::Unknown,
            Some(leader) if leader == self.config().node_id => match seen.state {
                ServerState::Leader => Leading::ThisNode,
                // It led before it started, or before the cluster removed it.
                _ => Leading::Unknown,
            },
            Some(leader) => {
                let known = seen.membership_config.membership().get_node(&leader);
                let known = known.map_or("", |peer| peer.rpc_addr.as_str());
                let rpc_addr = self.addresses().of(leader, known);
                // This node cannot call a leader without an address.
                if rpc_addr.is_empty() {
                    return Leading::Unknown;
                }
                Leading::OtherNode(LeaderHint { node_id: leader, rpc_addr })
            }
        }
    }

    /// Returns when this node has learnt of another leader than `leading`, or knows none.
    pub async fn leader_differs(&self, leading: &Leading) {
        let mut seen = self.raft().server_metrics();
        while self.leader_now() == *leading && seen.changed().await.is_ok() {}
    }

    /// The name and the id of a member, for people.
    pub(crate) fn name_of(&self, node_id: u64) -> String {
        let seen = self.server_metrics().borrow_watched();
        let peer = seen.membership_config.membership().get_node(&node_id);
        format!("{} ({node_id:016x})", peer.map_or("", |peer| peer.name.as_str()))
    }

    /// Waits for a leader until `deadline`.
    pub(crate) async fn leader(&self, deadline: Instant) -> Leading {
        self.next_leader(None, deadline).await
    }

    /// Waits for another leader than `tried`, which refused the call. After a heartbeat, returns the same leader again:
    /// a new leader refuses calls until a majority has confirmed it.
    async fn next_leader(&self, tried: Option<&Leading>, deadline: Instant) -> Leading {
        if tried.is_none()
            && let now @ (Leading::ThisNode | Leading::OtherNode(_)) = self.leader_now()
        {
            return now;
        }

        let mut seen = self.raft().server_metrics();
        let again = clock::now() + self.config().heartbeat;
        let known = async {
            loop {
                let now = self.leader_now();
                let same = Some(&now) == tried && clock::now() < again;
                if now != Leading::Unknown && !same {
                    return now;
                }

                select! {
                    // openraft is shutting down, and `stopped` below returns soon. A response here would make the
                    // caller try again without end.
                    changed = seen.changed() => if changed.is_err() {
                        return std::future::pending().await;
                    },
                    () = clock::sleep_until(again), if same => {}
                }
            }
        };

        select! {
            now = known => now,
            _ = self.stopped() => Leading::Unknown,
            () = clock::sleep_until(deadline) => Leading::Unknown,
        }
    }
}

impl Monitor {
    /// Returns when this node has led, and then knows another leader.
    pub async fn leadership_moved(&self) {
        let mut seen = self.node.raft().server_metrics();
        let mut has_led = false;
        loop {
            has_led |= self.node.leader_now() == Leading::ThisNode;
            if has_led && self.leader_elsewhere().is_some() {
                return;
            }
            if seen.changed().await.is_err() {
                return std::future::pending().await;
            }
        }
    }

    /// The leader, if it is another node.
    pub fn leader_elsewhere(&self) -> Option<LeaderHint> {
        match self.node.leader_now() {
            Leading::OtherNode(leader) => Some(leader),
            Leading::ThisNode | Leading::Unknown => None,
        }
    }
}

pub fn hint(forward: ForwardToLeader<TypeConfig>) -> Option<LeaderHint> {
    let peer = forward.leader_node?;
    Some(LeaderHint { node_id: forward.leader_id?, rpc_addr: peer.rpc_addr })
}
