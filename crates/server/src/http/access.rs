//! The read-only HTTP endpoints for access control: `/v1/caller`, `/v1/users` and `/v1/acls`. This module also lists
//! the caller's allowed operations for the descriptions of topics and groups.

use super::failure::HttpError;
use super::query::Query;
use super::response;
use crate::access::acls::list_acls;
use crate::access::users::list_users;
use crate::service::Service;
use axum::response::Response;
use seedlog_api::v1::{Acl, ListAclsRequest, ListUsersRequest};
use seedlog_auth::Permission;
use serde::Serialize;
use serde_json::json;

#[derive(Serialize)]
struct AclListOut {
    acls: Vec<AclOut>,
}

#[derive(Serialize)]
struct AclOut {
    principal: String,
    resource_type: String,
    resource_name: String,
    is_prefix: bool,
    operation: String,
}

/// Returns the caller's authenticated name. This needs no permission, so that a refused caller can check its identity.
pub fn caller(service: &Service) -> Response {
    let name = service.caller().identity.as_ref().map(|identity| &identity.subject);
    response::json(&json!({ "name": name }))
}

pub async fn users(service: &Service) -> Result<Response, HttpError> {
    let list = list_users(service, ListUsersRequest {}).await?;
    Ok(response::json(&json!({ "users": list.users })))
}

pub async fn acls(service: &Service, query: &Query) -> Result<Response, HttpError> {
    let principal = query.text("principal").unwrap_or_default().to_owned();
    let list = list_acls(service, ListAclsRequest { principal }).await?;
    Ok(response::json(&AclListOut { acls: list.acls.into_iter().map(acl_json).collect() }))
}

fn acl_json(acl: Acl) -> AclOut {
    AclOut {
        resource_type: acl.resource_type().as_str_name().trim_start_matches("RESOURCE_TYPE_").to_lowercase(),
        operation: acl.operation().as_str_name().trim_start_matches("OPERATION_").to_lowercase(),
        principal: acl.principal,
        resource_name: acl.resource_name,
        is_prefix: acl.is_prefix,
    }
}

/// The operations that the caller may perform on a topic.
pub fn allowed_on_topic(service: &Service, name: &str) -> Vec<&'static str> {
    let operations = [
        ("read", Permission::READ),
        ("write", Permission::WRITE),
        ("delete", Permission::DELETE),
        ("alter", Permission::ALTER),
        ("alter_configs", Permission::ALTER_CONFIGS),
    ];
    allowed(service, name, &operations)
}

/// The operations that the caller may perform on a group.
pub fn allowed_on_group(service: &Service, name: &str) -> Vec<&'static str> {
    allowed(service, &seedlog_auth::group(name), &[("read", Permission::READ), ("delete", Permission::DELETE)])
}

fn allowed(service: &Service, object: &str, operations: &[(&'static str, Permission)]) -> Vec<&'static str> {
    let granted = operations.iter().filter(|(_, permission)| service.may(*permission, object));
    granted.map(|(name, _)| *name).collect()
}
