//! Detects problems of consumer groups for `seedlog doctor`. The checks use the replicated state, so all nodes report
//! the same findings.

use super::program::finding;
use crate::groups::{by_topic, partition_progress};
use seedlog_api::v1::{Certainty, Finding};
use seedlog_state::groups::{Group, Groups, REBALANCES_KEPT};
use seedlog_state::topics::{PartitionId, TopicId, Topics};
use std::collections::{BTreeMap, BTreeSet};

/// A group with [`REBALANCES_KEPT`] rebalances in this time is reported.
const WINDOW_MINUTES: u64 = 10;
/// The most findings of one kind.
const FINDINGS_MAX: usize = 10;

/// Checks all groups, and returns the findings ordered by kind. `now_ms` is the Unix time.
pub async fn findings(groups: &Groups, topics: &Topics, now_ms: u64) -> Vec<Finding> {
    let trimmed_partitions = topics.partitions().filter(|it| it.first_offset > 0).map(|it| (it.topic, it.id)).collect();
    let mut by_kind: [Vec<Finding>; 5] = Default::default();
    for (name, group) in groups.iter() {
        let found = [
            frequent_rebalances(name, group, now_ms),
            trimmed_before_read(name, group, topics),
            trimmed_without_offset(name, group, topics, &trimmed_partitions),
            offset_past_end(name, group, topics),
            unassigned_partitions(name, group),
        ];
        for (kept, found) in by_kind.iter_mut().zip(found).filter(|(kept, _)| kept.len() < FINDINGS_MAX) {
            kept.extend(found);
        }
        // All groups together can have millions of offsets.
        seedlog_runtime::yield_now().await;
    }
    by_kind.concat()
}

/// Reports the share groups whose dead letters this leader cannot write. `failures` has the reasons.
pub fn unwritten_letters(failures: &BTreeMap<String, String>) -> Vec<Finding> {
    let report = |(name, reason): (&String, &String)| {
        let what = format!("the dead letters of the group {name:?} cannot be written: {reason}");
        let advice = "the group stops when its window is used up: correct the cause, or set or clear \
                      errors.deadletterqueue.topic.name with `seedlog group set`";
        finding("GROUP_DEAD_LETTERS", Certainty::Certain, what, advice)
    };
    failures.iter().take(FINDINGS_MAX).map(report).collect()
}

fn frequent_rebalances(name: &str, group: &Group, now_ms: u64) -> Option<Finding> {
    let recent = group.rebalances_ms.iter().filter(|ms| now_ms.saturating_sub(**ms) < WINDOW_MINUTES * 60_000);
    (recent.count() >= REBALANCES_KEPT && !group.members.is_empty()).then(|| {
        let what = format!(
            "the group {name:?} has had at least {REBALANCES_KEPT} rebalances in the last {WINDOW_MINUTES} minutes"
        );
        let advice = "unless you have just restarted its members: look for a member that crashes, or that needs longer \
                      than its session timeout or max.poll.interval.ms; the leader logs each member that it removes";
        finding("GROUP_REBALANCES", Certainty::Likely, what, advice)
    })
}

/// Reports a group whose committed offset lies before the first offset of a partition.
fn trimmed_before_read(name: &str, group: &Group, topics: &Topics) -> Option<Finding> {
    let missed = |id| {
        let offset = u64::try_from(group.offsets.get(&id)?.offset).ok()?;
        Some(topics.partition(id)?.first_offset.saturating_sub(offset))
    };
    let partitions = group.offsets.keys().copied().filter(|id| missed(*id) > Some(0));
    let records = partitions.clone().filter_map(missed).fold(0, u64::saturating_add);
    let behind = by_topic(topics, partitions, |_| true, |state| partition_progress(Some(group), state));
    let first = behind.first()?;
    let what = format!(
        "{records} records were trimmed before the group {name:?} read them, for example in partition {} of {:?}",
        first.partitions[0].partition, first.name
    );
    let advice = "give the group more members, or the topic a longer retention; only a backup has these records; \
                  `seedlog group delete` removes a group that is no longer used";
    Some(finding("GROUP_MISSED_RECORDS", Certainty::Certain, what, advice))
}

/// Reports a trimmed partition in which the group has no offset, although it has one elsewhere in the topic.
fn trimmed_without_offset(
    name: &str,
    group: &Group,
    topics: &Topics,
    trimmed_partitions: &BTreeSet<(TopicId, PartitionId)>,
) -> Option<Finding> {
    // A missing offset can be harmless: a running member may commit nothing for a quiet partition, and a standalone
    // consumer may read only some partitions. So unless the group has stopped, only partitions that were added later
    // are checked.
    let has_stopped = group.members.epoch() > 0 && group.members.is_empty();
    let from = if has_stopped { 0 } else { group.topics_end };
    let read: BTreeSet<_> = group.offsets.keys().filter_map(|id| Some(topics.partition(*id)?.topic)).collect();
    let trimmed =
        read.into_iter().flat_map(|topic| trimmed_partitions.range((topic, from)..=(topic, PartitionId::MAX)));
    let id = trimmed.map(|(_, id)| *id).find(|id| !group.offsets.contains_key(id))?;
    let topic = by_topic(topics, [id], |_| true, |state| partition_progress(None, state)).pop()?;
    let what = format!(
        "the group {name:?} has no offset in partition {} of {:?}, and may have missed its trimmed offsets 0..{}",
        topic.partitions[0].partition, topic.name, topic.partitions[0].first_offset
    );
    let advice = "only a backup has these records; if the group does not need them, give it an offset in this \
                  partition with `seedlog group seek`";
    Some(finding("GROUP_MISSED_RECORDS", Certainty::Possible, what, advice))
}

/// Reports a committed offset beyond the end of its partition, which the Kafka protocol permits.
fn offset_past_end(name: &str, group: &Group, topics: &Topics) -> Option<Finding> {
    let mut offsets = group.offsets.iter().filter_map(|(id, it)| Some((topics.partition(*id)?, it.offset)));
    let (partition, offset) = offsets.find(|(partition, offset)| *offset > partition.next_offset.cast_signed())?;
    let topic = &topics.get(partition.topic)?.name;
    let end = partition.next_offset;
    let what =
        format!("the group {name:?} has committed offset {offset} for a partition of {topic:?} that ends at {end}");
    let advice = "the group may skip the records up to this offset: stop its members, and run `seedlog group seek`";
    Some(finding("GROUP_PAST_THE_END", Certainty::Certain, what, advice))
}

/// Reports a group with the consumer protocol whose topics have outgrown its size limit.
fn unassigned_partitions(name: &str, group: &Group) -> Option<Finding> {
    let count = Some(group.members.table()?.unassigned_partitions).filter(|count| *count > 0)?;
    let what =
        format!("no member of the group {name:?} reads {count} new partitions, because it has reached a size limit");
    let advice =
        "delete unused groups of the same application, subscribe to fewer topics, or give the nodes more `memory`";
    Some(finding("GROUP_UNASSIGNED_PARTITIONS", Certainty::Certain, what, advice))
}
