//! [`Coordinator`]: the groups that have members, and the limit of their memory.

use crate::action::{Action, Context, Event, Proposed};
use crate::group::Group;
use crate::join::OFFER_TIMEOUT;
use crate::message::{Request, Response, code_of};
use seedlog_kafka::ErrorCode;
use seedlog_kafka::messages::{HeartbeatResponse, JoinGroupRequest};
use seedlog_state::State;
use seedlog_state::groups::{Generation, Groups};
use seedlog_state::invariants::{BrokenInvariant, require};
use seedlog_state::limits::StateLimits;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// The lowest limit for the memory of all groups. Above the limit, a group accepts a join only within its share.
const MEMORY_LIMIT_MIN: usize = 16 << 20;
/// The share of a group is this multiple of its space in the log, plus [`SHARE_BYTES_MIN`]. A new group has none.
const SHARE: usize = 8;
const SHARE_BYTES_MIN: usize = 4096;

/// `R` is the caller's way to respond to a request.
pub struct Coordinator<R> {
    /// Each group with its memory after its last change.
    groups: BTreeMap<String, (Group<R>, usize)>,
    bytes: usize,
    limits: StateLimits,
    waiting_for_joins: Arc<BTreeSet<String>>,
}

impl<R> Coordinator<R> {
    /// `log` must include all generations of earlier leaders. The time begins at 0.
    pub fn new(log: &Groups, limits: StateLimits) -> Coordinator<R> {
        let mut coordinator =
            Coordinator { groups: BTreeMap::new(), bytes: 0, limits, waiting_for_joins: Arc::default() };
        for (name, stored) in log.iter().filter(|(_, group)| !group.generation().members.is_empty()) {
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

    /// `now` never decreases. `log` is the applied state, which includes each change that [`Event::Proposed`] reports.
    pub fn handle(&mut self, now: Duration, log: &State, event: Event<R>) -> Vec<Action<R>> {
        let mut actions = Vec::new();
        let names = match &event {
            Event::Request(request, _) => vec![request.group().to_owned()],
            Event::Proposed { group, .. } => vec![group.clone()],
            Event::Tick => self.groups.keys().cloned().collect(),
        };
        let mut event = Some(event);
        for name in &names {
            let context = &mut Context {
                name,
                now,
                log: &log.groups,
                topics: &log.topics,
                limits: self.limits,
                actions: &mut actions,
            };
            self.handle_for(event.take().unwrap_or(Event::Tick), context);
        }
        actions
    }

    /// What must hold between two events. Only tests and the simulation call this, as for [`State::check_invariants`].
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

    fn handle_for(&mut self, event: Event<R>, context: &mut Context<'_, R>) {
        let all_bytes = self.bytes;
        let bytes_max = MEMORY_LIMIT_MIN.max(2 * self.limits.group_bytes);
        let (mut group, bytes) = self.take(context);
        let leave_bytes = match &event {
            Event::Request(leave @ Request::Leave(_), _) if all_bytes <= bytes_max => Some(leave.bytes()),
            _ => None,
        };

        match event {
            // These two are frequent, and mostly change nothing.
            Event::Request(Request::Heartbeat(request), reply) => {
                let error = group.heartbeat(&request, context.now);
                context.respond(Some(reply), || Response::Heartbeat(HeartbeatResponse { error, ..Default::default() }));
                return self.put_with(context.name, group, bytes);
            }
            Event::Tick => {
                if !group.expire(context) {
                    return self.put_with(context.name, group, bytes);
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
            Event::Proposed { result, .. } => finish_proposal(&mut group, result, context),
        }

        group.advance(context);
        self.put(context.name, group);
    }

    /// The log may have applied a change whose outcome was unknown. The group then starts from the log again.
    fn take(&mut self, context: &mut Context<'_, R>) -> (Group<R>, usize) {
        let stored = stored(context);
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
        self.put_with(name, group, bytes);
    }

    fn put_with(&mut self, name: &str, group: Group<R>, bytes: usize) {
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

/// Whether a join takes a group that uses `bytes` of memory beyond its share. A stored member may always rejoin, unless
/// it has grown a lot.
fn exceeds_share<R>(group: &Group<R>, bytes: usize, request: &JoinGroupRequest, context: &Context<'_, R>) -> bool {
    let sent: usize = request.protocols.iter().map(|protocol| protocol.name.len() + protocol.subscription.len()).sum();
    let is_stored = group.stored.member(&request.member_id).is_some_and(|member| sent <= 4 * member.bytes());
    let share = context.log.get(context.name).map_or(0, |stored| SHARE * stored.reserved_bytes + SHARE_BYTES_MIN);
    !is_stored && bytes + sent > share
}

fn finish_proposal<R>(group: &mut Group<R>, result: Proposed, context: &mut Context<'_, R>) {
    group.is_proposing = false;
    match result {
        Proposed::Applied => {
            group.stored = stored(context);
            group.waits_since = context.now;
        }
        Proposed::Refused(refusal) if code_of(refusal) == ErrorCode::GROUP_MAX_SIZE_REACHED => {
            group.shrink(refusal, context);
        }
        Proposed::Refused(refusal) => reload(group, &refusal.to_string(), context),
        Proposed::Failed(reason) => reload(group, &reason, context),
    }
}

fn stored<R>(context: &Context<'_, R>) -> Arc<Generation> {
    context.log.get(context.name).map(|group| group.generation().clone()).unwrap_or_default()
}

/// Treats the group as a new leader does. But a new member may try again with its id, and so gets the same reason
/// again.
fn reload<R>(group: &mut Group<R>, reason: &str, context: &mut Context<'_, R>) {
    let mut next = Group::new(stored(context), context.now);
    let new_ids =
        group.sessions.keys().filter(|id| group.stored.member(id).is_none() && next.stored.member(id).is_none());
    next.offered_ids = new_ids.map(|id| (id.clone(), context.now + OFFER_TIMEOUT)).collect();
    group.abandon(&format!("cannot store the group's state: {reason}"), context);
    *group = next;
}
