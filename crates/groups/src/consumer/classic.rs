//! Serves the classic members of a group that uses the consumer protocol, as they occur during a rolling deploy.
//!
//! Such a member has its epoch as its generation, and never leads. A heartbeat tells it when to rejoin, its JoinGroup
//! reports the partitions that it still owns, and its SyncGroup returns those that it may have.

use super::conversion::{CONVERTIBLE_STRATEGIES, assignor_of, partitions_of, subscription_of};
use super::draft::Partitions;
use super::{Admitted, ConsumerGroup};
use crate::action::EventContext;
use crate::join::{MEMBERS_MAX, validate_request};
use crate::message::{JoiningClient, Response, error_code_of};
use seedlog_kafka::ErrorCode;
use seedlog_kafka::consumer::{self, Assignment, Subscription};
use seedlog_kafka::messages::{
    ByTopic, HeartbeatRequest, HeartbeatResponse, JoinGroupRequest, JoinGroupResponse, LeaveGroupRequest,
    LeaveGroupResponse, LeavingMember, LeftMember, SyncGroupRequest, SyncGroupResponse,
};
use seedlog_state::groups::{ClassicSettings, MemberRow};
use seedlog_state::refusal::BadGroup;
use seedlog_state::topics::TopicPartition;
use std::time::Duration;

pub(super) struct AdmittedJoin {
    member_id: String,
    strategy: String,
    owned: Partitions,
}

fn refusal(refusal: BadGroup) -> Box<Response> {
    Response::join_error(error_code_of(refusal), refusal).into()
}

impl<R> ConsumerGroup<R> {
    /// Checks the sender of a JoinGroup request, and stores its settings.
    ///
    /// # Errors
    /// The response to send instead: a refusal, or MEMBER_ID_REQUIRED.
    pub(super) fn admit_classic_join(
        &mut self,
        request: JoinGroupRequest,
        client: JoiningClient,
        context: &mut EventContext<'_, R>,
    ) -> Result<Admitted, Box<Response>> {
        validate_request(&request)?;
        let (strategy, subscription) = choose_strategy(&request)?;
        let JoinGroupRequest { session_timeout_ms, rebalance_timeout_ms, member_id, instance_id, .. } = request;
        if member_id.is_empty() && instance_id.is_none() && client.supports_member_id_required {
            return Err(self.offered_ids.offer(client.new_member_id, context.now).into());
        }

        let is_new = member_id.is_empty() || self.offered_ids.contains(&member_id);
        let member_id = if member_id.is_empty() { client.new_member_id } else { member_id };
        let old = match self.find_classic_member(&member_id, instance_id.as_deref()) {
            Ok(old) => old.clone(),
            Err(_) if is_new && self.draft.table().get(&member_id).is_none() => {
                MemberRow { instance_id, ..MemberRow::default() }
            }
            Err(unknown) => return Err(refusal(unknown)),
        };
        let holder_id = old.instance_id.as_deref().and_then(|it| self.draft.table().static_member_id(it));
        let predecessor_id = holder_id.filter(|id| *id != member_id).map(str::to_owned);

        let session_timeout_ms = session_timeout_ms.cast_unsigned();
        let row = MemberRow {
            client_id: client.id,
            client_host: client.host,
            classic: Some(ClassicSettings { session_timeout_ms, strategy: strategy.clone() }),
            rebalance_timeout_ms: u32::try_from(rebalance_timeout_ms).unwrap_or(session_timeout_ms),
            subscription: subscription_of(&subscription),
            assignor: assignor_of(&strategy),
            ..old
        };
        self.store(&member_id, row, predecessor_id.as_deref(), context).map_err(refusal)?;
        self.offered_ids.remove(&member_id);
        let owned = partitions_of(&subscription.owned, &context.state.topics).collect();
        Ok(Admitted::ClassicJoin(AdmittedJoin { member_id, strategy, owned }))
    }

    /// Moves the member towards its target, and builds the JoinGroup response.
    pub(super) fn finish_classic_join(&mut self, join: AdmittedJoin, context: &EventContext<'_, R>) -> Response {
        let AdmittedJoin { member_id, strategy, owned } = join;
        self.draft.advance_classic(&member_id, &owned);
        // A later request of the batch may have removed the member.
        let Some(row) = self.draft.table().get(&member_id) else { return *refusal(BadGroup::UnknownMember) };
        let generation = row.epoch.cast_signed();
        self.set_must_act(&member_id, self.must_rejoin(row), context.now);
        Response::Join(JoinGroupResponse {
            generation,
            protocol_type: Some(consumer::PROTOCOL_TYPE.to_owned()),
            protocol: strategy,
            member_id,
            ..JoinGroupResponse::default()
        })
    }

    pub(super) fn classic_sync(&self, request: &SyncGroupRequest, context: &EventContext<'_, R>) -> Response {
        let row = match self.check_generation(&request.member_id, request.instance_id.as_deref(), request.generation) {
            Ok(row) => row,
            Err(refusal) => return Response::sync_error(error_code_of(refusal)),
        };
        let assigned: Vec<&TopicPartition> = row.assigned.keys().collect();
        let of_topic = |same_topic: &[&TopicPartition]| {
            let name = context.state.topics.get(same_topic[0].topic)?.name.to_string();
            Some(ByTopic { name, partitions: same_topic.iter().map(|it| it.number.cast_signed()).collect() })
        };
        let topics = assigned.chunk_by(|a, b| a.topic == b.topic).filter_map(of_topic).collect();
        Response::Sync(SyncGroupResponse {
            protocol_type: Some(consumer::PROTOCOL_TYPE.to_owned()),
            protocol: row.classic.as_ref().map(|classic| classic.strategy.clone()),
            assignment: Assignment { topics, ..Assignment::default() }.to_bytes(),
            ..Default::default()
        })
    }

    pub(super) fn classic_heartbeat(&mut self, request: &HeartbeatRequest, now: Duration) -> Response {
        let id = &request.member_id;
        let error = match self.check_generation(id, request.instance_id.as_deref(), request.generation) {
            Ok(row) => {
                let must_rejoin = self.must_rejoin(row);
                self.set_must_act(id, must_rejoin, now);
                if must_rejoin { ErrorCode::REBALANCE_IN_PROGRESS } else { ErrorCode::NONE }
            }
            Err(refusal) => error_code_of(refusal),
        };
        Response::Heartbeat(HeartbeatResponse { error, ..Default::default() })
    }

    /// Handles LeaveGroup, with which an administrator can also remove members that use the consumer protocol.
    pub(super) fn classic_leave(&mut self, request: LeaveGroupRequest) -> Response {
        if request.members.len() > MEMBERS_MAX {
            return Response::Leave(LeaveGroupResponse { error: ErrorCode::INVALID_REQUEST, ..Default::default() });
        }

        let mut response = LeaveGroupResponse::default();
        for LeavingMember { member_id, instance_id, .. } in request.members {
            let table = self.draft.table();
            let static_id = instance_id.as_deref().and_then(|instance_id| table.static_member_id(instance_id));
            let id = static_id.filter(|_| member_id.is_empty()).unwrap_or(&member_id).to_owned();
            let error = match table.find_member(&id, instance_id.as_deref()) {
                Ok(_) => {
                    self.remove(&id);
                    ErrorCode::NONE
                }
                Err(_) if self.offered_ids.remove(&id) => ErrorCode::NONE,
                Err(refusal) => error_code_of(refusal),
            };
            response.members.push(LeftMember { member_id, instance_id, error });
        }
        Response::Leave(response)
    }

    fn find_classic_member(&self, id: &str, instance_id: Option<&str>) -> Result<&MemberRow, BadGroup> {
        let row = self.draft.table().find_member(id, instance_id)?;
        if row.classic.is_some() { Ok(row) } else { Err(BadGroup::UnknownMember) }
    }

    fn check_generation(&self, id: &str, instance_id: Option<&str>, generation: i32) -> Result<&MemberRow, BadGroup> {
        let row = self.find_classic_member(id, instance_id)?;
        let given = generation.cast_unsigned();
        if given == row.epoch { Ok(row) } else { Err(BadGroup::Generation { given, current: row.epoch }) }
    }

    /// Whether the member has partitions to release, or can take further ones.
    fn must_rejoin(&self, row: &MemberRow) -> bool {
        !row.revoking.is_empty()
            || row.assigned.keys().any(|partition| !row.target.contains(partition))
            || row.target.iter().any(|partition| !self.draft.is_held(partition))
    }
}

/// The first of the member's strategies that the coordinator can stand in for, and the subscription for it.
fn choose_strategy(request: &JoinGroupRequest) -> Result<(String, Subscription), Box<Response>> {
    let chosen = request.protocols.iter().find(|protocol| assignor_of(&protocol.name).is_some());
    let chosen = chosen.filter(|_| request.protocol_type == consumer::PROTOCOL_TYPE);
    chosen.and_then(|it| Some((it.name.clone(), consumer::decode(&it.subscription)?))).ok_or_else(|| {
        let own: Vec<&String> = request.protocols.iter().map(|protocol| &protocol.name).collect();
        let reason = format!(
            "the member has {} strategies {own:?}, but the group uses the consumer protocol; set group.protocol=consumer, \
             or one of the strategies {CONVERTIBLE_STRATEGIES:?}",
            request.protocol_type
        );
        Response::join_error(ErrorCode::INCONSISTENT_GROUP_PROTOCOL, reason).into()
    })
}
