//! What `seedlog doctor` finds about consumer groups. All nodes find the same.

use super::{by_topic, committed};
use crate::diagnostics::program::finding;
use seedlog_api::v1::{Certainty, Finding};
use seedlog_state::groups::{Group, Groups, REBALANCES_KEPT};
use seedlog_state::topics::{PartitionId, TopicId, Topics};
use std::collections::BTreeSet;

/// A group with [`REBALANCES_KEPT`] rebalances in this time is reported.
const REBALANCES_MINUTES: u64 = 10;
/// The most findings of one kind.
const FINDINGS_MAX: usize = 10;

/// `now_ms` counts from 1970.
pub async fn findings(groups: &Groups, topics: &Topics, now_ms: u64) -> Vec<Finding> {
    let with_trims = topics.partitions().filter(|it| it.first_offset > 0).map(|it| (it.topic, it.id)).collect();
    let mut by_kind: [Vec<Finding>; 4] = Default::default();
    for (name, group) in groups.iter() {
        let found = [
            rebalancing(name, group, now_ms),
            trimmed(name, group, topics),
            unread(name, group, topics, &with_trims),
            ahead(name, group, topics),
        ];
        for (kept, found) in by_kind.iter_mut().zip(found).filter(|(kept, _)| kept.len() < FINDINGS_MAX) {
            kept.extend(found);
        }
        // All groups together can have millions of offsets.
        seedlog_runtime::yield_now().await;
    }
    by_kind.concat()
}

fn rebalancing(name: &str, group: &Group, now_ms: u64) -> Option<Finding> {
    let recent = group.rebalances_ms.iter().filter(|ms| now_ms.saturating_sub(**ms) < REBALANCES_MINUTES * 60_000);
    (recent.count() >= REBALANCES_KEPT && !group.generation().members.is_empty()).then(|| {
        let what = format!(
            "the group {name:?} has had at least {REBALANCES_KEPT} rebalances in the last {REBALANCES_MINUTES} minutes"
        );
        let advice = "unless you have just restarted its members: look for a member that crashes, or that needs longer \
                      than its session timeout or max.poll.interval.ms; the leader logs each member that it removes";
        finding("GROUP_REBALANCES", Certainty::Likely, what, advice)
    })
}

fn trimmed(name: &str, group: &Group, topics: &Topics) -> Option<Finding> {
    let missed = |id| {
        let offset = u64::try_from(group.offsets.get(&id)?.offset).ok()?;
        Some(topics.partition(id)?.first_offset.saturating_sub(offset))
    };
    let partitions = group.offsets.keys().copied().filter(|id| missed(*id) > Some(0));
    let records = partitions.clone().filter_map(missed).fold(0, u64::saturating_add);
    let behind = by_topic(topics, partitions, |_| true, |state| committed(Some(group), state));
    let first = behind.first()?;
    let what = format!(
        "{records} records were trimmed before the group {name:?} read them, for example in partition {} of {:?}",
        first.partitions[0].partition, first.name
    );
    let advice = "give the group more members, or the topic a longer retention; only a backup has these records; \
                  `seedlog group delete` removes a group that is no longer used";
    Some(finding("GROUP_MISSED_RECORDS", Certainty::Certain, what, advice))
}

/// A trimmed partition in which the group has no offset, although it has one in the same topic.
fn unread(
    name: &str,
    group: &Group,
    topics: &Topics,
    with_trims: &BTreeSet<(TopicId, PartitionId)>,
) -> Option<Finding> {
    // A running member may commit nothing for a quiet partition, and a reader without membership may want only some
    // partitions. So only added partitions count for them.
    let has_stopped = group.generation().number > 0 && group.generation().members.is_empty();
    let from = if has_stopped { 0 } else { group.topics_end };
    let read: BTreeSet<_> = group.offsets.keys().filter_map(|id| Some(topics.partition(*id)?.topic)).collect();
    let trimmed = read.into_iter().flat_map(|topic| with_trims.range((topic, from)..=(topic, PartitionId::MAX)));
    let id = trimmed.map(|(_, id)| *id).find(|id| !group.offsets.contains_key(id))?;
    let topic = by_topic(topics, [id], |_| true, |state| committed(None, state)).pop()?;
    let what = format!(
        "the group {name:?} has no offset in partition {} of {:?}, and may have missed its trimmed offsets 0..{}",
        topic.partitions[0].partition, topic.name, topic.partitions[0].first_offset
    );
    let advice = "only a backup has these records; if the group does not need them, give it an offset in this \
                  partition with `seedlog group seek`";
    Some(finding("GROUP_MISSED_RECORDS", Certainty::Possible, what, advice))
}

/// Kafka clients may commit any offset.
fn ahead(name: &str, group: &Group, topics: &Topics) -> Option<Finding> {
    let mut offsets = group.offsets.iter().filter_map(|(id, it)| Some((topics.partition(*id)?, it.offset)));
    let (partition, offset) = offsets.find(|(partition, offset)| *offset > partition.next_offset.cast_signed())?;
    let topic = &topics.get(partition.topic)?.name;
    let end = partition.next_offset;
    let what =
        format!("the group {name:?} has committed offset {offset} for a partition of {topic:?} that ends at {end}");
    let advice = "the group may skip the records up to this offset: stop its members, and run `seedlog group seek`";
    Some(finding("GROUP_PAST_THE_END", Certainty::Certain, what, advice))
}
