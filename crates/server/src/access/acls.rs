//! The handlers of `CreateAcls`, `ListAcls`, `DeleteAcls` and `CheckAccess` in `log.v1.AdminService`. An `Acl` message
//! of the API corresponds to a [`Binding`] in the replicated state.

use super::{change_access, check_bindings_apply, read_access, required_acl};
use crate::error::malformed;
use crate::service::Service;
use seedlog_api::v1::{
    Acl, CheckAccessRequest, CheckAccessResponse, CreateAclsRequest, CreateAclsResponse, DeleteAclsRequest,
    DeleteAclsResponse, ListAclsRequest, ListAclsResponse,
};
use seedlog_api::{ApiError, check_topic_name};
use seedlog_auth::{Identity, Permission, object_of};
use seedlog_state::access::{AccessChange, Binding, Effect, Operation, Principal, ResourceType};
use std::collections::BTreeSet;

pub async fn create_acls(service: &Service, request: CreateAclsRequest) -> Result<CreateAclsResponse, ApiError> {
    change_access(service, |access, changes| {
        check_bindings_apply(service)?;
        for (effect, acls) in [(Effect::Deny, &request.denials), (Effect::Allow, &request.acls)] {
            let new = bindings_of(acls)?.into_iter().filter(|binding| !access.bindings(effect).contains(binding));
            changes.extend(new.map(|binding| AccessChange::add(effect, binding)));
        }
        Ok(CreateAclsResponse { denial_count: request.denials.len() as u32 })
    })
    .await
}

pub async fn list_acls(service: &Service, request: ListAclsRequest) -> Result<ListAclsResponse, ApiError> {
    required_acl(service)?;
    let access = read_access(service, Permission::DESCRIBE_ACCESS).await?;
    let principal =
        (!request.principal.is_empty()).then(|| request.principal.parse()).transpose().map_err(malformed)?;
    let [denials, acls] = Effect::ALL.map(|effect| match &principal {
        None => access.bindings(effect).iter().map(acl_message).collect(),
        Some(principal) => access.bindings(effect).of_principal(principal).map(acl_message).collect(),
    });
    Ok(ListAclsResponse { acls, denials })
}

pub async fn delete_acls(service: &Service, request: DeleteAclsRequest) -> Result<DeleteAclsResponse, ApiError> {
    change_access(service, |access, changes| {
        let mut delete = |effect, acls| {
            let mut existing = bindings_of(acls)?;
            existing.retain(|binding| access.bindings(effect).contains(binding));
            changes.extend(existing.iter().map(|binding| AccessChange::remove(effect, binding.clone())));
            Ok::<_, ApiError>(existing.iter().map(acl_message).collect())
        };
        let deleted = delete(Effect::Allow, &request.acls)?;
        Ok(DeleteAclsResponse { deleted, deleted_denials: delete(Effect::Deny, &request.denials)? })
    })
    .await
}

/// Reports whether a principal may perform an operation, and which bindings or policy rule decide it.
pub async fn check_access(service: &Service, request: CheckAccessRequest) -> Result<CheckAccessResponse, ApiError> {
    let acl = required_acl(service)?;
    let access = read_access(service, Permission::DESCRIBE_ACCESS).await?;
    let AccessQuery { identity, permission, object } = AccessQuery::of(&request).map_err(malformed)?;

    let mut acls = Vec::new();
    // No binding allows anything if the access control model has deny rules.
    if !acl.can_deny() {
        acls.extend(permission.grants(&identity, &object, &access).into_iter().map(acl_message));
    }
    let denials = acl.denials(&identity, permission, &object, &access).into_iter().map(acl_message).collect();
    let allowed = acl.decide(&identity, permission, &object, &access).is_allowed();
    // Only the issuer knows the users with tokens.
    let is_unknown_user =
        service.issuer().is_none() && identity.user_name().is_some_and(|name| access.user(name).is_none());
    let policy_rule = acl.allowing_line(&identity, permission, &object).unwrap_or_default();
    Ok(CheckAccessResponse { allowed, acls, policy_rule, is_unknown_user, denials })
}

/// A parsed `CheckAccess` request: does `identity` have `permission` for `object`?
struct AccessQuery {
    identity: Identity,
    permission: Permission,
    object: String,
}

impl AccessQuery {
    fn of(request: &CheckAccessRequest) -> Result<AccessQuery, String> {
        let identity = match request.principal.parse()? {
            Principal::User(name) => Identity::of_user(&name),
            Principal::Certificate(subject) => Identity::new(&subject),
            Principal::Everyone => return Err("the principal is User:*, expected one user or certificate".to_owned()),
        };
        let resource_type = ResourceType::with_number(request.resource_type)?;
        if resource_type == ResourceType::Topic {
            check_topic_name(&request.resource_name).map_err(|bad| bad.to_string())?;
        }
        let permission = match (resource_type, Operation::with_number(request.operation)?) {
            (_, Operation::All) => return Err("the operation is All, expected a single one".to_owned()),
            (ResourceType::Topic, Operation::Create) => Permission::CREATE,
            (_, operation) => Permission::of_operation(resource_type, operation),
        };
        Ok(AccessQuery { identity, permission, object: object_of(resource_type, &request.resource_name) })
    }
}

fn bindings_of(acls: &[Acl]) -> Result<BTreeSet<Binding>, ApiError> {
    acls.iter().map(|acl| binding_of(acl).map_err(malformed)).collect()
}

fn binding_of(acl: &Acl) -> Result<Binding, String> {
    let binding = Binding {
        principal: acl.principal.parse()?,
        resource_type: ResourceType::with_number(acl.resource_type)?,
        is_prefix: acl.is_prefix,
        name: acl.resource_name.clone(),
        operation: Operation::with_number(acl.operation)?,
    };
    binding.check()?;
    Ok(binding)
}

fn acl_message(binding: &Binding) -> Acl {
    Acl {
        principal: binding.principal.to_string(),
        resource_type: binding.resource_type as i32,
        resource_name: binding.name.clone(),
        is_prefix: binding.is_prefix,
        operation: binding.operation as i32,
    }
}
