//! A client with quotas writes and reads as fast as the nodes let it, with Kafka's protocol and with gRPC. It ignores
//! the throttle time in the responses.
//!
//! The client sends a series of requests of one kind to one node. If that node stays ready, the series must take as
//! long as the quota demands.

use crate::client::kafka::*;
use crate::client::*;
use seedlog_client::Quota;

/// The number of the client.
pub const THROTTLED: u32 = 657;
pub const THROTTLED_SUBJECT: &str = "throttled";

const BYTES_PER_S: u64 = 2_000;
const BURST_S: f64 = 10.0;
const VALUE_BYTES: usize = 1_500;
const REQUESTS_PER_SERIES: u64 = 18;
/// The clock of a node may run a quarter too fast.
const CLOCK_RATE_MAX: f64 = 1.25;

#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Quotas {
    /// Whether the client uses gRPC instead of Kafka's protocol.
    pub uses_grpc: bool,
}

struct ThrottledClient {
    context: ClientContext,
    settings: Quotas,
    session: KafkaSession,
}

impl Workload for Quotas {
    const NAME: &str = "quotas";
    const SUMMARY: &str = "a client exceeds its byte-rate quotas, and must be slowed down";
    const WORK: &[&str] = &["writes_throttled", "reads_throttled"];

    fn draw(_: &mut Plan, rng: &mut ChaCha12Rng) -> Option<Quotas> {
        Some(Quotas { uses_grpc: rng.random_bool(0.4) })
    }

    fn start(self, clients: &mut Clients) {
        let partition = clients.plan().lasting_partition(clients.plan().busy_partition());
        clients.write_to(partition, THROTTLED, move |context| run(context, self));
    }
}

async fn run(context: ClientContext, settings: Quotas) {
    let session = KafkaSession::new(&context);
    let mut client = ThrottledClient { context, settings, session };
    while !client.context.is_over() {
        client.write_and_read().await;
        client.session.switch_node();
        client.context.back_off().await;
    }
}

/// Each method returns `None` if a request has failed, or the client must stop.
impl ThrottledClient {
    async fn write_and_read(&mut self) -> Option<()> {
        let node = self.session.caller.node();
        let client = Caller::pinned_to(&self.context.plan, node).at(self.context.place).fresh_client();
        let began_ns = now_ns();
        let quota = Quota {
            user: Some(format!("CN={THROTTLED_SUBJECT}")),
            client_id: None,
            producer_byte_rate: Some(BYTES_PER_S),
            consumer_byte_rate: Some(BYTES_PER_S),
        };
        client.set_quota(quota).await.ok()?;
        // After this call, the node has certainly applied the quota.
        client.list_quotas().await.ok()?;

        let mut offset = 0;
        let writes_began_ns = now_ns();
        for _ in 0..REQUESTS_PER_SERIES {
            offset = self.write(&client).await?;
        }
        self.check_series("writes_throttled", node, began_ns, writes_began_ns);

        let topic_id = self.session.topic_id(self.context.place.topic).await?;
        let reads_began_ns = now_ns();
        for _ in 0..REQUESTS_PER_SERIES {
            self.read(&client, topic_id, offset).await?;
        }
        self.check_series("reads_throttled", node, began_ns, reads_began_ns);
        Some(())
    }

    /// Writes one record, and returns its offset.
    async fn write(&mut self, client: &Client) -> Option<u64> {
        if self.context.is_over() {
            return None;
        }
        let write = PreparedWrite::new(&mut self.context, VALUE_BYTES);
        if self.settings.uses_grpc {
            write.send(&self.context, client).await
        } else {
            write.send_with_kafka(&self.context, &mut self.session, None).await
        }
    }

    /// Reads the record at `offset`.
    async fn read(&mut self, client: &Client, topic_id: Uuid, offset: u64) -> Option<()> {
        let TopicPartition { topic, partition, .. } = self.context.place;
        if self.context.is_over() {
            return None;
        }
        if self.settings.uses_grpc {
            return client.consume(offset).await.ok().map(drop);
        }

        let asked = FetchPartition {
            partition: partition.cast_signed(),
            offset: offset.cast_signed(),
            max_bytes: 1,
            ..FetchPartition::default()
        };
        let fetched = self.session.fetch(topic, topic_id, asked, 100).await?;
        (fetched.batches.0.first()?.0 == offset.cast_signed()).then_some(())
    }

    /// The node grants a burst at once, and admits the last request before it is paid for. `quota_set_ns` is
    /// the time since which the node must have run.
    fn check_series(&self, counter: &str, node: u32, quota_set_ns: u64, began_ns: u64) {
        if !self.context.world.is_ready_since(node, quota_set_ns) {
            return;
        }
        let elapsed_s = (now_ns() - began_ns) as f64 / 1e9;
        let paid_bytes = (REQUESTS_PER_SERIES - 1) * VALUE_BYTES as u64;
        if paid_bytes as f64 > BYTES_PER_S as f64 * (CLOCK_RATE_MAX * elapsed_s + BURST_S) {
            let what =
                format!("node {node} served {paid_bytes} bytes in {elapsed_s:.3} s, and the quota is {BYTES_PER_S}");
            self.context.fail("limits", what);
        }
        self.context.count(counter);
    }
}
