//! Computes the assignments of a generation. The member that leads the group does this. This module does no I/O.
//!
//! Sources: the descriptions of Kafka's `RangeAssignor` and `RoundRobinAssignor`, and KIP-429.

use super::options::Strategy;
use seedlog_kafka::consumer::{Assignment, Subscription};
use seedlog_kafka::messages::ByTopic;
use std::collections::BTreeMap;

/// The number of partitions of each topic that exists.
pub type Counts = BTreeMap<String, usize>;
/// For each partition, the index of its member.
type Owners<'a> = BTreeMap<(&'a str, i32), usize>;

/// Returns one assignment for each of `members`.
pub fn assign(strategy: Strategy, members: &[Subscription], counts: &Counts) -> Vec<Assignment> {
    let readers = |topic: &String| (0..members.len()).filter(|it| members[*it].topics.contains(topic)).collect();
    let readers: BTreeMap<&str, Vec<usize>> = counts.keys().map(|topic| (&**topic, readers(topic))).collect();
    let read = counts.iter().filter(|(topic, _)| !readers[topic.as_str()].is_empty());
    let partitions = read.flat_map(|(topic, count)| (0..*count as i32).map(move |number| (&**topic, number)));
    let owners: Owners<'_> = match strategy {
        Strategy::Range => partitions.map(|it| (it, in_range(it.1 as usize, counts[it.0], &readers[it.0]))).collect(),
        Strategy::RoundRobin => {
            let mut next = 0;
            let in_turn = |partition: (_, _)| {
                let readers: &[usize] = &readers[partition.0];
                let owner = *readers.iter().find(|reader| **reader >= next).unwrap_or(&readers[0]);
                next = owner + 1;
                (partition, owner)
            };
            partitions.map(in_turn).collect()
        }
        Strategy::CooperativeSticky => sticky(partitions.collect(), &readers, members),
    };
    let mut assignments = vec![Assignment::default(); members.len()];
    for ((topic, number), owner) in owners {
        match &mut assignments[owner].topics {
            topics if topics.last().is_some_and(|last| last.name == topic) => {
                topics.last_mut().into_iter().for_each(|last| last.partitions.push(number));
            }
            topics => topics.push(ByTopic { name: topic.to_owned(), partitions: vec![number] }),
        }
    }
    assignments
}

/// The first readers get one partition more than the others.
fn in_range(partition: usize, count: usize, readers: &[usize]) -> usize {
    let (each, longer) = (count / readers.len(), count % readers.len());
    let in_longer = longer * (each + 1);
    readers[if partition < in_longer { partition / (each + 1) } else { longer + (partition - in_longer) / each }]
}

/// A partition that moves gets no owner. Its old owner gives it up and joins again, and the next generation assigns it.
fn sticky<'a>(
    partitions: Vec<(&'a str, i32)>,
    readers: &BTreeMap<&str, Vec<usize>>,
    members: &'a [Subscription],
) -> Owners<'a> {
    let mut by_generation: Vec<usize> = (0..members.len()).collect();
    by_generation.sort_by_key(|member| members[*member].generation);
    let mut claims = Owners::new();
    for member in by_generation {
        for topic in &members[member].owned {
            claims.extend(topic.partitions.iter().map(|number| ((&*topic.name, *number), member)));
        }
    }
    let kept = |it: &(&'a str, i32)| Some((*it, *claims.get(it).filter(|owner| readers[it.0].contains(owner))?));
    let mut owners: Owners<'_> = partitions.iter().filter_map(kept).collect();
    let mut loads = vec![0; members.len()];
    owners.values().for_each(|owner| loads[*owner] += 1);
    let least = |topic: &str, loads: &[usize]| readers[topic].iter().copied().min_by_key(|it| loads[*it]).unwrap_or(0);
    for partition in partitions {
        owners.entry(partition).or_insert_with(|| {
            let owner = least(partition.0, &loads);
            loads[owner] += 1;
            owner
        });
    }
    // Each move lowers the sum of the squares of the loads, so the loop ends.
    let mut has_moved = true;
    while std::mem::take(&mut has_moved) {
        let most = loads.iter().copied().max().unwrap_or(0);
        for load in (2..=most).rev() {
            let mut left = loads.iter().filter(|it| **it == load).count();
            for (partition, owner) in &mut owners {
                if left == 0 {
                    break;
                }
                if loads[*owner] == load
                    && let other = least(partition.0, &loads)
                    && loads[other] + 2 <= load
                {
                    (loads[*owner], loads[other]) = (load - 1, loads[other] + 1);
                    (*owner, has_moved, left) = (other, true, left - 1);
                }
            }
        }
    }
    owners.retain(|partition, owner| claims.get(partition).is_none_or(|claimant| claimant == owner));
    owners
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
