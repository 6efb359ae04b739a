//! The checks of a gRPC call that run before its request is read.

use super::{address_of, state_unknown};
use crate::call::Method;
use crate::service::Service;
use futures_util::FutureExt as _;
use seedlog_api::ApiError;
use seedlog_auth::{ANY_TOPIC, Acl, Action, CLUSTER, Identity, Permission};
use seedlog_runtime::memory::Rank;
use seedlog_runtime::rpc::{Authenticator, Caller, Guard};
use std::sync::Arc;
use tonic::Status;

/// Checks Basic authentication for gRPC. `None` if the node has no access control.
pub fn authenticator(service: Service) -> Option<Authenticator> {
    service.acl()?;
    Some(Arc::new(move |header, caller| {
        let service = service.called_by(Some(&caller));
        let header = header.to_vec();
        async move { Ok(service.log_in_with_basic(&header).await?) }.boxed()
    }))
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
    service.node().admit(caller, None, Permission::ANY, ANY_TOPIC)?;
    Ok(Rank::Client)
}

/// Counts and logs a call that no handler sees.
fn refused(service: &Service, path: &str, caller: &Caller, error: ApiError) -> Status {
    if let Some(method) = Method::at(path) {
        service.called_by(Some(caller)).begin_call(method, |_| None).end(Some(&error));
    }
    error.into()
}
