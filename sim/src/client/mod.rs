//! What the clients of all [workloads](crate::workload) share: connections, the generators of records and request
//! options, and the basic producers and consumers. Workloads import this module with a glob.

pub mod admin;
pub mod by_name;
mod caller;
pub mod cluster;
pub mod consumer;
mod context;
pub mod fencer;
pub mod fetcher;
#[cfg(madsim)]
pub mod inspector;
pub mod kafka;
pub mod last_writes;
#[cfg(madsim)]
pub mod local;
mod machine;
mod prepared_write;
pub mod producer;
mod read_call;
pub mod reader;
pub mod records;
pub mod requests;
mod responses;
pub mod resumer;
pub mod topics;
pub mod upgrader;
#[cfg(madsim)]
pub mod window;

pub use crate::histories::{CallId, ExistenceResponse, TopicPartition};
pub use crate::history::{AnsweredCall, Outcome, PartitionFact, Produce};
pub use crate::plan::Plan;
pub use crate::workload::{Clients, Workload};
pub use crate::world::{World, now_ns};
pub use caller::Caller;
pub use context::{ClientContext, is_long_deleted};
pub use futures_util::future::join_all;
pub use machine::{ClientMachine, address};
pub use prepared_write::PreparedWrite;
pub use producer::record_produce_response;
pub use rand::RngExt;
pub use rand_chacha::ChaCha12Rng;
pub use read_call::{ReadCall, ReadProtocol};
pub use responses::*;
pub use seedlog_client::{
    ApiError, Client, Compression, Error, Fencing, Options, Outcome as Certainty, Record, TopicChange,
};
pub use serde::{Deserialize, Serialize};
pub use std::time::Duration;

// The numbers of the clients that this module knows. Each workload numbers its others.
pub const CALLERS: u32 = 550;
pub const BY_NAME: u32 = 580;
const OLD_TOPIC_PRODUCERS: u32 = 750;
const OLD_TOPIC_READERS: u32 = 760;
pub const ADMIN: u32 = 900;
const LOCAL_CLIENT: u32 = 902;
const WINDOW: u32 = 903;
/// The client that reads the whole log at the end.
pub const READER: u32 = 1_000;

/// The most unanswered requests in one stream.
pub const IN_FLIGHT_MAX: usize = 8;
/// How long a client waits for a response.
pub const RESPONSE_TIMEOUT: Duration = Duration::from_secs(4);
/// After heal, every node must serve within this simulated time.
pub const RECOVERY_TIMEOUT: Duration = Duration::from_secs(20);

/// Starts the clients that belong to the plan's topics and upgrades, and not to a workload.
pub fn start_administrators(clients: &mut Clients) {
    let plan = clients.plan().clone();
    let world = clients.world().clone();
    for (topic, partitions) in plan.topics() {
        clients.spawn_writer(ADMIN, topics::manage_topic(plan.clone(), world.clone(), topic, partitions));
    }
    clients.spawn_writer(ADMIN, upgrader::raise(plan.clone(), world));

    let old: Vec<_> = plan.partitions().into_iter().filter(|(topic, _)| plan.old_topic() == Some(topic)).collect();
    for (client, partition) in (OLD_TOPIC_PRODUCERS..).zip(&old) {
        clients.write_to(*partition, client, producer::unary);
    }
    if let Some(first) = old.first() {
        clients.read_from(*first, OLD_TOPIC_READERS, fetcher::send_random_reads);
    }
    for (node, partition) in (1..=plan.nodes).zip(old.iter().cycle()) {
        clients.read_from(*partition, OLD_TOPIC_READERS + node, move |context| fetcher::read_old(context, node));
    }
}

/// One of the `choices`, each with the same chance.
pub fn pick<T: Copy>(choices: &[T], rng: &mut ChaCha12Rng) -> T {
    choices[rng.random_range(0..choices.len())]
}

/// A random duration between zero and twice the mean.
pub fn draw_pause(mean_ms: u64, rng: &mut ChaCha12Rng) -> Duration {
    Duration::from_micros(rng.random_range(0..=2_000 * mean_ms))
}

pub fn draw_backoff(rng: &mut ChaCha12Rng) -> Duration {
    Duration::from_millis(rng.random_range(20..200))
}

/// A client of one node, with the usual options of the simulation.
pub fn connect_to_node(site: u32, node: u32, tail_records_max: u32) -> Client {
    // The simulated time selects the codec, so it varies between clients but is deterministic.
    let compression = Compression::ALL[(now_ns() / 1_000 % 5) as usize];
    let options = Options {
        compression,
        response_timeout: RESPONSE_TIMEOUT,
        in_flight_max: IN_FLIGHT_MAX,
        tail_records_max,
        ..Options::default()
    };
    connect_with_options(site, node, options)
}

pub fn connect_with_options(site: u32, node: u32, options: Options) -> Client {
    Client::connect_with(&address(site, node), options).expect("an address")
}

/// Binds a client to a partition and to the id of its topic. Requests for the default partition name no topic, like
/// those of the clients in *Distributed Services with Go*.
pub fn bind_to_partition(client: Client, place: TopicPartition) -> Client {
    match place {
        TopicPartition::DEFAULT => client,
        TopicPartition { topic, topic_id, partition } => client.topic(topic).topic_id(topic_id).partition(partition),
    }
}
