//! A seedlog cluster as a [`Source`]. The mirror also reads its destination in this way, to compare it.

use super::source::*;
use super::{MirrorError, MirrorOptions, Side};
use crate::client::{Client, Fetch, Start};
use crate::cluster::Cluster;
use crate::error::Error;
use crate::tail::FetchedBatches;
use seedlog_api::v1::{ConfigChange, Group, GroupPartition, GroupTopic, PartitionOffset, Topic};
use seedlog_api::{ApiError, MAX_MESSAGE_BYTES};
use std::time::Duration;

#[derive(Debug)]
pub(super) struct SeedlogSource {
    pub cluster: Cluster,
    /// The side that errors name.
    pub side: Side,
}

/// The topics of a cluster, with its id.
pub(super) struct ListedTopics {
    pub cluster_id: String,
    pub topics: Vec<Topic>,
}

impl SeedlogSource {
    pub async fn list_topics(&self) -> Result<ListedTopics, MirrorError> {
        let SeedlogSource { cluster, side } = self;
        let failed = |error: Error| match (cluster.id(), cluster.replaced_by()) {
            (Some(was), Some(is)) => MirrorError::ClusterChanged { side: *side, was, is },
            _ => MirrorError::Call { side: *side, error },
        };
        let topics = cluster.list_topics().await.map_err(failed)?.topics;
        let cluster_id = cluster.id().ok_or(MirrorError::NoClusterId { side: *side })?;
        Ok(ListedTopics { cluster_id, topics })
    }

    fn client_of(&self, topic: &SourceTopic) -> Cluster {
        self.cluster.topic(&topic.name).topic_id(topic.id as u32)
    }
}

impl Source for SeedlogSource {
    fn kind(&self) -> SourceKind {
        SourceKind::Seedlog
    }

    fn topics<'a>(&'a self, _: &'a MirrorOptions) -> SourceFuture<'a, SourceTopics> {
        Box::pin(async {
            let ListedTopics { cluster_id, topics } = self.list_topics().await?;
            Ok(SourceTopics { cluster_id, topics: topics.into_iter().map(source_topic).collect() })
        })
    }

    fn settings<'a>(&'a self, topic: &'a SourceTopic) -> SourceFuture<'a, SourceSettings> {
        Box::pin(async {
            let described = self.client_of(topic).describe().await.map_err(MirrorError::from_call(self.side))?;
            let setting = |name: &str| {
                let config = described.configs.iter().find(|config| config.name == name);
                ConfigChange { name: name.to_owned(), value: config.map(|config| config.value.clone()) }
            };

            // Producers need the size limit when they switch to the copy.
            let mut configs = vec![setting(MAX_MESSAGE_BYTES)];
            if topic.is_compacted {
                configs.push(setting("cleanup.policy"));
                configs.extend(COMPACTION_SETTINGS.map(setting));
            }
            Ok(SourceSettings { configs, retention: Vec::new() })
        })
    }

    fn groups<'a>(&'a self, _: &'a MirrorOptions) -> SourceFuture<'a, Vec<SourceGroup>> {
        Box::pin(async {
            let groups = self.cluster.list_groups().await.map_err(MirrorError::from_call(self.side))?;
            Ok(groups.into_iter().map(source_group).collect())
        })
    }

    fn read<'a>(&'a self, request: ReadRequest<'a>) -> SourceFuture<'a, SourceBatches> {
        let ReadRequest { topic, partition, offset, records_max, bytes_max, clean_end_min } = request;
        let fetch = Fetch { start: Start::Offset(offset), records_max, bytes_max, wait: Duration::ZERO };
        let call = move |client: Client| async move {
            let fetched = client.fetch_batches(fetch).await?;
            if fetched.clean_end < clean_end_min {
                let what = format!("it has compacted up to offset {}, expected {clean_end_min}", fetched.clean_end);
                return Err(Error::Server(ApiError::NotReady { what }));
            }
            Ok(fetched)
        };
        Box::pin(async move {
            let fetched = self.client_of(topic).partition(partition).read(call).await;
            let FetchedBatches { batches, next_offset, end_offset, clean_end, tombstones_end } =
                fetched.map_err(MirrorError::from_call(self.side))?;
            Ok(SourceBatches { batches, next_offset, end_offset, clean_end, tombstones_end })
        })
    }
}

pub(super) fn source_topic(topic: Topic) -> SourceTopic {
    SourceTopic {
        is_compacted: topic.is_compacted(),
        name: topic.name,
        id: topic.id.into(),
        partitions: topic.partitions,
        mirror_of: topic.mirror_of,
        ..SourceTopic::default()
    }
}

fn source_group(group: Group) -> SourceGroup {
    let committed = |GroupPartition { partition, offset, metadata, .. }| {
        Some(PartitionOffset { partition, offset: offset?, metadata })
    };
    let topic = |topic: GroupTopic| SourceGroupTopic {
        name: topic.name,
        id: Some(topic.id.into()),
        offsets: topic.partitions.into_iter().filter_map(committed).collect(),
    };
    SourceGroup {
        name: group.name,
        has_members: !group.members.is_empty(),
        is_unreadable: false,
        topics: group.topics.into_iter().map(topic).collect(),
    }
}
