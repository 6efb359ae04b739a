//! The consumer protocol (KIP-848): the coordinator assigns the partitions, and moves them one member at a time.
//!
//! Requests are handled in batches. A batch changes a [`Draft`] of the group's member table in three steps:
//!
//! 1. Members join, leave or change their subscriptions (`heartbeat.rs`, and `classic.rs` for classic members).
//! 2. The assignor computes the target of each member (`targets.rs`).
//! 3. Each sender moves towards its target (`draft.rs`).
//!
//! The changed rows become one log entry, and the responses are sent when it is applied. Requests that arrive meanwhile
//! form the next batch. Only the timers are lost with a leader. docs/internals/consumer-protocol.md has the rules.

mod classic;
mod conversion;
mod draft;
mod heartbeat;
mod targets;
#[cfg(test)]
mod tests;

pub use conversion::DELETED_TOPIC;
pub(crate) use heartbeat::validate_heartbeat;

use crate::action::{Action, EventContext};
use crate::message::{ConsumerHeartbeat, Request, Response};
use crate::offered_ids::OfferedIds;
use draft::Draft;
use seedlog_kafka::ErrorCode;
use seedlog_kafka::messages::HeartbeatRequest;
use seedlog_state::groups::{GroupChange, MemberRow, MemberTable, TopicSubscription};
use seedlog_state::invariants::{BrokenInvariant, require};
use seedlog_state::refusal::BadGroup;
use std::collections::BTreeMap;
use std::time::Duration;

/// How often the coordinator tries again to assign partitions for which the group had no space.
const UNASSIGNED_RETRY_INTERVAL: Duration = Duration::from_secs(5);
/// How long new targets wait for the other members with the same pattern. It exceeds their heartbeat interval.
const PATTERN_WAIT_MAX: Duration = Duration::from_secs(4);
/// An upper bound for the memory of a member's timers and its id.
const TIMER_BYTES: usize = 384;

/// The coordinator's in-memory state of one group that uses the consumer protocol.
pub(crate) struct ConsumerGroup<R> {
    draft: Draft,
    /// By member id.
    timers: BTreeMap<String, MemberTimers>,
    pub offered_ids: OfferedIds,
    /// When the targets were last computed.
    assigned_at: Duration,
    /// See [`ConsumerGroup::must_wait_for_patterns`].
    waits_for_patterns_since: Option<Duration>,
    /// The responses that wait for the proposed update. `None` if no proposal is in progress.
    withheld: Option<Vec<(R, Response)>>,
    /// The requests of the next batch.
    queued: Vec<(R, Request)>,
    /// The memory of the requests that have no response yet.
    request_bytes: usize,
}

struct MemberTimers {
    last_seen: Duration,
    /// When the member was told to release partitions or, if it is classic, to rejoin. `None` if it has done so.
    asked_at: Option<Duration>,
}

/// The result of a request after the first step of its batch.
enum Admitted {
    /// The response does not depend on the targets.
    Responded(Response),
    Heartbeat(heartbeat::AdmittedHeartbeat),
    ClassicJoin(classic::AdmittedJoin),
    ClassicHeartbeat(HeartbeatRequest),
}

impl<R> ConsumerGroup<R> {
    /// Creates the group from its stored members. Every member's session timeout starts at `now`.
    pub fn new(stored: &MemberTable, now: Duration) -> ConsumerGroup<R> {
        ConsumerGroup::from_draft(Draft::new(stored.clone()), now)
    }

    fn from_draft(draft: Draft, now: Duration) -> ConsumerGroup<R> {
        let timers =
            draft.table().iter().map(|(id, _)| (id.to_owned(), MemberTimers { last_seen: now, asked_at: None }));
        ConsumerGroup {
            timers: timers.collect(),
            draft,
            offered_ids: OfferedIds::default(),
            assigned_at: now,
            waits_for_patterns_since: None,
            withheld: None,
            queued: Vec::new(),
            request_bytes: 0,
        }
    }

    pub fn is_proposing(&self) -> bool {
        self.withheld.is_some()
    }

    pub fn has_queued_requests(&self) -> bool {
        !self.queued.is_empty()
    }

    /// Whether the coordinator must keep the group: it is proposing, or it has members and agrees with `stored`. It
    /// disagrees if an update with an unknown outcome was applied late.
    pub fn is_active(&self, stored: Option<&MemberTable>) -> bool {
        self.is_proposing()
            || stored.is_some_and(|stored| !stored.is_empty() && stored.epoch == self.draft.table().epoch)
    }

    /// Estimates the memory that the group uses besides the replicated state.
    pub fn bytes(&self) -> usize {
        size_of::<Self>() + self.timers.len() * TIMER_BYTES + self.offered_ids.bytes() + self.request_bytes
    }

    pub fn check_invariants(&self) -> Result<(), BrokenInvariant> {
        let ids = self.draft.table().iter().map(|(id, _)| id);
        require(ids.eq(self.timers.keys()), "exactly the members of a group have timers")?;
        require(self.queued.is_empty() || self.is_proposing(), "a request waits only for a proposed change")?;
        self.draft.check_invariants()
    }

    /// Renews the session of the sender, and adds the request to the next batch.
    pub fn enqueue(&mut self, request: Request, reply: R, now: Duration) {
        let is_away = self.draft.table().get(request.member_id()).is_some_and(|row| row.is_away);
        if !is_away && let Some(timers) = self.timers.get_mut(request.member_id()) {
            timers.last_seen = now;
        }
        self.request_bytes += request.bytes();
        self.queued.push((reply, request));
    }

    /// Removes the members that have timed out, unless a proposal is in progress.
    pub fn expire(&mut self, context: &mut EventContext<'_, R>) {
        self.offered_ids.expire(context.now);
        if self.is_proposing() {
            return;
        }

        // Rows and timers are both sorted by member id.
        let mut expired = Vec::new();
        for (row, (id, timers)) in self.draft.table().rows().zip(&self.timers) {
            if let Some(reason) = timers.timeout_reason(row, context) {
                expired.push((id.clone(), reason));
            }
        }
        for (id, reason) in &expired {
            context.log_removal(id, reason);
            self.remove_member(id);
        }
        if !expired.is_empty() {
            self.run_batch(context);
        }
    }

    /// Handles the queued requests, unless a proposal is in progress.
    pub fn run_batch(&mut self, context: &mut EventContext<'_, R>) {
        if self.is_proposing() {
            return;
        }

        let mut admitted = Vec::new();
        for (reply, request) in std::mem::take(&mut self.queued) {
            admitted.push((reply, self.admit(request, context)));
        }
        self.finish_batch(admitted, context);
    }

    /// Handles the join that creates or converts the group. Returns false, and proposes nothing, if it is refused.
    pub fn admit_first_member(&mut self, join: ConsumerHeartbeat, reply: R, context: &mut EventContext<'_, R>) -> bool {
        match self.admit_heartbeat(join, context) {
            Ok(admitted) => self.finish_batch(vec![(reply, admitted)], context),
            Err(refusal) => context.respond(Some(reply), || *refusal),
        }
        self.is_proposing()
    }

    fn finish_batch(&mut self, admitted: Vec<(R, Admitted)>, context: &mut EventContext<'_, R>) {
        let may_have_space =
            self.draft.table().unassigned_partitions > 0 && context.now >= self.assigned_at + UNASSIGNED_RETRY_INTERVAL;
        let are_outdated = may_have_space || self.draft.has_outdated_targets(&context.state.topics);
        if are_outdated && !self.must_wait_for_patterns(context.now) {
            self.draft.compute_targets(context);
            self.assigned_at = context.now;
            self.waits_for_patterns_since = None;
        }

        let mut responses = Vec::new();
        for (reply, admitted) in admitted {
            let response = match admitted {
                Admitted::Responded(response) => response,
                Admitted::Heartbeat(heartbeat) => self.finish_heartbeat(heartbeat, context),
                Admitted::ClassicJoin(join) => self.finish_classic_join(join, context),
                Admitted::ClassicHeartbeat(request) => self.classic_heartbeat(&request, context.now),
            };
            responses.push((reply, response));
        }

        match self.draft.take_update() {
            Some(update) => {
                let change = GroupChange::UpdateMembers(update);
                let principal = context.creator;
                context.actions.push(Action::Propose { group: context.name.to_owned(), change, principal });
                self.withheld = Some(responses);
            }
            None => self.send(responses, context),
        }
    }

    /// A pattern is resolved for each member at its own heartbeat, so one member finds a new topic first. The assignor
    /// waits for the others, or that member would get all partitions only to give most of them up again.
    fn must_wait_for_patterns(&mut self, now: Duration) -> bool {
        if self.patterns_agree() {
            return false;
        }
        let since = *self.waits_for_patterns_since.get_or_insert(now);
        now < since + PATTERN_WAIT_MAX
    }

    /// Whether all running members with the same pattern have found the same topics.
    fn patterns_agree(&self) -> bool {
        let mut topics_by_pattern = BTreeMap::new();
        for row in self.draft.table().rows().filter(|row| !row.is_away) {
            let TopicSubscription { pattern, matched_topics, .. } = &row.subscription;
            if !pattern.is_empty() && *topics_by_pattern.entry(pattern).or_insert(matched_topics) != matched_topics {
                return false;
            }
        }
        true
    }

    fn admit(&mut self, request: Request, context: &mut EventContext<'_, R>) -> Admitted {
        let admitted = match request {
            Request::ConsumerHeartbeat(heartbeat) => self.admit_heartbeat(*heartbeat, context),
            Request::Join(request, client) => self.admit_classic_join(request, client, context),
            Request::Sync(request) => Ok(Admitted::Responded(self.classic_sync(&request, context))),
            Request::Heartbeat(request) => Ok(Admitted::ClassicHeartbeat(request)),
            Request::Leave(request) => Ok(Admitted::Responded(self.classic_leave(request))),
        };
        admitted.unwrap_or_else(|refusal| Admitted::Responded(*refusal))
    }

    fn send(&mut self, responses: Vec<(R, Response)>, context: &mut EventContext<'_, R>) {
        context.actions.extend(responses.into_iter().map(|(reply, response)| Action::Respond(reply, response)));
        self.request_bytes = self.queued.iter().map(|(_, request)| request.bytes()).sum();
    }

    /// Sends the withheld responses, because the update was applied.
    pub fn complete_proposal(&mut self, context: &mut EventContext<'_, R>) {
        let responses = self.withheld.take().unwrap_or_default();
        self.send(responses, context);
    }

    /// Fails the withheld responses, so that the members send their requests again. The draft is invalid afterwards,
    /// and the caller must drop the group.
    pub fn fail_proposal(&mut self, reason: &str, context: &mut EventContext<'_, R>) {
        for (reply, response) in self.withheld.take().unwrap_or_default() {
            context.respond(Some(reply), || response.into_failure(ErrorCode::COORDINATOR_NOT_AVAILABLE, reason));
        }
    }

    /// The requests that the caller must dispatch again after it has dropped the group.
    pub fn into_queued(self) -> Vec<(R, Request)> {
        self.queued
    }

    /// Stores a member that joins or changes its settings. It takes the place and the target of `predecessor_id`.
    ///
    /// # Errors
    /// If the group would exceed a limit.
    fn store_member(
        &mut self,
        id: &str,
        row: MemberRow,
        predecessor_id: Option<&str>,
        context: &EventContext<'_, R>,
    ) -> Result<(), BadGroup> {
        self.draft.store(id, row, predecessor_id, context)?;
        if let Some(predecessor_id) = predecessor_id {
            self.timers.remove(predecessor_id);
        }
        let timers =
            self.timers.entry(id.to_owned()).or_insert(MemberTimers { last_seen: context.now, asked_at: None });
        timers.last_seen = context.now;
        Ok(())
    }

    fn remove_member(&mut self, id: &str) {
        self.draft.remove(id);
        self.timers.remove(id);
    }

    fn static_member_id(&self, instance_id: Option<&str>) -> Option<&str> {
        self.draft.table().static_member_id(instance_id?)
    }

    /// Gives the member its rebalance timeout to release partitions or to rejoin. A running timer continues.
    fn start_rebalance_timer(&mut self, id: &str, now: Duration) {
        if let Some(timers) = self.timers.get_mut(id) {
            timers.asked_at.get_or_insert(now);
        }
    }

    fn stop_rebalance_timer(&mut self, id: &str) {
        if let Some(timers) = self.timers.get_mut(id) {
            timers.asked_at = None;
        }
    }
}

impl MemberTimers {
    /// Why the member has timed out, if it has.
    fn timeout_reason<R>(&self, row: &MemberRow, context: &EventContext<'_, R>) -> Option<&'static str> {
        let millis = |ms: u32| Duration::from_millis(ms.into());
        let session_timeout = row.classic.as_ref().map_or(context.session_timeout, |it| millis(it.session_timeout_ms));
        if context.now >= self.last_seen + session_timeout {
            Some("the member sent no heartbeat within its session timeout")
        } else if self.asked_at.is_some_and(|asked_at| context.now >= asked_at + millis(row.rebalance_timeout_ms)) {
            Some("the member did not release its partitions or rejoin within its rebalance timeout")
        } else {
            None
        }
    }
}
