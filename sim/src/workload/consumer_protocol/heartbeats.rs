//! A process that uses the consumer protocol. It needs some time to take an assignment, and sends heartbeats meanwhile.

use super::process::{Ending, Process};
use super::*;
use seedlog_client::kafka::Tagged;
use seedlog_client::kafka::messages::{
    ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, JOIN_EPOCH, LEAVE_EPOCH, PartitionsById,
    STATIC_LEAVE_EPOCH,
};
use std::collections::{BTreeMap, BTreeSet};

/// After this many joins without a response, the process assumes that the nodes lack the protocol.
const UNANSWERED_JOINS_MAX: u32 = 3;
/// A healthy cluster removes a member within this time after the end of its rebalance timeout.
const REMOVED_WITHIN: Duration = Duration::from_millis(1_500);

#[derive(Default)]
struct HeartbeatState {
    /// The name and the Kafka id of each topic that was assigned, by seedlog's id.
    topics: BTreeMap<u32, (&'static str, Uuid)>,
    /// The assignment that the process has not taken yet.
    next_assignment: Option<NextAssignment>,
    /// Whether the next heartbeat reports the partitions, because they have changed or a request has failed.
    must_report: bool,
    /// The first heartbeat of the last two epochs, as it would be after a failure.
    first_heartbeats: Vec<ConsumerGroupHeartbeatRequest>,
    /// A partition that the process has released, with its last position and the epoch in which it was the owner.
    released: Option<(TopicPartition, u64, i32)>,
    /// The epoch of the last lost response, if it had an assignment.
    lost_epoch: Option<i32>,
    unanswered_joins: u32,
}

struct NextAssignment {
    partitions: BTreeSet<TopicPartition>,
    received_ns: u64,
    /// When the process takes it. `None` if it never gives up its partitions.
    due_ns: Option<u64>,
    previous_epoch: i32,
}

impl Process<'_> {
    pub async fn run_consumer(&mut self) -> Result<!, Ending> {
        self.member_id = format!("{}-{}", self.slot.context.client, now_ns() / 1_000_000);
        let mut state = HeartbeatState::default();
        loop {
            self.heartbeat(&mut state).await?;
            self.repeat_old_requests(&mut state).await;
            self.work().await?;
            self.take_next_assignment(&mut state);
            self.pause().await?;
        }
    }

    /// Returns whether the group has confirmed it.
    pub async fn leave_consumer(&mut self) -> bool {
        let member_epoch = if self.slot.instance_id.is_some() { STATIC_LEAVE_EPOCH } else { LEAVE_EPOCH };
        let left =
            self.slot.session.call(ConsumerGroupHeartbeatRequest { member_epoch, ..self.bare_heartbeat() }).await;
        left.is_some_and(|left| left.error == ErrorCode::NONE)
    }

    fn bare_heartbeat(&self) -> ConsumerGroupHeartbeatRequest {
        ConsumerGroupHeartbeatRequest {
            group: GROUP.to_owned(),
            member_id: self.member_id.clone(),
            member_epoch: self.epoch,
            instance_id: self.slot.instance_id.clone(),
            ..Default::default()
        }
    }

    fn full_heartbeat(&self, state: &HeartbeatState) -> ConsumerGroupHeartbeatRequest {
        let ConsumerProtocol { uses_pattern, uses_range, .. } = self.slot.settings;
        let owned = |place: &TopicPartition| PartitionsById {
            topic_id: state.topics[&place.topic_id].1,
            partitions: vec![place.partition.cast_signed()],
        };
        ConsumerGroupHeartbeatRequest {
            rebalance_timeout_ms: REBALANCE_TIMEOUT.as_millis() as i32,
            topics: Some(if uses_pattern { Vec::new() } else { vec![FEED.to_owned(), VOLATILE_FEED.to_owned()] }),
            pattern: uses_pattern.then(|| ".*".to_owned()),
            assignor: uses_range.then(|| "range".to_owned()),
            owned: Some(self.positions.keys().map(owned).collect()),
            ..self.bare_heartbeat()
        }
    }

    async fn heartbeat(&mut self, state: &mut HeartbeatState) -> Result<(), Ending> {
        let is_join = self.epoch == JOIN_EPOCH;
        let request = if is_join || state.must_report { self.full_heartbeat(state) } else { self.bare_heartbeat() };
        let called_ns = now_ns();
        let response = self.slot.session.call(request).await;
        let error = response.as_ref().map(|response| response.error);
        state.must_report = error != Some(ErrorCode::NONE);

        // A late join with an instance id can take the place of a later process.
        let is_slow = now_ns() - called_ns > classic::JOIN_TAKES_MAX.as_nanos() as u64;
        let is_unknown =
            error.is_none_or(|error| error.is_retriable() && error != ErrorCode::COORDINATOR_LOAD_IN_PROGRESS);
        self.slot.has_lost_join |= is_join && self.slot.instance_id.is_some() && (is_slow || is_unknown);
        state.unanswered_joins += u32::from(is_join && error.is_none());

        match error {
            Some(ErrorCode::NONE) if self.has_mishap(0.1) => {
                self.world().count("heartbeat_response_lost");
                state.lost_epoch = response.filter(|lost| lost.assignment.is_some()).map(|lost| lost.member_epoch);
            }
            Some(ErrorCode::NONE) => self.accept(response.unwrap_or_default(), called_ns, state),
            Some(ErrorCode::UNSUPPORTED_VERSION) if !self.slot.context.plan.has_level_6() => {
                return Err(Ending::Unsupported);
            }
            None if state.unanswered_joins >= UNANSWERED_JOINS_MAX && is_join => return Err(Ending::Unsupported),
            Some(ErrorCode::UNRELEASED_INSTANCE_ID) => {
                if self.slot.is_instance_released && !self.slot.has_lost_join {
                    self.fail("cannot replace its predecessor, which has left");
                }
            }
            Some(
                error @ (ErrorCode::UNKNOWN_MEMBER_ID | ErrorCode::FENCED_MEMBER_EPOCH | ErrorCode::FENCED_INSTANCE_ID),
            ) => {
                if state.next_assignment.as_ref().is_some_and(|next| next.due_ns.is_none()) {
                    self.world().count("stuck_member_removed");
                }
                return Err(self.fenced("a heartbeat", error));
            }
            error => self.retry_after("ConsumerGroupHeartbeat", error),
        }
        Ok(())
    }

    fn accept(&mut self, response: ConsumerGroupHeartbeatResponse, called_ns: u64, state: &mut HeartbeatState) {
        if let Some(NextAssignment { due_ns: None, received_ns, .. }) = state.next_assignment
            && called_ns > received_ns + (REBALANCE_TIMEOUT + REMOVED_WITHIN).as_nanos() as u64
            && self.world().is_healthy_since(received_ns)
            // An abandoned update restarts the timers of the group.
            && !self.slot.context.plan.buggify.iter().any(|it| it.point == ABANDONED_UPDATE_POINT)
        {
            self.fail("has kept its partitions beyond its rebalance timeout, and is still a member");
        }
        let is_new_epoch = response.member_epoch != self.epoch;
        if is_new_epoch && state.lost_epoch == Some(response.member_epoch) && response.assignment.is_none() {
            self.fail(format_args!("has missed the assignment of epoch {}, and never gets it", response.member_epoch));
        }
        if self.epoch == JOIN_EPOCH && self.slot.instance_id.is_some() {
            self.world().count("static_successor_joined");
        }

        let previous_epoch = std::mem::replace(&mut self.epoch, response.member_epoch);
        if previous_epoch != self.epoch {
            state.first_heartbeats.insert(0, self.full_heartbeat(state));
            state.first_heartbeats.truncate(2);
            self.publish();
        }
        let Some(Tagged(assignment)) = response.assignment else { return };
        let partitions = self.resolve(assignment.topics, state);
        if state.next_assignment.as_ref().is_some_and(|next| next.partitions == partitions) {
            return;
        }

        let gives_up = self.positions.keys().any(|place| !partitions.contains(place));
        let is_stuck = gives_up && self.has_mishap(0.05);
        self.has_stalled |= is_stuck;
        let delay_ns =
            draw_pause(pick(&[0, 100], &mut self.slot.context.rng), &mut self.slot.context.rng).as_nanos() as u64;
        let due_ns = (!is_stuck).then(|| now_ns() + delay_ns);
        state.next_assignment = Some(NextAssignment { partitions, received_ns: now_ns(), due_ns, previous_epoch });
    }

    /// Finds the names of the assigned topics, and checks that the member may see them.
    fn resolve(&self, assigned: Vec<PartitionsById>, state: &mut HeartbeatState) -> BTreeSet<TopicPartition> {
        let mut places = BTreeSet::new();
        for PartitionsById { topic_id: uuid, partitions } in assigned {
            // The last four bytes of Kafka's id are seedlog's.
            let topic_id = uuid as u32;
            let has_had_id =
                |name: &&str| self.world().lock().model.topic(name).since(0).flatten().any(|it| it.id == topic_id);
            let Some(topic) = [FEED, VOLATILE_FEED].into_iter().find(has_had_id) else {
                self.world().fail(
                    "access",
                    format!("client {} was assigned the forbidden topic #{topic_id}", self.slot.context.client),
                );
                continue;
            };
            state.topics.insert(topic_id, (topic, uuid));
            places.extend(partitions.into_iter().map(|it| TopicPartition {
                topic,
                topic_id,
                partition: it.cast_unsigned(),
            }));
        }
        places
    }

    fn take_next_assignment(&mut self, state: &mut HeartbeatState) {
        let is_due = |next: &mut NextAssignment| next.due_ns.is_some_and(|due_ns| due_ns <= now_ns());
        let Some(NextAssignment { partitions, previous_epoch, .. }) = state.next_assignment.take_if(is_due) else {
            return;
        };
        for (place, position) in self.positions.iter().filter(|(place, _)| !partitions.contains(place)) {
            state.released = position.map(|position| (*place, position, previous_epoch));
            if topic_now(self.world(), place.topic).is_none_or(|(id, _)| id != place.topic_id) {
                self.world().count("deleted_partition_revoked");
            }
        }
        // It also confirms a new assignment that changes nothing, because it may have missed one in between.
        state.must_report |= previous_epoch != self.epoch || !self.positions.keys().eq(&partitions);
        self.hold(&partitions);
    }

    /// Sends requests as they can arrive after a long delay on an abandoned connection. The model checks the commit.
    async fn repeat_old_requests(&mut self, state: &mut HeartbeatState) {
        if let Some(old) = state.first_heartbeats.get(1).cloned()
            && self.has_mishap(0.2)
        {
            self.world().count("old_heartbeat_repeated");
            self.slot.session.call(old).await;
        }
        if let Some((place, position, epoch)) = state.released
            && self.has_mishap(0.2)
            && self.commit(place, position, epoch).await == Some(ErrorCode::STALE_MEMBER_EPOCH)
        {
            self.world().count("old_epoch_commit_refused");
            state.released = None;
        }
    }
}
