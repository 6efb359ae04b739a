//! The calls of `log.v1.AdminService` that erase deleted records from the disks.

use crate::diagnostics::erasure::erasure_obstacle;
use crate::error::malformed;
use crate::service::Service;
use seedlog_api::ApiError;
use seedlog_api::v1::{
    CompactDeletedRequest, CompactDeletedResponse, EraseDeletedRequest, EraseDeletedResponse, GetErasureRequest,
    GetErasureResponse, SetErasureDelayRequest, SetErasureDelayResponse, SparedTopic, UnerasedMember,
};
use seedlog_broker::{SparedValueCause, check_erasure_extents, has_dirty_records};
use seedlog_raft::Node;
use seedlog_state::cleaner::ErasureChange;
use seedlog_state::{Command, FeatureLevel};

const DELAY_MS_MIN: u64 = 1000;

pub async fn compact_deleted(
    service: &Service,
    request: CompactDeletedRequest,
) -> Result<CompactDeletedResponse, ApiError> {
    let node = open_erasures(service).await?;
    let (state, applied_end) = {
        let applied = node.applied();
        (applied.state.clone(), applied.next_index())
    };
    let end_index = if request.end_index == 0 { applied_end } else { request.end_index.min(applied_end) };
    if !has_dirty_records(&state) {
        return Ok(CompactDeletedResponse { end_index, is_done: true, ..CompactDeletedResponse::default() });
    }

    node.monitor().leads().ok_or(ApiError::NoLeader)?;
    let sweep = service.broker_status().request_sweep(end_index);
    let is_done = sweep.swept_end >= end_index;
    let spared = |(name, cause): (String, SparedValueCause)| {
        let name = if service.may_see_topic(&name) { name } else { String::new() };
        SparedTopic { name, cause: cause.to_string() }
    };
    let spared_topics = sweep.spared.into_iter().filter(|_| is_done).map(spared).collect();
    let obstacle = erasure_obstacle(service).unwrap_or_default();
    Ok(CompactDeletedResponse { end_index, is_done, steps: sweep.steps, spared_topics, obstacle })
}

pub async fn erase_deleted(service: &Service, _: EraseDeletedRequest) -> Result<EraseDeletedResponse, ApiError> {
    let node = open_erasures(service).await?;
    check_erasure_extents(node).map_err(|error| ApiError::ChangeRefused { what: error.to_string() })?;
    change_erasures(service, node, ErasureChange::Request).await?;
    Ok(EraseDeletedResponse {})
}

pub async fn set_erasure_delay(
    service: &Service,
    request: SetErasureDelayRequest,
) -> Result<SetErasureDelayResponse, ApiError> {
    let node = open_erasures(service).await?;
    let delay_ms = match request {
        SetErasureDelayRequest { delay_ms: 0, never: true } => None,
        SetErasureDelayRequest { delay_ms: delay_ms @ DELAY_MS_MIN.., never: false } => Some(delay_ms),
        _ => return Err(malformed("the delay of an erasure must be either at least one second, or `never`")),
    };
    change_erasures(service, node, ErasureChange::SetDelay(delay_ms)).await?;
    Ok(SetErasureDelayResponse {})
}

pub async fn get_erasure(service: &Service, _: GetErasureRequest) -> Result<GetErasureResponse, ApiError> {
    let monitor = open_erasures(service).await?.monitor();
    let (erasures, now_ms) = monitor.erasures();

    let mut unerased_members = Vec::new();
    if let Some(end_index) = erasures.running.map(|running| running.deletions.end_index) {
        for (member, log) in monitor.member_logs(end_index).await {
            if log.is_none_or(|log| log.start.first_index < end_index) {
                let id = member.node_id.to_string();
                let remaining_bytes = log.map(|log| log.bytes_before);
                unerased_members.push(UnerasedMember { id, name: member.name, remaining_bytes });
            }
        }
    }
    Ok(GetErasureResponse {
        delay_ms: erasures.delay_ms,
        oldest_deletion_age_ms: erasures.oldest_age_ms(now_ms),
        is_requested: erasures.is_requested(),
        is_running: erasures.running.is_some(),
        unerased_members,
        obstacle: erasure_obstacle(service).filter(|_| erasures.is_pending()).unwrap_or_default(),
    })
}

/// Opens the node with all changes that were acknowledged before this call.
async fn open_erasures(service: &Service) -> Result<&Node, ApiError> {
    let node = service.open_cluster()?;
    service.confirm().await?;
    let level = node.monitor().level();
    if level < FeatureLevel::V0_3 {
        let what = format!(
            "erasures need feature level {}, and the cluster has level {level}; see `seedlog cluster raise-level`",
            FeatureLevel::V0_3
        );
        return Err(ApiError::ChangeRefused { what });
    }
    Ok(node)
}

async fn change_erasures(service: &Service, node: &Node, change: ErasureChange) -> Result<(), ApiError> {
    node.submit_command(Command::Erasure(change)).await.map(drop).map_err(|error| service.propose_error(error, ""))
}
