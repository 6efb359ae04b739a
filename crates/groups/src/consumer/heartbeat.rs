//! Handles ConsumerGroupHeartbeat, with which a member joins, leaves, changes its subscription and reports the
//! partitions that it owns.

use super::draft::{Partitions, must_release};
use super::{Admitted, ConsumerGroup, DELETED_TOPIC};
use crate::action::EventContext;
use crate::join::NAME_BYTES_MAX;
use crate::message::{ConsumerHeartbeat, Response, error_code_of};
use seedlog_kafka::messages::{
    ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, JOIN_EPOCH, LEAVE_EPOCH, PartitionsById,
    STATIC_LEAVE_EPOCH, TopicList,
};
use seedlog_kafka::{ErrorCode, Tagged};
use seedlog_state::groups::{Assignor, MemberRow};
use seedlog_state::refusal::BadGroup;
use seedlog_state::topics::{TopicId, TopicPartition};
use std::time::Duration;

/// The time between two heartbeats of a member that has its target, unless its session is short.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(3);
/// The same for a member that waits for partitions, or gives some up.
const MOVING_HEARTBEAT_INTERVAL: Duration = Duration::from_millis(500);

/// A heartbeat that waits for the targets of its batch.
pub(super) struct AdmittedHeartbeat {
    member_id: String,
    /// The epoch in the request.
    epoch: u32,
    /// Whether the sender knows the member's current assignment, so that it may advance.
    is_current: bool,
    /// The request has all fields, so the response must have the assignment.
    is_full: bool,
    /// The partitions that the member says it owns. `None` if it has left out the list.
    owned: Option<Partitions>,
}

fn heartbeat_refusal(reason: BadGroup) -> Response {
    Response::consumer_error(error_code_of(reason), reason)
}

impl<R> ConsumerGroup<R> {
    /// Checks the sender of a heartbeat, and stores its settings.
    ///
    /// # Errors
    /// The response that refuses the request.
    pub(super) fn admit_heartbeat(
        &mut self,
        heartbeat: ConsumerHeartbeat,
        context: &mut EventContext<'_, R>,
    ) -> Result<Admitted, Box<Response>> {
        let request = &heartbeat.request;
        let member_id = request.member_id.clone();
        let epoch = request.member_epoch.cast_unsigned();
        let predecessor_id = match request.member_epoch {
            LEAVE_EPOCH | STATIC_LEAVE_EPOCH => return self.leave(request).map(Admitted::Responded),
            JOIN_EPOCH => self.check_join(request)?,
            _ => {
                self.check_epoch(request)?;
                None
            }
        };

        let old = self.draft.table().get(&member_id);
        let admitted = AdmittedHeartbeat {
            is_current: old.is_none_or(|old| old.epoch == epoch || old.is_away),
            is_full: request.is_full(),
            owned: request.owned.as_deref().map(decode_partitions),
            member_id,
            epoch,
        };
        if old.is_none() || request.is_full() || has_settings(&heartbeat) {
            let row = with_settings(old.cloned().unwrap_or_default(), heartbeat);
            self.store_member(&admitted.member_id, row, predecessor_id.as_deref(), context)
                .map_err(heartbeat_refusal)?;
        }
        Ok(Admitted::Heartbeat(admitted))
    }

    /// Returns the id of the static member that the sender replaces, if any.
    fn check_join(&self, request: &ConsumerGroupHeartbeatRequest) -> Result<Option<String>, Box<Response>> {
        let table = self.draft.table();
        if let Some(known) = table.get(&request.member_id) {
            // The member repeats its join, or has given up its partitions.
            let is_same = known.classic.is_none() && known.instance_id == request.instance_id;
            return if is_same { Ok(None) } else { Err(heartbeat_refusal(BadGroup::UnknownMember).into()) };
        }

        let holder_id = self.static_member_id(request.instance_id.as_deref());
        // A classic static member never says that it leaves.
        if holder_id.and_then(|id| table.get(id)).is_some_and(|holder| holder.classic.is_none() && !holder.is_away) {
            let reason = "another member has this instance id, until it leaves or its session expires";
            return Err(Response::consumer_error(ErrorCode::UNRELEASED_INSTANCE_ID, reason).into());
        }
        Ok(holder_id.map(str::to_owned))
    }

    fn find_sender(&self, request: &ConsumerGroupHeartbeatRequest) -> Result<&MemberRow, Box<Response>> {
        match self.draft.table().find_member(&request.member_id, request.instance_id.as_deref()) {
            Ok(row) if row.classic.is_none() => Ok(row),
            Ok(_) => Err(heartbeat_refusal(BadGroup::UnknownMember).into()),
            Err(reason) => Err(heartbeat_refusal(reason).into()),
        }
    }

    /// Accepts the member's current epoch, and the previous one, which means that a response was lost.
    fn check_epoch(&self, request: &ConsumerGroupHeartbeatRequest) -> Result<(), Box<Response>> {
        let row = self.find_sender(request)?;
        let given = request.member_epoch.cast_unsigned();
        if !row.is_away && (given == row.epoch || given == row.previous_epoch) {
            return Ok(());
        }
        let reason =
            format!("the member has epoch {}, not {given}; it must give up its partitions and rejoin", row.epoch);
        Err(Response::consumer_error(ErrorCode::FENCED_MEMBER_EPOCH, reason).into())
    }

    fn leave(&mut self, request: &ConsumerGroupHeartbeatRequest) -> Result<Response, Box<Response>> {
        let id = &request.member_id;
        let is_static = self.find_sender(request)?.instance_id.is_some();
        if request.member_epoch == LEAVE_EPOCH {
            self.remove_member(id);
        } else if is_static {
            self.draft.mark_away(id);
            self.stop_rebalance_timer(id);
        } else {
            let reason = format!("only a static member can leave with epoch {STATIC_LEAVE_EPOCH}");
            return Err(Response::consumer_error(ErrorCode::INVALID_REQUEST, reason).into());
        }
        Ok(Response::ConsumerHeartbeat(ConsumerGroupHeartbeatResponse {
            member_id: Some(id.clone()),
            member_epoch: request.member_epoch,
            ..Default::default()
        }))
    }

    /// Moves the member towards its target, and builds the response.
    pub(super) fn finish_heartbeat(&mut self, heartbeat: AdmittedHeartbeat, context: &EventContext<'_, R>) -> Response {
        let AdmittedHeartbeat { member_id, epoch, is_current, is_full, owned } = heartbeat;
        // A later request of the batch may have removed the member, and a copy of this one may have advanced it.
        let Some(row) = self.draft.table().get(&member_id).filter(|row| !row.is_away) else {
            return heartbeat_refusal(BadGroup::UnknownMember);
        };
        let old_epoch = row.epoch;
        if is_current && !row.is_reconciled() && (epoch == old_epoch || row.held().next().is_none()) {
            self.draft.advance(&member_id, owned.as_ref());
        }

        let Some(row) = self.draft.table().get(&member_id) else { return heartbeat_refusal(BadGroup::UnknownMember) };
        let is_settled = row.is_reconciled() && self.waits_for_patterns_since.is_none();
        let interval = if is_settled { HEARTBEAT_INTERVAL } else { MOVING_HEARTBEAT_INTERVAL };
        let has_news = is_full || row.epoch != epoch;
        let response = ConsumerGroupHeartbeatResponse {
            member_id: Some(member_id.clone()),
            member_epoch: row.epoch.cast_signed(),
            heartbeat_interval_ms: interval.min(context.session_timeout / 3).as_millis() as i32,
            assignment: has_news.then(|| Tagged(TopicList { topics: encode_partitions(row.assigned.keys()) })),
            ..Default::default()
        };

        let has_advanced = row.epoch != old_epoch;
        let has_partitions_to_release = must_release(row);
        // Each step of the member gets a whole rebalance timeout.
        if has_advanced || !has_partitions_to_release {
            self.stop_rebalance_timer(&member_id);
        }
        if has_partitions_to_release {
            self.start_rebalance_timer(&member_id, context.now);
        }
        Response::ConsumerHeartbeat(response)
    }
}

/// Whether the heartbeat has any field that [`with_settings`] stores. Most heartbeats have none.
fn has_settings(ConsumerHeartbeat { request, matched_topics, .. }: &ConsumerHeartbeat) -> bool {
    let has_text = [&request.rack_id, &request.pattern, &request.assignor].into_iter().any(Option::is_some);
    has_text || request.rebalance_timeout_ms >= 0 || request.topics.is_some() || matched_topics.is_some()
}

/// Copies the fields that the heartbeat has to the member's row.
fn with_settings(mut row: MemberRow, heartbeat: ConsumerHeartbeat) -> MemberRow {
    let ConsumerHeartbeat { request, matched_topics, client } = heartbeat;
    if request.member_epoch == JOIN_EPOCH {
        row.instance_id = request.instance_id;
        row.client_id = client.id;
        row.client_host = client.host;
        row.is_away = false;
    }
    row.rack_id = request.rack_id.or(row.rack_id);
    row.rebalance_timeout_ms = u32::try_from(request.rebalance_timeout_ms).unwrap_or(row.rebalance_timeout_ms);
    row.assignor = request.assignor.as_deref().and_then(Assignor::named).or(row.assignor);

    if let Some(mut names) = request.topics {
        names.sort();
        names.dedup();
        row.subscription.names = names;
    }
    if let Some(pattern) = request.pattern {
        row.subscription.pattern = pattern;
    }
    if let Some(matched_topics) = matched_topics {
        row.subscription.matched_topics = matched_topics;
    }
    if row.subscription.pattern.is_empty() {
        row.subscription.matched_topics.clear();
    }
    row
}

fn decode_partitions(topics: &[PartitionsById]) -> Partitions {
    let mut partitions = Partitions::new();
    for PartitionsById { topic_id, partitions: numbers } in topics {
        let topic = TopicId::try_from(*topic_id).unwrap_or(DELETED_TOPIC);
        partitions.extend(numbers.iter().map(|number| TopicPartition { topic, number: number.cast_unsigned() }));
    }
    partitions
}

fn encode_partitions<'a>(partitions: impl Iterator<Item = &'a TopicPartition>) -> Vec<PartitionsById> {
    let partitions: Vec<&TopicPartition> = partitions.collect();
    let of_topic = |same_topic: &[&TopicPartition]| PartitionsById {
        topic_id: same_topic[0].topic.into(),
        partitions: same_topic.iter().map(|partition| partition.number.cast_signed()).collect(),
    };
    partitions.chunk_by(|a, b| a.topic == b.topic).map(of_topic).collect()
}

/// Performs the checks that do not depend on the group's state.
///
/// # Errors
/// The response that refuses the request.
pub(crate) fn validate_heartbeat(request: &ConsumerGroupHeartbeatRequest) -> Result<(), Box<Response>> {
    let invalid = |reason: String| Err(Response::consumer_error(ErrorCode::INVALID_REQUEST, reason).into());
    let names = [
        ("member id", Some(&request.member_id)),
        ("instance id", request.instance_id.as_ref()),
        ("rack", request.rack_id.as_ref()),
    ];
    for (what, name) in names {
        if let Some(bytes) = name.map(String::len).filter(|bytes| !(1..=NAME_BYTES_MAX).contains(bytes)) {
            return invalid(format!("the {what} has {bytes} bytes, expected 1 to {NAME_BYTES_MAX}"));
        }
    }
    if request.member_epoch < STATIC_LEAVE_EPOCH {
        return invalid(format!(
            "the member epoch is {}, expected at least {STATIC_LEAVE_EPOCH}",
            request.member_epoch
        ));
    }
    if request.member_epoch == JOIN_EPOCH {
        let owns_nothing = request.owned.as_ref().is_some_and(Vec::is_empty);
        if !request.is_full() || request.rebalance_timeout_ms < 0 || !owns_nothing {
            return invalid("a join needs a rebalance timeout, a subscription and an empty list of partitions".into());
        }
    }
    if let Some(name) = request.assignor.as_ref().filter(|name| Assignor::named(name).is_none()) {
        let reason =
            format!("the assignor is \"{name:.64}\", expected {}", Assignor::ALL.map(Assignor::name).join(" or "));
        return Err(Response::consumer_error(ErrorCode::UNSUPPORTED_ASSIGNOR, reason).into());
    }
    Ok(())
}
