//! The connection of clients that speak the Kafka protocol. They react to its error codes as librdkafka and the Java
//! client do. Only Fetch has topic ids, so most of them work in topics that are never deleted.

pub mod list_offsets;

use super::*;
pub use seedlog_agent::Agent;
pub use seedlog_api::v1::StoredBatch;
pub use seedlog_client::kafka::messages::{
    ByTopic, FetchPartition, FetchRequest, FetchTopic, FetchedPartition, FindCoordinatorRequest, MetadataRequest,
    MetadataTopic,
};
pub use seedlog_client::kafka::{Api, Connection, ErrorCode, Request, Uuid};
pub use seedlog_runtime::clock;
pub use seedlog_runtime::rng::keyed;
pub use seedlog_runtime::rpc::Dialer;
pub use std::io;
pub use std::sync::Arc;

/// A Kafka connection that opens on demand, and moves to a random node after a failure.
pub struct KafkaSession {
    pub site: u32,
    pub caller: Caller,
    pub connection: Option<Connection>,
    /// Whether the client uses only the API versions before the flexible encoding.
    pub uses_old_versions: bool,
    /// The start time of the last fetch on this connection that was redirected to another replica.
    pub redirected_ns: Option<u64>,
    pub isolation_level: i8,
    pub rng: ChaCha12Rng,
}

impl KafkaSession {
    pub fn new(context: &ClientContext) -> KafkaSession {
        let mut rng = keyed(context.plan.seed, &["kafka requests".into(), u64::from(context.client).into()]);
        let uses_old_versions = rng.random_bool(0.3);
        KafkaSession {
            site: context.plan.site,
            caller: context.caller(),
            connection: None,
            uses_old_versions,
            redirected_ns: None,
            isolation_level: 0,
            rng,
        }
    }

    pub async fn connect(&mut self) -> io::Result<Connection> {
        let mut connection = Connection::open(&Dialer::default(), &address(self.site, self.caller.node())).await?;
        if self.uses_old_versions {
            for &api in Api::ALL.iter() {
                connection.limit_version(api, requests::draw_old_version(api, &mut self.rng));
            }
        }
        Ok(connection)
    }

    /// Sends all requests, and then waits for their responses. The last responses are missing if the connection ends
    /// or stays silent.
    pub async fn exchange<R: Request + 'static>(&mut self, requests: &mut [R]) -> Vec<R::Response> {
        for request in requests.iter_mut() {
            requests::vary_kafka_request(request, &mut self.rng);
        }
        let requests = &*requests;

        let mut responses = Vec::new();
        let exchanged = clock::timeout(RESPONSE_TIMEOUT, async {
            let mut connection = match self.connection.take() {
                Some(connection) => connection,
                None => self.connect().await?,
            };
            for request in requests {
                connection.send(request).await?;
            }

            for _ in requests {
                responses.push(connection.receive::<R>().await?);
            }
            Ok::<_, io::Error>(connection)
        });
        match exchanged.await {
            Ok(Ok(connection)) => self.connection = Some(connection),
            _ => self.switch_node(),
        }
        responses
    }

    pub async fn call<R: Request + 'static>(&mut self, request: R) -> Option<R::Response> {
        self.exchange(&mut [request]).await.pop()
    }

    /// The id of the topic that has this name now.
    pub async fn topic_id(&mut self, name: &str) -> Option<Uuid> {
        let topics = Some(vec![MetadataTopic::named(name)]);
        let request = MetadataRequest { topics, allow_auto_topic_creation: false, ..MetadataRequest::default() };
        let topic = self.call(request).await?.topics.pop()?;
        (topic.error == ErrorCode::NONE).then_some(topic.id)
    }

    /// An old client sends the name of the topic, and a new one its id.
    pub async fn fetch(
        &mut self,
        name: &str,
        id: Uuid,
        asked: FetchPartition,
        max_wait_ms: i32,
    ) -> Option<FetchedPartition> {
        let topics = vec![FetchTopic { name: name.to_owned(), id, partitions: vec![asked] }];
        let request = FetchRequest {
            max_wait_ms,
            min_bytes: 1,
            isolation_level: self.isolation_level,
            topics,
            ..FetchRequest::default()
        };
        self.call(request).await?.topics.pop()?.partitions.pop()
    }

    /// Asks for the coordinator of the group, and sends the next requests there.
    pub async fn find_coordinator(&mut self, context: &ClientContext, group: &str) -> Option<()> {
        let called_ns = now_ns();
        let found = self.call(FindCoordinatorRequest::of_group(group)).await?.into_single().node;
        let named = format!("{}:{}", found.host, found.port);
        let is_at = |(_, agent): &(u32, Arc<Agent>)| seedlog_raft::broker_id(agent.identity().node_id) == found.id;
        let node = context.world.agents().into_iter().find(is_at).map(|(number, _)| number);

        let leader = context.world.leader().map(|(number, _)| number);
        if node != leader && context.world.is_undisturbed_since(self.caller.node(), called_ns) {
            let what =
                format!("client {} was sent to {named} for group {group}, and node {leader:?} leads", context.client);
            context.world.fail("groups", what);
        }
        if node? != self.caller.node() {
            self.connection = None;
            self.caller.move_to(node?);
        }
        Some(())
    }

    /// The next request opens a new connection, probably to another node.
    pub fn switch_node(&mut self) {
        self.connection = None;
        self.redirected_ns = None;
        self.caller.fail_over();
    }
}

pub fn by_topic<P>(place: TopicPartition, partitions: Vec<P>) -> Vec<ByTopic<P>> {
    vec![ByTopic { name: place.topic.to_owned(), partitions }]
}

/// The records of a response from `offset` on.
pub fn fetched_records(context: &ClientContext, fetched: FetchedPartition, offset: u64) -> Vec<Record> {
    let ClientContext { client, place, world, .. } = context;
    let mut records = Vec::new();
    for (first_offset, batch) in fetched.batches.0.into_iter().filter(|(_, batch)| !batch.is_control()) {
        let stored = StoredBatch {
            first_offset: first_offset.cast_unsigned(),
            batch: batch.bytes().clone(),
            partition: place.partition,
            ..StoredBatch::default()
        };
        match stored.decode_records() {
            Ok(decoded) => records.extend(decoded.into_iter().filter(|record| record.offset >= offset)),
            Err(bad) => {
                world.fail("linearizable", format!("client {client} fetched offset {offset} of {place}: {bad}"))
            }
        }
    }
    records
}

/// Fails the run unless the error is retriable. Use this only where the topic and the client's permissions are never
/// removed.
pub fn expect_retriable(context: &ClientContext, request: &str, error: ErrorCode) {
    let what = format!("client {} got {error:?} for {request} in {}", context.client, context.place);
    match error {
        ErrorCode::UNKNOWN_TOPIC_OR_PARTITION | ErrorCode::UNKNOWN_TOPIC_ID => context.world.fail("topics", what),
        error if !error.is_retriable() => context.world.fail("kafka", what),
        _ => context.world.event(what),
    }
}

/// The offset after the last batch of a response, where a consumer continues.
pub fn fetched_end(fetched: &FetchedPartition) -> Option<u64> {
    let (first_offset, batch) = fetched.batches.0.last()?;
    Some(first_offset.cast_unsigned() + u64::from(batch.span()))
}
