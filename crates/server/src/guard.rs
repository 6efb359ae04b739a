//! Checks callers against the access control list: before their request is read, and before they get the node.

use crate::call::Method;
use crate::service::Service;
use seedlog_api::ApiError;
use seedlog_auth::{ANY_TOPIC, Acl, Action, CLUSTER, Identity};
use seedlog_raft::{Monitor, Node};
use seedlog_runtime::memory::Rank;
use seedlog_runtime::rpc::{Caller, Guard};
use std::sync::Arc;
use tonic::Status;

/// A caller who may do any of these with a topic may also describe this topic, and see the nodes.
pub const ANY: [Action; 3] = [Action::Consume, Action::Produce, Action::Admin];

/// A node of which other modules see only the status, unless their caller has a permission.
pub struct GuardedNode {
    node: Node,
    pub acl: Option<Acl>,
}

impl GuardedNode {
    pub fn new(node: Node, acl: Option<Acl>) -> GuardedNode {
        GuardedNode { node, acl }
    }

    /// Health checks and metrics need no permission.
    pub fn monitor(&self) -> &Monitor {
        self.node.monitor()
    }

    /// The node, if the caller may do one of the `actions` with `object`. Handlers come here through `open.rs`.
    pub fn admit(&self, caller: &Caller, actions: &[Action], object: &str) -> Result<&Node, ApiError> {
        permit(self.acl.as_ref(), caller, actions, object)?;
        caller.account.promote(Rank::Client);
        Ok(&self.node)
    }
}

/// Checks that the caller is a client and may do one of the `actions` with `object`.
fn permit(acl: Option<&Acl>, caller: &Caller, actions: &[Action], object: &str) -> Result<(), ApiError> {
    let Some(acl) = acl else { return Ok(()) };
    let client = caller.identity.as_ref().filter(|identity| identity.is_client).ok_or(ApiError::Unauthenticated)?;
    let allowed = acl.check(&Identity::new(&client.subject), actions, object, shown(caller.address));
    allowed.map_err(|refused| ApiError::PermissionDenied { what: refused.to_string() })
}

fn shown(address: Option<std::net::SocketAddr>) -> String {
    address.map_or_else(|| "unknown".to_owned(), |address| address.to_string())
}

/// Decides before the request of a call is read. Only nodes may call the services of nodes: the CA of the nodes has
/// signed their certificates, and the access control list allows them the action `peer`. A caller who may do nothing
/// with any topic cannot make the node read records. `service` counts and logs the refused calls of clients.
pub fn guard(acl: Option<Acl>, service: Option<Service>) -> Guard {
    Arc::new(move |path, caller| {
        rank(acl.as_ref(), path, caller).inspect_err(|_| {
            if let Some((service, method)) = service.as_ref().zip(Method::at(path)) {
                let refused = ApiError::PermissionDenied { what: String::new() };
                service.called_by(Some(caller)).begin_call(method, |_| None).end(Some(&refused));
            }
        })
    })
}

/// The rank that a call of the method at `path` gives its connection.
fn rank(acl: Option<&Acl>, path: &str, caller: &Caller) -> Result<Rank, Status> {
    let service = path.split('/').nth(1).unwrap_or_default();
    if service == seedlog_raft::PEER_SERVICE {
        let Some(acl) = acl else { return Ok(Rank::Node) };
        let node = caller.identity.as_ref().filter(|identity| identity.is_node);
        let node = node.ok_or_else(|| Status::unauthenticated("the certificate is not a node certificate"))?;
        let allowed = acl.check(&Identity::new(&node.subject), &[Action::Peer], CLUSTER, shown(caller.address));
        return allowed.map(|()| Rank::Node).map_err(|refused| Status::permission_denied(refused.to_string()));
    }
    // `GetServers` has its own response for a caller without permissions.
    if !service.starts_with("log.v1.") || path == "/log.v1.Log/GetServers" {
        return Ok(Rank::Unauthenticated);
    }
    match permit(acl, caller, &ANY, ANY_TOPIC) {
        Ok(()) => Ok(Rank::Client),
        Err(ApiError::Unauthenticated) => Ok(Rank::Unauthenticated),
        Err(refused) => Err(refused.into()),
    }
}
