//! The checks of a gRPC call that run before its request is read.

use crate::call::Method;
use crate::guard::{address_of, stale_state_error};
use crate::service::Service;
use futures_util::FutureExt as _;
use seedlog_api::ApiError;
use seedlog_auth::{ANY_TOPIC, Acl, Action, CLUSTER, Identity, Permission};
use seedlog_runtime::memory::CallerRank;
use seedlog_runtime::rpc::{Authenticator, Caller, Guard};
use std::sync::Arc;
use tonic::Status;

/// Checks the password or the token of a gRPC call. `None` if the node has no access control.
pub fn authenticator(service: Service) -> Option<Authenticator> {
    service.acl()?;
    Some(Arc::new(move |header, caller| {
        let service = service.called_by(Some(&caller));
        let header = header.to_vec();
        async move { Ok(service.log_in_with_header(&header).await?) }.boxed()
    }))
}

/// Returns the check that the listener runs before it reads a gRPC request. Only nodes may call the peer service, and a
/// caller without any permission is refused before its request takes memory. It returns the [`CallerRank`] of the
/// connection for memory accounting. `service` is `None` while the node starts.
pub fn guard(acl: Option<Acl>, service: Option<Service>) -> Guard {
    Arc::new(move |path, caller| match path.split('/').nth(1).unwrap_or_default() {
        seedlog_raft::PEER_SERVICE => admit_peer(acl.as_ref(), caller),
        "grpc.health.v1.Health" => Ok(CallerRank::Unauthenticated),
        name => match &service {
            Some(service) => {
                admit_client(service, path, caller).map_err(|it| record_refusal(service, path, caller, it))
            }
            // The listener refuses the call, and says why the node does not serve yet.
            None if name.starts_with("log.v1.") => Ok(CallerRank::Unauthenticated),
            None if acl.is_some() && caller.identity.is_none() => Err(stale_state_error().into()),
            None => Ok(CallerRank::Unauthenticated),
        },
    })
}

/// Admits another node. Its certificate must be signed by the nodes' CA, and the policy file must allow it the action
/// `peer`.
fn admit_peer(acl: Option<&Acl>, caller: &Caller) -> Result<CallerRank, Status> {
    let Some(acl) = acl else { return Ok(CallerRank::Node) };
    let node = caller.identity.as_ref().filter(|identity| identity.is_node);
    let node = node.ok_or_else(|| Status::unauthenticated("the certificate is not a node certificate"))?;
    let who = Identity::new(&node.subject);
    if acl.allows(&who, Action::Peer, CLUSTER) {
        return Ok(CallerRank::Node);
    }
    // No binding has a say in this.
    let refused = acl.refuse(&who, Permission::PEER, CLUSTER, &Default::default(), address_of(caller));
    Err(Status::permission_denied(refused.to_string()))
}

/// Admits a client's call of the gRPC method at `path`, and returns the rank for its connection.
fn admit_client(service: &Service, path: &str, caller: &Caller) -> Result<CallerRank, ApiError> {
    if service.acl().is_some() && caller.identity.is_none() {
        return Err(service.guarded_broker().unauthenticated());
    }
    // Reflection needs no permission, and `GetServers` has its own response for a caller without one.
    if !path.starts_with("/log.v1.") || path == "/log.v1.Log/GetServers" {
        return Ok(CallerRank::Unauthenticated);
    }
    match service.guarded_broker().admit(caller, None, Permission::ANY, ANY_TOPIC) {
        // Without access control, only the handler can tell whether the call gets the allowance for administrators.
        Err(ApiError::NotReady { .. }) if service.acl().is_none() && path.starts_with("/log.v1.AdminService/") => {
            Ok(CallerRank::Unauthenticated)
        }
        admitted => admitted.map(|_| CallerRank::Client),
    }
}

/// Counts and logs a call that was refused before it reached a handler.
fn record_refusal(service: &Service, path: &str, caller: &Caller, error: ApiError) -> Status {
    if let Some(method) = Method::from_path(path) {
        service.called_by(Some(caller)).begin_call(method, |_| None).end(Some(&error));
    }
    error.into()
}
