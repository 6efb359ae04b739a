//! [`Gossip`]: the handle with which the rest of a node uses gossip.

use crate::config::{Config, StartError};
use crate::counters::{Counters, SharedCounters};
use crate::identity::Identity;
use crate::member::Member;
use crate::members::Members;
use crate::task::{Command, GossipTask};
use seedlog_runtime::ids::ClusterId;
use seedlog_runtime::udp::Socket;
use seedlog_runtime::{clock, supervisor, watch};
use std::sync::Arc;
use tokio::sync::mpsc;

/// This node's gossip. It ends with the last clone, or by [`Gossip::leave`] or [`Gossip::stop`].
#[derive(Clone)]
pub struct Gossip {
    commands: mpsc::UnboundedSender<Command>,
    members: watch::Receiver<Arc<Members>>,
    counters: Arc<SharedCounters>,
}

impl Gossip {
    /// Starts to respond to other nodes and to ask the join addresses. No other node needs to be alive.
    ///
    /// Gossip cannot continue after a panic, and calls `stop_node` with the reason.
    pub fn start(
        socket: Socket,
        config: Config,
        stop_node: impl FnOnce(String) + Send + 'static,
    ) -> Result<Gossip, StartError> {
        config.check()?;
        let identity = Identity { incarnation: clock::wall_ms(), leaving: false, member: config.me.clone() };
        let counters = Arc::new(SharedCounters::default());
        let (commands, command_receiver) = mpsc::unbounded_channel();

        let (task, members) = GossipTask::new(Arc::new(socket), identity, config, counters.clone());
        supervisor::spawn_essential("gossip", task.run(command_receiver), stop_node);
        Ok(Gossip { commands, members, counters })
    }

    /// All nodes that this node knows. The last value stays readable after gossip has ended.
    pub fn members(&self) -> watch::Receiver<Arc<Members>> {
        self.members.clone()
    }

    /// Sets the id of this node's cluster, which is 0 until then. Other nodes see an update, not a failure.
    pub fn set_cluster_id(&self, cluster_id: ClusterId) {
        self.update_own_member(move |me| me.cluster_id = cluster_id);
    }

    /// Sets whether this node wants to join a cluster. Other nodes see an update, not a failure.
    pub fn set_joining(&self, joining: bool) {
        self.update_own_member(move |me| me.joining = joining);
    }

    /// Sets the feature level of this node's cluster. Other nodes see an update, not a failure.
    pub fn set_cluster_level(&self, level: u32) {
        self.update_own_member(move |me| me.cluster_level = level);
    }

    pub fn counters(&self) -> Counters {
        *self.counters.lock()
    }

    /// Returns a function that reads the counters. It does not keep gossip running, and still works after gossip has
    /// ended.
    pub fn counters_reader(&self) -> impl Fn() -> Counters + Send + Sync + 'static {
        let counters = self.counters.clone();
        move || *counters.lock()
    }

    /// Tells the other nodes that this node is leaving, and ends. Takes less than a probe interval. On return the port
    /// is free.
    pub async fn leave(&self) {
        self.send_command(Command::Leave);
        self.wait_until_ended().await;
    }

    /// Ends without telling the other nodes, as for a restart. They notice it if it lasts. On return the port is free.
    pub async fn stop(&self) {
        self.send_command(Command::Stop);
        self.wait_until_ended().await;
    }

    fn update_own_member(&self, change: impl FnOnce(&mut Member) + Send + 'static) {
        self.send_command(Command::Change(Box::new(change)));
    }

    /// Does nothing if the task has ended.
    fn send_command(&self, command: Command) {
        let _ = self.commands.send(command);
    }

    async fn wait_until_ended(&self) {
        let mut members = self.members.clone();
        while members.changed().await.is_ok() {}
    }
}
