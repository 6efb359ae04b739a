//! Describes Kafka's topics as a mirror needs them, with the offsets of their partitions.

use crate::MirrorError;
use crate::kafka::brokers::{Brokers, check_code, unavailable};
use crate::kafka::metadata::ClusterMetadata;
use crate::kafka::settings::KafkaSettings;
use crate::source::SourceTopic;
use futures_util::future::join_all;
use seedlog_api::v1::Partition;
use seedlog_kafka::NO_UUID;
use seedlog_kafka::messages::{
    ByTopic, EARLIEST, LATEST, ListOffsetsRequest, OffsetQuery, READ_COMMITTED, TopicMetadata,
};
use std::collections::BTreeMap;
use wildmatch::WildMatch;

/// The repartition topics of Kafka Streams, which deletes their records once it has processed them.
const REPARTITION_TOPICS: [&str; 4] = [
    "*-repartition",
    "*-subscription-registration-topic",
    "*-subscription-response-topic",
    "*-KTABLE-FK-JOIN-SUBSCRIPTION-*-topic",
];
const READ_UNCOMMITTED: i8 = 0;

/// Before Kafka 2.8, a topic has no id. A hash of its name then stands in.
pub(crate) fn topic_id(name: &str, topic: &TopicMetadata) -> u128 {
    if topic.id == NO_UUID { crc_fast::crc64_nvme(name.as_bytes()).into() } else { topic.id }
}

/// The topic without its offsets.
pub(crate) fn source_topic(
    name: &str,
    topic: &TopicMetadata,
    settings: &Result<KafkaSettings, MirrorError>,
) -> SourceTopic {
    let mut leader_epochs: Vec<i32> = topic.partitions.iter().map(|partition| partition.leader_epoch).collect();
    if leader_epochs.iter().any(|epoch| *epoch < 0) {
        leader_epochs.clear();
    }
    SourceTopic {
        name: name.to_owned(),
        id: topic_id(name, topic),
        partitions: vec![Partition::default(); topic.partitions.len()],
        leader_epochs,
        is_compacted: settings.as_ref().is_ok_and(|settings| settings.has_policy("compact")),
        retention: settings.as_ref().map(KafkaSettings::retention).unwrap_or_default(),
        is_trimmed_by_its_consumer: REPARTITION_TOPICS.iter().any(|pattern| WildMatch::new(pattern).matches(name)),
        mirror_of: String::new(),
        error: settings.as_ref().err().cloned(),
    }
}

/// The partitions of one topic.
pub(crate) type ListedPartitions = Result<Vec<Partition>, MirrorError>;

/// One partition among the topics of [`list_partitions`].
#[derive(Clone, Copy)]
struct PartitionIndex {
    topic: usize,
    partition: u32,
}

/// Asks the leaders for the offsets of all partitions. Returns one result for each topic.
pub(crate) async fn list_partitions(
    brokers: &Brokers,
    metadata: &ClusterMetadata,
    topics: &[SourceTopic],
) -> Vec<ListedPartitions> {
    let mut results: Vec<ListedPartitions> = topics.iter().map(|topic| Ok(topic.partitions.clone())).collect();
    let mut by_leader: BTreeMap<&str, Vec<PartitionIndex>> = BTreeMap::new();
    for (index, topic) in topics.iter().enumerate() {
        for partition in 0..topic.partitions.len() as u32 {
            match metadata.leader(&topic.name, partition) {
                Ok(leader) => by_leader.entry(leader).or_default().push(PartitionIndex { topic: index, partition }),
                Err(error) => results[index] = Err(error),
            }
        }
    }

    let listings = by_leader.iter().map(|(address, indexes)| async move {
        let listed = list_at_leader(brokers, address, topics, indexes).await;
        listed.unwrap_or_else(|error| vec![Err(error); indexes.len()])
    });
    for (index, listed) in by_leader.values().flatten().zip(join_all(listings).await.into_iter().flatten()) {
        match (&mut results[index.topic], listed) {
            (Ok(partitions), Ok(partition)) => partitions[index.partition as usize] = partition,
            (result, Err(error)) => *result = Err(error),
            (Err(_), Ok(_)) => {}
        }
    }
    results
}

/// Returns one result for each of the `indexes`, unless a call fails.
async fn list_at_leader(
    brokers: &Brokers,
    address: &str,
    topics: &[SourceTopic],
    indexes: &[PartitionIndex],
) -> Result<Vec<Result<Partition, MirrorError>>, MirrorError> {
    let list = |timestamp, isolation_level| list_offsets(brokers, address, topics, indexes, timestamp, isolation_level);
    // In this order, new records never look like an open transaction.
    let starts = list(EARLIEST, READ_UNCOMMITTED).await?;
    let ends = list(LATEST, READ_UNCOMMITTED).await?;
    let stable_ends = list(LATEST, READ_COMMITTED).await?;

    let partition = |index: usize| {
        let start = starts[index].clone()?;
        let end = ends[index].clone()?;
        let stable_end = stable_ends[index].clone()?.max(start);
        Ok(Partition {
            first_offset: start,
            next_offset: end.max(start),
            first_open_offset: Some(stable_end).filter(|stable_end| *stable_end < end),
            ..Partition::default()
        })
    };
    Ok((0..indexes.len()).map(partition).collect())
}

/// Returns one result for each of the `indexes`, unless the call fails.
async fn list_offsets(
    brokers: &Brokers,
    address: &str,
    topics: &[SourceTopic],
    indexes: &[PartitionIndex],
    timestamp: i64,
    isolation_level: i8,
) -> Result<Vec<Result<u64, MirrorError>>, MirrorError> {
    let query = |index: &PartitionIndex| OffsetQuery {
        partition: index.partition as i32,
        current_leader_epoch: topics[index.topic].leader_epoch(index.partition).unwrap_or(-1),
        timestamp,
        ..OffsetQuery::default()
    };
    let queries = indexes.chunk_by(|first, second| first.topic == second.topic).map(|indexes| ByTopic {
        name: topics[indexes[0].topic].name.clone(),
        partitions: indexes.iter().map(query).collect(),
    });
    let request = ListOffsetsRequest { isolation_level, topics: queries.collect(), ..ListOffsetsRequest::default() };
    let response = brokers.call(address, &request).await?;

    let mut found = BTreeMap::new();
    for ByTopic { name, partitions } in &response.topics {
        found.extend(partitions.iter().map(|listed| ((name, listed.partition), listed)));
    }
    let offset = |&PartitionIndex { topic, partition }: &PartitionIndex| {
        let name = &topics[topic].name;
        let missing = || unavailable(format!("{address} has listed no offset for {name:?}, partition {partition}"));
        let listed = found.get(&(name, partition as i32)).ok_or_else(missing)?;
        check_code(listed.error, || format!("list the offsets of {name:?}, partition {partition}"))?;
        u64::try_from(listed.offset).map_err(|_| missing())
    };
    Ok(indexes.iter().map(offset).collect())
}
