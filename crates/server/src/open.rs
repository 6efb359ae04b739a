//! The only way from a caller to the log. A handler opens a topic or the cluster for an action, and gets a handle or a
//! refusal. No other module of this crate can reach the node, so a handler without a check does not compile.
//!
//! A handle holds for one call. A stream opens again before each read or write, because the policy may have changed.

use crate::service::Service;
use seedlog_api::ApiError;
use seedlog_auth::{Acl, Action, Identity};
use seedlog_raft::{Monitor, Node, Partition};
use seedlog_runtime::memory::Rank;
use seedlog_runtime::rpc::{Caller, Guard};
use std::sync::Arc;
use tonic::Status;

/// The longest name of a log. Each refusal repeats the name in the answer and in the node's log.
const LOG_NAME_BYTES_MAX: usize = 256;

/// A caller who may do any of these may also see the servers and the state of the log.
const ANY: [Action; 3] = [Action::Consume, Action::Produce, Action::Admin];

/// A node of which other modules see only the status.
pub(crate) struct GuardedNode(Node);

impl GuardedNode {
    pub fn new(node: Node) -> GuardedNode {
        GuardedNode(node)
    }

    /// Health checks and metrics need no permission.
    pub fn monitor(&self) -> &Monitor {
        self.0.monitor()
    }
}

impl Service {
    /// Opens the partition of `topic` for `action`.
    ///
    /// # Errors
    /// If the caller may not do this, expects another cluster, or names an unknown topic.
    pub(crate) fn open(&self, action: Action, topic: &str) -> Result<Partition, ApiError> {
        self.check(&[action], topic).map(Node::partition)
    }

    /// As [`Service::open`], to describe the topic. Each permission for the topic allows that.
    pub(crate) fn open_to_describe(&self, topic: &str) -> Result<Partition, ApiError> {
        self.check(&ANY, topic).map(Node::partition)
    }

    /// Opens the whole node for an administrator.
    pub(crate) fn open_cluster(&self) -> Result<&Node, ApiError> {
        self.check(&[Action::Admin], "")
    }

    /// Opens the status of the cluster for a caller with any permission.
    pub(crate) fn open_status(&self) -> Result<&Monitor, ApiError> {
        self.check(&ANY, "").map(Node::monitor)
    }

    /// Checks that the caller may do one of the `actions`. Without an access control list, everyone may do everything.
    fn check(&self, actions: &[Action], log: &str) -> Result<&Node, ApiError> {
        if log.len() > LOG_NAME_BYTES_MAX {
            let what = format!("the name of the log has {} bytes, the limit is {LOG_NAME_BYTES_MAX}", log.len());
            return Err(ApiError::Malformed { what });
        }
        permit(self.acl(), self.caller(), actions, log)?;
        self.caller().account.promote(Rank::Client);
        self.check_cluster()?;
        // There is one log, and its name is empty.
        if log.is_empty() { Ok(&self.node().0) } else { Err(ApiError::UnknownLog { name: log.to_owned() }) }
    }
}

/// Checks that the caller is a client and may do one of the `actions` with `log`.
fn permit(acl: Option<&Acl>, caller: &Caller, actions: &[Action], log: &str) -> Result<(), ApiError> {
    let Some(acl) = acl else { return Ok(()) };
    let client = caller.identity.as_ref().filter(|identity| identity.is_client).ok_or(ApiError::Unauthenticated)?;
    let allowed = acl.check(&Identity::new(&client.subject), actions, log, shown(caller.address));
    allowed.map_err(|refused| ApiError::PermissionDenied { what: refused.to_string() })
}

fn shown(address: Option<std::net::SocketAddr>) -> String {
    address.map_or_else(|| "unknown".to_owned(), |address| address.to_string())
}

/// Decides before the request of a call is read. Only nodes may call the services of nodes: the CA of the nodes has
/// signed their certificates, and the access control list allows them the action `peer`. A caller who may do nothing
/// with the log cannot make the node read records.
pub fn guard(acl: Option<Acl>) -> Guard {
    Arc::new(move |path, caller| rank(acl.as_ref(), path, caller))
}

/// The rank that a call of the method at `path` gives its connection.
fn rank(acl: Option<&Acl>, path: &str, caller: &Caller) -> Result<Rank, Status> {
    let service = path.split('/').nth(1).unwrap_or_default();
    if service == seedlog_raft::PEER_SERVICE {
        let Some(acl) = acl else { return Ok(Rank::Node) };
        let node = caller.identity.as_ref().filter(|identity| identity.is_node);
        let node = node.ok_or_else(|| Status::unauthenticated("the certificate is not that of a node"))?;
        let allowed = acl.check(&Identity::new(&node.subject), &[Action::Peer], "", shown(caller.address));
        return allowed.map(|()| Rank::Node).map_err(|refused| Status::permission_denied(refused.to_string()));
    }
    // `GetServers` has its own answer for a caller without rights.
    if !service.starts_with("log.v1.") || path == "/log.v1.Log/GetServers" {
        return Ok(Rank::Stranger);
    }
    match permit(acl, caller, &ANY, "") {
        Ok(()) => Ok(Rank::Client),
        Err(ApiError::Unauthenticated) => Ok(Rank::Stranger),
        Err(refused) => Err(refused.into()),
    }
}
