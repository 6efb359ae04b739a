//! A client with a quota writes or reads as fast as the nodes let it, with Kafka's protocol or with gRPC. It ignores
//! the throttle time in the responses.
//!
//! A series of requests must take as long as the quota demands, also if the client moves to another node in between.
//! Once the quota is removed, the client must be fast again.

mod admin;

use crate::client::kafka::*;
use crate::client::*;
use crate::health::RECOVERY_NS;
use seedlog_raft::ANNOUNCE_INTERVAL;
use seedlog_state::quotas::QuotaKind;

/// The number of the client.
pub const THROTTLED: u32 = 657;
pub const THROTTLED_SUBJECT: &str = "throttled";

const BYTES_PER_S: u64 = 1_000;
const BURST_S: f64 = 10.0;
const VALUE_BYTES: u64 = 1_500;
/// These requests use up the burst.
const BURST_REQUESTS: u64 = 7;
/// The clock of a node may run a quarter too fast.
const CLOCK_RATE_MAX: f64 = 1.25;
/// Without a quota, a healthy cluster serves these requests in this time. With the quota, they would take longer.
const UNTHROTTLED_REQUESTS: u64 = 4;
const UNTHROTTLED_TIME_MAX: Duration = Duration::from_millis(3_500);

#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Quotas {
    /// Whether the client uses gRPC instead of Kafka's protocol.
    pub uses_grpc: bool,
    /// Whether the quota limits reads instead of writes.
    pub limits_reads: bool,
    /// Whether the client sends only one series, when all faults and writers have ended. It then moves to another node
    /// in the middle.
    pub runs_alone: bool,
    /// Whether the quota is removed for good after a series.
    pub is_removed: bool,
}

struct ThrottledClient {
    context: ClientContext,
    settings: Quotas,
    session: KafkaSession,
    /// The record that the client reads again and again, and the id of its topic.
    record: (u64, Uuid),
}

impl Workload for Quotas {
    const NAME: &str = "quotas";
    const SUMMARY: &str = "a client exceeds its byte-rate quota, and must be slowed down until that is removed";
    const WORK: &[&str] = &["writes_throttled", "reads_throttled"];
    const RARE_STATES: &[&str] = &["throttled_across_nodes", "fast_after_a_removed_quota"];
    const WEIGHT: u32 = 3;

    fn draw(plan: &mut Plan, rng: &mut ChaCha12Rng) -> Option<Quotas> {
        let runs_alone = rng.random_bool(0.5);
        if runs_alone {
            // The nodes do not repeat a lost announcement of usage.
            plan.network.loss_per_mille = 0;
        }
        Some(Quotas {
            uses_grpc: rng.random_bool(0.5),
            limits_reads: rng.random_bool(0.5),
            runs_alone,
            is_removed: rng.random_bool(0.6),
        })
    }

    fn start(self, clients: &mut Clients) {
        let partition = clients.plan().lasting_partition(clients.plan().busy_partition());
        let machine = *clients.machine(THROTTLED);
        if !self.runs_alone {
            return clients.write_to(partition, THROTTLED, move |context| run(context, self, machine));
        }

        let mut context = clients.context(THROTTLED);
        clients.after_writers(async move {
            context.place = context.world.lock().history.find(partition).expect("the topic stays");
            clock::sleep(Duration::from_nanos(RECOVERY_NS)).await;
            machine.spawn(run(context, self, machine)).await.expect("a client does not panic");
        });
    }
}

async fn run(context: ClientContext, settings: Quotas, machine: ClientMachine) {
    let session = KafkaSession::new(&context);
    let mut client = ThrottledClient { context, settings, session, record: Default::default() };
    loop {
        let is_throttled = client.exceed_quota().await.is_some();
        let is_removed = is_throttled && settings.is_removed && client.remove_quota().await.is_some();
        if is_removed || client.context.is_over() {
            // A write that the client has given up could wait in a throttled connection until after the last reads.
            return machine.break_connections();
        }
        client.session.switch_node();
        client.context.back_off().await;
    }
}

/// Each method returns `None` if a request has failed, or the client must stop.
impl ThrottledClient {
    fn kind(&self) -> QuotaKind {
        if self.settings.limits_reads { QuotaKind::Consumer } else { QuotaKind::Producer }
    }

    fn grpc_client(&self) -> Client {
        Caller::pinned_to(&self.context.plan, self.session.caller.node()).at(self.context.place).fresh_client()
    }

    /// The nodes grant a burst at once, and admit the last request before it is paid for.
    async fn exceed_quota(&mut self) -> Option<()> {
        let first_node = Some(self.session.caller.node()).filter(|node| self.context.world.is_ready(*node))?;
        let asked_ns = now_ns();
        self.set_quota(Some(BYTES_PER_S)).await?;
        if self.settings.limits_reads {
            self.record = (self.write().await?, self.session.topic_id(self.context.place.topic).await?);
        }

        let began_ns = now_ns();
        self.send_requests(BURST_REQUESTS).await?;
        let has_moved = self.settings.runs_alone && self.move_on().await;
        let more_requests = if has_moved { 4 } else { 2 };
        self.send_requests(more_requests).await?;

        let node = self.session.caller.node();
        let world = &self.context.world;
        let is_counted = if has_moved {
            [first_node, node].into_iter().all(|node| world.is_prompt_since(node, began_ns))
        } else {
            world.is_ready_since(node, asked_ns)
        };
        if is_counted && self.has_had_rate(Some(BYTES_PER_S), began_ns) {
            let elapsed_s = (now_ns() - began_ns) as f64 / 1e9;
            let paid_bytes = (BURST_REQUESTS + more_requests - 1) * VALUE_BYTES;
            if paid_bytes as f64 > BYTES_PER_S as f64 * (CLOCK_RATE_MAX * elapsed_s + BURST_S) {
                let served = format!("{paid_bytes} bytes in {elapsed_s:.3} s, first at node {first_node}");
                self.context
                    .fail("limits", format!("a client got {served}, then at {node}; its quota is {BYTES_PER_S}"));
            }
            self.context.count(if self.settings.limits_reads { "reads_throttled" } else { "writes_throttled" });
            if has_moved {
                self.context.count("throttled_across_nodes");
            }
        }
        Some(())
    }

    /// Moves to the next node, once that has heard of the client's usage. Returns false if it may never hear of it.
    async fn move_on(&mut self) -> bool {
        let plan = &self.context.plan;
        if plan.nodes == 1 || plan.network.loss_per_mille > 0 {
            return false;
        }
        clock::sleep(ANNOUNCE_INTERVAL * 3 / 2).await;
        self.session.connection = None;
        self.session.caller.move_to(self.session.caller.node() % plan.nodes + 1);
        true
    }

    async fn remove_quota(&mut self) -> Option<()> {
        self.set_quota(None).await?;
        let node = self.session.caller.node();
        let began_ns = now_ns();
        match clock::timeout(UNTHROTTLED_TIME_MAX, self.send_requests(UNTHROTTLED_REQUESTS)).await {
            Ok(Some(())) => self.context.count("fast_after_a_removed_quota"),
            Err(_) if self.context.world.is_prompt_since(node, began_ns) && self.has_had_rate(None, began_ns) => {
                self.context.fail("limits", format!("node {node} slows down a client whose quota is removed"));
            }
            _ => {}
        }
        Some(())
    }

    async fn send_requests(&mut self, count: u64) -> Option<()> {
        for _ in 0..count {
            if self.context.is_over() && !self.settings.runs_alone {
                return None;
            }
            if self.settings.limits_reads { self.read().await? } else { self.write().await.map(drop)? }
        }
        Some(())
    }

    /// Writes one record, and returns its offset.
    async fn write(&mut self) -> Option<u64> {
        let write = PreparedWrite::new(&mut self.context, VALUE_BYTES as usize);
        if self.settings.uses_grpc {
            write.send(&self.context, &self.grpc_client()).await
        } else {
            write.send_with_kafka(&self.context, &mut self.session, None).await
        }
    }

    async fn read(&mut self) -> Option<()> {
        let TopicPartition { topic, partition, .. } = self.context.place;
        let (offset, topic_id) = self.record;
        if self.settings.uses_grpc {
            return self.grpc_client().consume(offset).await.ok().map(drop);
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
}
