//! [`KafkaSource`] combines the other modules into the [`Source`] of a mirror.

use crate::kafka::brokers::{Brokers, KafkaOptions, check_code, refused, unavailable};
use crate::kafka::fetch::Fetcher;
use crate::kafka::metadata::{ClusterMetadata, MetadataFetcher};
use crate::kafka::outages::{Operation, Outages};
use crate::kafka::settings::{self, KafkaSettings};
use crate::kafka::sizes::PartitionSizes;
use crate::kafka::topics::{ListedPartitions, list_partitions, source_topic, topic_id};
use crate::kafka::{groups, members};
use crate::source::*;
use crate::{MirrorError, MirrorOptions};
use seedlog_api::v1::{ConfigChange, TopicConfig};
use seedlog_runtime::Mutex;
use seedlog_runtime::clock::{self, Instant};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

const REFRESH_SETTINGS_EVERY: Duration = Duration::from_secs(10);

/// A Kafka cluster of version 0.11 or later, as the source of a [`Mirror`](crate::Mirror). It leaves out Kafka's
/// internal topics.
///
/// The client needs the permissions Read and DescribeConfigs on the topics, and Describe on the groups and the cluster.
#[derive(Debug)]
pub struct KafkaSource {
    pub(crate) brokers: Brokers,
    metadata_fetcher: MetadataFetcher,
    /// From the last listing of the topics.
    metadata: Mutex<Arc<ClusterMetadata>>,
    /// By topic id.
    settings: Mutex<BTreeMap<u128, CachedSettings>>,
    fetcher: Fetcher,
    /// Since when each operation has been failing. Its results pass through [`Outages::note`], which turns a transient
    /// error that has persisted into a lasting one, so that the mirror stops repeating its round for it.
    /// Each listing calls `begin_round`, which forgets old outages and allows longer ones with `ends_at_end`.
    outages: Mutex<Outages>,
}

#[derive(Debug)]
struct CachedSettings {
    settings: Result<KafkaSettings, MirrorError>,
    read_at: Instant,
}

impl KafkaSource {
    /// Does not connect yet.
    pub fn new(options: KafkaOptions) -> KafkaSource {
        KafkaSource {
            brokers: Brokers::new(options),
            metadata_fetcher: MetadataFetcher::default(),
            metadata: Mutex::default(),
            settings: Mutex::default(),
            fetcher: Fetcher::default(),
            outages: Mutex::default(),
        }
    }

    pub(crate) fn last_metadata(&self) -> Arc<ClusterMetadata> {
        self.metadata.lock().clone()
    }

    /// The topic must be from the last listing.
    pub(crate) fn topic_settings(&self, topic: &SourceTopic) -> Result<KafkaSettings, MirrorError> {
        let cached = self.settings.lock().get(&topic.id).map(|cached| cached.settings.clone());
        cached.unwrap_or_else(|| Err(unavailable(format!("the topic {:?} has been deleted", topic.name))))
    }

    async fn list_topics(&self, options: &MirrorOptions) -> Result<SourceTopics, MirrorError> {
        let metadata = Arc::new(self.metadata_fetcher.fetch(&self.brokers).await?);
        let mut names_by_id = BTreeMap::new();
        for (name, topic) in metadata.topics.iter().filter(|(name, topic)| !topic.is_internal && options.selects(name))
        {
            check_code(topic.error, || format!("describe the topic {name:?}"))?;
            names_by_id.insert(topic_id(name, topic), name.as_str());
        }

        self.refresh_settings(&metadata, &names_by_id).await?;
        let mut topics = Vec::new();
        for (id, cached) in self.settings.lock().iter() {
            if let Some(name) = names_by_id.get(id) {
                topics.push(source_topic(name, &metadata.topics[*name], &cached.settings));
            }
        }
        self.outages.lock().begin_round(options.ends_at_end);
        let listed = list_partitions(&self.brokers, &metadata, &topics).await;
        self.add_partitions(&mut topics, listed)?;

        // Kafka's own id can be too long for `mirror_of`.
        let cluster_id = format!("kafka-{:08x}", crc_fast::crc32_iscsi(metadata.cluster_id.as_bytes()));
        *self.metadata.lock() = metadata;
        Ok(SourceTopics { cluster_id, topics })
    }

    /// Gives each topic its partitions, or its error if it has been unavailable for long. Any other error fails the
    /// whole listing, after the outages of all topics are noted.
    fn add_partitions(&self, topics: &mut [SourceTopic], listed: Vec<ListedPartitions>) -> Result<(), MirrorError> {
        let mut outages = self.outages.lock();
        let mut result = Ok(());
        for (topic, listed) in topics.iter_mut().zip(listed) {
            match outages.note(Operation::ListOffsets { topic_id: topic.id }, Some(&topic.name), listed) {
                Ok(partitions) => topic.partitions = partitions,
                Err(error @ MirrorError::TopicUnavailable { .. }) => topic.error = Some(error),
                Err(error) => result = result.and(Err(error)),
            }
        }
        result
    }

    /// Reads the missing and outdated settings of the topics in `names`, and forgets those of other topics.
    async fn refresh_settings(
        &self,
        metadata: &ClusterMetadata,
        names: &BTreeMap<u128, &str>,
    ) -> Result<(), MirrorError> {
        let mut outdated = names.clone();
        self.settings.lock().retain(|id, cached| {
            if cached.read_at.elapsed() < REFRESH_SETTINGS_EVERY {
                outdated.remove(id);
            }
            names.contains_key(id)
        });
        if outdated.is_empty() {
            return Ok(());
        }

        let outdated_names = Vec::from_iter(outdated.values().copied());
        let mut described = settings::describe(&self.brokers, &metadata.broker_address, &outdated_names).await?;
        let read_at = clock::now();
        for (id, name) in outdated {
            if let Some(settings) = described.remove(name) {
                self.settings.lock().insert(id, CachedSettings { settings, read_at });
            }
        }
        Ok(())
    }

    async fn list_groups(&self, options: &MirrorOptions) -> Result<Vec<SourceGroup>, MirrorError> {
        let metadata = self.metadata_fetcher.fetch(&self.brokers).await?;
        if groups::may_be_hidden(&self.brokers, &metadata.broker_address).await? {
            return Err(refused("listing all groups requires the permission Describe on the cluster".to_owned()));
        }
        self.outages.lock().begin_round(options.ends_at_end);
        let listed = groups::list_with_offsets(&self.brokers, &metadata, options).await;
        self.outages.lock().note(Operation::ListGroups, None, listed)
    }

    async fn find_hidden_topics(&self, options: &MirrorOptions) -> Result<HiddenTopics, MirrorError> {
        let metadata = self.last_metadata();
        match PartitionSizes::read(&self.brokers, &metadata).await {
            Ok(sizes) => {
                let first = sizes.hidden_topics(&metadata, options).first().map(|name| (*name).to_owned());
                return Ok(first.map_or(HiddenTopics::None, HiddenTopics::Including));
            }
            Err(error) if error.is_transient() => return Err(error),
            Err(_) => {}
        }

        // Kafka 0.11 cannot describe its disks, but brokers without an authorizer hide nothing.
        for (id, address) in &metadata.addresses {
            match settings::describe_broker(&self.brokers, *id, address).await {
                Ok(settings) if settings.value("authorizer.class.name") == Some("") => {}
                Err(error) if error.is_transient() => return Err(error),
                _ => return Ok(HiddenTopics::Possible),
            }
        }
        Ok(HiddenTopics::None)
    }
}

impl Source for KafkaSource {
    fn kind(&self) -> SourceKind {
        SourceKind::Kafka
    }

    fn topics<'a>(&'a self, options: &'a MirrorOptions) -> SourceFuture<'a, SourceTopics> {
        Box::pin(self.list_topics(options))
    }

    fn hidden_topics<'a>(&'a self, options: &'a MirrorOptions) -> SourceFuture<'a, HiddenTopics> {
        Box::pin(self.find_hidden_topics(options))
    }

    fn settings<'a>(&'a self, topic: &'a SourceTopic) -> SourceFuture<'a, Vec<ConfigChange>> {
        Box::pin(async { Ok(self.topic_settings(topic)?.for_mirrored_copy()) })
    }

    /// The destination's defaults do not matter, because the copy gets a value for each setting that can have one.
    fn settings_at_release<'a>(
        &'a self,
        topic: &'a SourceTopic,
        _destination_defaults: &'a [TopicConfig],
    ) -> SourceFuture<'a, Vec<ConfigChange>> {
        Box::pin(async { Ok(self.topic_settings(topic)?.for_released_copy()) })
    }

    fn may_hide_groups(&self) -> SourceFuture<'_, bool> {
        Box::pin(async { groups::may_be_hidden(&self.brokers, &self.last_metadata().broker_address).await })
    }

    fn running_groups(&self) -> SourceFuture<'_, Vec<RunningGroup>> {
        Box::pin(async { members::running_groups(&self.brokers, &self.last_metadata()).await })
    }

    fn groups<'a>(&'a self, options: &'a MirrorOptions) -> SourceFuture<'a, Vec<SourceGroup>> {
        Box::pin(self.list_groups(options))
    }

    fn read<'a>(&'a self, request: ReadRequest<'a>) -> SourceFuture<'a, SourceBatches> {
        Box::pin(async move {
            let metadata = self.last_metadata();
            let operation = Operation::read(request);
            // Waiting while Kafka throttles a read delays the whole round, so a read that keeps failing rarely waits.
            let waits_for_quota = self.outages.lock().may_wait_for_quota(operation);
            let leader = metadata.leader(&request.topic.name, request.partition)?;
            let read = self.fetcher.read(&self.brokers, leader, request, waits_for_quota).await;
            self.outages.lock().note(operation, Some(&request.topic.name), read)
        })
    }
}
