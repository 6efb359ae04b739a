//! Reads and changes quotas, for the Kafka protocol and for `SetQuota` and `ListQuotas` in `log.v1.AdminService`.

use crate::error::malformed;
use crate::guard::address_of;
use crate::service::Service;
use seedlog_api::ApiError;
use seedlog_api::v1::{ListQuotasRequest, ListQuotasResponse, Quota, SetQuotaRequest, SetQuotaResponse};
use seedlog_auth::Permission;
use seedlog_state::Command;
use seedlog_state::quotas::{EntityName, QuotaChange, QuotaEntity, QuotaKind, Quotas};
use std::sync::Arc;

/// The quotas with all changes that were acknowledged before this call.
pub async fn read_quotas(service: &Service) -> Result<Arc<Quotas>, ApiError> {
    let monitor = service.open_cluster_for(Permission::DESCRIBE_QUOTAS)?.node().monitor();
    service.confirm().await?;
    Ok(monitor.quotas())
}

/// Commits `changes`, whose entities the caller has checked, and writes them to the audit log.
pub async fn change_quotas(service: &Service, changes: Vec<QuotaChange>) -> Result<(), ApiError> {
    let node = service.open_cluster_for(Permission::ALTER_CONFIGS)?.node();
    if changes.is_empty() {
        return Ok(());
    }
    // The feature level may just have been raised.
    service.confirm().await?;
    node.submit_command(Command::SetQuotas(changes.clone())).await.map_err(|error| service.propose_error(error, ""))?;

    let subject = service.caller().identity.as_ref().map(|identity| identity.subject.as_str());
    let address = address_of(service.caller());
    for QuotaChange { entity, kind, bytes_per_s } in changes {
        let quota = kind.key();
        tracing::info!(target: "audit", subject, %address, %entity, quota, bytes_per_s, "quota changed");
    }
    // The client may rely on the change in its next request. A failure here does not undo the commit.
    let _ = service.confirm().await;
    Ok(())
}

pub async fn set_quota(service: &Service, request: SetQuotaRequest) -> Result<SetQuotaResponse, ApiError> {
    service.open_cluster_for(Permission::ALTER_CONFIGS)?;
    let Quota { user, client_id, producer_byte_rate, consumer_byte_rate } = request.quota.unwrap_or_default();
    let entity = QuotaEntity { user: user.map(parse_name), client_id: client_id.map(parse_name) };
    entity.check().map_err(malformed)?;

    let mut changes = Vec::new();
    for (kind, rate) in [(QuotaKind::Producer, producer_byte_rate), (QuotaKind::Consumer, consumer_byte_rate)] {
        if let Some(rate) = rate {
            changes.push(QuotaChange { entity: entity.clone(), kind, bytes_per_s: (rate > 0).then_some(rate) });
        }
    }
    change_quotas(service, changes).await?;
    Ok(SetQuotaResponse {})
}

pub async fn list_quotas(
    service: &Service,
    ListQuotasRequest {}: ListQuotasRequest,
) -> Result<ListQuotasResponse, ApiError> {
    let quotas = read_quotas(service).await?;
    let quotas = quotas.iter().map(|(entity, rates)| Quota {
        user: entity.user.as_ref().map(name_field),
        client_id: entity.client_id.as_ref().map(name_field),
        producer_byte_rate: rates.producer,
        consumer_byte_rate: rates.consumer,
    });
    Ok(ListQuotasResponse { quotas: quotas.collect() })
}

/// In the API, an empty name stands for the default.
fn parse_name(field: String) -> EntityName {
    if field.is_empty() { EntityName::Default } else { EntityName::Named(field) }
}

fn name_field(name: &EntityName) -> String {
    match name {
        EntityName::Default => String::new(),
        EntityName::Named(name) => name.clone(),
    }
}
