//! Finds the brokers and topics of a Kafka cluster.
//!
//! A broker that has lost contact with the controller keeps reporting its last state, in which it may still lead
//! partitions. So each request goes to another broker, and a leader epoch that goes backwards is rejected (KIP-320).

use crate::kafka::brokers::{Brokers, refused, unavailable};
use crate::{MirrorError, Side};
use seedlog_kafka::messages::{Broker, MetadataRequest, MetadataResponse, TopicMetadata};
use seedlog_kafka::{NO_UUID, Uuid};
use seedlog_runtime::Mutex;
use std::collections::BTreeMap;

/// One broker's view of the cluster.
#[derive(Debug, Default)]
pub(crate) struct ClusterMetadata {
    pub cluster_id: String,
    /// The address of that broker.
    pub broker_address: String,
    /// The address of each running broker, by id.
    pub addresses: BTreeMap<i32, String>,
    /// By name. The partitions are sorted by number.
    pub topics: BTreeMap<String, TopicMetadata>,
}

impl ClusterMetadata {
    fn new(broker_address: &str, response: MetadataResponse) -> ClusterMetadata {
        let mut topics = BTreeMap::new();
        for mut topic in response.topics {
            topic.partitions.sort_by_key(|partition| partition.partition);
            topics.insert(topic.name.clone().unwrap_or_default(), topic);
        }
        ClusterMetadata {
            cluster_id: response.cluster_id.unwrap_or_default(),
            broker_address: broker_address.to_owned(),
            addresses: response.brokers.iter().map(|broker| (broker.id, address_of(broker))).collect(),
            topics,
        }
    }

    /// The address of the partition's leader.
    pub fn leader(&self, topic: &str, partition: u32) -> Result<&str, MirrorError> {
        let found = self.topics.get(topic).and_then(|topic| topic.partitions.get(partition as usize));
        let address = found.and_then(|found| self.addresses.get(&found.leader_id));
        address
            .map(String::as_str)
            .ok_or_else(|| unavailable(format!("{topic:?}, partition {partition}, has no leader")))
    }
}

fn address_of(Broker { host, port, .. }: &Broker) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

#[derive(Debug, Default)]
pub(crate) struct MetadataFetcher(Mutex<KnownCluster>);

#[derive(Debug, Default)]
struct KnownCluster {
    id: Option<String>,
    addresses: Vec<String>,
    request_count: usize,
    /// The highest epoch that was seen, by topic id and partition.
    leader_epochs: BTreeMap<(Uuid, i32), i32>,
}

impl MetadataFetcher {
    pub async fn fetch(&self, brokers: &Brokers) -> Result<ClusterMetadata, MirrorError> {
        let request = MetadataRequest { topics: None, allow_auto_topic_creation: false, ..MetadataRequest::default() };
        let candidates = self.0.lock().next_candidates(&brokers.options.bootstrap);
        let mut first_error = None;
        for address in candidates {
            let fetched =
                brokers.call(&address, &request).await.map(|response| ClusterMetadata::new(&address, response));
            match fetched.and_then(|metadata| self.0.lock().accept(&address, metadata)) {
                Err(error) if error.is_transient() => first_error = first_error.or(Some(error)),
                ended => return ended,
            }
        }
        Err(first_error.unwrap_or_else(|| refused("no broker address was given".to_owned())))
    }
}

impl KnownCluster {
    fn next_candidates(&mut self, bootstrap: &[String]) -> Vec<String> {
        self.request_count += 1;
        let mut candidates = self.addresses.clone();
        candidates.rotate_left(self.request_count.checked_rem(self.addresses.len()).unwrap_or(0));
        candidates.extend(bootstrap.iter().filter(|address| !self.addresses.contains(address)).cloned());
        candidates
    }

    fn accept(&mut self, address: &str, metadata: ClusterMetadata) -> Result<ClusterMetadata, MirrorError> {
        if metadata.addresses.is_empty() {
            return Err(unavailable(format!("{address} is starting")));
        }
        let id = self.id.get_or_insert_with(|| metadata.cluster_id.clone());
        if *id != metadata.cluster_id {
            return Err(MirrorError::ClusterChanged { side: Side::Source, was: id.clone(), is: metadata.cluster_id });
        }

        // Without an id, a topic that was recreated would seem to go backwards.
        for topic in metadata.topics.values().filter(|topic| topic.id != NO_UUID) {
            for partition in &topic.partitions {
                let highest = self.leader_epochs.entry((topic.id, partition.partition)).or_insert(-1);
                if (0..*highest).contains(&partition.leader_epoch) {
                    return Err(unavailable(format!("{address} has outdated metadata")));
                }
                *highest = partition.leader_epoch.max(*highest);
            }
        }
        self.addresses = metadata.addresses.values().cloned().collect();
        Ok(metadata)
    }
}
