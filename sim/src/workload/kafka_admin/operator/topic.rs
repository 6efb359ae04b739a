//! The operator's requests about its topic and the cluster.

use super::*;
use crate::model::Topic;
use crate::plan::DEFAULT_PARTITIONS;
use seedlog_client::kafka::messages::{
    AlterConfigsRequest, ByResource, Config, CreatePartitionsRequest, CreateTopicsRequest, DeleteTopicsRequest,
    DescribeClusterRequest, DescribeLogDirsRequest, NewPartitions, NewTopic, Resource, TopicToDelete,
};
use std::collections::{BTreeMap, BTreeSet};

type Configs = BTreeMap<&'static str, String>;

fn as_list(configs: &Configs) -> Vec<Config> {
    configs.iter().map(|(name, value)| Config { name: (*name).to_owned(), value: Some(value.clone()) }).collect()
}

impl Operator {
    fn draw_configs(&mut self) -> Configs {
        // Below level 6, a new type would also apply to the earlier records.
        if self.context.plan.has_level_6() && self.context.rng.random_bool(0.7) {
            self.shows_append_time = !self.shows_append_time;
        }
        let timestamp_type = if self.shows_append_time { "LogAppendTime" } else { "CreateTime" };
        let name = pick(&["segment.bytes", "segment.index.bytes", "delete.retention.ms"], &mut self.context.rng);
        let value = self.context.rng.random_range(1 << 20..1 << 30);
        [("message.timestamp.type", timestamp_type.to_owned()), (name, value.to_string())].into()
    }

    /// At some time during the last request, `view` must have given this `response`.
    fn expect_topic<T: PartialEq + std::fmt::Debug>(&self, response: Option<T>, view: impl Fn(&Topic) -> T) {
        self.verify(self.context.place, |model| {
            model.topic(SCRATCH_TOPIC).check_linearizable(self.called_ns, response, |topic| topic.as_ref().map(&view))
        });
    }

    /// A request that only validates its configs must not store them.
    fn expect_configs(&self, configs: Configs, validate_only: bool) {
        if validate_only {
            let topic = self.context.world.lock().model.topic(SCRATCH_TOPIC).now().clone();
            self.expect("that a validation has an effect:", topic.is_some_and(|it| it.configs == configs), false);
        } else {
            self.expect_topic(Some(configs), |topic| topic.configs.clone());
        }
    }

    pub(super) async fn create_topic(&mut self) -> Option<()> {
        let configs = self.draw_configs();
        let validate_only = self.context.rng.random_bool(0.2);
        let partitions = [-1, 1][self.context.rng.random_range(0..2)];
        let replication_factor = [-1, 1][self.context.rng.random_range(0..2)];
        let has_level = |(_, agent): &(u32, std::sync::Arc<seedlog_agent::Agent>)| {
            agent.node().monitor().level() >= seedlog_state::FeatureLevel::V0_3
        };
        let agents = self.context.world.agents();
        let stores_factors = agents.len() >= self.context.plan.nodes as usize && agents.iter().all(has_level);
        let name = SCRATCH_TOPIC.to_owned();
        let topics =
            vec![NewTopic { name, partitions, replication_factor, configs: as_list(&configs), ..NewTopic::default() }];

        let created = self.call(CreateTopicsRequest { topics, timeout_ms: 0, validate_only }).await?.topics.pop()?;
        let error = created.error;
        if error == ErrorCode::TOPIC_ALREADY_EXISTS {
            self.expect_topic(Some(()), |_| ());
            return Some(());
        }
        self.succeeded(error)?;
        self.expect_topic(None, |topic| topic.id);
        self.expect_configs(configs, validate_only);
        if !validate_only {
            self.expect_topic(Some(u32::try_from(partitions).unwrap_or(DEFAULT_PARTITIONS)), |topic| topic.partitions);
            self.context.world.count("kafka_topic_created");
            if replication_factor == 1 && stores_factors {
                self.check_single_replica(created.id).await?;
            }
        }
        self.list_topics().await
    }

    /// The replication factor of a new topic reads back from any node.
    async fn check_single_replica(&mut self, id: seedlog_client::kafka::Uuid) -> Option<()> {
        self.session.switch_node();
        let topics = self.call(MetadataRequest { topics: None, ..Default::default() }).await?.topics;
        // Old versions of the API have no ids, so they could show a later topic of the same name.
        let created = topics.iter().find(|topic| topic.id == id && !self.session.uses_old_versions);
        for partition in created.iter().flat_map(|topic| &topic.partitions) {
            self.expect("the number of replicas", partition.replicas.len(), 1);
        }
        Some(())
    }

    pub(super) async fn add_partitions(&mut self) -> Option<()> {
        let count = self.context.rng.random_range(1..=4);
        let topics = vec![NewPartitions { name: SCRATCH_TOPIC.to_owned(), count, assignments: None }];
        let error = self.call_in_topic(CreatePartitionsRequest { topics, ..Default::default() }).await?.topics[0].error;
        if error != ErrorCode::INVALID_PARTITIONS {
            self.succeeded(error)?;
            self.expect_topic(Some(count), |topic| topic.partitions.cast_signed());
        }
        self.expect_topic(Some(error == ErrorCode::NONE), |topic| topic.partitions.cast_signed() < count);
        Some(())
    }

    pub(super) async fn replace_configs(&mut self) -> Option<()> {
        let configs = self.draw_configs();
        let validate_only = self.context.rng.random_bool(0.2);
        let resource = Resource { kind: Resource::TOPIC, name: SCRATCH_TOPIC.to_owned() };
        let resources = vec![ByResource { resource, configs: as_list(&configs) }];
        let error = self.call_in_topic(AlterConfigsRequest { resources, validate_only }).await?.resources[0].error;
        self.succeeded(error)?;
        self.expect_configs(configs, validate_only);
        Some(())
    }

    pub(super) async fn delete_topic(&mut self) -> Option<()> {
        let by_name = TopicToDelete { name: Some(SCRATCH_TOPIC.to_owned()), ..TopicToDelete::default() };
        let request =
            DeleteTopicsRequest { topics: vec![by_name], names: vec![SCRATCH_TOPIC.to_owned()], timeout_ms: 0 };
        let error = self.call(request).await?.topics[0].error;
        if error != ErrorCode::UNKNOWN_TOPIC_OR_PARTITION {
            self.succeeded(error)?;
        }
        self.expect_topic(None, |topic| topic.id);
        self.list_topics().await
    }

    /// Any node must know of a creation or a deletion at once.
    async fn list_topics(&mut self) -> Option<()> {
        self.session.switch_node();
        let topics = self.call(MetadataRequest { topics: None, ..Default::default() }).await?.topics;
        for topic in &topics {
            self.expect("the code", topic.error, ErrorCode::NONE);
        }
        let listed = topics.iter().find(|topic| topic.name.as_deref() == Some(SCRATCH_TOPIC));
        self.expect_topic(listed.map(|topic| topic.partitions.len()), |topic| topic.partitions as usize);
        Some(())
    }

    pub(super) async fn describe_topic(&mut self) -> Option<()> {
        let began_ns = now_ns();
        let directory = self.call_in_topic(DescribeLogDirsRequest { topics: None }).await?.directories.pop()?;
        self.succeeded(directory.error)?;
        let listed = directory.topics.iter().find(|topic| topic.name == SCRATCH_TOPIC);
        self.expect_topic(listed.map(|topic| topic.partitions.len()), |topic| topic.partitions as usize);

        let cluster = self.call(DescribeClusterRequest::default()).await?;
        let topics = Some(vec![MetadataTopic::named(SCRATCH_TOPIC)]);
        let metadata = self
            .call_in_topic(MetadataRequest { topics, allow_auto_topic_creation: false, ..Default::default() })
            .await?;
        let world = &self.context.world;
        if !world.is_healthy_since(began_ns) || world.full_membership_since().is_none() {
            return None;
        }

        let (_, leader) = world.leader()?;
        let leader_id = seedlog_raft::broker_id(leader.identity().node_id);
        self.expect("the controllers", [cluster.controller_id, metadata.controller_id], [leader_id; 2]);
        self.expect("the cluster id", metadata.cluster_id, Some(cluster.cluster_id));
        self.expect("a broker for the leader:", metadata.brokers.iter().any(|broker| broker.id == leader_id), true);
        for (number, partition) in (0..).zip(&metadata.topics[0].partitions) {
            self.expect("partition and leader", (partition.partition, partition.leader_id), (number, leader_id));
            self.expect("the first replica", partition.replicas.first(), Some(&leader_id));
            let replicas = BTreeSet::from_iter(&partition.replicas);
            self.expect("replicas in sync:", partition.in_sync_replicas.iter().all(|id| replicas.contains(id)), true);
        }
        Some(())
    }
}
