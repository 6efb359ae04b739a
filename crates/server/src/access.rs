//! Whether a caller may do what it asks for. Every method of [`Service`] that a client can call asks here first, so that
//! gRPC and HTTP give the same answer.

use crate::produce::default_log;
use crate::service::Service;
use seedlog_api::ApiError;
use seedlog_auth::{Acl, Action, Identity};
use seedlog_runtime::memory::Rank;
use seedlog_runtime::rpc::{Caller, Guard};
use std::sync::Arc;
use tonic::Status;

/// The longest name of a log. Each refusal repeats the name in the answer and in the node's log.
const LOG_NAME_BYTES_MAX: usize = 256;

/// A caller who may do any of these may also see the servers and the state of the log.
const ANY: [Action; 3] = [Action::Consume, Action::Produce, Action::Admin];

impl Service {
    /// Checks that there is a log of this name, and that the caller may do this with it.
    pub(crate) fn may(&self, action: Action, log: &str) -> Result<(), ApiError> {
        self.check(&[action], log)?;
        self.check_cluster()?;
        default_log(log)
    }

    /// Checks that there is a log of this name, and that the caller may do anything at all with it.
    pub(crate) fn may_see(&self, log: &str) -> Result<(), ApiError> {
        self.check(&ANY, log)?;
        self.check_cluster()?;
        default_log(log)
    }

    /// Checks that the caller may do one of the `actions`. Without an access control list, everyone may do everything.
    fn check(&self, actions: &[Action], log: &str) -> Result<(), ApiError> {
        if log.len() > LOG_NAME_BYTES_MAX {
            let what = format!("the name of the log has {} bytes, the limit is {LOG_NAME_BYTES_MAX}", log.len());
            return Err(ApiError::Malformed { what });
        }
        self.permit(actions, log).inspect(|()| self.caller().account.promote(Rank::Client))
    }

    fn permit(&self, actions: &[Action], log: &str) -> Result<(), ApiError> {
        let Some(acl) = self.acl() else { return Ok(()) };
        let Caller { address, identity, .. } = self.caller();
        let Some(identity) = identity.as_ref().filter(|identity| identity.is_client) else {
            return Err(ApiError::Unauthenticated);
        };
        let allowed = acl.check(&Identity::new(&identity.subject), actions, log, shown(*address));
        allowed.map_err(|refused| ApiError::PermissionDenied { what: refused.to_string() })
    }
}

fn shown(address: Option<std::net::SocketAddr>) -> String {
    address.map_or_else(|| "unknown".to_owned(), |address| address.to_string())
}

/// Decides before the request of a call is read. Only nodes may call the services of nodes: the CA of the nodes has
/// signed their certificates, and the access control list allows them the action `peer`. A caller who may do nothing with
/// the log cannot make the node read records.
pub fn guard(acl: Option<Acl>) -> Guard {
    Arc::new(move |path, caller| rank(acl.as_ref(), path, caller).map(|rank| caller.account.promote(rank)))
}

/// What a call of the method at `path` proves about its caller.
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
    let Some(acl) = acl else { return Ok(Rank::Client) };
    let Some(client) = caller.identity.as_ref().filter(|identity| identity.is_client) else {
        return Ok(Rank::Stranger);
    };
    let allowed = acl.check(&Identity::new(&client.subject), &ANY, "", shown(caller.address));
    allowed.map(|()| Rank::Client).map_err(|refused| ApiError::PermissionDenied { what: refused.to_string() }.into())
}
