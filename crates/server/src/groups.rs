//! Converts the stored state of a consumer group to API messages. The state refers to partitions by internal id,
//! whereas the API uses topic names and partition numbers, and adds the lag.

use seedlog_api::v1::{Group, GroupMember, GroupPartition, GroupTopic, ShareGroup};
use seedlog_kafka::consumer::{self, Assignment};
use seedlog_kafka::messages::EARLIEST;
use seedlog_state::groups::queue::{Queue, QueueMember};
use seedlog_state::groups::{self, Generation, GroupOffset, MemberTable, Members};
use seedlog_state::topics::{PartitionId, PartitionState, TopicId, Topics};
use std::collections::{BTreeMap, BTreeSet};

/// Stands for the reader of a partition in a share group.
const ALL_MEMBERS: &str = "*";

/// Describes a group, with all partitions of the topics in which it has a committed offset or a member.
pub fn describe(name: &str, group: &groups::Group, topics: &Topics, may_see: impl Fn(&str) -> bool) -> Group {
    let owners = owners(&group.members, topics);
    let used = group.offsets.keys().chain(owners.keys());
    let read: BTreeSet<_> = used.filter_map(|id| Some(topics.partition(*id)?.topic)).collect();
    let visible = read.into_iter().filter_map(|id| topics.get(id)).filter(|topic| may_see(&topic.name));
    let partitions = visible.flat_map(|topic| topic.partitions.iter().copied());
    let partition = |state: &PartitionState| GroupPartition {
        member_id: owners.get(&state.id).copied().unwrap_or_default().to_owned(),
        ..partition_progress(Some(group), state)
    };
    let membership = match &group.members {
        Members::Classic(generation) => describe_generation(generation),
        Members::Consumer(table) => describe_table(table),
        Members::Share(queue) => describe_queue(queue, group.trimmed_jobs(topics)),
    };
    Group {
        name: name.to_owned(),
        protocol: group.members.rebalance_protocol().to_owned(),
        generation: group.members.epoch(),
        topics: by_topic(topics, partitions, |_| true, partition),
        offsets: group.offsets.values().filter(|it| it.offset >= 0 || it.offset == EARLIEST).count() as u32,
        ..membership
    }
}

fn describe_generation(generation: &Generation) -> Group {
    let members = generation.present_members().map(|member| GroupMember {
        id: member.id.clone(),
        instance_id: member.instance_id.clone().unwrap_or_default(),
        client_id: member.client_id.clone(),
        host: member.client_host.clone(),
    });
    Group {
        is_rebalancing: generation.has_lost_members() || (!generation.is_assigned && !generation.members.is_empty()),
        strategy: generation.protocol.clone(),
        members: members.collect(),
        ..Group::default()
    }
}

fn describe_table(table: &MemberTable) -> Group {
    let members = table.iter().map(|(id, row)| GroupMember {
        id: id.to_owned(),
        instance_id: row.instance_id.clone().unwrap_or_default(),
        client_id: row.client_id.clone(),
        host: row.client_host.clone(),
    });
    Group {
        is_rebalancing: !table.is_reconciled(),
        strategy: if table.is_empty() { "" } else { table.assignor().name() }.to_owned(),
        members: members.collect(),
        ..Group::default()
    }
}

fn describe_queue(queue: &Queue, trimmed_records: u64) -> Group {
    let members = queue.members.iter().map(|(id, member)| GroupMember {
        id: id.to_string(),
        client_id: member.client_id.clone(),
        host: member.client_host.clone(),
        ..GroupMember::default()
    });
    let share = ShareGroup {
        redelivered_records: queue.counts.redelivered,
        given_up_records: queue.counts.given_up,
        trimmed_records,
        letters_due: queue.letters_due() as u64,
        ..ShareGroup::default()
    };
    Group { members: members.collect(), share: Some(share), ..Group::default() }
}

/// The numbers of the partitions that a member of a share group reads, by topic.
pub fn assigned_partitions<'a>(
    group: &'a groups::Group,
    member: &'a QueueMember,
    topics: &'a Topics,
) -> impl Iterator<Item = (TopicId, Vec<i32>)> {
    member.topics.iter().filter_map(|name| {
        let id = topics.find(name)?;
        let numbered = (0..).zip(topics.get(id)?.partitions.iter());
        let numbers: Vec<i32> = numbered.filter(|(_, id)| group.offsets.contains_key(id)).map(|(it, _)| it).collect();
        (!numbers.is_empty()).then_some((id, numbers))
    })
}

/// The member id for each assigned partition. A static member keeps its partitions while it restarts.
fn owners<'a>(members: &'a Members, topics: &Topics) -> BTreeMap<PartitionId, &'a str> {
    let table = match members {
        Members::Classic(generation) => return classic_owners(generation, topics),
        Members::Consumer(table) => table,
        Members::Share(queue) => {
            let names: BTreeSet<&String> = queue.members.values().flat_map(|member| &member.topics).collect();
            let subscribed = names.into_iter().filter_map(|name| topics.get(topics.find(name)?));
            return subscribed.flat_map(|topic| topic.partitions.iter()).map(|id| (*id, ALL_MEMBERS)).collect();
        }
    };
    let mut owners = BTreeMap::new();
    for (id, row) in table.iter() {
        let partitions = row.held().chain(row.target.iter().filter(|_| row.is_away));
        owners.extend(partitions.filter_map(|partition| Some((topics.partition_id(*partition)?, id))));
    }
    owners
}

fn classic_owners<'a>(generation: &'a Generation, topics: &Topics) -> BTreeMap<PartitionId, &'a str> {
    let mut owners = BTreeMap::new();
    for member in generation.present_members().filter(|_| generation.protocol_type == consumer::PROTOCOL_TYPE) {
        for assigned in consumer::decode::<Assignment>(&member.assignment).unwrap_or_default().topics {
            let Some(topic) = topics.find(&assigned.name).and_then(|id| topics.get(id)) else { continue };
            let ids = assigned.partitions.iter().filter_map(|number| topic.partitions.get(*number as usize));
            owners.extend(ids.map(|id| (*id, &*member.id)));
        }
    }
    owners
}

/// Describes each partition with `describe`, fills in its number, and groups the results by topic, sorted by name.
/// Topics that fail `may_see` are omitted. Within a topic, `partitions` must be in ascending order.
pub fn by_topic(
    topics: &Topics,
    partitions: impl IntoIterator<Item = PartitionId>,
    may_see: impl Fn(&str) -> bool,
    describe: impl Fn(&PartitionState) -> GroupPartition,
) -> Vec<GroupTopic> {
    let mut by_name: BTreeMap<&str, GroupTopic> = BTreeMap::new();
    for state in partitions.into_iter().filter_map(|id| topics.partition(id)) {
        let Some(topic) = topics.get(state.topic).filter(|topic| may_see(&topic.name)) else { continue };
        let new = || GroupTopic { name: topic.name.to_string(), id: state.topic, ..GroupTopic::default() };
        let partition = topic.partitions.partition_point(|id| *id < state.id) as u32;
        by_name.entry(&topic.name).or_insert_with(new).partitions.push(GroupPartition { partition, ..describe(state) });
    }
    by_name.into_values().collect()
}

/// Returns the group's committed offset and lag in a partition. The partition number and member are left unset.
pub fn partition_progress(group: Option<&groups::Group>, state: &PartitionState) -> GroupPartition {
    let committed = group.and_then(|group| group.offsets.get(&state.id));
    let window = group.and_then(|group| group.window(state));
    GroupPartition {
        offset: committed.and_then(|it| position(it, state)),
        metadata: committed.map(|it| it.metadata.to_string()).unwrap_or_default(),
        is_copied: committed.is_some_and(|it| it.is_copied),
        first_offset: state.first_offset,
        next_offset: state.next_offset,
        first_open_offset: state.first_open_offset,
        lag: window.map(|it| it.lag(state.next_offset)).or_else(|| lag(committed?, state)),
        ..GroupPartition::default()
    }
}

/// Where the group continues. KafkaJS resets a group by committing [`EARLIEST`]. Other negative values mean no offset.
fn position(committed: &GroupOffset, state: &PartitionState) -> Option<u64> {
    if committed.offset == EARLIEST { Some(state.first_offset) } else { committed.offset.try_into().ok() }
}

fn lag(committed: &GroupOffset, state: &PartitionState) -> Option<u64> {
    let position = position(committed, state)?.max(state.first_offset);
    Some(state.next_offset.saturating_sub(position))
}
