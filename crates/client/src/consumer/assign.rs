//! Computes the assignments of a generation. The member that leads the group does this. This module does no I/O.
//!
//! Source of the cooperative strategy: KIP-429.

use super::options::Strategy;
use seedlog_kafka::assignors::{self, TopicOwners};
use seedlog_kafka::consumer::{Assignment, Subscription};
use seedlog_kafka::messages::ByTopic;
use std::collections::BTreeMap;

/// The number of partitions of each topic that exists.
pub type PartitionCounts = BTreeMap<String, usize>;

/// Returns one assignment for each of `members`.
pub fn assign(strategy: Strategy, members: &[Subscription], counts: &PartitionCounts) -> Vec<Assignment> {
    let mut topics: Vec<TopicOwners> =
        counts.iter().map(|(name, count)| claimed_owners(name, *count, members)).collect();
    match strategy {
        Strategy::Range => assignors::range(&mut topics),
        Strategy::RoundRobin => assignors::round_robin(&mut topics),
        Strategy::CooperativeSticky => cooperative_sticky(&mut topics),
    }

    let mut assignments = vec![Assignment::default(); members.len()];
    for (name, topic) in counts.keys().zip(topics) {
        for (number, owner) in (0..).zip(topic.owners) {
            let Some(owner) = owner else { continue };
            let topics = &mut assignments[owner].topics;
            match topics.last_mut() {
                Some(last) if last.name == *name => last.partitions.push(number),
                _ => topics.push(ByTopic { name: name.clone(), partitions: vec![number] }),
            }
        }
    }
    assignments
}

/// Members keep their partitions as far as the balance allows. A partition that must move gets no owner in this
/// generation. Its old owner revokes it and rejoins, and the next generation assigns it.
fn cooperative_sticky(topics: &mut [TopicOwners]) {
    let previous: Vec<Option<usize>> = topics.iter().flat_map(|topic| &topic.owners).copied().collect();
    assignors::uniform(topics);
    for (owner, previous) in topics.iter_mut().flat_map(|topic| &mut topic.owners).zip(previous) {
        if previous.is_some() && previous != *owner {
            *owner = None;
        }
    }
}

/// The subscribers of a topic, and the partitions that the members say they own. If two members claim a partition, the
/// one with the later generation wins.
fn claimed_owners(name: &String, count: usize, members: &[Subscription]) -> TopicOwners {
    let mut by_generation: Vec<usize> = (0..members.len()).collect();
    by_generation.sort_by_key(|member| members[*member].generation);

    let mut owners = vec![None; count];
    for member in by_generation {
        let claims = members[member].owned.iter().filter(|topic| topic.name == *name);
        for number in claims.flat_map(|topic| &topic.partitions) {
            if let Some(owner) = owners.get_mut(*number as usize) {
                *owner = Some(member);
            }
        }
    }
    let subscribers = (0..members.len()).filter(|member| members[*member].topics.contains(name)).collect();
    TopicOwners { subscribers, owners }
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
        assert_eq!(sticky(&mut members), ["a0a2", "a1a3", ""]);
        assert_eq!(sticky(&mut members), ["a0a2", "a1a3", "a4a5"]);
        members.remove(0);
        assert_eq!(sticky(&mut members), ["a0a1a3", "a2a4a5"]);
    }

    #[test]
    fn of_two_claims_the_one_of_the_later_generation_holds() {
        let owned = vec![ByTopic { name: "a".to_owned(), partitions: vec![0, 7] }];
        let mut members = [5, 4].map(|generation| Subscription { generation, owned: owned.clone(), ..member("a") });
        assert_eq!(assigned(Strategy::CooperativeSticky, &mut members, [2, 0]), ["a0", "a1"]);
    }
}
