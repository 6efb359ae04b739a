//! Converts a classic group when its first member with the consumer protocol joins. The classic members keep their ids
//! and their partitions, and their generation becomes their epoch.

use super::ConsumerGroup;
use super::draft::Draft;
use crate::action::EventContext;
use crate::message::Response;
use seedlog_kafka::ErrorCode;
use seedlog_kafka::consumer::{self, Assignment, Subscription};
use seedlog_kafka::messages::ByTopic;
use seedlog_state::groups::{
    Assignor, ClassicSettings, Generation, GroupMember, MemberRow, MemberTable, TopicSubscription,
};
use seedlog_state::topics::{TopicId, TopicPartition, Topics};

/// Stands for a topic that a member names, but that does not exist. No topic can have this id.
pub const DELETED_TOPIC: TopicId = TopicId::MAX;

/// The classic strategies whose members expect nothing but a fair share of the partitions. Others, such as those of
/// Kafka Streams and Kafka Connect, exchange data that only their own leader can compute.
pub(super) const CONVERTIBLE_STRATEGIES: [&str; 4] = ["range", "roundrobin", "sticky", "cooperative-sticky"];

/// The assignor that stands in for a classic strategy.
pub(super) fn assignor_of(strategy: &str) -> Option<Assignor> {
    CONVERTIBLE_STRATEGIES.contains(&strategy).then(|| Assignor::named(strategy).unwrap_or(Assignor::Uniform))
}

pub(super) fn subscription_of(classic: &Subscription) -> TopicSubscription {
    let mut names = classic.topics.clone();
    names.sort();
    names.dedup();
    TopicSubscription { names, ..TopicSubscription::default() }
}

/// Looks up partitions by the names of their topics. Those that do not exist belong to [`DELETED_TOPIC`].
pub(super) fn partitions_of(named: &[ByTopic<i32>], topics: &Topics) -> impl Iterator<Item = TopicPartition> {
    named.iter().flat_map(|ByTopic { name, partitions }| {
        let topic = topics.find(name).unwrap_or(DELETED_TOPIC);
        partitions.iter().map(move |number| TopicPartition { topic, number: number.cast_unsigned() })
    })
}

impl<R> ConsumerGroup<R> {
    /// Creates a group whose first update replaces `generation`.
    ///
    /// # Errors
    /// The response for the joining member, if the group cannot be converted now or at all.
    pub fn converted(
        generation: &Generation,
        context: &EventContext<'_, R>,
    ) -> Result<ConsumerGroup<R>, Box<Response>> {
        let mut draft = Draft::new(MemberTable::at_epoch(generation.number));
        if generation.present_members().next().is_some() {
            check_convertible(generation)?;
        }

        for member in generation.present_members() {
            let mut row = row_of(member, generation);
            let assignment = consumer::decode::<Assignment>(&member.assignment).unwrap_or_default();
            let assigned = assigned_partitions(&assignment.topics, &draft, context);
            row.target = assigned.iter().copied().filter(|partition| partition.topic != DELETED_TOPIC).collect();
            row.assigned = assigned.into_iter().map(|partition| (partition, generation.number)).collect();
            draft.set(&member.id, Some(row));
        }

        // A cooperative member may still consume the partitions that this generation has taken from it.
        for member in generation.present_members() {
            let claims = consumer::decode::<Subscription>(&member.subscription).unwrap_or_default().owned;
            let Some(mut row) = draft.table().get(&member.id).cloned() else { continue };
            let claimed = assigned_partitions(&claims, &draft, context).into_iter();
            row.revoking = claimed.map(|partition| (partition, generation.number)).collect();
            draft.set(&member.id, Some(row));
        }
        Ok(ConsumerGroup::from_draft(draft, context.now))
    }
}

fn check_convertible(generation: &Generation) -> Result<(), Box<Response>> {
    let Generation { protocol_type, protocol, .. } = generation;
    let is_readable = |member: &GroupMember| consumer::decode::<Subscription>(&member.subscription).is_some();
    if protocol_type != consumer::PROTOCOL_TYPE
        || assignor_of(protocol).is_none()
        || !generation.present_members().all(is_readable)
    {
        let reason = format!(
            "the group has classic members with the {protocol_type:?} strategy {protocol:?}, and only the strategies \
             {CONVERTIBLE_STRATEGIES:?} work beside the consumer protocol; stop those members, or use another group"
        );
        return Err(Response::consumer_error(ErrorCode::GROUP_ID_NOT_FOUND, reason).into());
    }
    if !generation.is_assigned {
        let reason = "the classic members of the group are rebalancing";
        return Err(Response::consumer_error(ErrorCode::COORDINATOR_LOAD_IN_PROGRESS, reason).into());
    }
    Ok(())
}

/// The row of a classic member, without its partitions.
fn row_of(member: &GroupMember, generation: &Generation) -> MemberRow {
    let subscription = consumer::decode::<Subscription>(&member.subscription).unwrap_or_default();
    let strategy = generation.protocol.clone();
    MemberRow {
        instance_id: member.instance_id.clone(),
        client_id: member.client_id.clone(),
        client_host: member.client_host.clone(),
        rebalance_timeout_ms: member.rebalance_timeout_ms,
        subscription: subscription_of(&subscription),
        assignor: assignor_of(&strategy),
        classic: Some(ClassicSettings { session_timeout_ms: member.session_timeout_ms, strategy }),
        epoch: generation.number,
        previous_epoch: generation.number,
        ..MemberRow::default()
    }
}

/// The partitions of a classic assignment or claim that no member holds yet. A topic that is newer than the assignment has
/// replaced a deleted one, so its name stands for [`DELETED_TOPIC`].
fn assigned_partitions<R>(named: &[ByTopic<i32>], draft: &Draft, context: &EventContext<'_, R>) -> Vec<TopicPartition> {
    let topics_end = context.state.groups.get(context.name).map_or(0, |group| group.topics_end);
    // One placeholder stands for all deleted partitions of the member.
    let mut deleted_numbers = (0..).map(|number| TopicPartition { topic: DELETED_TOPIC, number });
    let deleted = deleted_numbers.find(|partition| !draft.is_held(partition));
    let partitions = partitions_of(named, &context.state.topics);
    let exists = |it: &TopicPartition| it.topic < topics_end && context.state.topics.partition_id(*it).is_some();
    let partitions = partitions.filter_map(|partition| Some(partition).filter(exists).or(deleted));
    partitions.filter(|partition| !draft.is_held(partition)).collect()
}
