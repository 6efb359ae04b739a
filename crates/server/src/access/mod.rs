//! The administration of users and ACLs. All protocols read and change them through this file.

pub(crate) mod acls;
pub(crate) mod users;

use crate::guard::address_of;
use crate::service::Service;
use seedlog_api::ApiError;
use seedlog_auth::{Acl, Permission};
use seedlog_broker::Broker;
use seedlog_raft::ProposeError;
use seedlog_runtime::clock;
use seedlog_state::access::{Access, AccessChange};
use seedlog_state::refusal::{BadAccess, Refusal};
use std::sync::Arc;
use std::time::Duration;

/// How long a change is retried when it conflicts with concurrent changes made through other nodes.
const CONFLICT_RETRY_TIMEOUT: Duration = Duration::from_secs(10);

/// The users and ACLs with all changes that were acknowledged before this call.
pub async fn read_access(service: &Service, permission: Permission) -> Result<Arc<Access>, ApiError> {
    let store = service.open_cluster_for(permission)?.access();
    store.confirmed().await.map_err(|error| service.read_error(error, ""))
}

/// Changes users or ACLs with optimistic concurrency control. `plan` inspects the current state and appends the
/// changes to commit, and its result is returned. If the state has changed before the commit, `plan` runs again.
pub async fn change_access<T>(
    service: &Service,
    plan: impl Fn(&Access, &mut Vec<AccessChange>) -> Result<T, ApiError>,
) -> Result<T, ApiError> {
    // Only `seedlog dev` has passwords without access control. It can store users, but no ACLs.
    if !service.accepts_passwords() {
        required_acl(service)?;
    }
    service.open_cluster()?;
    let _permit = service.guarded_broker().access_changes.acquire().await;
    let deadline = clock::now() + CONFLICT_RETRY_TIMEOUT;
    loop {
        let access = read_access(service, Permission::ALTER).await?;
        // Check again, because catching up with the leader may have revoked the caller's permission.
        let broker = service.open_cluster_for(Permission::ALTER)?;
        let mut changes = Vec::new();
        let result = plan(&access, &mut changes)?;
        if changes.is_empty() {
            return Ok(result);
        }

        // The task writes the audit log even if the client goes away.
        let commit = seedlog_runtime::spawn(commit_access(service.clone(), broker.clone(), access, changes));
        match commit.await.map_err(|_| ApiError::OutcomeUnknown)? {
            Ok(()) => {
                // Wait until this node has applied the change, since the client may rely on it in its next request.
                // A failure here does not undo the commit.
                let _ = broker.access().confirmed().await;
                return Ok(result);
            }
            Err(ProposeError::Refused(Refusal::Access(BadAccess::Outdated))) if clock::now() < deadline => {}
            Err(error) => return Err(service.propose_error(error, "")),
        }
    }
}

/// Proposes the changes, and writes them to the audit log unless they have certainly failed.
async fn commit_access(
    service: Service,
    broker: Broker,
    access: Arc<Access>,
    changes: Vec<AccessChange>,
) -> Result<(), ProposeError> {
    let committed = broker.access().update(&access, changes.clone()).await;
    let outcome = match &committed {
        Ok(()) => "committed",
        Err(ProposeError::Unknown { .. }) => "unknown",
        Err(_) => return committed,
    };
    for change in &changes {
        audit(&service, change, outcome);
    }
    committed
}

fn audit(service: &Service, change: &AccessChange, outcome: &str) {
    let subject = service.caller().identity.as_ref().map(|identity| identity.subject.as_str());
    let address = address_of(service.caller());
    match change {
        AccessChange::SetCredential { user, credential } => {
            let mechanism = credential.mechanism.name();
            tracing::info!(target: "audit", subject, %address, user, mechanism, outcome, "password set");
        }
        AccessChange::DeleteCredential { user, mechanism } => {
            let mechanism = mechanism.name();
            tracing::info!(target: "audit", subject, %address, user, mechanism, outcome, "password deleted");
        }
        AccessChange::AddBinding(binding) => {
            tracing::info!(target: "audit", subject, %address, acl = binding.to_string(), outcome, "ACL added");
        }
        AccessChange::RemoveBinding(binding) => {
            tracing::info!(target: "audit", subject, %address, acl = binding.to_string(), outcome, "ACL removed");
        }
        AccessChange::AddDenial(binding) => {
            tracing::info!(target: "audit", subject, %address, acl = binding.to_string(), outcome, "DENY ACL added");
        }
        AccessChange::RemoveDenial(binding) => {
            tracing::info!(target: "audit", subject, %address, acl = binding.to_string(), outcome, "DENY ACL removed");
        }
    }
}

/// Returns the node's access control list.
///
/// # Errors
/// If access control is off. Anyone could otherwise store users and ACLs that take effect once it is switched on.
pub fn required_acl(service: &Service) -> Result<&Acl, ApiError> {
    service.acl().ok_or(ApiError::SecurityDisabled)
}

/// # Errors
/// If a new binding would have no effect.
pub fn check_bindings_apply(service: &Service) -> Result<(), ApiError> {
    if required_acl(service)?.can_deny() {
        let what = "the access control model has rules that deny, so ACLs do not apply: use the policy file";
        return Err(ApiError::AccessRefused { what: what.to_owned() });
    }
    Ok(())
}
