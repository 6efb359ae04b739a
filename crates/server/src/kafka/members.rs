//! JoinGroup, SyncGroup, Heartbeat and LeaveGroup. This node checks the permission, and passes the request to the group
//! coordinator, which runs on the leader.

use super::error::KafkaError;
use super::handler::Handler;
use crate::limits::group_request_bytes_max;
use rand::RngExt as _;
use seedlog_api::ApiError;
use seedlog_auth::Permission;
use seedlog_groups::{JoiningClient, Request, Response, error_code_of};
use seedlog_kafka::ErrorCode;
use seedlog_kafka::messages::{
    HeartbeatRequest, HeartbeatResponse, JoinGroupRequest, JoinGroupResponse, LeaveGroupRequest, LeaveGroupResponse,
    LeavingMember, SyncGroupRequest, SyncGroupResponse,
};
use seedlog_runtime::select;
use seedlog_state::limits::GROUP_BYTES_MAX;
use seedlog_state::refusal::BadGroup;
use std::future::pending;

/// From this version on, a new member's first JoinGroup only obtains a member id, with which it joins again (KIP-394).
const MEMBER_ID_REQUIRED_FROM_VERSION: i16 = 4;
/// From this version on, a LeaveGroup request has a list of members.
const MEMBERS_FROM_VERSION: i16 = 3;
/// From this version on, a SyncGroup request repeats the protocol of its generation.
const PROTOCOL_FROM_VERSION: i16 = 5;
const CLIENT_ID_BYTES_MAX: usize = 64;

/// Handles JoinGroup. `closed` completes when the client disconnects, which ends the wait for the rebalance.
pub async fn join(
    handler: &mut Handler,
    request: JoinGroupRequest,
    client_id: Option<String>,
    closed: impl Future<Output = ()>,
) -> JoinGroupResponse {
    let supports_member_id_required = handler.version >= MEMBER_ID_REQUIRED_FROM_VERSION;
    let client = JoiningClient { supports_member_id_required, ..joining_client(handler, client_id) };
    let group = request.group.clone();
    let member_id = request.member_id.clone();
    let response = match call_coordinator(handler, Request::Join(request, client), closed).await {
        Ok(Response::Join(response)) => response,
        other => {
            let error = coordinator_error(other);
            // The response has no field for a message, so `protocol` carries the reason.
            JoinGroupResponse {
                protocol: error.cause.to_string(),
                error: handler.report_code(error),
                ..Default::default()
            }
        }
    };

    match response.error {
        ErrorCode::NONE | ErrorCode::MEMBER_ID_REQUIRED | ErrorCode::GROUP_AUTHORIZATION_FAILED => return response,
        // Kafka clients display only the error code, so the reason is logged.
        ErrorCode::GROUP_MAX_SIZE_REACHED
        | ErrorCode::INCONSISTENT_GROUP_PROTOCOL
        | ErrorCode::INVALID_SESSION_TIMEOUT => {
            tracing::warn!(group, "refused a member: {}", response.protocol);
        }
        _ => {}
    }
    JoinGroupResponse { member_id, ..response }
}

/// Describes the sender of a join, and chooses the member id that it gets if it has none.
pub fn joining_client(handler: &Handler, client_id: Option<String>) -> JoiningClient {
    let mut id = client_id.unwrap_or_default().replace(char::is_control, "");
    id.truncate(id.floor_char_boundary(CLIENT_ID_BYTES_MAX));
    JoiningClient {
        new_member_id: format!("{id}-{:016x}", seedlog_runtime::rng("member id").random::<u64>()),
        host: handler.service.caller().address.map(|it| it.ip().to_canonical().to_string()).unwrap_or_default(),
        id,
        ..JoiningClient::default()
    }
}

pub async fn sync(
    handler: &mut Handler,
    request: SyncGroupRequest,
    closed: impl Future<Output = ()>,
) -> SyncGroupResponse {
    if handler.version >= PROTOCOL_FROM_VERSION && (request.protocol_type.is_none() || request.protocol.is_none()) {
        let error = KafkaError::new(ErrorCode::INCONSISTENT_GROUP_PROTOCOL, "the protocol or its type is null");
        return SyncGroupResponse { error: handler.report_code(error), ..Default::default() };
    }
    match call_coordinator(handler, Request::Sync(request), closed).await {
        Ok(Response::Sync(response)) => response,
        other => SyncGroupResponse { error: handler.report_code(coordinator_error(other)), ..Default::default() },
    }
}

pub async fn heartbeat(handler: &mut Handler, request: HeartbeatRequest) -> HeartbeatResponse {
    match call_coordinator(handler, Request::Heartbeat(request), pending()).await {
        Ok(Response::Heartbeat(response)) => response,
        other => HeartbeatResponse { error: handler.report_code(coordinator_error(other)), ..Default::default() },
    }
}

pub async fn leave(handler: &mut Handler, mut request: LeaveGroupRequest) -> LeaveGroupResponse {
    let is_single = handler.version < MEMBERS_FROM_VERSION;
    if is_single {
        request.members =
            vec![LeavingMember { member_id: std::mem::take(&mut request.member_id), ..Default::default() }];
    }
    match call_coordinator(handler, Request::Leave(request), pending()).await {
        Ok(Response::Leave(response)) => match &response.members[..] {
            [only] if is_single => LeaveGroupResponse { error: only.error, ..Default::default() },
            _ => response,
        },
        other => LeaveGroupResponse { error: handler.report_code(coordinator_error(other)), ..Default::default() },
    }
}

/// The error for a call that failed, or that returned the wrong kind of response.
pub fn coordinator_error(response: Result<Response, KafkaError>) -> KafkaError {
    response.err().unwrap_or_else(|| KafkaError::from(ApiError::NoLeader)).for_coordinator_api()
}

/// Checks the permission and the size of a request, sends it to the coordinator, and waits for the response.
pub async fn call_coordinator(
    handler: &mut Handler,
    request: Request,
    closed: impl Future<Output = ()>,
) -> Result<Response, KafkaError> {
    let name = request.group().to_owned();
    let bytes = request.encode().len();
    if request.may_wait() {
        handler.call.mark_as_waiting();
    }
    // Accounts for the copy of the request that the coordinator holds.
    handler.charge_memory(bytes).await;
    let group = handler.open_group(Permission::READ, &name).await?;
    let service = &handler.service;

    // SyncGroup gets the highest limit, so that oversized assignments still reach the coordinator. It would otherwise
    // keep asking for them.
    let max = if matches!(request, Request::Sync(_)) { GROUP_BYTES_MAX } else { group_request_bytes_max() };
    if bytes > max {
        let refusal = BadGroup::TooLarge { bytes, max };
        return Err(KafkaError::new(error_code_of(refusal), refusal));
    }

    let _call = handler.kafka.member_calls.begin(&request)?;
    let response = select! {
        response = group.coordinate(request) => response.map_err(|error| service.read_error(error, "")),
        () = closed => Err(ApiError::NoLeader),
        () = service.stopping().wait() => Err(ApiError::ShuttingDown),
        why = service.monitor().out_of_service() => Err(ApiError::NotReady { what: why.to_string() }),
    };
    Ok(response?)
}
