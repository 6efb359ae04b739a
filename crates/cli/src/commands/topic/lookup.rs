//! Looks up the topic that the user names on the command line.

use crate::args::parse_topic_name;
use crate::connect::{self, Connection, RespondingNode};
use crate::failure::Failure;
use clap::Args;
use seedlog_client::{Client, DescribeTopicResponse, Topic};

#[derive(Debug, Args)]
pub struct TopicArgs {
    /// Topic name
    #[arg(value_parser = parse_topic_name)]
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
