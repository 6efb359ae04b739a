//! Asks the brokers what is on their disks. This also reveals the topics that Kafka hides from the client.

use crate::kafka::brokers::{Brokers, refused};
use crate::kafka::metadata::ClusterMetadata;
use crate::{MirrorError, MirrorOptions};
use seedlog_kafka::messages::DescribeLogDirsRequest;
use std::collections::BTreeMap;

/// The bytes of the largest replica, by topic and partition.
#[derive(Default)]
pub(crate) struct PartitionSizes(BTreeMap<String, BTreeMap<i32, u64>>);

impl PartitionSizes {
    /// Needs Kafka 1.0, and the permission Describe on the cluster.
    pub async fn read(brokers: &Brokers, metadata: &ClusterMetadata) -> Result<PartitionSizes, MirrorError> {
        let mut sizes = PartitionSizes::default();
        for address in metadata.addresses.values() {
            let directories = brokers.call(address, &DescribeLogDirsRequest { topics: None }).await?.directories;
            if directories.is_empty() {
                return Err(refused(format!("{address} does not describe its disks")));
            }
            for topic in directories.into_iter().flat_map(|directory| directory.topics) {
                for replica in topic.partitions {
                    let largest = sizes.0.entry(topic.name.clone()).or_default().entry(replica.partition).or_default();
                    *largest = (replica.bytes.max(0) as u64).max(*largest);
                }
            }
        }
        Ok(sizes)
    }

    pub fn of(&self, topic: &str) -> impl Iterator<Item = u64> {
        self.0.get(topic).into_iter().flat_map(|sizes| sizes.values().copied())
    }

    /// The selected topics that `metadata` lacks. It cannot say which of them are internal, but their names do.
    pub fn hidden_topics(&self, metadata: &ClusterMetadata, options: &MirrorOptions) -> Vec<&str> {
        let is_hidden = |name: &&str| !metadata.topics.contains_key(*name) && !name.starts_with("__");
        self.0.keys().map(String::as_str).filter(is_hidden).filter(|name| options.selects(name)).collect()
    }
}
