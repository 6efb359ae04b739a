//! Reads the topics, partitions and groups that the user names on the command line.

use crate::failure::Failure;
use seedlog_client::{ApiError, Partition, Topic, check_group_name, check_topic_name};

/// Reads the name of a group from the command line.
pub fn parse_group_name(given: &str) -> Result<String, String> {
    check_group_name(given).map(|()| given.to_owned()).map_err(|error| error.to_string())
}

/// Reads the name of a topic from the command line.
pub fn parse_topic_name(given: &str) -> Result<String, String> {
    check_topic_name(given).map(|()| given.to_owned()).map_err(|error| error.to_string())
}

/// The partitions of a topic with their numbers.
pub fn numbered_partitions(topic: &Topic) -> impl Iterator<Item = (u32, &Partition)> {
    (0..).zip(&topic.partitions)
}

/// The partition that `--partition` names, or else the only one.
///
/// # Errors
/// If the topic lacks this partition, or has several and none is named.
pub fn select_partition(topic: &Topic, given: Option<u32>) -> Result<(u32, &Partition), Failure> {
    let name = topic.name.clone();
    let partitions = topic.partitions.len() as u32;
    if given.is_none() && partitions > 1 {
        return Err(Failure::usage(format!("{} with --partition", ApiError::PartitionRequired { name, partitions })));
    }
    let partition = given.unwrap_or(0);
    let found = numbered_partitions(topic).nth(partition as usize);
    found.ok_or_else(|| Failure::usage(ApiError::UnknownPartition { name, partition, partitions }))
}
