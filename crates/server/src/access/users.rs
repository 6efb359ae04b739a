//! The handlers of `SetUser`, `ListUsers` and `DeleteUser` in `log.v1.AdminService`. Users are part of the replicated
//! state, which stores SCRAM credentials instead of their passwords.

use super::{change_access, read_access};
use crate::error::malformed;
use crate::service::Service;
use rand::RngExt as _;
use seedlog_api::ApiError;
use seedlog_api::v1::{
    DeleteUserRequest, DeleteUserResponse, ListUsersRequest, ListUsersResponse, SetUserRequest, SetUserResponse, User,
};
use seedlog_auth::{Password, Permission, scram};
use seedlog_runtime::{blocking, rng};
use seedlog_state::access::{AccessChange, Credential, Credentials, Effect, Mechanism, Principal, check_user_name};

/// Creates a user. The password of an existing user is changed only if the request sets `replace`.
pub async fn set_user(service: &Service, request: SetUserRequest) -> Result<SetUserResponse, ApiError> {
    let SetUserRequest { name, password, replace } = request;
    // Check the permission before the costly key derivation.
    service.open_cluster()?;
    check_user_name(&name).map_err(malformed)?;
    let password = Password::new(name.clone(), password.into_bytes()).map_err(malformed)?;

    let credentials = derive_credentials(service, password.clone()).await;
    let conflicting_credential = change_access(service, |access, changes| {
        if !replace && let Some(existing) = access.user(&name).and_then(Credentials::newest) {
            return Ok(Some(existing.credential.clone()));
        }
        let set = |credential| AccessChange::SetCredential { user: name.clone(), credential };
        changes.extend(credentials.clone().map(set));
        Ok(None)
    });

    // If the existing user has the same password, treat the request as a retry and let it succeed.
    if let Some(existing) = conflicting_credential.await?
        && !blocking(move || password.matches(&existing)).await
    {
        return Err(ApiError::UserExists { name });
    }
    Ok(SetUserResponse { accepts_passwords: service.accepts_passwords() })
}

/// Derives a credential for each SCRAM mechanism. SHA-256 comes last, because a PLAIN login verifies the newest
/// credential and SHA-256 is cheaper to compute.
async fn derive_credentials(service: &Service, password: Password) -> [Credential; 2] {
    let iterations = service.guarded_broker().passwords.iterations_min;
    let mut rng = rng("salt");
    let derive = move |mechanism| {
        let salt = scram::random_text(&rng.random());
        // Paired credentials come from one password, so they are revoked together.
        Credential { is_paired: true, ..password.credential(mechanism, salt.as_bytes(), iterations) }
    };
    blocking(move || [Mechanism::Sha512, Mechanism::Sha256].map(derive)).await
}

pub async fn list_users(
    service: &Service,
    ListUsersRequest {}: ListUsersRequest,
) -> Result<ListUsersResponse, ApiError> {
    let access = read_access(service, Permission::DESCRIBE_ACCESS).await?;
    let users = access.users().map(|(name, credentials)| User {
        name: name.clone(),
        mechanisms: credentials.iter().map(|credential| credential.mechanism.name().to_owned()).collect(),
    });
    Ok(ListUsersResponse { users: users.collect() })
}

/// Deletes a user together with the bindings that allow it something, so that a later user of the same name does not
/// inherit them. Those that deny stay, because a token may carry this name.
pub async fn delete_user(service: &Service, request: DeleteUserRequest) -> Result<DeleteUserResponse, ApiError> {
    let name = request.name;
    change_access(service, |access, changes| {
        check_user_name(&name).map_err(malformed)?;
        let credentials = access.user(&name).ok_or_else(|| ApiError::UnknownUser { name: name.clone() })?;
        let principal = Principal::User(name.clone());
        changes
            .extend(access.bindings(Effect::Allow).of_principal(&principal).cloned().map(AccessChange::RemoveBinding));
        let deleted_acls = changes.len() as u32;

        for credential in credentials.iter() {
            changes.push(AccessChange::DeleteCredential { user: name.clone(), mechanism: credential.mechanism });
        }
        Ok(DeleteUserResponse { deleted_acls })
    })
    .await
}
