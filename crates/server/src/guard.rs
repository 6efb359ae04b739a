//! Checks callers against the access control list: before their request is read, and before they get the node.
//!
//! Users and ACL bindings are replicated, so a node that has lost touch with its cluster may not know of a revocation,
//! or of a new permission. Such a node decides only what its files decide for a certificate. All other callers get an
//! error after which they ask another node.

mod confirmations;
mod failed_logins;
mod login;
mod password_checks;

pub use login::{Passwords, ScramLogin, authenticator};

use crate::call::Method;
use crate::service::Service;
use seedlog_api::ApiError;
use seedlog_auth::{ANY_TOPIC, Acl, Action, CLUSTER, Identity, Permission};
use seedlog_log::access::Access;
use seedlog_raft::{Monitor, Node};
use seedlog_runtime::memory::Rank;
use seedlog_runtime::rpc::{self, Caller, Guard};
use std::future::pending;
use std::sync::Arc;
use tonic::Status;

/// A node of which other modules see only the status, unless their caller has a permission.
pub struct GuardedNode {
    node: Node,
    pub acl: Option<Acl>,
    pub passwords: Passwords,
    logins: login::Logins,
}

impl GuardedNode {
    pub fn new(node: Node, acl: Option<Acl>) -> GuardedNode {
        GuardedNode { node, acl, passwords: Passwords::default(), logins: login::Logins::default() }
    }

    /// Health checks and metrics need no permission.
    pub fn monitor(&self) -> &Monitor {
        self.node.monitor()
    }

    /// The node, if the caller has the `permission` for `object`. Handlers come here through `open.rs`.
    pub fn admit(&self, caller: &Caller, permission: Permission, object: &str) -> Result<&Node, ApiError> {
        if let Some(acl) = &self.acl {
            let verdict = self.judge(acl, caller, permission, object)?;
            if verdict.needs_current_state && !self.node.access().is_current() {
                return Err(state_unknown());
            }
            if !verdict.is_allowed {
                let refused = acl.refuse(&verdict.who, permission, object, address_of(caller));
                return Err(ApiError::PermissionDenied { what: refused.to_string() });
            }
        }
        caller.account.promote(Rank::Client);
        Ok(&self.node)
    }

    /// Whether the applied state gives the caller this permission. It selects what an admitted call shows.
    pub fn allows(&self, caller: &Caller, permission: Permission, object: &str) -> bool {
        let Some(acl) = &self.acl else { return true };
        self.judge(acl, caller, permission, object).is_ok_and(|verdict| verdict.is_allowed)
    }

    /// # Errors
    /// If the caller is not a client, or its login was revoked.
    fn judge(&self, acl: &Acl, caller: &Caller, permission: Permission, object: &str) -> Result<Verdict, ApiError> {
        let client = caller.identity.as_deref().ok_or_else(|| self.unauthenticated())?;
        if !client.is_client {
            return Err(ApiError::Unauthenticated);
        }
        let access = self.node.access().applied();
        if is_revoked(client, &access) {
            return Err(ApiError::LoginFailed);
        }

        let who = Identity::new(&client.subject);
        let decision = acl.decide(&who, permission, object, &access);
        let needs_current_state = client.credential.is_some() || decision.depends_on_bindings();
        Ok(Verdict { who, is_allowed: decision.is_allowed(), needs_current_state })
    }

    /// The error for a caller without an identity.
    pub fn unauthenticated(&self) -> ApiError {
        if self.passwords.is_enabled { ApiError::LoginRequired } else { ApiError::Unauthenticated }
    }

    /// Returns when the caller's user is deleted, or gets a new password. Never returns for other callers.
    pub async fn revoked(&self, caller: &Caller) -> ApiError {
        let Some(user) = caller.identity.as_deref().filter(|it| it.credential.is_some()) else {
            return pending().await;
        };
        // The channel cannot close, because this node has the sender.
        let _ = self.node.access().watch().wait_for(|access| is_revoked(user, access)).await;
        ApiError::LoginFailed
    }
}

struct Verdict {
    who: Identity,
    is_allowed: bool,
    /// Whether a change of the users or bindings could change the verdict.
    needs_current_state: bool,
}

fn is_revoked(client: &rpc::Identity, access: &Access) -> bool {
    let Some(serial) = client.credential else { return false };
    let credentials = Identity::new(&client.subject).user_name().and_then(|name| access.user(name));
    credentials.is_none_or(|credentials| !credentials.has_serial(serial))
}

fn state_unknown() -> ApiError {
    let what = "it is out of touch with the cluster, so it cannot check users and ACLs; until then it serves only \
                certificates that its policy file allows";
    ApiError::NotReady { what: what.to_owned() }
}

/// For the audit log.
pub fn address_of(caller: &Caller) -> String {
    caller.address.map_or_else(|| "unknown".to_owned(), |address| address.to_string())
}

/// Decides before the request of a gRPC call is read. Only nodes may call the services of nodes, and a caller without
/// any permission cannot make the node read records. `service` is `None` while the node starts.
pub fn guard(acl: Option<Acl>, service: Option<Service>) -> Guard {
    Arc::new(move |path, caller| match path.split('/').nth(1).unwrap_or_default() {
        seedlog_raft::PEER_SERVICE => admit_peer(acl.as_ref(), caller),
        "grpc.health.v1.Health" => Ok(Rank::Unauthenticated),
        name => match &service {
            Some(service) => admit_client(service, path, caller).map_err(|it| refused(service, path, caller, it)),
            // The listener refuses the call, and says why the node does not serve yet.
            None if name.starts_with("log.v1.") => Ok(Rank::Unauthenticated),
            None if acl.is_some() && caller.identity.is_none() => Err(state_unknown().into()),
            None => Ok(Rank::Unauthenticated),
        },
    })
}

/// The CA of the nodes must have signed the certificate, and the files must allow it the action `peer`.
fn admit_peer(acl: Option<&Acl>, caller: &Caller) -> Result<Rank, Status> {
    let Some(acl) = acl else { return Ok(Rank::Node) };
    let node = caller.identity.as_ref().filter(|identity| identity.is_node);
    let node = node.ok_or_else(|| Status::unauthenticated("the certificate is not a node certificate"))?;
    let who = Identity::new(&node.subject);
    if acl.allows(&who, Action::Peer, CLUSTER) {
        return Ok(Rank::Node);
    }
    Err(Status::permission_denied(acl.refuse(&who, Permission::PEER, CLUSTER, address_of(caller)).to_string()))
}

/// Returns the rank that a call of the method at `path` gives its connection.
fn admit_client(service: &Service, path: &str, caller: &Caller) -> Result<Rank, ApiError> {
    if service.acl().is_some() && caller.identity.is_none() {
        return Err(service.node().unauthenticated());
    }
    // Reflection needs no permission, and `GetServers` has its own response for a caller without one.
    if !path.starts_with("/log.v1.") || path == "/log.v1.Log/GetServers" {
        return Ok(Rank::Unauthenticated);
    }
    service.node().admit(caller, Permission::ANY, ANY_TOPIC)?;
    Ok(Rank::Client)
}

/// Counts and logs a call that no handler sees.
fn refused(service: &Service, path: &str, caller: &Caller, error: ApiError) -> Status {
    if let Some(method) = Method::at(path) {
        service.called_by(Some(caller)).begin_call(method, |_| None).end(Some(&error));
    }
    error.into()
}
