//! A group as the API shows it: by the names of topics and the numbers of partitions, with the lag.

use seedlog_api::v1::{Group, GroupMember, GroupPartition, GroupTopic};
use seedlog_kafka::consumer::{self, Assignment};
use seedlog_kafka::messages::EARLIEST;
use seedlog_state::groups::{self, Committed, Generation};
use seedlog_state::topics::{PartitionId, PartitionState, Topics};
use std::collections::{BTreeMap, BTreeSet};

/// Without `has_unused`, the result leaves out the partitions that have neither a committed offset nor a member.
pub fn group(
    name: &str,
    group: &groups::Group,
    topics: &Topics,
    has_unused: bool,
    may_see: impl Fn(&str) -> bool,
) -> Group {
    let generation = group.generation();
    let owners = owners(generation, topics);
    let mut partitions: BTreeSet<PartitionId> = group.offsets.keys().chain(owners.keys()).copied().collect();
    if has_unused {
        let read: BTreeSet<_> = partitions.iter().filter_map(|id| Some(topics.partition(*id)?.topic)).collect();
        partitions.extend(read.into_iter().filter_map(|id| topics.get(id)).flat_map(|topic| topic.partitions.iter()));
    }
    let partition = |state: &PartitionState| GroupPartition {
        member_id: owners.get(&state.id).copied().unwrap_or_default().to_owned(),
        ..committed(Some(group), state)
    };
    let members = generation.present().map(|member| GroupMember {
        id: member.id.clone(),
        instance_id: member.instance_id.clone().unwrap_or_default(),
        client_id: member.client_id.clone(),
        host: member.client_host.clone(),
    });
    Group {
        name: name.to_owned(),
        generation: generation.number,
        is_rebalancing: generation.has_lost_members() || (!generation.is_assigned && !generation.members.is_empty()),
        strategy: generation.protocol.clone(),
        members: members.collect(),
        topics: by_topic(topics, partitions, may_see, partition),
        offsets: group.offsets.values().filter(|it| it.offset >= 0 || it.offset == EARLIEST).count() as u32,
    }
}

/// The member id for each assigned partition.
pub fn owners<'a>(generation: &'a Generation, topics: &Topics) -> BTreeMap<PartitionId, &'a str> {
    let mut owners = BTreeMap::new();
    for member in generation.present().filter(|_| generation.protocol_type == consumer::PROTOCOL_TYPE) {
        for assigned in consumer::decode::<Assignment>(&member.assignment).unwrap_or_default().topics {
            let Some(topic) = topics.find(&assigned.name).and_then(|id| topics.get(id)) else { continue };
            let ids = assigned.partitions.iter().filter_map(|number| topic.partitions.get(*number as usize));
            owners.extend(ids.map(|id| (*id, &*member.id)));
        }
    }
    owners
}

/// Sorts `partitions`, which ascend within a topic, into their topics, by name, and sets their numbers.
pub fn by_topic(
    topics: &Topics,
    partitions: impl IntoIterator<Item = PartitionId>,
    may_see: impl Fn(&str) -> bool,
    shown: impl Fn(&PartitionState) -> GroupPartition,
) -> Vec<GroupTopic> {
    let mut by_name: BTreeMap<&str, GroupTopic> = BTreeMap::new();
    for state in partitions.into_iter().filter_map(|id| topics.partition(id)) {
        let Some(topic) = topics.get(state.topic).filter(|topic| may_see(&topic.name)) else { continue };
        let new = || GroupTopic { name: topic.name.to_string(), id: state.topic, partitions: Vec::new() };
        let partition = topic.partitions.partition_point(|id| *id < state.id) as u32;
        by_name.entry(&topic.name).or_insert_with(new).partitions.push(GroupPartition { partition, ..shown(state) });
    }
    by_name.into_values().collect()
}

/// A partition with the group's offset, without its number and its member.
pub fn committed(group: Option<&groups::Group>, state: &PartitionState) -> GroupPartition {
    let committed = group.and_then(|group| group.offsets.get(&state.id));
    GroupPartition {
        offset: committed.and_then(|it| position(it, state)),
        metadata: committed.map(|it| it.metadata.to_string()).unwrap_or_default(),
        is_copied: committed.is_some_and(|it| it.is_copied),
        first_offset: state.first_offset,
        next_offset: state.next_offset,
        first_open_offset: state.first_open_offset,
        lag: committed.and_then(|it| lag(it, state)),
        ..GroupPartition::default()
    }
}

/// Where the group continues. KafkaJS resets a group by committing [`EARLIEST`]. Other negative values mean no offset.
fn position(committed: &Committed, state: &PartitionState) -> Option<u64> {
    if committed.offset == EARLIEST { Some(state.first_offset) } else { committed.offset.try_into().ok() }
}

pub fn lag(committed: &Committed, state: &PartitionState) -> Option<u64> {
    let position = position(committed, state)?.max(state.first_offset);
    Some(state.next_offset.saturating_sub(position))
}
