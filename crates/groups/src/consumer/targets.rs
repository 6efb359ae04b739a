//! Computes the target of each member, and the space that the group needs in the replicated state.
//!
//! A member is admitted only if all partitions of its topics fit, with their first commits, and its update reserves
//! that space. Later updates therefore need no more space, unless the topics grow.

use super::draft::{Draft, Partitions};
use crate::action::EventContext;
use seedlog_kafka::assignors::{self, TopicOwners};
use seedlog_state::groups::{
    Assignor, HELD_PARTITION_BYTES, MemberRow, MemberTable, OFFSET_BYTES, TARGET_PARTITION_BYTES, TopicSubscription,
};
use seedlog_state::refusal::BadGroup;
use seedlog_state::topics::{TopicId, TopicPartition, Topics};
use std::collections::{BTreeMap, BTreeSet};

/// The space that a group needs besides its current offsets.
pub(super) struct SizeForecast {
    /// The topics whose partitions are included in `bytes`.
    topics: BTreeSet<TopicId>,
    bytes: usize,
    /// The largest value of `bytes` that the limits have allowed in this batch.
    pub reserved_bytes: usize,
}

impl SizeForecast {
    fn new<R>(table: &MemberTable, topics: BTreeSet<TopicId>, context: &EventContext<'_, R>) -> SizeForecast {
        let mut bytes: usize = topics.iter().map(|id| topic_bytes(*id, context)).sum();
        for (id, row) in table.iter() {
            let unsubscribed = row.held().filter(|partition| !topics.contains(&partition.topic));
            bytes += row.bytes_without_partitions(id) + unsubscribed.count() * HELD_PARTITION_BYTES;
        }
        SizeForecast { topics, bytes, reserved_bytes: 0 }
    }
}

/// The space for assigning all partitions of a topic, and for the offsets that the group has not committed yet.
fn topic_bytes<R>(id: TopicId, context: &EventContext<'_, R>) -> usize {
    let Some(topic) = context.state.topics.get(id) else { return 0 };
    let stored = context.state.groups.get(context.name);
    let uncommitted = topic.partitions.iter().filter(|id| stored.is_none_or(|group| !group.offsets.contains_key(id)));
    topic.partitions.len() * (TARGET_PARTITION_BYTES + HELD_PARTITION_BYTES) + uncommitted.count() * OFFSET_BYTES
}

/// For each subscribed topic that exists, the indexes of its subscribers among `rows`, in ascending order.
fn subscribers<'a>(rows: impl Iterator<Item = &'a MemberRow>, topics: &Topics) -> BTreeMap<TopicId, Vec<usize>> {
    // Most members have the same subscription, whose names are looked up only once.
    let mut by_subscription: BTreeMap<&TopicSubscription, Vec<usize>> = BTreeMap::new();
    for (index, row) in rows.enumerate() {
        by_subscription.entry(&row.subscription).or_default().push(index);
    }

    let mut by_topic: BTreeMap<TopicId, Vec<usize>> = BTreeMap::new();
    for (subscription, members) in by_subscription {
        for id in subscription.topic_ids(topics) {
            by_topic.entry(id).or_default().extend(&members);
        }
    }
    for members in by_topic.values_mut() {
        members.sort_unstable();
        members.dedup();
    }
    by_topic
}

impl Draft {
    /// Checks that the group has space for the member `id` with `row` in place of `old_id`, and reserves it.
    pub fn reserve_space<R>(
        &mut self,
        id: &str,
        row: &MemberRow,
        old_id: &str,
        context: &EventContext<'_, R>,
    ) -> Result<(), BadGroup> {
        let topics = &context.state.topics;
        let old = self.table().get(old_id);
        let old_bytes = old.map_or(0, |old| old.bytes_without_partitions(old_id));
        // A group that has reached a limit keeps its members, and their patterns may match further topics.
        let has_same_topics = old.is_some_and(|old| {
            old.subscription.names == row.subscription.names && old.subscription.pattern == row.subscription.pattern
        });
        let growth = row.bytes_without_partitions(id).saturating_sub(old_bytes);

        let mut forecast = self.forecast.take().unwrap_or_else(|| {
            SizeForecast::new(self.table(), subscribers(self.table().rows(), topics).into_keys().collect(), context)
        });
        let new_topics: BTreeSet<TopicId> =
            row.subscription.topic_ids(topics).filter(|id| !forecast.topics.contains(id)).collect();
        let bytes = forecast.bytes + growth + new_topics.iter().map(|id| topic_bytes(*id, context)).sum::<usize>();

        let mut checked = context.check_size(bytes);
        if checked.is_ok() {
            forecast.topics.extend(new_topics);
            forecast.bytes = bytes;
            forecast.reserved_bytes = bytes.max(forecast.reserved_bytes);
        } else if has_same_topics {
            checked = context.check_size(self.table().bytes() + growth);
        }
        self.forecast = Some(forecast);
        checked
    }

    pub fn has_outdated_targets(&self, topics: &Topics) -> bool {
        self.targets_version != Some(topics.layout_version())
    }

    /// Runs the group's assignor. If the subscribed topics have outgrown a limit, their new partitions stay unassigned.
    pub fn compute_targets<R>(&mut self, context: &EventContext<'_, R>) {
        let topics = &context.state.topics;
        let table = self.table().clone();
        // In this order, `range` gives a static member the same partitions after a restart.
        let mut members: Vec<(&str, &MemberRow)> = table.iter().collect();
        members.sort_by_key(|(id, row)| (row.instance_id.is_none(), row.instance_id.as_deref(), *id));
        let subscribers = subscribers(members.iter().map(|(_, row)| *row), topics);

        let mut forecast = SizeForecast::new(&table, subscribers.keys().copied().collect(), context);
        let has_space = context.check_size(forecast.bytes).is_ok();
        let admitted_bytes = self.forecast.take().map_or(0, |earlier| earlier.reserved_bytes);
        forecast.reserved_bytes = if has_space && !table.is_empty() { forecast.bytes } else { admitted_bytes };
        self.forecast = Some(forecast);

        let topic_ids: Vec<TopicId> = subscribers.keys().copied().collect();
        let partition_count = |id| topics.get(id).map_or(0, |topic| topic.partitions.len());
        let unowned = |(id, subscribers)| TopicOwners { subscribers, owners: vec![None; partition_count(id)] };
        let mut owners: Vec<TopicOwners> = subscribers.into_iter().map(unowned).collect();
        for (index, (_, row)) in members.iter().enumerate() {
            for partition in &row.target {
                if let Ok(position) = topic_ids.binary_search(&partition.topic)
                    && let Some(owner) = owners[position].owners.get_mut(partition.number as usize)
                {
                    *owner = Some(index);
                }
            }
        }

        let mut unassigned = 0;
        if !has_space {
            for (id, topic) in topic_ids.iter().zip(&mut owners) {
                let kept = self.assignable_count(*id, topic);
                unassigned += topic.owners.len() - kept;
                topic.owners.truncate(kept);
            }
        }
        match table.assignor() {
            Assignor::Uniform => assignors::uniform(&mut owners),
            Assignor::Range => assignors::range(&mut owners),
        }

        let mut targets = vec![Partitions::new(); members.len()];
        for (&topic, TopicOwners { owners, .. }) in topic_ids.iter().zip(owners) {
            for (number, owner) in (0..).zip(owners) {
                if let Some(owner) = owner {
                    targets[owner].insert(TopicPartition { topic, number });
                }
            }
        }
        for ((id, row), target) in members.into_iter().zip(targets).filter(|((_, row), target)| row.target != *target) {
            self.set(id, Some(MemberRow { target, ..row.clone() }));
        }
        self.set_unassigned_partitions(unassigned as u32);
        self.targets_version = Some(topics.layout_version());
    }

    /// The number of a topic's partitions that were assignable before this batch, and so need no further space.
    fn assignable_count(&self, id: TopicId, topic: &TopicOwners) -> usize {
        let was_in_a_target = |number: &usize| {
            topic.owners[*number].is_some()
                || self.orphaned.contains(&TopicPartition { topic: id, number: *number as u32 })
        };
        (0..topic.owners.len()).rfind(was_in_a_target).map_or(0, |last| last + 1)
    }
}
