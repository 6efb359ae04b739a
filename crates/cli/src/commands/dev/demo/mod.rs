//! `seedlog dev --demo`: the topics and consumer groups of a small shop. The demo is an ordinary client of the nodes.

mod groups;
mod shop;
mod topics;

use super::certs_dir::{self, CertsDir};
use crate::failure::Failure;
use futures_util::future::{join, join_all};
use seedlog_client::{Cluster, ClusterOptions, Error, Outcome};
use seedlog_runtime::{Task, clock};
use std::net::SocketAddr;
use std::time::Duration;

/// Commands to try, for the message that `seedlog dev` prints when it is ready.
const COMMANDS: [&str; 3] = ["consume -t orders --follow", "group list", "group describe shipping"];
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// Runs the demo against ready nodes until the task is dropped.
pub fn start(nodes: &[SocketAddr], certs_dir: Option<&CertsDir>) -> Result<Task<()>, Failure> {
    let dialer = certs_dir::dialer(certs_dir)?;
    let options = ClusterOptions { dialer, ..ClusterOptions::default() };
    let cluster = Cluster::connect_with(nodes.iter().map(SocketAddr::to_string), options)?;
    Ok(Task::spawn(async move {
        join_all(topics::TOPICS.iter().map(|sample| run_topic(&cluster, sample))).await;
    }))
}

/// Tells the user what to look at.
pub fn suggestions() -> String {
    let names = topics::TOPICS.each_ref().map(|topic| topic.name).join(", ");
    let commands = COMMANDS.map(|command| format!("  seedlog {command}\n")).concat();
    format!("\nthe demo writes to the topics {names}; the group shipping falls behind:\n{commands}")
}

/// Creates a topic, and runs its producer and its consumers.
async fn run_topic(cluster: &Cluster, sample: &topics::SampleTopic) {
    let topic = cluster.topic(sample.name);
    let Some(id) = retrying(sample.name, || sample.create(&topic)).await else { return };
    // With the id, a write does not create the topic again after the user has deleted it.
    let topic = &topic.topic_id(id);

    let mut consumers = Vec::new();
    for group in sample.groups {
        consumers.push(retrying(group.name, move || group.run(topic)));
    }
    join(retrying(sample.name, || sample.produce(topic)), join_all(consumers)).await;
}

/// Runs `part`, and retries after errors that a killed node can cause. Logs any other error and returns `None`.
async fn retrying<T, F: Future<Output = Result<T, Error>>>(name: &str, part: impl Fn() -> F) -> Option<T> {
    loop {
        match part().await {
            Ok(result) => return Some(result),
            Err(error) if error.is_transient() || error.outcome() == Outcome::Unknown => {
                tracing::debug!("the demo retries {name}: {error}");
                clock::sleep(RETRY_PAUSE).await;
            }
            Err(error) => {
                tracing::warn!("the demo continues without {name}: {error}");
                return None;
            }
        }
    }
}
