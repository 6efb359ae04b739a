//! [`Coordinator`]: dispatches events to the active groups, and limits their total memory.
//!
//! For each event, the group is taken out of the map, updated, and put back with its new size. Idle groups are dropped,
//! and rebuilt from the replicated state when they are needed again.

use crate::action::{Action, Event, EventContext, ProposalResult};
use crate::group::Group;
use crate::join::OFFER_TIMEOUT;
use crate::message::{Request, Response, error_code_of};
use seedlog_kafka::ErrorCode;
use seedlog_kafka::messages::{HeartbeatResponse, JoinGroupRequest};
use seedlog_state::State;
use seedlog_state::groups::{Generation, Groups};
use seedlog_state::invariants::{BrokenInvariant, require};
use seedlog_state::limits::StateLimits;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// The minimum value of the memory limit for all groups. Once the limit is exceeded, a group accepts joins only while
/// it stays within its own share.
const MEMORY_LIMIT_MIN: usize = 16 << 20;
/// A group's share of memory is this multiple of the space that it has reserved in the replicated state, plus
/// [`SHARE_BYTES_MIN`]. A new group has no share.
const SHARE_FACTOR: usize = 8;
const SHARE_BYTES_MIN: usize = 4096;

/// The coordinator of all consumer groups. `R` is the caller's reply handle for a request.
pub struct Coordinator<R> {
    /// The active groups by name, each with its estimated memory in bytes.
    groups: BTreeMap<String, (Group<R>, usize)>,
    bytes: usize,
    limits: StateLimits,
    waiting_for_joins: Arc<BTreeSet<String>>,
}

impl<R> Coordinator<R> {
    /// Creates a coordinator whose clock starts at zero. `stored_groups` must include all generations that earlier
    /// leaders have committed.
    pub fn new(stored_groups: &Groups, limits: StateLimits) -> Coordinator<R> {
        let mut coordinator =
            Coordinator { groups: BTreeMap::new(), bytes: 0, limits, waiting_for_joins: Arc::default() };
        for (name, stored) in stored_groups.iter().filter(|(_, group)| !group.generation().members.is_empty()) {
            coordinator.put(name, Group::new(stored.generation().clone(), Duration::ZERO));
        }
        coordinator
    }

    /// Whether the coordinator needs no [`Event::Tick`].
    pub fn is_idle(&self) -> bool {
        self.groups.is_empty()
    }

    /// The names of the groups that wait for their members to join.
    pub fn waiting_for_joins(&self) -> Arc<BTreeSet<String>> {
        self.waiting_for_joins.clone()
    }

    /// Handles one event, and returns the actions that the caller must carry out.
    ///
    /// `now` must never decrease. `state` is the applied state, and must include every change that
    /// [`Event::ProposalFinished`] reports as applied.
    pub fn handle(&mut self, now: Duration, state: &State, event: Event<R>) -> Vec<Action<R>> {
        let mut actions = Vec::new();
        let names = match &event {
            Event::Request(request, _) => vec![request.group().to_owned()],
            Event::ProposalFinished { group, .. } => vec![group.clone()],
            Event::Tick => self.groups.keys().cloned().collect(),
        };
        let mut event = Some(event);
        for name in &names {
            let context =
                &mut EventContext { name, now, state, creator: None, limits: self.limits, actions: &mut actions };
            self.handle_group_event(event.take().unwrap_or(Event::Tick), context);
        }
        actions
    }

    /// Checks the invariants that hold between events. Like [`State::check_invariants`], this is only for tests and the
    /// simulation.
    ///
    /// # Errors
    /// The first invariant that does not hold.
    pub fn check_invariants(&self) -> Result<(), BrokenInvariant> {
        let bytes: usize = self.groups.values().map(|(_, bytes)| bytes).sum();
        require(self.bytes == bytes, "the coordinator's memory equals the sum of its groups")?;
        let rebalancing = self.groups.iter().filter(|(_, (group, _))| group.is_rebalancing).map(|(name, _)| name);
        require(rebalancing.eq(self.waiting_for_joins.iter()), "exactly the rebalancing groups wait for joins")?;
        self.groups.values().try_for_each(|(group, _)| group.check_invariants())
    }

    fn handle_group_event(&mut self, event: Event<R>, context: &mut EventContext<'_, R>) {
        let all_bytes = self.bytes;
        let bytes_max = MEMORY_LIMIT_MIN.max(2 * self.limits.group_bytes);
        let (mut group, bytes) = self.take(context);
        if let Event::Request(Request::Join(_, client), _) = &event
            && group.sessions.is_empty()
        {
            group.creator = client.principal;
        }
        context.creator = group.creator;
        let leave_bytes = match &event {
            Event::Request(leave @ Request::Leave(_), _) if all_bytes <= bytes_max => Some(leave.bytes()),
            _ => None,
        };

        match event {
            // Heartbeats and ticks are frequent and rarely change anything, so they avoid recomputing the group's size.
            Event::Request(Request::Heartbeat(request), reply) => {
                let error = group.heartbeat(&request, context.now);
                context.respond(Some(reply), || Response::Heartbeat(HeartbeatResponse { error, ..Default::default() }));
                return self.put_with_size(context.name, group, bytes);
            }
            Event::Tick => {
                if !group.expire(context) {
                    return self.put_with_size(context.name, group, bytes);
                }
            }
            Event::Request(Request::Join(request, client), reply) => {
                if all_bytes > bytes_max && exceeds_share(&group, bytes, &request, context) {
                    let reason = format!("the members of all groups take {all_bytes} bytes, the limit is {bytes_max}");
                    context.respond(Some(reply), || Response::join_error(ErrorCode::COORDINATOR_NOT_AVAILABLE, reason));
                } else {
                    group.join(request, client, reply, context);
                }
            }
            Event::Request(Request::Sync(request), reply) => group.sync(request, reply, context),
            Event::Request(Request::Leave(request), reply) => group.leave(request, leave_bytes, reply, context),
            Event::ProposalFinished { result, .. } => finish_proposal(&mut group, result, context),
        }

        group.advance(context);
        self.put(context.name, group);
    }

    /// Takes the group and its size out of the map, or creates it from the replicated state. The group is reloaded if
    /// that state has changed unexpectedly, which happens when a proposal with an unknown outcome is applied late.
    fn take(&mut self, context: &mut EventContext<'_, R>) -> (Group<R>, usize) {
        let stored = stored_generation(context);
        let (mut group, bytes) =
            self.groups.remove(context.name).unwrap_or_else(|| (Group::new(stored.clone(), context.now), 0));
        self.bytes -= bytes;
        if !group.is_proposing && group.stored != stored {
            reload(&mut group, "an earlier change was applied late", context);
        }
        (group, bytes)
    }

    fn put(&mut self, name: &str, group: Group<R>) {
        let bytes = name.len() + group.bytes();
        self.put_with_size(name, group, bytes);
    }

    fn put_with_size(&mut self, name: &str, group: Group<R>, bytes: usize) {
        let waits = group.is_rebalancing && !group.is_idle();
        if waits != self.waiting_for_joins.contains(name) {
            let names = Arc::make_mut(&mut self.waiting_for_joins);
            if waits {
                names.insert(name.to_owned());
            } else {
                names.remove(name);
            }
        }

        if !group.is_idle() {
            self.bytes += bytes;
            self.groups.insert(name.to_owned(), (group, bytes));
        }
    }
}

/// Whether the join would push the group, which now uses `bytes` of memory, beyond its share. A member of the stored
/// generation may always rejoin, unless its request has more than four times its stored size.
fn exceeds_share<R>(group: &Group<R>, bytes: usize, request: &JoinGroupRequest, context: &EventContext<'_, R>) -> bool {
    let sent: usize = request.protocols.iter().map(|protocol| protocol.name.len() + protocol.subscription.len()).sum();
    let is_stored = group.stored.member(&request.member_id).is_some_and(|member| sent <= 4 * member.bytes());
    let share = context
        .state
        .groups
        .get(context.name)
        .map_or(0, |stored| SHARE_FACTOR * stored.reserved_bytes + SHARE_BYTES_MIN);
    !is_stored && bytes + sent > share
}

fn finish_proposal<R>(group: &mut Group<R>, result: ProposalResult, context: &mut EventContext<'_, R>) {
    group.is_proposing = false;
    match result {
        ProposalResult::Applied => {
            group.stored = stored_generation(context);
            group.waits_since = context.now;
        }
        ProposalResult::Refused(refusal) if error_code_of(refusal) == ErrorCode::GROUP_MAX_SIZE_REACHED => {
            group.shrink(refusal, context);
        }
        ProposalResult::Refused(refusal) => reload(group, &refusal.to_string(), context),
        ProposalResult::Failed(reason) => reload(group, &reason, context),
    }
}

fn stored_generation<R>(context: &EventContext<'_, R>) -> Arc<Generation> {
    context.state.groups.get(context.name).map(|group| group.generation().clone()).unwrap_or_default()
}

/// Fails all pending requests and rebuilds the group from the replicated state, as after a leader change. The ids of
/// new members stay valid, so that their retries report the real problem instead of an unknown member id.
fn reload<R>(group: &mut Group<R>, reason: &str, context: &mut EventContext<'_, R>) {
    let mut next = Group::new(stored_generation(context), context.now);
    let new_ids =
        group.sessions.keys().filter(|id| group.stored.member(id).is_none() && next.stored.member(id).is_none());
    next.offered_ids = new_ids.map(|id| (id.clone(), context.now + OFFER_TIMEOUT)).collect();
    group.fail_pending_requests(&format!("cannot store the group's state: {reason}"), context);
    *group = next;
}
