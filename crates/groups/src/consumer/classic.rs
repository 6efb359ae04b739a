//! Serves the classic members of a group that uses the consumer protocol, as they occur during a rolling deploy.
//!
//! The group never runs a classic rebalance. Each such member moves towards its target alone, in three requests:
//!
//! 1. Heartbeat tells it to rejoin, if it must release partitions or can take further ones.
//! 2. JoinGroup reports the partitions that it still owns. The response has its epoch as the generation, and no leader.
//! 3. SyncGroup returns the partitions that it may have now.

use super::conversion::{CONVERTIBLE_STRATEGIES, assignor_of, partitions_of, subscription_of};
use super::draft::{Partitions, must_release};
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
use seedlog_state::topics::{TopicPartition, Topics};
use std::time::Duration;

/// A JoinGroup request that waits for the targets of its batch.
pub(super) struct AdmittedJoin {
    member_id: String,
    strategy: String,
    /// The partitions that the member says it still owns.
    owned: Partitions,
}

/// A classic assignment strategy, and the subscription that the member has sent for it.
struct ChosenStrategy {
    strategy: String,
    subscription: Subscription,
}

fn join_refusal(reason: BadGroup) -> Response {
    Response::join_error(error_code_of(reason), reason)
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
        let ChosenStrategy { strategy, subscription } = choose_strategy(&request)?;
        let JoinGroupRequest { session_timeout_ms, rebalance_timeout_ms, member_id, instance_id, .. } = request;
        // A new dynamic member gets its id first, and repeats its join with it (KIP-394).
        if member_id.is_empty() && instance_id.is_none() && client.supports_member_id_required {
            return Err(self.offered_ids.offer(client.new_member_id, context.now).into());
        }

        let may_be_new = member_id.is_empty() || self.offered_ids.contains(&member_id);
        let member_id = if member_id.is_empty() { client.new_member_id } else { member_id };
        let old_row = if may_be_new && self.draft.table().get(&member_id).is_none() {
            MemberRow { instance_id, ..MemberRow::default() }
        } else {
            self.find_classic_member(&member_id, instance_id.as_deref()).map_err(join_refusal)?.clone()
        };
        // A static member that has restarted replaces the member that has its instance id.
        let predecessor_id = match self.static_member_id(old_row.instance_id.as_deref()) {
            Some(static_id) if static_id != member_id => Some(static_id.to_owned()),
            _ => None,
        };

        let session_timeout_ms = session_timeout_ms.cast_unsigned();
        let row = MemberRow {
            client_id: client.id,
            client_host: client.host,
            classic: Some(ClassicSettings { session_timeout_ms, strategy: strategy.clone() }),
            // Old clients send no rebalance timeout, which decodes as -1.
            rebalance_timeout_ms: u32::try_from(rebalance_timeout_ms).unwrap_or(session_timeout_ms),
            subscription: subscription_of(&subscription),
            assignor: assignor_of(&strategy),
            ..old_row
        };
        self.store_member(&member_id, row, predecessor_id.as_deref(), context).map_err(join_refusal)?;
        self.offered_ids.remove(&member_id);
        let owned = partitions_of(&subscription.owned, &context.state.topics).collect();
        Ok(Admitted::ClassicJoin(AdmittedJoin { member_id, strategy, owned }))
    }

    /// Moves the member towards its target, and builds the JoinGroup response.
    pub(super) fn finish_classic_join(&mut self, join: AdmittedJoin, context: &EventContext<'_, R>) -> Response {
        let AdmittedJoin { member_id, strategy, owned } = join;
        self.draft.advance_classic(&member_id, &owned);
        // A later request of the batch may have removed the member.
        let Some(row) = self.draft.table().get(&member_id) else { return join_refusal(BadGroup::UnknownMember) };
        let generation = row.epoch.cast_signed();
        if self.must_rejoin(row) {
            self.start_rebalance_timer(&member_id, context.now);
        } else {
            self.stop_rebalance_timer(&member_id);
        }
        Response::Join(JoinGroupResponse {
            generation,
            protocol_type: Some(consumer::PROTOCOL_TYPE.to_owned()),
            protocol: strategy,
            member_id,
            ..JoinGroupResponse::default()
        })
    }

    pub(super) fn classic_sync(&self, request: &SyncGroupRequest, context: &EventContext<'_, R>) -> Response {
        let row = match self.find_current_member(&request.member_id, request.instance_id.as_deref(), request.generation)
        {
            Ok(row) => row,
            Err(refusal) => return Response::sync_error(error_code_of(refusal)),
        };
        Response::Sync(SyncGroupResponse {
            protocol_type: Some(consumer::PROTOCOL_TYPE.to_owned()),
            protocol: row.classic.as_ref().map(|classic| classic.strategy.clone()),
            assignment: classic_assignment(row, &context.state.topics).to_bytes(),
            ..Default::default()
        })
    }

    pub(super) fn classic_heartbeat(&mut self, request: &HeartbeatRequest, now: Duration) -> Response {
        let id = &request.member_id;
        let error = match self.find_current_member(id, request.instance_id.as_deref(), request.generation) {
            Ok(row) if self.must_rejoin(row) => {
                self.start_rebalance_timer(id, now);
                ErrorCode::REBALANCE_IN_PROGRESS
            }
            Ok(_) => {
                self.stop_rebalance_timer(id);
                ErrorCode::NONE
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
            let error = self.remove_leaving_member(&member_id, instance_id.as_deref());
            response.members.push(LeftMember { member_id, instance_id, error });
        }
        Response::Leave(response)
    }

    fn remove_leaving_member(&mut self, member_id: &str, instance_id: Option<&str>) -> ErrorCode {
        // An administrator names a static member only by its instance id.
        let id = match self.static_member_id(instance_id) {
            Some(static_id) if member_id.is_empty() => static_id.to_owned(),
            _ => member_id.to_owned(),
        };
        if let Err(refusal) = self.draft.table().find_member(&id, instance_id) {
            // A member may leave before it has joined with the id that it was offered.
            let was_offered = self.offered_ids.remove(&id);
            return if was_offered { ErrorCode::NONE } else { error_code_of(refusal) };
        }
        self.remove_member(&id);
        ErrorCode::NONE
    }

    fn find_classic_member(&self, id: &str, instance_id: Option<&str>) -> Result<&MemberRow, BadGroup> {
        let row = self.draft.table().find_member(id, instance_id)?;
        if row.classic.is_some() { Ok(row) } else { Err(BadGroup::UnknownMember) }
    }

    /// Finds the sender of a request that must have the member's epoch as its generation.
    fn find_current_member(
        &self,
        id: &str,
        instance_id: Option<&str>,
        generation: i32,
    ) -> Result<&MemberRow, BadGroup> {
        let row = self.find_classic_member(id, instance_id)?;
        let given = generation.cast_unsigned();
        if given == row.epoch { Ok(row) } else { Err(BadGroup::Generation { given, current: row.epoch }) }
    }

    fn must_rejoin(&self, row: &MemberRow) -> bool {
        let can_take_more = row.target.iter().any(|partition| !self.draft.is_held(partition));
        must_release(row) || can_take_more
    }
}

/// The member's assigned partitions by topic name. Those of deleted topics are left out.
fn classic_assignment(row: &MemberRow, topics: &Topics) -> Assignment {
    let assigned: Vec<&TopicPartition> = row.assigned.keys().collect();
    let mut assignment = Assignment::default();
    for same_topic in assigned.chunk_by(|a, b| a.topic == b.topic) {
        let Some(topic) = topics.get(same_topic[0].topic) else { continue };
        let partitions = same_topic.iter().map(|partition| partition.number.cast_signed()).collect();
        assignment.topics.push(ByTopic { name: topic.name.to_string(), partitions });
    }
    assignment
}

/// Chooses the first of the member's strategies for which the coordinator has an assignor.
fn choose_strategy(request: &JoinGroupRequest) -> Result<ChosenStrategy, Box<Response>> {
    if request.protocol_type == consumer::PROTOCOL_TYPE
        && let Some(protocol) = request.protocols.iter().find(|protocol| assignor_of(&protocol.name).is_some())
        && let Some(subscription) = consumer::decode::<Subscription>(&protocol.subscription)
    {
        return Ok(ChosenStrategy { strategy: protocol.name.clone(), subscription });
    }

    let own: Vec<&String> = request.protocols.iter().map(|protocol| &protocol.name).collect();
    let reason = format!(
        "the member has {} strategies {own:?}, but the group uses the consumer protocol; set group.protocol=consumer, \
         or one of the strategies {CONVERTIBLE_STRATEGIES:?}",
        request.protocol_type
    );
    Err(Response::join_error(ErrorCode::INCONSISTENT_GROUP_PROTOCOL, reason).into())
}
