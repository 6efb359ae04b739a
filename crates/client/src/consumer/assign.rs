//! Computes the assignments of a generation. The member that leads the group does this. This module does no I/O.
//!
//! Sources: the descriptions of Kafka's `RangeAssignor` and `RoundRobinAssignor`, and KIP-429.

use super::options::Strategy;
use seedlog_kafka::consumer::{Assignment, Subscription};
use seedlog_kafka::messages::ByTopic;
use std::collections::BTreeMap;

/// The number of partitions of each topic that exists.
pub type PartitionCounts = BTreeMap<String, usize>;
/// A topic and a partition number.
type TopicPartition<'a> = (&'a str, i32);
/// For each partition, the index of its member.
type Owners<'a> = BTreeMap<TopicPartition<'a>, usize>;
/// For each topic, the indexes of the members that subscribe to it.
type Subscribers<'a> = BTreeMap<&'a str, Vec<usize>>;

/// Returns one assignment for each of `members`.
pub fn assign(strategy: Strategy, members: &[Subscription], counts: &PartitionCounts) -> Vec<Assignment> {
    let mut subscribers = Subscribers::new();
    let mut partitions = Vec::new();
    for (topic, count) in counts {
        let subscribed: Vec<usize> =
            (0..members.len()).filter(|index| members[*index].topics.contains(topic)).collect();
        if !subscribed.is_empty() {
            subscribers.insert(topic, subscribed);
            partitions.extend((0..*count as i32).map(|number| (topic.as_str(), number)));
        }
    }

    let owners = match strategy {
        Strategy::Range => range(&partitions, &subscribers, counts),
        Strategy::RoundRobin => round_robin(&partitions, &subscribers),
        Strategy::CooperativeSticky => sticky(&partitions, &subscribers, members),
    };

    let mut assignments = vec![Assignment::default(); members.len()];
    for ((topic, number), owner) in owners {
        let topics = &mut assignments[owner].topics;
        match topics.last_mut() {
            Some(last) if last.name == topic => last.partitions.push(number),
            _ => topics.push(ByTopic { name: topic.to_owned(), partitions: vec![number] }),
        }
    }
    assignments
}

fn range<'a>(partitions: &[TopicPartition<'a>], subscribers: &Subscribers<'_>, counts: &PartitionCounts) -> Owners<'a> {
    let mut owners = Owners::new();
    for &(topic, number) in partitions {
        let owner = range_owner(number as usize, counts[topic], &subscribers[topic]);
        owners.insert((topic, number), owner);
    }
    owners
}

/// The first subscribers get long ranges, which have one partition more than the others.
fn range_owner(partition: usize, count: usize, subscribers: &[usize]) -> usize {
    let short_length = count / subscribers.len();
    let long_length = short_length + 1;
    let long_ranges = count % subscribers.len();
    let long_ranges_end = long_ranges * long_length;

    if partition < long_ranges_end {
        subscribers[partition / long_length]
    } else {
        subscribers[long_ranges + (partition - long_ranges_end) / short_length]
    }
}

fn round_robin<'a>(partitions: &[TopicPartition<'a>], subscribers: &Subscribers<'_>) -> Owners<'a> {
    let mut owners = Owners::new();
    let mut next = 0;
    for &(topic, number) in partitions {
        let candidates = &subscribers[topic];
        let owner = candidates.iter().copied().find(|member| *member >= next).unwrap_or(candidates[0]);
        owners.insert((topic, number), owner);
        next = owner + 1;
    }
    owners
}

/// The cooperative sticky strategy: members keep their partitions as far as the balance allows. A partition that must
/// move gets no owner in this generation. Its old owner revokes it and rejoins, and the next generation assigns it.
fn sticky<'a>(
    partitions: &[TopicPartition<'a>],
    subscribers: &Subscribers<'_>,
    members: &'a [Subscription],
) -> Owners<'a> {
    let previous = previous_owners(members);
    let mut owners = Owners::new();
    let mut loads = vec![0; members.len()];
    let mut unowned = Vec::new();
    for &(topic, number) in partitions {
        match previous.get(&(topic, number)) {
            Some(&owner) if subscribers[topic].contains(&owner) => {
                owners.insert((topic, number), owner);
                loads[owner] += 1;
            }
            _ => unowned.push((topic, number)),
        }
    }

    for (topic, number) in unowned {
        let owner = least_loaded(&subscribers[topic], &loads);
        owners.insert((topic, number), owner);
        loads[owner] += 1;
    }

    // Each move lowers the sum of the squares of the loads, so the loop ends.
    while balance(&mut owners, &mut loads, subscribers) {}

    owners.retain(|partition, owner| previous.get(partition).is_none_or(|previous| previous == owner));
    owners
}

/// If two members claim a partition, the one with the later generation wins.
fn previous_owners(members: &[Subscription]) -> Owners<'_> {
    let mut by_generation: Vec<usize> = (0..members.len()).collect();
    by_generation.sort_by_key(|member| members[*member].generation);

    let mut owners = Owners::new();
    for member in by_generation {
        for topic in &members[member].owned {
            for &number in &topic.partitions {
                owners.insert((&topic.name, number), member);
            }
        }
    }
    owners
}

/// Moves partitions to members that have at least two fewer, from the most loaded members first. Returns whether any
/// partition has moved.
fn balance(owners: &mut Owners<'_>, loads: &mut [usize], subscribers: &Subscribers<'_>) -> bool {
    let mut has_moved = false;
    let highest_load = loads.iter().copied().max().unwrap_or(0);
    for load in (2..=highest_load).rev() {
        let mut members_at_load = loads.iter().filter(|it| **it == load).count();
        for (&(topic, _), owner) in owners.iter_mut() {
            if members_at_load == 0 {
                break;
            }
            if loads[*owner] != load {
                continue;
            }

            let receiver = least_loaded(&subscribers[topic], loads);
            if loads[receiver] + 2 <= load {
                loads[*owner] -= 1;
                loads[receiver] += 1;
                *owner = receiver;
                members_at_load -= 1;
                has_moved = true;
            }
        }
    }
    has_moved
}

fn least_loaded(candidates: &[usize], loads: &[usize]) -> usize {
    candidates.iter().copied().min_by_key(|member| loads[*member]).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(topics: &str) -> Subscription {
        Subscription { topics: topics.chars().map(String::from).collect(), ..Subscription::default() }
    }

    /// Assigns the topics `a` and `b`, and makes each member own its result.
    fn assigned(strategy: Strategy, members: &mut [Subscription], counts: [usize; 2]) -> Vec<String> {
        let counts = ["a", "b"].map(String::from).into_iter().zip(counts).collect();
        let assignments = assign(strategy, members, &counts);
        let shown = |topic: &ByTopic<i32>| topic.partitions.iter().map(|it| format!("{}{it}", topic.name)).collect();
        let own = |(member, assignment): (&mut Subscription, Assignment)| {
            member.owned = assignment.topics;
            member.owned.iter().map(shown).collect::<Vec<String>>().concat()
        };
        members.iter_mut().zip(assignments).map(own).collect()
    }

    #[test]
    fn range_and_round_robin_give_what_kafkas_clients_give() {
        let mut members = ["ab", "ab", "a"].map(member);
        assert_eq!(assigned(Strategy::Range, &mut members, [4, 3]), ["a0a1b0b1", "a2b2", "a3"]);
        assert_eq!(assigned(Strategy::Range, &mut members, [1, 0]), ["a0", "", ""]);
        assert_eq!(assigned(Strategy::RoundRobin, &mut members, [4, 3]), ["a0a3b1", "a1b0b2", "a2"]);
        assert_eq!(assigned(Strategy::RoundRobin, &mut [member("bc")], [4, 1]), ["b0"]);
    }

    #[test]
    fn a_cooperative_rebalance_moves_few_partitions_in_two_steps() {
        let sticky = |members: &mut Vec<_>| assigned(Strategy::CooperativeSticky, members, [6, 0]);
        let mut members = vec![member("a"), member("a")];
        assert_eq!(sticky(&mut members), ["a0a2a4", "a1a3a5"]);
        members.push(member("a"));
        assert_eq!(sticky(&mut members), ["a2a4", "a3a5", ""]);
        assert_eq!(sticky(&mut members), ["a2a4", "a3a5", "a0a1"]);
        members.remove(0);
        assert_eq!(sticky(&mut members), ["a2a3a5", "a0a1a4"]);
    }

    #[test]
    fn of_two_claims_the_one_of_the_later_generation_holds() {
        let owned = vec![ByTopic { name: "a".to_owned(), partitions: vec![0, 7] }];
        let mut members = [5, 4].map(|generation| Subscription { generation, owned: owned.clone(), ..member("a") });
        assert_eq!(assigned(Strategy::CooperativeSticky, &mut members, [2, 0]), ["a0", "a1"]);
    }
}
