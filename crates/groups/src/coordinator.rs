//! [`Coordinator`]: dispatches events to the active groups, and limits their total memory.
//!
//! For each event, the group is taken out of the map, updated, and put back with its new size. Idle groups are dropped,
//! and rebuilt from the replicated state when they are needed again.

use crate::action::{Action, Event, EventContext, ProposalResult};
use crate::consumer::{ConsumerGroup, validate_heartbeat};
use crate::group::Group;
use crate::message::{ConsumerHeartbeat, Request, Response, error_code_of};
use seedlog_kafka::ErrorCode;
use seedlog_kafka::messages::{HeartbeatResponse, JOIN_EPOCH, JoinGroupRequest};
use seedlog_state::State;
use seedlog_state::groups::{Generation, Groups, Members};
use seedlog_state::invariants::{BrokenInvariant, require};
use seedlog_state::limits::StateLimits;
use seedlog_state::refusal::BadGroup;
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
/// How often the coordinator looks for members that a proposal with an unknown outcome has stored after all.
const SCAN_INTERVAL: Duration = Duration::from_secs(10);

/// The coordinator of all consumer groups. `R` is the caller's reply handle for a request.
pub struct Coordinator<R> {
    /// The active classic groups by name.
    classic_groups: BTreeMap<String, SizedGroup<R>>,
    /// The active groups that use the consumer protocol. No group is in both maps.
    consumer_groups: BTreeMap<String, ConsumerGroup<R>>,
    /// The estimated memory of all groups.
    bytes: usize,
    limits: StateLimits,
    session_timeout: Duration,
    scanned_at: Duration,
    waiting_for_joins: Arc<BTreeSet<String>>,
}

/// A classic group with its estimated memory, which is too expensive to compute for each heartbeat.
struct SizedGroup<R> {
    group: Group<R>,
    bytes: usize,
}

impl<R> Coordinator<R> {
    /// Creates a coordinator whose clock starts at zero. `stored_groups` must include all changes that earlier leaders
    /// have committed. `session_timeout` applies to the members that use the consumer protocol.
    pub fn new(stored_groups: &Groups, limits: StateLimits, session_timeout: Duration) -> Coordinator<R> {
        let mut coordinator = Coordinator {
            classic_groups: BTreeMap::new(),
            consumer_groups: BTreeMap::new(),
            bytes: 0,
            limits,
            session_timeout,
            scanned_at: Duration::ZERO,
            waiting_for_joins: Arc::default(),
        };
        coordinator.load_groups_with_members(stored_groups, Duration::ZERO);
        coordinator
    }

    /// Activates the stored groups that have members, so that their sessions can expire.
    fn load_groups_with_members(&mut self, stored_groups: &Groups, now: Duration) {
        self.scanned_at = now;
        for (name, stored) in stored_groups.iter().filter(|(_, group)| !group.members.is_empty()) {
            match &stored.members {
                _ if self.classic_groups.contains_key(name) || self.consumer_groups.contains_key(name) => {}
                Members::Classic(generation) => self.put_classic_group(name, Group::new(generation.clone(), now)),
                Members::Consumer(table) => self.put_consumer_group(name, ConsumerGroup::new(table, now)),
                Members::Share(_) => {}
            }
        }
    }

    /// Whether the coordinator needs no [`Event::Tick`].
    pub fn is_idle(&self) -> bool {
        self.classic_groups.is_empty() && self.consumer_groups.is_empty()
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
        if now >= self.scanned_at + SCAN_INTERVAL {
            self.load_groups_with_members(&state.groups, now);
        }
        let names = match &event {
            Event::Request(request, _) => vec![request.group().to_owned()],
            Event::ProposalFinished { group, .. } => vec![group.clone()],
            Event::Tick => self.classic_groups.keys().chain(self.consumer_groups.keys()).cloned().collect(),
        };
        let Coordinator { limits, session_timeout, .. } = *self;
        // Only a tick goes to more than one group.
        let mut event = Some(event);
        for name in &names {
            let actions = &mut actions;
            let context = &mut EventContext { name, now, state, creator: None, limits, session_timeout, actions };
            self.dispatch(event.take().unwrap_or(Event::Tick), context);
        }
        actions
    }

    /// Checks the invariants that hold between events. Like [`State::check_invariants`], this is only for tests and the
    /// simulation.
    ///
    /// # Errors
    /// The first invariant that does not hold.
    pub fn check_invariants(&self) -> Result<(), BrokenInvariant> {
        let classic_bytes: usize = self.classic_groups.values().map(|it| it.bytes).sum();
        let consumer_bytes: usize = self.consumer_groups.values().map(ConsumerGroup::bytes).sum();
        self.consumer_groups.values().try_for_each(ConsumerGroup::check_invariants)?;
        require(
            self.consumer_groups.keys().all(|name| !self.classic_groups.contains_key(name)),
            "a group has one protocol",
        )?;
        require(self.bytes == classic_bytes + consumer_bytes, "the coordinator's memory equals the sum of its groups")?;
        let rebalancing = self.classic_groups.iter().filter(|(_, it)| it.group.is_rebalancing).map(|(name, _)| name);
        require(rebalancing.eq(self.waiting_for_joins.iter()), "exactly the rebalancing groups wait for joins")?;
        self.classic_groups.values().try_for_each(|it| it.group.check_invariants())
    }

    fn bytes_max(&self) -> usize {
        MEMORY_LIMIT_MIN.max(2 * self.limits.group_bytes)
    }

    fn is_classic_group_proposing(&self, name: &str) -> bool {
        self.classic_groups.get(name).is_some_and(|it| it.group.is_proposing)
    }

    /// Passes an event to the group under the protocol that it uses.
    fn dispatch(&mut self, event: Event<R>, context: &mut EventContext<'_, R>) {
        if let Event::Request(Request::ConsumerHeartbeat(heartbeat), _) = &event
            && let Err(refusal) = validate_heartbeat(&heartbeat.request)
            && let Event::Request(_, reply) = event
        {
            return context.respond(Some(reply), || *refusal);
        }
        if let Event::Request(request, _) = &event
            && context.state.groups.queue(context.name).is_some()
        {
            let is_classic_join = matches!(request, Request::Join(..));
            let error =
                if is_classic_join { ErrorCode::INCONSISTENT_GROUP_PROTOCOL } else { ErrorCode::GROUP_ID_NOT_FOUND };
            let refusal = Response::failure_of(request, error, &BadGroup::IsShareGroup.to_string());
            let Event::Request(_, reply) = event else { return };
            return context.respond(Some(reply), || refusal);
        }
        match self.take_consumer_group(context) {
            Some(group) => self.handle_consumer_event(group, event, context),
            None => self.handle_classic_event(event, context),
        }
    }

    /// Takes the group out of the map, or creates it from the replicated state. `None` if it is classic or empty.
    fn take_consumer_group(&mut self, context: &mut EventContext<'_, R>) -> Option<ConsumerGroup<R>> {
        let stored = context.state.groups.get(context.name).and_then(|group| group.members.table());
        if let Some(group) = self.consumer_groups.remove(context.name) {
            self.bytes -= group.bytes();
            if group.is_active(stored.map(Arc::as_ref)) {
                return Some(group);
            }
        }

        let stored = stored.filter(|table| !table.is_empty())?;
        if self.is_classic_group_proposing(context.name) {
            return None;
        }
        let mut group = ConsumerGroup::new(stored, context.now);
        self.retire_classic_group(&mut group, context);
        Some(group)
    }

    fn put_consumer_group(&mut self, name: &str, group: ConsumerGroup<R>) {
        self.bytes += group.bytes();
        self.consumer_groups.insert(name.to_owned(), group);
    }

    /// Drops the classic group that `successor` replaces. Its waiting members send their requests again.
    fn retire_classic_group(&mut self, successor: &mut ConsumerGroup<R>, context: &mut EventContext<'_, R>) {
        let Some(SizedGroup { group: mut classic, bytes }) = self.classic_groups.remove(context.name) else { return };
        self.bytes -= bytes;
        Arc::make_mut(&mut self.waiting_for_joins).remove(context.name);
        for id in classic.sessions.keys().filter(|id| classic.stored.member(id).is_none()) {
            classic.offered_ids.insert(id.clone(), context.now);
        }
        classic.fail_pending_requests("the group changes to the consumer protocol", context);
        successor.offered_ids = classic.offered_ids;
    }

    fn handle_consumer_event(
        &mut self,
        mut group: ConsumerGroup<R>,
        event: Event<R>,
        context: &mut EventContext<'_, R>,
    ) {
        let mut has_failed_proposal = false;
        match event {
            Event::Tick => group.expire(context),
            Event::Request(request, reply) => {
                let bytes = group.bytes() + request.bytes();
                if self.bytes + bytes > self.bytes_max() && bytes > share_bytes(context) {
                    let reason = format!("the requests of all groups have reached {} bytes", self.bytes_max());
                    let error = ErrorCode::COORDINATOR_NOT_AVAILABLE;
                    context.respond(Some(reply), || Response::failure_of(&request, error, &reason));
                } else {
                    group.enqueue(request, reply, context.now);
                    group.run_batch(context);
                }
            }
            Event::ProposalFinished { result, .. } => {
                has_failed_proposal = result != ProposalResult::Applied;
                match result {
                    ProposalResult::Applied => group.complete_proposal(context),
                    ProposalResult::Refused(refusal) => group.fail_proposal(&refusal.to_string(), context),
                    ProposalResult::Failed(reason) => group.fail_proposal(&reason, context),
                }
            }
        }

        let stored = context.state.groups.get(context.name).and_then(|group| group.members.table());
        if !has_failed_proposal && group.is_active(stored.map(Arc::as_ref)) {
            if group.has_queued_requests() {
                group.run_batch(context);
            }
            return self.put_consumer_group(context.name, group);
        }
        // The group is dropped. Its waiting requests go to the one that the replicated state has.
        for (reply, request) in group.into_queued() {
            self.dispatch(Event::Request(request, reply), context);
        }
        // The stored members may belong to either protocol, and need their timers in both.
        self.dispatch(Event::Tick, context);
    }

    /// Handles a heartbeat of the consumer protocol for a group that is classic, empty or missing. A join converts the
    /// group. The classic members notice nothing unless the join is admitted.
    fn convert(&mut self, heartbeat: Box<ConsumerHeartbeat>, reply: R, context: &mut EventContext<'_, R>) {
        let converted = if self.is_classic_group_proposing(context.name) {
            Err(Response::consumer_error(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS, "the group is changing").into())
        } else if heartbeat.request.member_epoch == JOIN_EPOCH {
            ConsumerGroup::converted(&stored_generation(context), context)
        } else {
            Err(Response::consumer_error(ErrorCode::UNKNOWN_MEMBER_ID, BadGroup::UnknownMember).into())
        };
        let mut group = match converted {
            Ok(group) => group,
            Err(refusal) => return context.respond(Some(reply), || *refusal),
        };

        context.creator = heartbeat.client.principal;
        if group.admit_first_member(*heartbeat, reply, context) {
            self.retire_classic_group(&mut group, context);
            self.put_consumer_group(context.name, group);
        }
    }

    fn handle_classic_event(&mut self, event: Event<R>, context: &mut EventContext<'_, R>) {
        let all_bytes = self.bytes;
        let bytes_max = self.bytes_max();
        let SizedGroup { mut group, bytes } = self.take_classic_group(context);
        if let Event::Request(Request::Join(_, client), _) = &event
            && group.sessions.is_empty()
        {
            group.creator = client.principal;
        }
        context.creator = group.creator;
        // The response to a leave waits for its commit only while there is memory for it.
        let leave_bytes = match &event {
            Event::Request(leave @ Request::Leave(_), _) if all_bytes <= bytes_max => Some(leave.bytes()),
            _ => None,
        };

        match event {
            // Heartbeats and ticks are frequent and rarely change anything, so they avoid recomputing the group's size.
            Event::Request(Request::Heartbeat(request), reply) => {
                let error = group.heartbeat(&request, context.now);
                context.respond(Some(reply), || Response::Heartbeat(HeartbeatResponse { error, ..Default::default() }));
                return self.put_sized_group(context.name, SizedGroup { group, bytes });
            }
            Event::Tick => {
                if !group.expire(context) {
                    return self.put_sized_group(context.name, SizedGroup { group, bytes });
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
            Event::Request(Request::ConsumerHeartbeat(heartbeat), reply) => {
                self.put_sized_group(context.name, SizedGroup { group, bytes });
                return self.convert(heartbeat, reply, context);
            }
            Event::Request(Request::Sync(request), reply) => group.sync(request, reply, context),
            Event::Request(Request::Leave(request), reply) => group.leave(request, leave_bytes, reply, context),
            Event::ProposalFinished { result, .. } => finish_proposal(&mut group, result, context),
        }

        group.advance(context);
        self.put_classic_group(context.name, group);
    }

    /// Takes the group out of the map, or creates it from the replicated state. The group is reloaded if
    /// that state has changed unexpectedly, which happens when a proposal with an unknown outcome is applied late.
    fn take_classic_group(&mut self, context: &mut EventContext<'_, R>) -> SizedGroup<R> {
        let stored = stored_generation(context);
        let SizedGroup { mut group, bytes } = match self.classic_groups.remove(context.name) {
            Some(active) => active,
            None => SizedGroup { group: Group::new(stored.clone(), context.now), bytes: 0 },
        };
        self.bytes -= bytes;
        if !group.is_proposing && group.stored != stored {
            reload(&mut group, "an earlier change was applied late", context);
        }
        SizedGroup { group, bytes }
    }

    fn put_classic_group(&mut self, name: &str, group: Group<R>) {
        let bytes = name.len() + group.bytes();
        self.put_sized_group(name, SizedGroup { group, bytes });
    }

    /// Puts a classic group back into the map, unless it is idle.
    fn put_sized_group(&mut self, name: &str, sized: SizedGroup<R>) {
        let is_idle = sized.group.is_idle();
        let waits = sized.group.is_rebalancing && !is_idle;
        if waits != self.waiting_for_joins.contains(name) {
            let names = Arc::make_mut(&mut self.waiting_for_joins);
            if waits {
                names.insert(name.to_owned());
            } else {
                names.remove(name);
            }
        }

        if !is_idle {
            self.bytes += sized.bytes;
            self.classic_groups.insert(name.to_owned(), sized);
        }
    }
}

/// Whether the join would push the group, which now uses `bytes` of memory, beyond its share. A member of the stored
/// generation may always rejoin, unless its request has more than four times its stored size.
fn exceeds_share<R>(group: &Group<R>, bytes: usize, request: &JoinGroupRequest, context: &EventContext<'_, R>) -> bool {
    let sent: usize = request.protocols.iter().map(|protocol| protocol.name.len() + protocol.subscription.len()).sum();
    let is_stored = group.stored.member(&request.member_id).is_some_and(|member| sent <= 4 * member.bytes());
    !is_stored && bytes + sent > share_bytes(context)
}

fn share_bytes<R>(context: &EventContext<'_, R>) -> usize {
    let stored = context.state.groups.get(context.name);
    stored.map_or(0, |stored| SHARE_FACTOR * stored.reserved_bytes + SHARE_BYTES_MIN)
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

/// The generation from which the classic protocol continues. After the consumer protocol, it has no members.
fn stored_generation<R>(context: &EventContext<'_, R>) -> Arc<Generation> {
    match context.state.groups.members_of(context.name) {
        Members::Classic(generation) => generation,
        Members::Consumer(table) => Generation { number: table.epoch, ..Generation::default() }.into(),
        Members::Share(_) => Arc::default(),
    }
}

/// Fails all pending requests and rebuilds the group from the replicated state, as after a leader change. The ids of
/// new members stay valid, so that their retries report the real problem instead of an unknown member id.
fn reload<R>(group: &mut Group<R>, reason: &str, context: &mut EventContext<'_, R>) {
    let mut next = Group::new(stored_generation(context), context.now);
    for id in group.sessions.keys().filter(|id| group.stored.member(id).is_none() && next.stored.member(id).is_none()) {
        next.offered_ids.insert(id.clone(), context.now);
    }
    group.fail_pending_requests(&format!("cannot store the group's state: {reason}"), context);
    *group = next;
}
