//! Copies the committed offsets of consumer groups. Records keep their offsets, so a group can continue at the
//! destination.
//!
//! An application often commits an offset after it has written its results to other topics. So offsets are copied only
//! after all records that the source had when the offsets were read. Otherwise an application that moves to the
//! destination could skip inputs whose results were never copied.

use super::pair::TopicPair;
use super::{Mirror, MirrorError, MirrorEvent, Side};
use crate::error::Error;
use seedlog_api::ApiError;
use seedlog_api::v1::{CommitOffsetsRequest, Group, GroupPartition, GroupTopic, PartitionOffset, TopicOffsets};
use seedlog_runtime::clock::{self, Instant};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;

/// The groups of the source at one moment.
pub(super) struct SourceOffsets {
    groups: Vec<Group>,
    pub read_at: Instant,
    /// The ends of the partitions by topic id, from the first list of topics after that moment.
    ends: Option<BTreeMap<u32, Vec<u64>>>,
}

impl SourceOffsets {
    /// Whether the copy has all records that precede the offsets. `pairs` must have been listed after the groups.
    pub fn are_reached(&mut self, pairs: &[TopicPair]) -> bool {
        let ends_of = |pair: &TopicPair| pair.source.partitions.iter().map(|it| it.next_offset).collect();
        let ends = self.ends.get_or_insert_with(|| pairs.iter().map(|pair| (pair.source.id, ends_of(pair))).collect());
        pairs.iter().all(|pair| {
            let wanted = ends.get(&pair.source.id).into_iter().flatten();
            wanted.zip(&pair.existing_copy().partitions).all(|(end, copy)| *end <= copy.next_offset)
        })
    }
}

impl Mirror {
    pub(super) async fn source_offsets(&self) -> Result<SourceOffsets, MirrorError> {
        let groups = self.source.list_groups().await.map_err(MirrorError::from_call(Side::Source))?;
        Ok(SourceOffsets { groups, read_at: clock::now(), ends: None })
    }

    /// Commits the offsets at the destination. A group that the destination refuses stops neither the records nor other
    /// groups. `refused` remembers such groups between calls, so that each is reported only once.
    pub(super) async fn copy_offsets(
        &self,
        SourceOffsets { groups, .. }: &SourceOffsets,
        pairs: &[TopicPair],
        refused: &mut BTreeSet<String>,
        report: &mut (dyn FnMut(MirrorEvent) + Send),
    ) -> Result<(), MirrorError> {
        if groups.is_empty() {
            return Ok(());
        }
        let copies = self.destination.list_groups().await.map_err(MirrorError::from_call(Side::Destination))?;
        let copy_of = |group: &Group| copies.binary_search_by(|it| it.name.cmp(&group.name)).ok().map(|at| &copies[at]);

        let mut commits = Vec::new();
        let mut refusals = Vec::new();
        for group in groups {
            let Some(commit) = commit_request(group, copy_of(group), pairs, self.options.fencing_token) else {
                continue;
            };
            if copy_of(group).is_none_or(|copy| copy.members.is_empty()) {
                commits.push(commit);
            } else {
                let name = commit.group;
                let what = "it has members at the destination".to_owned();
                refusals.push((name.clone(), Error::Server(ApiError::GroupRefused { name, what })));
            }
        }

        let refusals = Mutex::new(refusals);
        let send = async |commit: &CommitOffsetsRequest| match self.destination.commit_offsets(commit.clone()).await {
            Err(error @ Error::Server(ApiError::GroupRefused { .. } | ApiError::PermissionDenied { .. })) => {
                if let Ok(mut refusals) = refusals.lock() {
                    refusals.push((commit.group.clone(), error));
                }
                Ok(())
            }
            Err(Error::Unsettled { last }) => Err(MirrorError::OutOfStep { error: *last }),
            sent => sent.map_err(MirrorError::from_call(Side::Destination)),
        };
        self.for_each_concurrent(&commits, &send).await?;

        let already_reported = std::mem::take(refused);
        for (group, error) in refusals.into_inner().unwrap_or_default() {
            refused.insert(group.clone());
            if !already_reported.contains(&group) {
                report(MirrorEvent::OffsetsRefused { group, error });
            }
        }
        Ok(())
    }
}

/// Builds the request for the group's offsets that the destination lacks, if any. It leaves out the partitions for
/// which a consumer has committed at the destination.
fn commit_request(
    group: &Group,
    copy: Option<&Group>,
    pairs: &[TopicPair],
    fencing_token: Option<u64>,
) -> Option<CommitOffsetsRequest> {
    let topics: Vec<_> = group.topics.iter().filter_map(|topic| missing_offsets(topic, copy, pairs)).collect();
    if topics.is_empty() {
        return None;
    }
    Some(CommitOffsetsRequest { group: group.name.clone(), topics, fencing_token, ..Default::default() })
}

/// The offsets of one topic that the destination lacks. `copy` is the group at the destination.
fn missing_offsets(topic: &GroupTopic, copy: Option<&Group>, pairs: &[TopicPair]) -> Option<TopicOffsets> {
    let index = pairs.binary_search_by(|pair| pair.source.name.cmp(&topic.name)).ok()?;
    let pair = &pairs[index];
    if pair.source.id != topic.id {
        return None;
    }
    let destination = pair.copy.as_ref()?;
    let copied_topic = copy.and_then(|copy| copy.topics.iter().find(|it| it.id == destination.id));
    let existing = copied_topic.map(|topic| topic.partitions.as_slice()).unwrap_or_default();

    let mut partitions = Vec::new();
    for GroupPartition { partition, offset, metadata, .. } in &topic.partitions {
        let Some(offset) = *offset else { continue };
        let Some(copied_partition) = destination.partitions.get(*partition as usize) else { continue };
        // The records after the end of the copy may never arrive, and others would get their offsets.
        let offset = offset.min(copied_partition.next_offset);

        if let Ok(index) = existing.binary_search_by_key(partition, |it| it.partition) {
            let old = &existing[index];
            let is_from_consumer = old.offset.is_some() && !old.is_copied;
            let is_unchanged = old.offset == Some(offset) && old.metadata == *metadata;
            if is_from_consumer || is_unchanged {
                continue;
            }
        }
        partitions.push(PartitionOffset { partition: *partition, offset, metadata: metadata.clone() });
    }

    if partitions.is_empty() {
        return None;
    }
    Some(TopicOffsets {
        topic: topic.name.clone(),
        topic_id: Some(destination.id),
        partitions,
        mirror_claim: Some(destination.mirror_claim),
    })
}
