//! Drives rebalances and enforces timeouts.
//!
//! After an event has changed a group, [`Group::advance`] compares its sessions with the generation in the replicated
//! state. It then takes the next step to reconcile them: it starts a rebalance, proposes a change, or responds to the
//! requests that were waiting for one.

use crate::action::EventContext;
use crate::group::Group;
use crate::message::Response;
use crate::session::Session;
use bytes::Bytes;
use seedlog_kafka::ErrorCode;
use seedlog_kafka::consumer::{self, Assignment, Subscription};
use seedlog_kafka::messages::{JoinGroupResponse, JoinedMember, SyncGroupResponse};
use seedlog_state::groups::{Generation, GroupChange, GroupMember};
use seedlog_state::topics::Topics;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The first member of a group waits this long for others that were started with it.
pub(crate) const INITIAL_REBALANCE_DELAY: Duration = Duration::from_millis(50);

impl<R> Group<R> {
    /// Removes the members that have timed out. Returns whether the group needs [`Group::advance`].
    pub fn expire(&mut self, context: &mut EventContext<'_, R>) -> bool {
        let now = context.now;
        let has_expired_offers = self.offered_ids.expire(now);
        if self.sessions.is_empty() {
            self.forecast.expire(now);
        }

        let rebalance_timeout_ms = self.sessions.values().map(|session| session.member.rebalance_timeout_ms).max();
        let deadline = self.waits_since + Duration::from_millis(rebalance_timeout_ms.unwrap_or(0).into());
        let is_late = !self.is_proposing && now >= deadline;

        let mut expired = Vec::new();
        for (id, session) in &self.sessions {
            if let Some(reason) = self.timeout_reason(session, now, is_late) {
                expired.push((id.clone(), reason));
            }
        }
        for (id, reason) in &expired {
            self.expel(id, ErrorCode::UNKNOWN_MEMBER_ID, reason, context);
        }

        !expired.is_empty()
            || has_expired_offers
            || (self.is_rebalancing && (self.stored.members.is_empty() || self.sessions.is_empty()))
    }

    /// Why the member has timed out, if it has. `is_late` says that the rebalance timeout has passed.
    fn timeout_reason(&self, session: &Session<R>, now: Duration, is_late: bool) -> Option<&'static str> {
        let owes_join = self.is_rebalancing && session.pending_join.is_none();
        let owes_assignments =
            !self.is_rebalancing && !self.stored.is_assigned && session.member.id == self.stored.leader;

        if session.has_expired(now) {
            Some("the member sent no heartbeat within its session timeout")
        } else if is_late && owes_join {
            Some("the member did not join within the rebalance timeout")
        } else if is_late && owes_assignments {
            Some("the group leader sent no assignments within the rebalance timeout")
        } else {
            None
        }
    }

    /// Takes the next step of the rebalance protocol. While a proposal is in progress, it only responds to syncs.
    pub fn advance(&mut self, context: &mut EventContext<'_, R>) {
        self.respond_to_syncs(context);
        if self.is_proposing {
            return;
        }

        if !self.is_rebalancing && self.needs_rebalance(&context.state.topics) {
            self.begin_rebalance(context);
        }
        if self.is_rebalancing && self.have_all_joined(context.now) {
            self.is_rebalancing = false;
            if !self.sessions.is_empty() || !self.stored.members.is_empty() {
                for session in self.sessions.values_mut() {
                    session.is_restarted = false;
                }
                let next = self.next_generation(context);
                return self.propose(GroupChange::BeginGeneration(next), context);
            }
        }

        let ids = self.departed_members();
        if !ids.is_empty() {
            return self.propose(GroupChange::RemoveMembers { generation: self.stored.number, ids }, context);
        }

        for (reply, response) in self.take_pending_leaves() {
            context.respond(Some(reply), || Response::Leave(response));
        }
        if !self.is_rebalancing {
            self.respond_to_joins(context);
        }
    }

    fn begin_rebalance(&mut self, context: &mut EventContext<'_, R>) {
        self.is_rebalancing = true;
        self.waits_since = context.now;
        for session in self.sessions.values_mut().filter(|session| session.pending_sync.is_some()) {
            session.last_seen = context.now;
            context.respond(session.pending_sync.take(), || Response::sync_error(ErrorCode::REBALANCE_IN_PROGRESS));
        }
    }

    fn have_all_joined(&self, now: Duration) -> bool {
        let has_first_members = self.stored.members.is_empty() && !self.sessions.is_empty();
        if has_first_members && now < self.waits_since + INITIAL_REBALANCE_DELAY {
            return false;
        }
        self.sessions.values().all(|session| session.pending_join.is_some())
    }

    /// The ids of the members that the log still lists as present, but that have no session.
    fn departed_members(&self) -> Vec<String> {
        let has_session = |member: &GroupMember| {
            self.sessions.contains_key(&member.id) || self.static_member_id(member.instance_id.as_deref()).is_some()
        };
        self.stored.present_members().filter(|member| !has_session(member)).map(|member| member.id.clone()).collect()
    }

    /// Whether a rebalance must start, which is the case when a member joins, leaves or changes its subscription.
    ///
    /// A member can also request one by rejoining while it has an assignment, for example because its topic has gained
    /// partitions. A restarted static member may have missed such a change, so its join starts a rebalance if any
    /// partition has no owner.
    fn needs_rebalance(&self, topics: &Topics) -> bool {
        let stored = &self.stored;
        let has_restarted = |session: &Session<R>| session.is_restarted && session.pending_join.is_some();
        if self.sessions.values().any(has_restarted) && has_partition_without_owner(stored, topics) {
            return true;
        }

        let continues = |session: &Session<R>| {
            let requests_rebalance = stored.is_assigned && session.pending_join.is_some() && !session.is_restarted;
            let is_unchanged = |member: &GroupMember| {
                let has_same_protocols = session.is_restarted || session.member.protocols == member.protocols;
                has_same_protocols && session.has_subscription_of(member, stored)
            };
            !requests_rebalance && self.predecessor(session).is_some_and(is_unchanged)
        };

        let has_other_type = !self.sessions.is_empty() && self.protocol_type != stored.protocol_type;
        has_other_type || self.sessions.len() != stored.members.len() || !self.sessions.values().all(continues)
    }

    /// Returns the stored member that this session continues: the one with the same id or, for a restarted static
    /// member, the same instance id.
    fn predecessor(&self, session: &Session<R>) -> Option<&GroupMember> {
        // A member cannot be replaced while the assignments are being computed, because they refer to its old id.
        let may_replace = session.is_restarted && self.stored.is_assigned;
        let instance_id = session.member.instance_id.as_deref().filter(|_| may_replace);
        self.stored.member(&session.member.id).or_else(|| self.stored.static_member(instance_id?))
    }

    /// Builds the next generation from the sessions. Among the protocols that all members support, the one that most
    /// members prefer is chosen.
    fn next_generation(&self, context: &EventContext<'_, R>) -> Generation {
        let first = self.sessions.values().next().map_or(&[][..], |first| &first.member.protocols);
        let common: Vec<_> = first.iter().filter(|name| self.sessions.values().all(|it| it.supports(name))).collect();
        let votes = |name: &String| {
            let preferences = self.sessions.values().filter_map(|session| session.preferred(&common));
            preferences.filter(|preferred| *preferred == name).count()
        };
        // `max_by_key` returns the last maximum, so reversing lets the first member's preference break a tie.
        let protocol = common.iter().rev().max_by_key(|name| votes(name)).map_or("", |name| name.as_str());

        let leader = self.sessions.get_key_value(&self.stored.leader).or(self.sessions.first_key_value());
        Generation {
            number: self.stored.number.wrapping_add(1),
            protocol_type: self.protocol_type.clone(),
            protocol: protocol.to_owned(),
            leader: leader.map(|(id, _)| id.clone()).unwrap_or_default(),
            members: self.sessions.values().map(|session| session.to_stored_member(protocol)).collect(),
            is_assigned: false,
            expected_bytes: if self.has_new_members() { self.expected_bytes(context) } else { 0 },
        }
    }

    /// Responds to the waiting syncs if the log has the assignments.
    fn respond_to_syncs(&mut self, context: &mut EventContext<'_, R>) {
        if !self.stored.is_assigned {
            return;
        }

        for session in self.sessions.values_mut().filter(|session| session.pending_sync.is_some()) {
            let Some(member) = self.stored.member(&session.member.id) else { continue };
            let assignment = Bytes::copy_from_slice(&member.assignment);
            session.last_seen = context.now;
            context.respond(session.pending_sync.take(), || {
                Response::Sync(SyncGroupResponse {
                    protocol_type: Some(self.stored.protocol_type.clone()),
                    protocol: Some(self.stored.protocol.clone()),
                    assignment,
                    ..Default::default()
                })
            });
        }
    }

    /// Responds to pending joins with the stored generation. For a restarted static member, first proposes its new id.
    fn respond_to_joins(&mut self, context: &mut EventContext<'_, R>) {
        let stored = self.stored.clone();
        for session in self.sessions.values_mut() {
            let Some(member) = stored.member(&session.member.id) else { continue };
            if session.pending_join.is_some() {
                session.last_seen = context.now;
            }
            context.respond(session.pending_join.take(), || Response::Join(join_response(&stored, member)));
        }

        let restarted = self.sessions.values().find(|session| stored.member(&session.member.id).is_none());
        if let Some(session) = restarted
            && let Some(old) = self.predecessor(session)
        {
            let generation = stored.number;
            let old_id = old.id.clone();
            let member = session.to_stored_member(&stored.protocol);
            self.propose(GroupChange::ReplaceMember { generation, old_id, member }, context);
        }
    }
}

/// Whether the assignments leave out a partition of a topic that a member has subscribed to.
fn has_partition_without_owner(generation: &Generation, topics: &Topics) -> bool {
    if !generation.is_assigned || generation.protocol_type != consumer::PROTOCOL_TYPE {
        return false;
    }
    let mut owned: BTreeMap<String, BTreeSet<i32>> = BTreeMap::new();
    for member in &generation.members {
        for name in consumer::decode::<Subscription>(&member.subscription).unwrap_or_default().topics {
            owned.entry(name).or_default();
        }
        for assigned in consumer::decode::<Assignment>(&member.assignment).unwrap_or_default().topics {
            owned.entry(assigned.name).or_default().extend(assigned.partitions);
        }
    }

    let partitions = |name| topics.find(name).and_then(|id| topics.get(id)).map_or(0, |topic| topic.partitions.len());
    owned.iter().any(|(name, numbers)| numbers.len() < partitions(name))
}

/// Builds a successful JoinGroup response, which lists the members only for the group leader.
///
/// A restarted leader receives the list too, because it needs the subscriptions to notice added partitions. The
/// assignments that it then computes are ignored.
fn join_response(generation: &Generation, member: &GroupMember) -> JoinGroupResponse {
    let leads = generation.leader == member.id;
    let members = generation.members.iter().filter(|_| leads).map(|member| JoinedMember {
        member_id: member.id.clone(),
        instance_id: member.instance_id.clone(),
        subscription: Bytes::copy_from_slice(&member.subscription),
    });
    JoinGroupResponse {
        generation: generation.number.cast_signed(),
        protocol_type: Some(generation.protocol_type.clone()),
        protocol: generation.protocol.clone(),
        leader_id: generation.leader.clone(),
        skip_assignment: leads && generation.is_assigned,
        member_id: member.id.clone(),
        members: members.collect(),
        ..JoinGroupResponse::default()
    }
}
