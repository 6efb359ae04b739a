//! [`Agent`]: a running node, and how it stops or leaves its cluster.

use crate::config::Config;
use crate::error::StartError;
use crate::listeners::{Listeners, drain};
use crate::start::{self, RunningNode, StartedAgent};
use futures_util::future::BoxFuture;
use seedlog_broker::Broker;
use seedlog_gossip::Gossip;
use seedlog_log::{DataDir, Identity};
use seedlog_raft::{ChangeError, Node, Role, StopReason};
use seedlog_runtime::disk::Disk;
use seedlog_runtime::{JoinHandle, Mutex, clock};
use seedlog_server::StopSignal;
use std::future::Future;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

/// How long a stopping leader waits for another node to take over. Without a successor, the other voters elect one.
const LEADER_TRANSFER_TIMEOUT: Duration = Duration::from_secs(1);

/// A running node. Dropping it stops nothing: call [`Agent::shutdown`].
pub struct Agent {
    identity: Identity,
    rpc_addr: SocketAddr,
    http_addr: Option<SocketAddr>,
    broker: Broker,
    gossip: Option<Gossip>,
    leave_on_stop: bool,
    /// Tells the services that the node stops.
    stopping: StopSignal,
    resources: Mutex<Option<NodeResources>>,
    #[cfg(feature = "http")]
    stage: seedlog_runtime::watch::Receiver<seedlog_server::NodeStage>,
}

/// What a stopping node releases, in this order.
struct NodeResources {
    /// Closes the listeners, whose tasks then end.
    closing: StopSignal,
    tasks: Vec<JoinHandle<()>>,
    _data_dir: Arc<Mutex<DataDir>>,
}

/// Whether a stopping node tells the others by gossip that it has left the cluster.
#[derive(PartialEq, Eq)]
enum Departure {
    Permanent,
    Temporary,
}

impl Agent {
    /// Opens the data directory, starts the node and serves. The node may not know a leader yet.
    /// Until the node is ready, its ports respond with the reason.
    ///
    /// # Errors
    /// What prevents the start, and how to fix it if that is known.
    pub async fn start(config: Config, disk: Arc<dyn Disk>) -> Result<Agent, StartError> {
        let started = Agent::start_unless(config, disk, std::future::pending()).await?;
        Ok(started.expect("`pending` never completes"))
    }

    /// Like [`Agent::start`], but gives up when `stop` completes first, since a node may wait long for a cluster to
    /// join. Then the result is None, and nothing is left running.
    ///
    /// # Errors
    /// As [`Agent::start`].
    pub async fn start_unless(
        config: Config,
        disk: Arc<dyn Disk>,
        stop: impl Future<Output = ()> + Send,
    ) -> Result<Option<Agent>, StartError> {
        let leave_on_stop = config.leave_on_stop;
        let Some(started) = start::start(config, disk, Box::pin(stop)).await? else { return Ok(None) };

        let StartedAgent { listeners, stopping, running } = started;
        let RunningNode { identity, broker, gossip, data_dir } = running;
        let Listeners { rpc_addr, http_addr, tasks, closing, .. } = listeners;
        let resources = Mutex::new(Some(NodeResources { closing, tasks, _data_dir: data_dir }));
        Ok(Some(Agent {
            identity,
            rpc_addr,
            http_addr,
            broker,
            gossip,
            leave_on_stop,
            stopping,
            resources,
            #[cfg(feature = "http")]
            stage: listeners.stage,
        }))
    }

    pub fn identity(&self) -> Identity {
        self.identity
    }

    /// The address of the gRPC listener. If the configuration says port 0, this is the port that the system chose.
    pub fn rpc_addr(&self) -> SocketAddr {
        self.rpc_addr
    }

    pub fn http_addr(&self) -> Option<SocketAddr> {
        self.http_addr
    }

    pub fn node(&self) -> &Node {
        self.broker.node()
    }

    pub fn broker(&self) -> &Broker {
        &self.broker
    }

    /// This node's gossip, if it gossips.
    pub fn gossip(&self) -> Option<&Gossip> {
        self.gossip.as_ref()
    }

    /// The current content of `/metrics`.
    #[cfg(feature = "http")]
    pub async fn metrics_page(&self) -> String {
        let stage = self.stage.borrow().clone();
        stage.metrics_text().await
    }

    /// Removes this node from its cluster permanently, and stops it.
    ///
    /// # Errors
    /// If the node may still be a member. It stops in any case.
    pub async fn leave(&self) -> Result<(), ChangeError> {
        let left = self.leave_cluster().await;
        self.stop(Departure::Permanent).await;
        left
    }

    /// Removes this node from the membership.
    async fn leave_cluster(&self) -> Result<(), ChangeError> {
        if self.node().monitor().status().role == Role::Leader {
            // The leader does not remove itself: another node takes over first.
            match self.node().membership().transfer_leader(None).await {
                Ok(()) => {}
                Err(ChangeError::OtherLeads { leader }) if leader != self.identity.node_id => {}
                Err(error) => return Err(error),
            }
        }
        self.node().membership().remove_member(self.identity.node_id).await
    }

    /// Returns when the node has stopped, by itself or by [`Agent::shutdown`].
    pub async fn stopped(&self) -> StopReason {
        self.node().stopped().await
    }

    /// Whether [`Agent::terminate`] removes this node from its cluster.
    pub fn leaves_on_stop(&self) -> bool {
        self.leave_on_stop
    }

    /// Does what the configuration says for a stop: [`Agent::leave`] with `leave_on_stop`, else [`Agent::shutdown`].
    ///
    /// # Errors
    /// If the node failed to leave a cluster that has other voters. It stops in any case.
    pub async fn terminate(&self) -> Result<(), ChangeError> {
        self.stopping.set();
        if !self.leave_on_stop {
            self.shutdown().await;
            return Ok(());
        }

        match self.leave().await {
            Err(ChangeError::LastVoter { .. }) => {
                tracing::info!("this node is the only voter, so it stays a member");
                Ok(())
            }
            left => left,
        }
    }

    /// Stops the node: refuses records, transfers the leadership, accepts no more connections, finishes open requests,
    /// syncs, and releases ports and data directory. A second call returns at once. The node stays a member.
    pub async fn shutdown(&self) {
        self.stop(Departure::Temporary).await;
    }

    fn stop(&self, departure: Departure) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            self.stopping.set();
            let Some(resources) = self.resources.lock().take() else { return };

            self.hand_over_leadership().await;

            resources.closing.set();
            self.node().end_peer_streams();
            drain(resources.tasks).await;

            self.node().shutdown().await;
            match &self.gossip {
                Some(gossip) if departure == Departure::Permanent => gossip.leave().await,
                Some(gossip) => gossip.stop().await,
                None => {}
            }
            tracing::info!("stopped");
        })
    }

    /// If this node is the leader, lets another voter take over, so that clients need not wait for an election timeout.
    async fn hand_over_leadership(&self) {
        let status = self.node().monitor().status();
        let has_other_voters = status.members.iter().any(|member| member.voter && member.node_id != status.node_id);
        if status.role != Role::Leader || !has_other_voters {
            return;
        }

        match clock::timeout(LEADER_TRANSFER_TIMEOUT, self.node().membership().transfer_leader(None)).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => tracing::info!(%error, "no other node took over the leadership"),
            Err(_) => tracing::info!("no other node took over the leadership within {LEADER_TRANSFER_TIMEOUT:?}"),
        }
    }
}
