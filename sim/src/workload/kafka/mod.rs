//! Producers and consumers that speak the Kafka protocol byte for byte, some with old versions. Their records and
//! responses pass the same checks as those of gRPC clients.

mod consumer;
mod producer;
mod reader;

use super::conditional::Conditional;
use super::retention::Trimming;
use crate::client::kafka::*;
use crate::client::*;

// The numbers of the clients.
const CONSUMERS: u32 = 620;
const PRODUCERS: u32 = 640;
const READERS: u32 = 660;

#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Kafka {
    /// Idempotent producers with five requests in flight.
    pub producers: u32,
    /// Clients that follow one partition, and look up offsets.
    pub readers: u32,
    /// Clients that fetch all partitions with one request.
    pub consumers: u32,
}

impl Workload for Kafka {
    const NAME: &str = "kafka";
    const SUMMARY: &str = "idempotent producers and consumers in the Kafka protocol";
    const WORK: &[&str] = &["kafka_batch_acked", "kafka_record_fetched"];
    const RARE_STATES: &[&str] = &[
        "kafka_batch_repeated",
        "kafka_sequence_wrapped",
        "kafka_offset_by_time",
        "kafka_fetch_redirected",
        "kafka_consumer_sent_back",
        "kafka_fetch_of_several_partitions",
    ];
    const WEIGHT: u32 = 3;
    const RUNS_ON_PROCESSES: bool = true;

    fn draw(plan: &mut Plan, rng: &mut ChaCha12Rng) -> Option<Kafka> {
        // A trim inside a batch leaves records that no response may show.
        if rng.random_bool(0.3) {
            plan.workloads.insert(&Trimming { trim_ms_mean: 700, ..Trimming::default() });
        }
        Some(Kafka { producers: pick(&[1, 1, 2], rng), readers: 1, consumers: 1 })
    }

    fn start(self, clients: &mut Clients) {
        let plan = clients.plan().clone();
        for client in PRODUCERS..PRODUCERS + self.producers {
            clients.write_to(plan.lasting_partition(plan.spread_partition(client)), client, producer::produce);
        }
        for client in READERS..READERS + self.readers {
            clients.read_from(plan.lasting_partition(plan.spread_partition(client)), client, reader::tail);
        }
        // These clients need the reference model.
        if cfg!(madsim) {
            for client in CONSUMERS..CONSUMERS + self.consumers {
                clients.read_from(plan.lasting_partition(plan.busy_partition()), client, consumer::consume);
            }
        }
    }

    fn progress(&self, plan: &Plan) -> Vec<&'static str> {
        let may_be_refused = plan.limits.producer_bytes > 0 || plan.workloads.contains::<Conditional>();
        if self.producers.min(self.readers) == 0 || may_be_refused { Vec::new() } else { Self::WORK.to_vec() }
    }
}
