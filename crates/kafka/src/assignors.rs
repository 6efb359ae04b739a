//! The algorithms that assign partitions to the members of a group. With the classic protocol, the member that leads
//! the group runs them. With the consumer protocol, the coordinator does.
//!
//! Sources: the descriptions of Kafka's `RangeAssignor`, `RoundRobinAssignor` and `UniformAssignor`.

use std::collections::{BTreeMap, BTreeSet};

/// The input and the result of an assignor for one topic. Members are identified by their index.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopicOwners {
    /// The members that subscribe to the topic, in ascending order.
    pub subscribers: Vec<usize>,
    /// The owner of each partition. It remains `None` only if the topic has no subscribers.
    pub owners: Vec<Option<usize>>,
}

/// Gives each subscriber a contiguous range of each topic, so topics with equal sizes and subscribers get equal owners.
pub fn range(topics: &mut [TopicOwners]) {
    for TopicOwners { subscribers, owners } in topics {
        let count = owners.len();
        owners.fill(None);
        let mut start = 0;
        for (nth, subscriber) in subscribers.iter().enumerate() {
            // The first subscribers get one partition more than the others.
            let length = count / subscribers.len() + usize::from(nth < count % subscribers.len());
            owners[start..start + length].fill(Some(*subscriber));
            start += length;
        }
    }
}

/// Gives the partitions of all topics to the members in turn.
pub fn round_robin(topics: &mut [TopicOwners]) {
    let mut next = 0;
    for TopicOwners { subscribers, owners } in topics {
        for owner in owners {
            let position = subscribers.partition_point(|member| *member < next);
            *owner = subscribers.get(position).or(subscribers.first()).copied();
            next = owner.map_or(next, |owner| owner + 1);
        }
    }
}

/// Keeps the current owners as far as the balance allows. Afterwards, no member has a partition to which a member with
/// at least two fewer subscribes. Such a result does not change when it is assigned again.
pub fn uniform(topics: &mut [TopicOwners]) {
    let member_count = topics.iter().filter_map(|topic| topic.subscribers.last()).max().map_or(0, |last| last + 1);
    let mut loads = vec![0; member_count];
    let mut pools: BTreeMap<&[usize], Pool<'_>> = BTreeMap::new();
    for TopicOwners { subscribers, owners } in topics {
        let pool = pools.entry(subscribers).or_insert_with(|| Pool { subscribers, partitions: Vec::new() });
        for (number, owner) in owners.iter_mut().enumerate() {
            *owner = owner.filter(|owner| pool.subscribers.binary_search(owner).is_ok());
            if let Some(owner) = owner {
                loads[*owner] += 1;
            }
            pool.partitions.push(PooledPartition { number, owner });
        }
    }

    // The pools with the least choice come first.
    let mut pools: Vec<Pool<'_>> = pools.into_values().collect();
    pools.sort_by_key(|pool| pool.subscribers.len());
    for pool in &mut pools {
        pool.assign_unowned(&mut loads);
        // In this order, a member gives up partitions of all its topics, and keeps the lowest numbers, as with Kafka.
        pool.partitions.sort_by_key(|partition| partition.number);
    }

    // Each move lowers the sum of the squares of the loads, so the loop ends.
    while pools.iter_mut().map(|pool| pool.balance(&mut loads)).sum::<usize>() > 0 {}
}

/// The partitions of the topics that have the same subscribers. Most groups have a single pool.
struct Pool<'a> {
    subscribers: &'a [usize],
    partitions: Vec<PooledPartition<'a>>,
}

struct PooledPartition<'a> {
    number: usize,
    owner: &'a mut Option<usize>,
}

/// Orders members by their number of partitions, and then by their index.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct MemberLoad {
    load: usize,
    member: usize,
}

impl Pool<'_> {
    fn by_load(&self, loads: &[usize]) -> BTreeSet<MemberLoad> {
        self.subscribers.iter().map(|&member| MemberLoad { load: loads[member], member }).collect()
    }

    fn assign_unowned(&mut self, loads: &mut [usize]) {
        let mut by_load = self.by_load(loads);
        for partition in self.partitions.iter_mut().filter(|partition| partition.owner.is_none()) {
            let Some(MemberLoad { member, .. }) = by_load.pop_first() else { return };
            *partition.owner = Some(member);
            loads[member] += 1;
            by_load.insert(MemberLoad { load: loads[member], member });
        }
    }

    /// Moves partitions from the most loaded owners to the least loaded subscribers. Returns the number of moves.
    fn balance(&mut self, loads: &mut [usize]) -> usize {
        let mut by_load = self.by_load(loads);
        let mut by_owner: BTreeMap<usize, Vec<&mut Option<usize>>> = BTreeMap::new();
        for partition in &mut self.partitions {
            if let Some(owner) = *partition.owner {
                by_owner.entry(owner).or_default().push(partition.owner);
            }
        }

        let mut moves = 0;
        while let Some(most) = by_load.pop_last()
            && by_load.first().is_some_and(|least| least.load + 2 <= most.load)
        {
            // The load of a member may come from other pools.
            let Some(owner) = by_owner.get_mut(&most.member).and_then(Vec::pop) else { continue };
            let Some(least) = by_load.pop_first() else { break };
            *owner = Some(least.member);
            loads[most.member] -= 1;
            loads[least.member] += 1;
            by_load.extend([most.member, least.member].map(|member| MemberLoad { load: loads[member], member }));
            moves += 1;
        }
        moves
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::collection::{btree_set, vec};
    use proptest::prelude::*;

    const MEMBERS: usize = 6;

    fn topic() -> impl Strategy<Value = TopicOwners> {
        let parts = (btree_set(0..MEMBERS, 0..=MEMBERS), vec(proptest::option::of(0..MEMBERS + 1), 0..12));
        parts.prop_map(|(subscribers, owners)| TopicOwners { subscribers: subscribers.into_iter().collect(), owners })
    }

    fn load(topics: &[TopicOwners], member: usize) -> usize {
        topics.iter().flat_map(|topic| &topic.owners).filter(|owner| **owner == Some(member)).count()
    }

    proptest! {
        #[test]
        fn every_assignor_gives_each_partition_to_a_subscriber(given in vec(topic(), 0..5)) {
            for assign in [range, round_robin, uniform] {
                let mut topics = given.clone();
                assign(&mut topics);
                for TopicOwners { subscribers, owners } in &topics {
                    let is_valid = |owner: Option<usize>| owner.map_or(subscribers.is_empty(), |it| subscribers.contains(&it));
                    prop_assert!(owners.iter().copied().all(is_valid), "{topics:?}");
                }
            }
        }

        #[test]
        fn a_uniform_assignment_is_balanced_and_final(mut topics in vec(topic(), 0..5)) {
            uniform(&mut topics);
            for topic in &topics {
                let least = topic.subscribers.iter().map(|member| load(&topics, *member)).min().unwrap_or(0);
                prop_assert!(topic.owners.iter().flatten().all(|owner| load(&topics, *owner) <= least + 1));
            }
            let mut again = topics.clone();
            uniform(&mut again);
            prop_assert_eq!(again, topics);
        }
    }

    #[test]
    fn a_new_member_takes_only_its_share_and_from_all_topics() {
        let mut topics = vec![TopicOwners { subscribers: vec![0], owners: vec![Some(0); 4] }; 2];
        topics.iter_mut().for_each(|topic| topic.subscribers.push(1));
        uniform(&mut topics);
        assert!(topics.iter().all(|topic| topic.owners == [0, 0, 1, 1].map(Some)), "{topics:?}");
    }
}
