//! No record is in a foreign partition, and nothing comes back after a deletion. A topic exists from its creation
//! until its deletion, for all clients, nodes and backups.

use crate::histories::{ExistenceResponse, Histories, TopicList, TopicPartition};
use crate::history::{Violation, show};
use std::collections::BTreeMap;

pub fn check(histories: &Histories) -> Result<(), Violation> {
    let violation = |what| Violation { check: "topics", what, at_ns: None };
    check_records(histories).map_err(violation)?;
    check_responses(histories).map_err(violation)?;
    check_lists(histories).map_err(violation)
}

fn check_records(histories: &Histories) -> Result<(), String> {
    let mut sent: BTreeMap<&[u8], Vec<TopicPartition>> = BTreeMap::new();
    for (place, history) in &histories.partitions {
        for value in history.produces.iter().flat_map(|produce| &produce.values) {
            sent.entry(value).or_default().push(*place);
        }
    }

    for (place, history) in &histories.partitions {
        let copied = history.replicas.iter().flat_map(|replica| &replica.records);
        for (offset, value) in
            history.records_with_offsets().chain(copied.map(|copied| (copied.offset, copied.value.as_slice())))
        {
            // The check "one truth" finds records that no client sent.
            let Some(allowed) = sent.get_mut(value) else { continue };
            if !allowed.contains(place) {
                return Err(format!("{} belongs to {}, and is at offset {offset} of {place}", show(value), allowed[0]));
            }
            // A call that named only its topic may be in any partition, but only in one.
            allowed.retain(|allowed| allowed == place);
        }

        let deleted_ns = histories.deleted_ns(place.topic_id).unwrap_or(u64::MAX);
        if let Some((_, late)) = history.acked().find(|(_, produce)| produce.called_ns > deleted_ns) {
            return Err(format!("{place} took a call that client {} began after the deletion", late.client));
        }
    }
    Ok(())
}

fn check_responses(histories: &Histories) -> Result<(), String> {
    for ExistenceResponse { client, topic_id, exists, called_ns, returned_ns } in &histories.existences {
        let Some(topic) = histories.topics.get(topic_id) else { continue };
        if *exists && topic.deleted_ns.is_some_and(|at_ns| at_ns < *called_ns) {
            return Err(format!("client {client} asked for {}, and got the deleted topic {topic_id}", topic.name));
        }
        if !exists && topic.deleting_ns.is_none_or(|at_ns| at_ns > *returned_ns) {
            return Err(format!("client {client} did not find {}#{topic_id}, which no client had deleted", topic.name));
        }
    }
    Ok(())
}

fn check_lists(histories: &Histories) -> Result<(), String> {
    let living = histories.topics.iter().filter(|(_, topic)| topic.deleted_ns.is_none());
    let living: TopicList = living.map(|(id, topic)| (topic.name.to_owned(), *id, topic.partitions as usize)).collect();
    let differs = |list: &TopicList| list.iter().filter(|(name, ..)| histories.has_recorded(name)).ne(&living);
    match histories.lists.iter().find(|(_, list)| differs(list)) {
        Some((owner, list)) => Err(format!("{owner} has the topics {list:?} instead of {living:?}")),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checks::sample::{history, seen};
    use crate::history::Produce;

    const OLD: TopicPartition = TopicPartition { topic: "orders", topic_id: 1, partition: 0 };
    const NEW: TopicPartition = TopicPartition { topic_id: 2, ..OLD };

    /// The topic is deleted between the times 10 and 20, and created again with two partitions.
    fn passes(change: impl Fn(&mut Histories)) -> bool {
        let mut histories = Histories::default();
        histories.add_topic("orders", 1, 1);
        histories.add_topic("orders", 2, 2);
        let old = histories.topics.get_mut(&1).unwrap();
        old.deleting_ns = Some(10);
        old.deleted_ns = Some(20);
        histories[OLD] = history(&[(0, &["old"])], &["late"], &[]);
        histories[NEW] = history(&[(0, &["new"])], &[], &["new"]);
        histories.unplaced.push(("orders", Produce { values: vec![b"named".to_vec()], ..Produce::default() }));
        change(&mut histories);
        histories.close();
        check(&histories).is_ok()
    }

    #[test]
    fn canaries_a_record_in_another_partition_or_in_a_namesake() {
        let read = |places: &[TopicPartition], value| {
            passes(|histories| {
                for place in places {
                    histories[*place].reads.push(seen(1, value));
                }
            })
        };
        assert!(read(&[OLD], "late") && read(&[OLD], "named") && read(&[NEW.with(1)], "named"));
        assert!(!read(&[NEW.with(1)], "new") && !read(&[NEW], "old") && !read(&[NEW], "late"));
        assert!(!read(&[OLD, NEW], "named") && !read(&[TopicPartition::DEFAULT], "named"));
    }

    #[test]
    fn canary_a_deleted_topic_that_takes_records() {
        assert!(passes(|histories| histories[OLD].produces[0].called_ns = 19));
        assert!(!passes(|histories| histories[OLD].produces[0].called_ns = 21));
    }

    #[test]
    fn canaries_a_topic_that_is_gone_too_early_or_too_late() {
        let said = |topic_id, exists, called_ns| {
            let answer = ExistenceResponse { client: 1, topic_id, exists, called_ns, returned_ns: called_ns + 1 };
            passes(|histories| histories.existences.push(answer.clone()))
        };
        assert!(said(1, true, 15) && said(1, false, 15));
        assert!(!said(1, true, 21) && !said(1, false, 5) && !said(2, false, 30));
    }

    #[test]
    fn canaries_a_node_with_other_topics() {
        let has = |topics: &[(u32, usize)]| {
            let list = || topics.iter().map(|(id, partitions)| ("orders".to_owned(), *id, *partitions)).collect();
            passes(|histories| histories.lists.push(("node 1".to_owned(), list())))
        };
        assert!(has(&[(2, 2)]));
        assert!(!has(&[]) && !has(&[(2, 1)]) && !has(&[(1, 1), (2, 2)]));
    }
}
