//! The coordinator's in-memory state of one classic group, and the handling of Heartbeat, SyncGroup and LeaveGroup.
//!
//! A group consists of the generation that is stored in the replicated state, and the sessions of its live members.
//! Requests change the sessions; `rebalance.rs` then brings the stored generation in line. JoinGroup is in `join.rs`.

use crate::action::{Action, EventContext};
use crate::join::MEMBERS_MAX;
use crate::message::{Response, error_code_of};
use crate::offered_ids::OfferedIds;
use crate::session::Session;
use crate::size::SizeForecast;
use bytes::Bytes;
use seedlog_kafka::ErrorCode;
use seedlog_kafka::messages::{HeartbeatRequest, LeaveGroupRequest, LeaveGroupResponse, LeftMember, SyncGroupRequest};
use seedlog_state::groups::{Generation, GroupChange, GroupMember};
use seedlog_state::invariants::{BrokenInvariant, require};
use seedlog_state::owners::PrincipalId;
use seedlog_state::refusal::BadGroup;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

pub(crate) struct Group<R> {
    /// The current generation in the replicated state.
    pub stored: Arc<Generation>,
    pub protocol_type: String,
    /// The principal of the first member, which owns the group unless it is stored already.
    pub creator: Option<PrincipalId>,
    /// By member id.
    pub sessions: BTreeMap<String, Session<R>>,
    pub offered_ids: OfferedIds,
    /// Whether the group waits for all members to join.
    pub is_rebalancing: bool,
    /// When the group began to wait for the joins or the assignments. The rebalance timeout runs from here.
    pub waits_since: Duration,
    pub is_proposing: bool,
    pub forecast: SizeForecast,
    /// LeaveGroup responses that are withheld until the removal is committed. This ensures that neither a new leader
    /// nor the client's next request still finds the member.
    pending_leaves: Vec<(R, LeaveGroupResponse)>,
    pub pending_leave_bytes: usize,
}

impl<R> Group<R> {
    /// Creates the group from its stored generation. Every member's session timeout starts at `now`.
    pub fn new(stored: Arc<Generation>, now: Duration) -> Group<R> {
        Group {
            protocol_type: stored.protocol_type.clone(),
            sessions: stored
                .present_members()
                .map(|member| (member.id.clone(), Session::from_stored(member, now)))
                .collect(),
            is_rebalancing: stored.has_lost_members(),
            stored,
            creator: None,
            offered_ids: OfferedIds::default(),
            waits_since: now,
            is_proposing: false,
            forecast: SizeForecast::default(),
            pending_leaves: Vec::new(),
            pending_leave_bytes: 0,
        }
    }

    /// Whether the coordinator can forget the group.
    pub fn is_idle(&self) -> bool {
        let has_no_member = self.sessions.is_empty() && self.offered_ids.is_empty() && self.stored.members.is_empty();
        has_no_member && !self.is_proposing && !self.forecast.has_oversized_assignments()
    }

    pub fn check_invariants(&self) -> Result<(), BrokenInvariant> {
        require(!self.is_idle(), "the coordinator forgets idle groups")?;
        require(self.sessions.len() <= MEMBERS_MAX, "a group stays within the limit of members")?;
        require(
            self.pending_leaves.is_empty() || self.is_proposing,
            "a leaving member waits only for a proposed change",
        )?;

        let mut instance_ids = BTreeSet::new();
        for (id, Session { member, subscriptions, .. }) in &self.sessions {
            require(*id == member.id, "a session is stored under the id of its member")?;
            require(subscriptions.len() == member.protocols.len(), "a member has a subscription for each protocol")?;
            let is_unique = member.instance_id.as_ref().is_none_or(|instance_id| instance_ids.insert(instance_id));
            require(is_unique, "a static member has one session")?;
        }
        Ok(())
    }

    /// The id of the static member with this instance id.
    pub fn static_member_id(&self, instance_id: Option<&str>) -> Option<&String> {
        let instance_id = instance_id?;
        let found = self.sessions.iter().find(|(_, it)| it.member.instance_id.as_deref() == Some(instance_id));
        found.map(|(id, _)| id)
    }

    /// # Errors
    /// If the group has no member with this id and, if one is given, this instance id.
    pub fn check_member(&self, id: &str, instance_id: Option<&str>) -> Result<(), BadGroup> {
        let has_instance_id =
            |session: &Session<R>| instance_id.is_none() || session.member.instance_id.as_deref() == instance_id;
        if self.sessions.get(id).is_some_and(has_instance_id) {
            return Ok(());
        }
        let is_replaced = !id.is_empty() && self.static_member_id(instance_id).is_some();
        Err(if is_replaced { BadGroup::FencedInstance } else { BadGroup::UnknownMember })
    }

    /// Renews the session of a member of the current generation.
    ///
    /// # Errors
    /// If the member must join.
    fn renew_session(
        &mut self,
        id: &str,
        instance_id: Option<&str>,
        generation: i32,
        now: Duration,
    ) -> Result<(), BadGroup> {
        self.check_member(id, instance_id)?;
        let given = generation.cast_unsigned();
        let current = self.stored.number;
        if given != current {
            return Err(BadGroup::Generation { given, current });
        }

        let session = self.sessions.get_mut(id).ok_or(BadGroup::UnknownMember)?;
        session.last_seen = now;
        if self.is_rebalancing || session.pending_join.is_some() { Err(BadGroup::Rebalancing) } else { Ok(()) }
    }

    /// Handles a heartbeat. One without a member id is only a query for whether the group is waiting for joins.
    pub fn heartbeat(&mut self, request: &HeartbeatRequest, now: Duration) -> ErrorCode {
        if request.member_id.is_empty() && self.is_rebalancing {
            return ErrorCode::REBALANCE_IN_PROGRESS;
        }
        let renewed = self.renew_session(&request.member_id, request.instance_id.as_deref(), request.generation, now);
        renewed.map_or_else(error_code_of, |()| ErrorCode::NONE)
    }

    /// Handles SyncGroup, whose response is delayed until the assignments are committed.
    ///
    /// A member receives its assignment even if the next rebalance has already begun. Otherwise a cooperative member
    /// would not learn which partitions it must give up.
    pub fn sync(&mut self, request: SyncGroupRequest, reply: R, context: &mut EventContext<'_, R>) {
        let SyncGroupRequest { generation, member_id, instance_id, protocol_type, protocol, assignments, .. } = request;
        let is_assigned = self.stored.is_assigned && self.stored.member(&member_id).is_some();
        match self.renew_session(&member_id, instance_id.as_deref(), generation, context.now) {
            Err(BadGroup::Rebalancing) if is_assigned => {}
            Err(refusal) => return context.respond(Some(reply), || Response::sync_error(error_code_of(refusal))),
            Ok(()) => {}
        }

        let has_other_protocol = protocol_type.is_some_and(|given| given != self.stored.protocol_type)
            || protocol.is_some_and(|given| given != self.stored.protocol);
        if has_other_protocol {
            return context.respond(Some(reply), || Response::sync_error(ErrorCode::INCONSISTENT_GROUP_PROTOCOL));
        }

        let earlier = self.sessions.get_mut(&member_id).and_then(|session| session.pending_sync.replace(reply));
        context.respond(earlier, || Response::sync_error(ErrorCode::REBALANCE_IN_PROGRESS));
        if member_id != self.stored.leader || self.stored.is_assigned || self.is_proposing {
            return;
        }

        let mut given: BTreeMap<String, Bytes> =
            assignments.into_iter().map(|it| (it.member_id, it.assignment)).collect();
        let assignments: Vec<Vec<u8>> =
            self.stored.members.iter().map(|member| given.remove(&member.id).unwrap_or_default().into()).collect();
        let bytes: usize = assignments.iter().map(Vec::len).sum();
        match context.check_size(self.stored.bytes() + bytes) {
            Ok(()) => self.propose(GroupChange::Assign { generation: self.stored.number, assignments }, context),
            Err(refusal) => {
                self.forecast.note_oversized_assignments(bytes.div_ceil(assignments.len().max(1)), context.now);
                self.shrink(refusal, context);
            }
        }
    }

    /// Removes members from a group that exceeds a size limit, until the rest are expected to fit. The members that
    /// have grown the most go first. If they join again, they are refused without a rebalance.
    pub fn shrink(&mut self, refusal: BadGroup, context: &mut EventContext<'_, R>) {
        loop {
            let growth = |(id, session): &(&String, &Session<R>)| {
                session.stored_bytes().saturating_sub(self.stored.member(id).map_or(0, GroupMember::bytes))
            };
            let Some(id) = self.sessions.iter().max_by_key(growth).map(|(id, _)| id.clone()) else { return };
            self.expel(&id, error_code_of(refusal), &refusal.to_string(), context);
            let is_settled = self.stored.is_assigned && !self.has_new_members();
            if is_settled || context.check_size(self.expected_bytes(context)).is_ok() {
                return;
            }
        }
    }

    pub fn has_new_members(&self) -> bool {
        self.sessions.keys().any(|id| self.stored.member(id).is_none())
    }

    /// See [`SizeForecast::bytes`].
    pub fn expected_bytes(&self, context: &EventContext<'_, R>) -> usize {
        self.forecast.bytes(self.sessions.values(), &self.protocol_type, context)
    }

    /// Handles LeaveGroup. The response normally waits until the removal is committed, and is charged `bytes` of memory
    /// meanwhile. `None` means that the coordinator is out of memory, and responds immediately.
    pub fn leave(
        &mut self,
        request: LeaveGroupRequest,
        bytes: Option<usize>,
        reply: R,
        context: &mut EventContext<'_, R>,
    ) {
        if request.members.len() > MEMBERS_MAX {
            let refusal = LeaveGroupResponse { error: ErrorCode::INVALID_REQUEST, ..Default::default() };
            return context.respond(Some(reply), || Response::Leave(refusal));
        }

        let mut response = LeaveGroupResponse::default();
        for member in request.members {
            let instance_id = member.instance_id.as_deref();
            let id = match self.static_member_id(instance_id) {
                Some(static_id) if member.member_id.is_empty() => static_id.clone(),
                _ => member.member_id.clone(),
            };
            let error = match self.check_member(&id, instance_id) {
                Ok(()) => ErrorCode::NONE,
                Err(refusal) => {
                    let was_offered = self.offered_ids.remove(&id);
                    if was_offered { ErrorCode::NONE } else { error_code_of(refusal) }
                }
            };
            if error == ErrorCode::NONE {
                self.remove(&id, ErrorCode::UNKNOWN_MEMBER_ID, "the member has left", context);
            }
            response.members.push(LeftMember { member_id: member.member_id, instance_id: member.instance_id, error });
        }

        let has_any_left = response.members.iter().any(|left| left.error == ErrorCode::NONE);
        if has_any_left && let Some(bytes) = bytes {
            self.pending_leave_bytes += bytes;
            self.pending_leaves.push((reply, response));
        } else {
            context.respond(Some(reply), || Response::Leave(response));
        }
    }

    /// Takes the withheld LeaveGroup responses, which the caller must send.
    pub fn take_pending_leaves(&mut self) -> Vec<(R, LeaveGroupResponse)> {
        self.pending_leave_bytes = 0;
        std::mem::take(&mut self.pending_leaves)
    }

    /// Ends a session. Its waiting requests get `error`.
    pub fn remove(&mut self, id: &str, error: ErrorCode, reason: &str, context: &mut EventContext<'_, R>) {
        let Some(session) = self.sessions.remove(id) else { return };
        context.respond(session.pending_join, || Response::join_error(error, reason));
        context.respond(session.pending_sync, || Response::sync_error(error));
    }

    /// Like [`Group::remove`], but also logs a message.
    pub fn expel(&mut self, id: &str, error: ErrorCode, reason: &str, context: &mut EventContext<'_, R>) {
        self.remove(id, error, reason, context);
        context.log_removal(id, reason);
    }

    pub fn propose(&mut self, change: GroupChange, context: &mut EventContext<'_, R>) {
        self.is_proposing = true;
        context.actions.push(Action::Propose { group: context.name.to_owned(), change, principal: self.creator });
    }

    /// Responds to all waiting requests, so that the members send them again.
    pub fn fail_pending_requests(&mut self, reason: &str, context: &mut EventContext<'_, R>) {
        let error = ErrorCode::COORDINATOR_NOT_AVAILABLE;
        while let Some(id) = self.sessions.keys().next().cloned() {
            self.remove(&id, error, reason, context);
        }
        for (reply, _) in self.take_pending_leaves() {
            context.respond(Some(reply), || Response::Leave(LeaveGroupResponse { error, ..Default::default() }));
        }
    }
}
