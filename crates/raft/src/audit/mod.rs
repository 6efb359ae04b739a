//! Logs who has asked for each destructive action. All protocols reach the log through [`Node::commit_command`], and the
//! membership through `Membership::ask_leader`, so no handler can leave an action out.

mod action;

use crate::node::Node;
pub(crate) use action::DestructiveAction;
use seedlog_runtime::Mutex;
use seedlog_runtime::clock::{self, Instant};
use seedlog_runtime::rpc::Identity;
use seedlog_state::Command;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

/// A connection that commits offsets of a group more often than this counts as a running consumer.
const CONSUMER_PAUSE_MAX: Duration = Duration::from_secs(60);
const RECENT_COMMITTERS_MAX: usize = 10_000;

/// The client on whose behalf a node acts.
#[derive(Debug, Clone)]
pub struct Requester {
    /// `None` without access control.
    pub identity: Option<Arc<Identity>>,
    pub address: Option<SocketAddr>,
}

/// When each connection last committed offsets of a group without being a member.
///
/// Kafka's protocol does not tell a reset from the commit of a consumer that assigns its partitions itself. Such a
/// consumer should not fill the log.
#[derive(Default)]
pub(crate) struct RecentCommitters(Mutex<BTreeMap<(Option<SocketAddr>, String), Instant>>);

impl RecentCommitters {
    /// Notes a commit, and returns whether it follows a recent one.
    fn continues(&self, address: Option<SocketAddr>, group: &str) -> bool {
        let mut committed_at = self.0.lock();
        if committed_at.len() >= RECENT_COMMITTERS_MAX {
            committed_at.clear();
        }
        let previous = committed_at.insert((address, group.to_owned()), clock::now());
        previous.is_some_and(|at| at.elapsed() < CONSUMER_PAUSE_MAX)
    }
}

/// Actions that are under way. Dropping this logs them with an unknown outcome, since they may take effect although
/// their client has stopped waiting.
pub(crate) struct PendingActions<'a> {
    requester: Option<&'a Requester>,
    actions: Vec<DestructiveAction>,
    outcome: &'static str,
}

impl PendingActions<'_> {
    /// Logs the actions, unless an error `is_certain` that they have had no effect.
    pub fn end<T, E>(mut self, result: &Result<T, E>, is_certain: impl Fn(&E) -> bool) {
        match result {
            Ok(_) => self.outcome = "done",
            Err(error) if is_certain(error) => self.actions.clear(),
            Err(_) => {}
        }
    }
}

impl Drop for PendingActions<'_> {
    fn drop(&mut self) {
        let Some(requester) = self.requester else { return };
        for action in &self.actions {
            action.log(requester, self.outcome);
        }
    }
}

impl Node {
    /// The same node for one client, whose destructive actions it logs.
    #[must_use]
    pub fn requested_by(self, requester: Requester) -> Node {
        Node { requester: Some(Arc::new(requester)), ..self }
    }

    /// Call this before the command is proposed, while the state still has what it destroys.
    pub(crate) fn audit_command(&self, command: &Command) -> PendingActions<'_> {
        let Some(requester) = &self.requester else { return self.audit(Vec::new()) };
        let is_consumer = |group: &str| self.group.process.recent_committers.continues(requester.address, group);
        self.audit(DestructiveAction::of_command(command, &self.applied().state, is_consumer))
    }

    pub(crate) fn audit(&self, actions: Vec<DestructiveAction>) -> PendingActions<'_> {
        PendingActions { requester: self.requester.as_deref(), actions, outcome: "unknown" }
    }
}
