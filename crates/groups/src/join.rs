//! Handles JoinGroup: validates the member, checks the group's limits, and parks the request in the member's session.
//! `rebalance.rs` sends the response once the generation is committed.

use crate::action::EventContext;
use crate::group::Group;
use crate::message::{JoiningClient, Response, error_code_of};
use crate::session::Session;
use seedlog_kafka::ErrorCode;
use seedlog_kafka::messages::JoinGroupRequest;
use seedlog_state::groups::GroupMember;
use seedlog_state::refusal::BadGroup;
use std::ops::RangeInclusive;

pub(crate) const MEMBERS_MAX: usize = 1000;
const SESSION_TIMEOUT_MS: RangeInclusive<i32> = 1000..=1_800_000;
const PROTOCOLS_MAX: usize = 8;
/// The maximum length of a protocol name, a protocol type or an instance id.
pub(crate) const NAME_BYTES_MAX: usize = 249;

impl<R> Group<R> {
    pub fn join(
        &mut self,
        request: JoinGroupRequest,
        client: JoiningClient,
        reply: R,
        context: &mut EventContext<'_, R>,
    ) {
        let protocol_type = request.protocol_type.clone();
        let mut session = match self.admit(request, client, context) {
            Ok(session) => session,
            Err(refusal) => return context.respond(Some(reply), || *refusal),
        };

        let id = session.member.id.clone();
        let same_instance = self.static_member_id(session.member.instance_id.as_deref());
        if let Some(old) = same_instance.filter(|old| **old != id).cloned() {
            self.remove(&old, ErrorCode::FENCED_INSTANCE_ID, &BadGroup::FencedInstance.to_string(), context);
        }
        self.remove(&id, ErrorCode::REBALANCE_IN_PROGRESS, "the member has sent another join", context);

        self.offered_ids.remove(&id);
        self.protocol_type = protocol_type;
        session.pending_join = Some(reply);
        self.sessions.insert(id, session);
    }

    /// Checks a join request, and returns the member's new session.
    ///
    /// # Errors
    /// The response to send immediately: a refusal, or MEMBER_ID_REQUIRED.
    fn admit(
        &mut self,
        request: JoinGroupRequest,
        client: JoiningClient,
        context: &EventContext<'_, R>,
    ) -> Result<Session<R>, Box<Response>> {
        validate_request(&request)?;
        let refused = |refusal: BadGroup| Response::join_error(error_code_of(refusal), refusal);
        let JoinGroupRequest { session_timeout_ms, rebalance_timeout_ms, member_id, instance_id, .. } = request;
        let is_new = member_id.is_empty();
        if !is_new && !self.offered_ids.contains(&member_id) {
            self.check_member(&member_id, instance_id.as_deref()).map_err(refused)?;
        }

        let (protocols, subscriptions) = request.protocols.into_iter().map(|it| (it.name, it.subscription)).unzip();
        let rebalance_timeout_ms = if rebalance_timeout_ms < 0 { session_timeout_ms } else { rebalance_timeout_ms };
        let member = GroupMember {
            id: if is_new { client.new_member_id } else { member_id },
            instance_id,
            client_id: client.id,
            client_host: client.host,
            session_timeout_ms: session_timeout_ms.cast_unsigned(),
            rebalance_timeout_ms: rebalance_timeout_ms.cast_unsigned(),
            protocols,
            ..GroupMember::default()
        };
        let is_restarted = is_new && member.instance_id.is_some();
        let session = Session { is_restarted, ..Session::new(member, subscriptions, context.now) };

        self.check_protocols(&session.member, &request.protocol_type)?;
        self.check_size(&session, &request.protocol_type, context).map_err(refused)?;

        if is_new && client.supports_member_id_required && !is_restarted {
            return Err(self.offered_ids.offer(session.member.id, context.now).into());
        }
        Ok(session)
    }

    /// Returns all sessions except those that `member` replaces.
    fn other_sessions<'a>(&'a self, member: &'a GroupMember) -> impl Iterator<Item = &'a Session<R>> {
        let is_same = |other: &GroupMember| {
            other.id == member.id || (other.instance_id.is_some() && other.instance_id == member.instance_id)
        };
        self.sessions.values().filter(move |other| !is_same(&other.member))
    }

    fn check_protocols(&self, member: &GroupMember, protocol_type: &str) -> Result<(), Box<Response>> {
        let Some(other) = self.other_sessions(member).next() else { return Ok(()) };
        let is_common = |protocol: &&String| self.other_sessions(member).all(|other| other.supports(protocol));
        if protocol_type == self.protocol_type && member.protocols.iter().any(|protocol| is_common(&protocol)) {
            return Ok(());
        }

        let common: Vec<_> = other.member.protocols.iter().filter(is_common).collect();
        let own = &member.protocols;
        let theirs = &self.protocol_type;
        let reason = format!(
            "the member has {protocol_type} strategies {own:?}, but the group has {theirs} strategies {common:?}; \
             configure the member with one of the group's strategies"
        );
        Err(Response::join_error(ErrorCode::INCONSISTENT_GROUP_PROTOCOL, reason).into())
    }

    /// Checks that the group stays within its limits with this member, and updates the forecast. An oversized member
    /// must be refused here, before it starts a rebalance.
    fn check_size(
        &mut self,
        session: &Session<R>,
        protocol_type: &str,
        context: &EventContext<'_, R>,
    ) -> Result<(), BadGroup> {
        if self.other_sessions(&session.member).count() >= MEMBERS_MAX {
            return Err(BadGroup::TooManyMembers { max: MEMBERS_MAX });
        }

        let forecast = self.forecast.with_session(session, protocol_type, &context.state.topics);
        let sessions = || self.other_sessions(&session.member).chain([session]);
        let is_replacement = self.static_member_id(session.member.instance_id.as_deref()).is_some();
        let bytes = if !is_replacement && self.stored.member(&session.member.id).is_none() {
            forecast.bytes(sessions(), protocol_type, context)
        } else if self.is_rebalancing {
            // The rebalance is waiting for this member, so check only its own size. If the members do not fit together,
            // `shrink` later removes as few as necessary.
            session.stored_bytes()
        } else {
            let assignments: usize = self.stored.members.iter().map(|member| member.assignment.len()).sum();
            assignments + sessions().map(Session::stored_bytes).sum::<usize>()
        };

        context.check_size(bytes)?;
        self.forecast = forecast;
        Ok(())
    }

    /// Estimates the memory that the group uses.
    pub fn bytes(&self) -> usize {
        let bytes = |session: &Session<R>| {
            let subscriptions: usize = session.subscriptions.iter().map(|subscription| subscription.len() + 64).sum();
            2 * size_of_val(session) + session.member.bytes() + subscriptions
        };
        let waiting = self.offered_ids.bytes() + self.pending_leave_bytes;
        size_of::<Self>() + self.sessions.values().map(bytes).sum::<usize>() + waiting
    }
}

/// Performs the checks that do not depend on the group's state.
pub(crate) fn validate_request(request: &JoinGroupRequest) -> Result<(), Box<Response>> {
    let JoinGroupRequest { session_timeout_ms: ms, instance_id, protocol_type, protocols, .. } = request;
    if !SESSION_TIMEOUT_MS.contains(ms) {
        let reason = format!("the session timeout is {ms} ms, expected {SESSION_TIMEOUT_MS:?}");
        return Err(Response::join_error(ErrorCode::INVALID_SESSION_TIMEOUT, reason).into());
    }
    if !(1..=PROTOCOLS_MAX).contains(&protocols.len()) {
        let reason = format!("the member has {} strategies, expected 1 to {PROTOCOLS_MAX}", protocols.len());
        return Err(Response::join_error(ErrorCode::INCONSISTENT_GROUP_PROTOCOL, reason).into());
    }
    if protocol_type.is_empty() {
        return Err(Response::join_error(ErrorCode::INCONSISTENT_GROUP_PROTOCOL, "the protocol type is empty").into());
    }
    let names = protocols.iter().map(|protocol| &protocol.name).chain([protocol_type]).chain(instance_id);
    if let Some(bytes) = names.map(String::len).find(|bytes| !(1..=NAME_BYTES_MAX).contains(bytes)) {
        let reason =
            format!("a strategy, its type or the instance id has {bytes} bytes, expected 1 to {NAME_BYTES_MAX}");
        return Err(Response::join_error(ErrorCode::INVALID_REQUEST, reason).into());
    }
    Ok(())
}
