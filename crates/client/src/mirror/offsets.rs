//! Copies the committed offsets of consumer groups. Records keep their offsets, so a group can go on at the destination.

use super::pair::Pair;
use super::{Mirror, MirrorError, News, Side};
use crate::error::Error;
use seedlog_api::ApiError;
use seedlog_api::v1::{CommitOffsetsRequest, Group, GroupPartition, GroupTopic, PartitionOffset, TopicOffsets};
use std::collections::BTreeSet;
use std::sync::Mutex;

impl Mirror {
    /// `refused` has the groups whose refusal was reported. A refused group stops neither the records nor other groups.
    pub(super) async fn copy_offsets(
        &self,
        pairs: &[Pair],
        refused: &mut BTreeSet<String>,
        report: &mut (dyn FnMut(News) + Send),
    ) -> Result<(), MirrorError> {
        let groups = self.source.list_groups().await.map_err(MirrorError::at(Side::Source))?;
        if groups.is_empty() {
            return Ok(());
        }
        let copies = self.destination.list_groups().await.map_err(MirrorError::at(Side::Destination))?;
        let copy_of = |group: &Group| copies.binary_search_by(|it| it.name.cmp(&group.name)).ok().map(|at| &copies[at]);
        let (mut commits, mut refusals) = (Vec::new(), Vec::new());
        for group in &groups {
            let Some(commit) = commit(group, copy_of(group), pairs) else { continue };
            if copy_of(group).is_none_or(|copy| copy.members.is_empty()) {
                commits.push(commit);
            } else {
                let (name, what) = (commit.group, "it has members at the destination".to_owned());
                refusals.push((name.clone(), Error::Server(ApiError::GroupRefused { name, what })));
            }
        }
        let refusals = Mutex::new(refusals);
        let send = async |commit: &CommitOffsetsRequest| match self.destination.commit_offsets(commit.clone()).await {
            Err(error @ Error::Server(ApiError::GroupRefused { .. } | ApiError::PermissionDenied { .. })) => {
                refusals.lock().into_iter().for_each(|mut all| all.push((commit.group.clone(), error.clone())));
                Ok(())
            }
            Err(Error::Unsettled { last }) => Err(MirrorError::OutOfStep { error: *last }),
            sent => sent.map_err(MirrorError::at(Side::Destination)),
        };
        self.for_each(&commits, &send).await?;
        let logged = std::mem::take(refused);
        for (group, error) in refusals.into_inner().unwrap_or_default() {
            refused.insert(group.clone());
            if !logged.contains(&group) {
                report(News::OffsetsRefused { group, error });
            }
        }
        Ok(())
    }
}

/// The group's offsets that the destination lacks. An offset that a reader has committed there stays.
fn commit(group: &Group, copy: Option<&Group>, pairs: &[Pair]) -> Option<CommitOffsetsRequest> {
    let of_topic = |topic: &GroupTopic| {
        let pair = &pairs[pairs.binary_search_by(|pair| pair.source.name.cmp(&topic.name)).ok()?];
        let destination = pair.copy.as_ref().filter(|_| pair.source.id == topic.id)?;
        let there = copy.and_then(|copy| copy.topics.iter().find(|it| it.id == destination.id));
        let there = there.map_or(&[][..], |there| &there.partitions);
        let lacking = |GroupPartition { partition, offset, metadata, .. }: &GroupPartition| {
            // The records after the end of the copy may never come, and others would get their offsets.
            let offset = (*offset)?.min(destination.partitions.get(*partition as usize)?.next_offset);
            let old = there.binary_search_by_key(partition, |it| it.partition).ok().map(|at| &there[at]);
            let old = old.filter(|old| old.offset.is_some());
            let stays =
                old.is_some_and(|old| !old.is_copied || (old.offset, &old.metadata) == (Some(offset), metadata));
            (!stays).then(|| PartitionOffset { partition: *partition, offset, metadata: metadata.clone() })
        };
        let partitions: Vec<_> = topic.partitions.iter().filter_map(lacking).collect();
        let (topic, topic_id) = (topic.name.clone(), Some(destination.id));
        (!partitions.is_empty()).then_some(TopicOffsets { topic, topic_id, partitions })
    };
    let topics: Vec<_> = group.topics.iter().filter_map(of_topic).collect();
    (!topics.is_empty()).then(|| CommitOffsetsRequest {
        group: group.name.clone(),
        topics,
        mirror: true,
        ..Default::default()
    })
}
