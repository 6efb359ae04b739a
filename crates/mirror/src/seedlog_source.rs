//! A seedlog cluster as a [`Source`]. The mirror also reads its destination in this way, to compare it.

use crate::source::*;
use crate::{MirrorError, MirrorOptions, Side};
use seedlog_api::v1::{
    ConfigChange, GetTopicDefaultsResponse, Group, GroupPartition, GroupTopic, PartitionOffset, Topic, TopicConfig,
};
use seedlog_api::{ApiError, MAX_MESSAGE_BYTES};
use seedlog_client::{Cluster, Error, Fetch, FetchedBatches, Start, TopicClient};
use seedlog_records::HEADER_BYTES;
use std::time::Duration;

/// Only a permission for all groups covers a group with this name.
const ANY_GROUP: &str = "*";

#[derive(Debug)]
pub(crate) struct SeedlogSource {
    pub cluster: Cluster,
    /// The side that errors name.
    pub side: Side,
}

/// The topics of a cluster, with its id.
pub(crate) struct ListedTopics {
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

    pub async fn topic_defaults(&self) -> Result<GetTopicDefaultsResponse, MirrorError> {
        self.cluster.topic_defaults().await.map_err(MirrorError::from_call(self.side))
    }

    fn client_of(&self, topic: &SourceTopic) -> TopicClient {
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

    fn hidden_topics<'a>(&'a self, _: &'a MirrorOptions) -> SourceFuture<'a, HiddenTopics> {
        Box::pin(async {
            Ok(if self.topic_defaults().await?.has_hidden_topics { HiddenTopics::Possible } else { HiddenTopics::None })
        })
    }

    fn settings<'a>(&'a self, topic: &'a SourceTopic) -> SourceFuture<'a, Vec<ConfigChange>> {
        Box::pin(async {
            let described = self.client_of(topic).describe().await.map_err(MirrorError::from_call(self.side))?;
            // Producers need the size limit when they switch to the copy.
            let mut names = vec![MAX_MESSAGE_BYTES];
            if topic.is_compacted {
                names.push("cleanup.policy");
                names.extend(COMPACTION_SETTINGS);
            }
            names.extend(find_config(&described.configs, TAKES_DEAD_LETTERS).map(|_| TAKES_DEAD_LETTERS));
            Ok(names.into_iter().map(|name| copied_setting(&described.configs, name)).collect())
        })
    }

    fn settings_at_release<'a>(
        &'a self,
        topic: &'a SourceTopic,
        destination_defaults: &'a [TopicConfig],
    ) -> SourceFuture<'a, Vec<ConfigChange>> {
        Box::pin(async move {
            let described = self.client_of(topic).describe().await.map_err(MirrorError::from_call(self.side))?;
            let names = ["cleanup.policy", TIMESTAMP_TYPE].into_iter().chain(TIMESTAMP_LIMIT_SETTINGS);
            let mut settings: Vec<_> =
                names.chain(COMPACTION_SETTINGS).map(|name| copied_setting(&described.configs, name)).collect();

            // A cluster can have defaults for these settings. The copy may inherit one only if its source does the same.
            let largest_batch = (described.batch_bytes_max + HEADER_BYTES as u64).to_string();
            let [age, size] = RETENTION_SETTINGS;
            for (name, unlimited) in [(age, "-1"), (size, "-1"), (MAX_MESSAGE_BYTES, &largest_batch)] {
                let value = match (find_config(&described.configs, name), find_config(destination_defaults, name)) {
                    (Some(config), Some(default)) if config.is_inherited && config.value == default.value => None,
                    (Some(config), _) => Some(config.value.clone()),
                    (None, Some(_)) => Some(unlimited.to_owned()),
                    (None, None) => None,
                };
                settings.push(ConfigChange { name: name.to_owned(), value });
            }
            Ok(settings)
        })
    }

    fn may_hide_groups(&self) -> SourceFuture<'_, bool> {
        Box::pin(async {
            match self.cluster.describe_group(ANY_GROUP).await {
                // An ACL that denies can still hide single groups.
                Ok(_) | Err(Error::Server(ApiError::UnknownGroup { .. })) => {
                    self.cluster.has_hidden_groups().await.map_err(MirrorError::from_call(self.side))
                }
                Err(Error::Server(ApiError::PermissionDenied { .. })) => Ok(true),
                Err(error) => Err(MirrorError::from_call(self.side)(error)),
            }
        })
    }

    fn running_groups(&self) -> SourceFuture<'_, Vec<RunningGroup>> {
        let running = |Group { name, topics, .. }| RunningGroup {
            name,
            reads: ReadTopics::Named(topics.into_iter().map(|topic| topic.name).collect()),
        };
        Box::pin(async move {
            let groups = self.cluster.list_groups().await.map_err(MirrorError::from_call(self.side))?;
            Ok(groups.into_iter().filter(|group| !group.members.is_empty()).map(running).collect())
        })
    }

    fn groups<'a>(&'a self, _: &'a MirrorOptions) -> SourceFuture<'a, Vec<SourceGroup>> {
        Box::pin(async {
            let groups = self.cluster.list_groups_and_settings().await.map_err(MirrorError::from_call(self.side))?;
            Ok(groups.into_iter().map(source_group).collect())
        })
    }

    fn read<'a>(&'a self, request: ReadRequest<'a>) -> SourceFuture<'a, SourceBatches> {
        let ReadRequest { topic, partition, offset, records_max, bytes_max, clean_end_min } = request;
        let fetch = Fetch { start: Start::Offset(offset), records_max, bytes_max, wait: Duration::ZERO };
        Box::pin(async move {
            let fetched = self.client_of(topic).partition(partition).fetch_batches(fetch, clean_end_min).await;
            let FetchedBatches { batches, next_offset, end_offset, clean_end, tombstones_end } =
                fetched.map_err(MirrorError::from_call(self.side))?;
            Ok(SourceBatches { batches, next_offset, end_offset, clean_end, tombstones_end })
        })
    }
}

pub(crate) fn source_topic(topic: Topic) -> SourceTopic {
    SourceTopic {
        is_compacted: topic.is_compacted(),
        retention: topic.retention.filter(|_| topic.cleanup_policy.contains("delete")).unwrap_or_default(),
        name: topic.name,
        id: topic.id.into(),
        partitions: topic.partitions,
        mirror_of: topic.mirror_of,
        ..SourceTopic::default()
    }
}

fn find_config<'a>(configs: &'a [TopicConfig], name: &str) -> Option<&'a TopicConfig> {
    configs.iter().find(|config| config.name == name)
}

/// Sets the value that `configs` have, or resets the setting.
fn copied_setting(configs: &[TopicConfig], name: &str) -> ConfigChange {
    ConfigChange { name: name.to_owned(), value: find_config(configs, name).map(|config| config.value.clone()) }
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
        is_unreadable: false,
        topics: group.topics.into_iter().map(topic).collect(),
        share_settings: group.share.map(|share| share.settings),
    }
}
