//! DescribeClientQuotas and AlterClientQuotas (KIP-546), which `kafka-configs` sends for users and clients.

use super::error::KafkaError;
use super::frame::ELEMENT_BYTES;
use super::handler::Handler;
use crate::quotas::{change_quotas, read_quotas};
use seedlog_api::ApiError;
use seedlog_auth::Permission;
use seedlog_kafka::ErrorCode;
use seedlog_kafka::messages::{
    self, AlterClientQuotasRequest, AlterClientQuotasResponse, AlteredQuota, DescribeClientQuotasRequest,
    DescribeClientQuotasResponse, QuotaAlteration, QuotaEntry, QuotaFilter, QuotaOperation, QuotaValue,
};
use seedlog_state::quotas::{ByteRates, EntityName, QuotaChange, QuotaEntity, QuotaKind};
use std::collections::{BTreeMap, BTreeSet};

// The entity types.
const USER: &str = "user";
const CLIENT_ID: &str = "client-id";
/// seedlog has no quotas for addresses, so a filter for them matches nothing.
const IP: &str = "ip";

// The match types of a filter.
const EXACT_NAME: i8 = 0;
const DEFAULT_NAME: i8 = 1;
const ANY_NAME: i8 = 2;

/// The names that a request asks for, by entity type. `None` matches any name, and the default.
type NameFilters<'a> = BTreeMap<&'a str, Option<EntityName>>;

pub async fn describe(handler: &mut Handler, request: DescribeClientQuotasRequest) -> DescribeClientQuotasResponse {
    let found = find_entries(handler, &request).await;
    let (error, error_message) = handler.report(found.as_ref().err().cloned());
    DescribeClientQuotasResponse { throttle_time_ms: 0, error, error_message, entries: found.ok() }
}

async fn find_entries(
    handler: &mut Handler,
    request: &DescribeClientQuotasRequest,
) -> Result<Vec<QuotaEntry>, KafkaError> {
    let quotas = read_quotas(&handler.service).await.map_err(|error| KafkaError::from(error).for_cluster())?;
    let filters = parse_filters(&request.components)?;
    handler.charge_memory(quotas.iter().len() * 4 * ELEMENT_BYTES).await;
    let matching = quotas.iter().filter(|(entity, _)| is_match(entity, &filters, request.is_strict));
    Ok(matching.map(|(entity, rates)| entry(entity, *rates)).collect())
}

fn parse_filters(components: &[QuotaFilter]) -> Result<NameFilters<'_>, KafkaError> {
    let mut filters = NameFilters::new();
    for QuotaFilter { entity_type, match_type, name } in components {
        if entity_type.is_empty() || filters.contains_key(entity_type.as_str()) {
            return Err(invalid(format!("the entity type \"{entity_type:.255}\" is empty or occurs twice")));
        }
        if ![USER, CLIENT_ID, IP].contains(&entity_type.as_str()) {
            let what = format!("the entity type is \"{entity_type:.255}\", expected {USER} or {CLIENT_ID}");
            return Err(KafkaError::new(ErrorCode::UNSUPPORTED_VERSION, what));
        }
        let wanted = match (*match_type, name) {
            (EXACT_NAME, Some(name)) => Some(EntityName::Named(name.clone())),
            (DEFAULT_NAME, None) => Some(EntityName::Default),
            (ANY_NAME, None) => None,
            _ => {
                return Err(invalid(format!(
                    "the match type is {match_type}, expected 0 with a name, or 1 or 2 without"
                )));
            }
        };
        filters.insert(entity_type, wanted);
    }

    if filters.contains_key(IP) && filters.len() > 1 {
        return Err(invalid("a filter for an IP address cannot be combined with others"));
    }
    Ok(filters)
}

/// A strict match has no entity type besides those of the filters.
fn is_match(entity: &QuotaEntity, filters: &NameFilters<'_>, is_strict: bool) -> bool {
    let names: BTreeMap<&str, &EntityName> = names_of(entity).collect();
    let has_name = |(entity_type, wanted): (&&str, &Option<EntityName>)| {
        names.get(entity_type).is_some_and(|name| wanted.as_ref().is_none_or(|wanted| wanted == *name))
    };
    filters.iter().all(has_name) && (!is_strict || names.len() == filters.len())
}

/// The entity types of `entity`, each with its name.
fn names_of(entity: &QuotaEntity) -> impl Iterator<Item = (&'static str, &EntityName)> {
    let client_id = entity.client_id.iter().map(|name| (CLIENT_ID, name));
    client_id.chain(entity.user.iter().map(|name| (USER, name)))
}

fn entry(entity: &QuotaEntity, rates: ByteRates) -> QuotaEntry {
    let entity = names_of(entity).map(|(entity_type, name)| messages::QuotaEntity {
        entity_type: entity_type.to_owned(),
        name: if let EntityName::Named(name) = name { Some(name.clone()) } else { None },
    });
    let values = QuotaKind::ALL.into_iter().filter_map(|kind| {
        let value = (rates.get(kind)? as f64).to_bits().cast_signed();
        Some(QuotaValue { key: kind.key().to_owned(), value })
    });
    QuotaEntry { entity: entity.collect(), values: values.collect() }
}

/// Commits the valid entries of the request together.
pub async fn alter(handler: &Handler, request: AlterClientQuotasRequest) -> AlterClientQuotasResponse {
    let denial = handler.service.open_cluster_for(Permission::ALTER_CONFIGS).err();
    let mut seen = BTreeSet::new();
    let mut changes = Vec::new();
    let mut failures = Vec::new();
    for alteration in &request.entries {
        handler.begin_part().await;
        match parse_alteration(alteration, &mut seen) {
            Ok(parsed) => {
                changes.extend(parsed);
                failures.push(None);
            }
            Err(error) => failures.push(Some(error)),
        }
    }

    let should_commit = denial.is_none() && !request.validate_only;
    let commit_failure = if should_commit { change_quotas(&handler.service, changes).await.err() } else { None };
    let to_kafka = |error: &ApiError| KafkaError::from(error.clone()).for_cluster().for_controller_api();
    let entries = request.entries.into_iter().zip(failures).map(|(alteration, failure)| {
        let failure = denial.as_ref().map(to_kafka).or(failure).or(commit_failure.as_ref().map(to_kafka));
        let (error, error_message) = handler.report(failure);
        AlteredQuota { error, error_message, entity: alteration.entity }
    });
    AlterClientQuotasResponse { throttle_time_ms: 0, entries: entries.collect() }
}

/// `seen` has the entities of the request's earlier entries.
fn parse_alteration(
    alteration: &QuotaAlteration,
    seen: &mut BTreeSet<QuotaEntity>,
) -> Result<Vec<QuotaChange>, KafkaError> {
    let entity = parse_entity(&alteration.entity)?;
    if !seen.insert(entity.clone()) {
        return Err(invalid(format!("the request names {entity} more than once")));
    }

    let mut changes: Vec<QuotaChange> = Vec::new();
    for operation in &alteration.operations {
        let kind = match parse_kind(&operation.key) {
            // Strimzi removes each of Kafka's quotas that a user does not declare, also those that seedlog lacks.
            Err(_) if operation.is_removal => continue,
            parsed => parsed?,
        };
        if changes.iter().any(|change| change.kind == kind) {
            return Err(invalid(format!("the request changes {} more than once", kind.key())));
        }
        changes.push(QuotaChange { entity: entity.clone(), kind, bytes_per_s: parse_rate(operation)? });
    }
    Ok(changes)
}

fn parse_entity(parts: &[messages::QuotaEntity]) -> Result<QuotaEntity, KafkaError> {
    let mut entity = QuotaEntity { user: None, client_id: None };
    for messages::QuotaEntity { entity_type, name } in parts {
        let name = Some(name.clone().map_or(EntityName::Default, EntityName::Named));
        match entity_type.as_str() {
            USER => entity.user = name,
            CLIENT_ID => entity.client_id = name,
            _ => {
                return Err(invalid(format!(
                    "the entity type is \"{entity_type:.255}\", expected {USER} or {CLIENT_ID}"
                )));
            }
        }
    }
    entity.check().map_err(invalid)?;
    Ok(entity)
}

fn parse_kind(key: &str) -> Result<QuotaKind, KafkaError> {
    let unknown = || invalid(format!("the quota is \"{key:.255}\", expected producer_byte_rate or consumer_byte_rate"));
    QuotaKind::ALL.into_iter().find(|kind| kind.key() == key).ok_or_else(unknown)
}

/// `None` for a removal.
fn parse_rate(operation: &QuotaOperation) -> Result<Option<u64>, KafkaError> {
    if operation.is_removal {
        return Ok(None);
    }
    let rate = f64::from_bits(operation.value.cast_unsigned());
    if rate.fract() != 0.0 || !(1.0..=i64::MAX as f64).contains(&rate) {
        return Err(invalid(format!("{} is {rate:?}, expected a whole number from 1 to {}", operation.key, i64::MAX)));
    }
    Ok(Some(rate as u64))
}

fn invalid(what: impl std::fmt::Display) -> KafkaError {
    KafkaError::new(ErrorCode::INVALID_REQUEST, what)
}
