//! DescribeAcls, CreateAcls and DeleteAcls. They show and change the bindings in the cluster, never the policy file.

use super::error::KafkaError;
use super::frame::ELEMENT_BYTES;
use super::handler::Handler;
use crate::access::{change_access, check_bindings_apply, read_access, required_acl};
use seedlog_auth::Permission;
use seedlog_kafka::ErrorCode;
use seedlog_kafka::messages::{
    ACL_ANY, AclBinding, AclEntry, AclFilter, AclResource, AclResult, CreateAclsRequest, CreateAclsResponse,
    DeleteAclsRequest, DeleteAclsResponse, DeletedAcl, DeletedAcls, DescribeAclsResponse, PATTERN_LITERAL,
    PATTERN_MATCH, PATTERN_PREFIXED, PERMISSION_ALLOW, PERMISSION_DENY, ResourceAcls,
};
use seedlog_state::access::{Access, AccessChange, BINDINGS_MAX, Binding, Effect, Operation, ResourceType};
use std::collections::BTreeSet;

const ALL_HOSTS: &str = "*";
const KAFKA_RESOURCE_TYPE_MAX: i8 = 7;
const KAFKA_OPERATION_MAX: i8 = 15;
/// The limit on the matches of all filters of a DeleteAcls request. The response lists the matches of each filter
/// separately, so overlapping filters could otherwise make it arbitrarily large.
const MATCHES_MAX: usize = 2 * BINDINGS_MAX;

pub async fn describe(handler: &mut Handler, filter: AclFilter) -> DescribeAclsResponse {
    let found = find_bindings(handler, &filter).await;
    let AclResult { error, error_message } = acl_result(handler, found.as_ref().err());
    let mut bindings = found.unwrap_or_default();
    handler.charge_memory(bindings.len() * ELEMENT_BYTES).await;

    bindings.sort_by_cached_key(|it| (it.resource.resource_type, it.resource.pattern_type, it.resource.name.clone()));
    let resources = bindings.chunk_by(|a, b| a.resource == b.resource).map(|same| ResourceAcls {
        resource: same[0].resource.clone(),
        entries: same.iter().map(|binding| binding.entry.clone()).collect(),
    });
    DescribeAclsResponse { throttle_time_ms: 0, error, error_message, resources: resources.collect() }
}

async fn find_bindings(handler: &Handler, filter: &AclFilter) -> Result<Vec<AclBinding>, KafkaError> {
    required_acl(&handler.service)?;
    let access = read_access(&handler.service, Permission::DESCRIBE_ACCESS).await?;
    Ok(matching_bindings(&access, filter)?.into_iter().map(to_kafka_binding).collect())
}

/// Adds the bindings of the request in one atomic change. Each invalid binding gets its own error. It may have been meant
/// to limit those that allow, so they fail with it.
pub async fn create(handler: &Handler, request: CreateAclsRequest) -> CreateAclsResponse {
    let service = &handler.service;
    let mut parsed = Vec::from_iter(request.bindings.into_iter().map(|it| parse_binding(it).map_err(invalid)));
    if parsed.iter().any(Result::is_err) {
        for grant in parsed.iter_mut().filter(|it| matches!(it, Ok((Effect::Allow, _)))) {
            *grant = Err(invalid("another ACL of the request is invalid, so none that allows was stored".to_owned()));
        }
    }
    let created = change_access(service, |access, changes| {
        check_bindings_apply(service)?;
        let new = parsed.iter().flatten().filter(|(effect, binding)| !access.bindings(*effect).contains(binding));
        changes.extend(new.map(|(effect, binding)| AccessChange::add(*effect, binding.clone())));
        Ok(())
    });

    let failure = created.await.err().map(KafkaError::from);
    let results = parsed.iter().map(|binding| acl_result(handler, failure.as_ref().or(binding.as_ref().err())));
    CreateAclsResponse { throttle_time_ms: 0, results: results.collect() }
}

/// Removes every binding that matches one of the filters, and reports the matches of each filter.
pub async fn delete(handler: &mut Handler, request: DeleteAclsRequest) -> DeleteAclsResponse {
    let service = &handler.service;
    let deleted = change_access(service, |access, changes| {
        let mut by_filter = Vec::new();
        let mut matches = Vec::new();
        for filter in &request.filters {
            let found = matching_bindings(access, filter);
            matches.extend(found.iter().flatten().copied());
            if matches.len() > MATCHES_MAX {
                return Err(invalid(format!("the filters have more than {MATCHES_MAX} matches together")).cause);
            }
            by_filter.push(found.map(|bindings| Vec::from_iter(bindings.into_iter().map(to_kafka_binding))));
        }
        let matches = BTreeSet::from_iter(matches).into_iter();
        changes.extend(matches.map(|(effect, binding)| AccessChange::remove(effect, binding.clone())));
        Ok(by_filter)
    });
    let by_filter = deleted.await.unwrap_or_else(|error| vec![Err(error.into()); request.filters.len()]);
    handler.charge_memory(by_filter.iter().flatten().flatten().count() * ELEMENT_BYTES).await;

    let to_deleted = |binding| DeletedAcl { result: AclResult::default(), binding };
    let results = by_filter.into_iter().map(|found| DeletedAcls {
        result: acl_result(handler, found.as_ref().err()),
        acls: found.into_iter().flatten().map(to_deleted).collect(),
    });
    DeleteAclsResponse { throttle_time_ms: 0, results: results.collect() }
}

/// The bindings that the filter selects, by the rules of Kafka's `AclBindingFilter`.
fn matching_bindings<'a>(access: &'a Access, filter: &AclFilter) -> Result<Vec<(Effect, &'a Binding)>, KafkaError> {
    check_filter(filter)?;
    // seedlog stores no bindings for a single host.
    if filter.host.as_ref().is_some_and(|host| host != ALL_HOSTS) {
        return Ok(Vec::new());
    }

    let selects = |wanted, value| wanted == ACL_ANY || wanted == value;
    let is_selected = |binding: &&Binding| {
        let name = filter.name.as_deref();
        let has_pattern = match filter.pattern_type {
            PATTERN_MATCH => name.is_none_or(|name| binding.covers(name)),
            wanted => selects(wanted, pattern_type(binding)) && name.is_none_or(|name| name == binding.name),
        };
        has_pattern
            && selects(filter.resource_type, binding.resource_type as i8)
            && selects(filter.operation, binding.operation as i8)
    };
    let mut found = Vec::new();
    for effect in Effect::ALL.into_iter().filter(|effect| selects(filter.permission_type, *effect as i8)) {
        let (bindings, with_effect) = (access.bindings(effect), |binding| (effect, binding));
        match filter.principal.as_deref().map(str::parse) {
            None => found.extend(bindings.iter().filter(is_selected).map(with_effect)),
            Some(Ok(principal)) => found.extend(bindings.of_principal(&principal).filter(is_selected).map(with_effect)),
            Some(Err(_)) => {}
        }
    }
    Ok(found)
}

/// Checks that each field of the filter has a value that Kafka defines. This includes resource types and operations
/// that seedlog does not support, which simply match nothing.
fn check_filter(filter: &AclFilter) -> Result<(), KafkaError> {
    for (field, value, max) in [
        ("resource type", filter.resource_type, KAFKA_RESOURCE_TYPE_MAX),
        ("pattern type", filter.pattern_type, PATTERN_PREFIXED),
        ("operation", filter.operation, KAFKA_OPERATION_MAX),
        ("permission type", filter.permission_type, PERMISSION_ALLOW),
    ] {
        if !(ACL_ANY..=max).contains(&value) {
            return Err(invalid(format!("the {field} of the filter is {value}, expected {ACL_ANY} to {max}")));
        }
    }
    Ok(())
}

fn parse_binding(AclBinding { resource, entry }: AclBinding) -> Result<(Effect, Binding), String> {
    let effect = match entry.permission_type {
        PERMISSION_ALLOW => Effect::Allow,
        PERMISSION_DENY => Effect::Deny,
        other => return Err(format!("the permission type is {other}, expected 2 (DENY) or 3 (ALLOW)")),
    };
    if entry.host != ALL_HOSTS {
        return Err(format!(
            "the host is \"{:.64}\", expected \"*\": seedlog has no ACLs for single hosts",
            entry.host
        ));
    }
    let is_prefix = match resource.pattern_type {
        PATTERN_LITERAL => false,
        PATTERN_PREFIXED => true,
        other => return Err(format!("the pattern type is {other}, expected 3 (LITERAL) or 4 (PREFIXED)")),
    };

    let binding = Binding {
        principal: entry.principal.parse()?,
        resource_type: ResourceType::with_number(resource.resource_type.into())?,
        is_prefix,
        name: resource.name,
        operation: Operation::with_number(entry.operation.into())?,
    };
    binding.check()?;
    Ok((effect, binding))
}

fn to_kafka_binding((effect, binding): (Effect, &Binding)) -> AclBinding {
    AclBinding {
        resource: AclResource {
            resource_type: binding.resource_type as i8,
            name: binding.name.clone(),
            pattern_type: pattern_type(binding),
        },
        entry: AclEntry {
            principal: binding.principal.to_string(),
            host: ALL_HOSTS.to_owned(),
            operation: binding.operation as i8,
            permission_type: effect as i8,
        },
    }
}

fn pattern_type(binding: &Binding) -> i8 {
    if binding.is_prefix { PATTERN_PREFIXED } else { PATTERN_LITERAL }
}

fn invalid(what: String) -> KafkaError {
    KafkaError::new(ErrorCode::INVALID_REQUEST, what)
}

fn acl_result(handler: &Handler, error: Option<&KafkaError>) -> AclResult {
    let (error, error_message) = handler.report(error.map(|error| error.clone().for_cluster().for_controller_api()));
    AclResult { error, error_message }
}
