//! Looks up the topic and the partition that the user names on the command line.

use crate::connect::{self, Connection, RespondingNode};
use crate::failure::Failure;
use clap::Args;
use seedlog_client::{ApiError, Client, DescribeTopicResponse, Partition, Topic, check_topic_name};

#[derive(Debug, Args)]
pub struct TopicArgs {
    /// Topic name
    #[arg(value_parser = parse_name)]
    pub name: String,

    #[command(flatten)]
    pub connection: Connection,
}

/// The description of a topic, and a client for the node at `addr` that returned it.
pub struct ExistingTopic {
    pub addr: String,
    /// Bound to the topic's id, so that a confirmed action cannot affect a newer topic with the same name.
    pub client: Client,
    pub topic: Topic,
    /// The rest of the node's response.
    pub described: DescribeTopicResponse,
}

impl TopicArgs {
    /// # Errors
    /// If no node responds, or the topic does not exist.
    pub async fn open(&self) -> Result<ExistingTopic, Failure> {
        let RespondingNode { addr, client, .. } = connect::started_node(&self.connection, None).await?;
        let client = client.topic(&self.name);
        let (topic, described) = describe(&client, &addr).await?;
        Ok(ExistingTopic { addr, client: client.topic_id(topic.id), topic, described })
    }
}

/// The topic of `client` as it is now, and the rest of the response of the node at `addr`.
pub async fn describe(client: &Client, addr: &str) -> Result<(Topic, DescribeTopicResponse), Failure> {
    let mut described = client.describe().await.map_err(|error| Failure::call(addr, error))?;
    Ok((described.topic.take().unwrap_or_default(), described))
}

/// Reads the name of a topic from the command line.
pub fn parse_name(given: &str) -> Result<String, String> {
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
