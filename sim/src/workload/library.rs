//! Applications that use the `Cluster` of the client library, which finds the leader and retries by itself. Each record
//! must be in the log exactly once, and no client may keep waiting for a node that is cut off.

use super::idempotent::Idempotent;
use crate::client::*;
use crate::plan::{Fault, FaultTarget, LinkDirection, PlannedFault};

// The numbers of the clients.
const PRODUCERS: u32 = 500;
const CONSUMERS: u32 = 600;
const RETURNING_CONSUMER: u32 = 610;

#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Library {
    /// Every second producer has many records in flight.
    pub producers: u32,
    /// Clients with several tasks, each of which waits for its record.
    pub callers: u32,
    /// Every second consumer follows all partitions of its topic.
    pub consumers: u32,
    /// Whether a consumer begins at offset 0 when the faults end.
    pub has_returning_consumer: bool,
}

impl Workload for Library {
    const NAME: &str = "library";
    const SUMMARY: &str = "producers and consumers of the client library, which follows leader changes";
    const WORK: &[&str] = &["library_record_delivered", "repeated_by_the_cluster_client"];
    const RARE_STATES: &[&str] = &["callers_shared_a_stream", "producer_ended_at_a_failure"];
    const WEIGHT: u32 = 3;
    const RUNS_ON_PROCESSES: bool = true;

    fn draw(plan: &mut Plan, rng: &mut ChaCha12Rng) -> Option<Library> {
        if plan.nodes > 1 && rng.random_bool(0.3) {
            isolate_leader(plan, rng);
        }
        // The hardest case for a producer is a batch without a response, above all if the cluster forgets it meanwhile.
        if rng.random_bool(0.6) {
            lose_responses(plan, rng);
        }
        if rng.random_bool(0.25) {
            plan.limits.producer_bytes = 700;
            plan.workloads.update(|idempotent: &mut Idempotent| idempotent.producers = 3);
        }
        Some(Library {
            producers: pick(&[2, 2, 4], rng),
            callers: rng.random_bool(0.4).into(),
            consumers: rng.random_range(1..=2),
            has_returning_consumer: rng.random_bool(0.7),
        })
    }

    fn start(self, clients: &mut Clients) {
        let plan = clients.plan().clone();
        for client in PRODUCERS..PRODUCERS + self.producers {
            if client.is_multiple_of(2) {
                clients.write_to(plan.partition_of(client), client, cluster::produce);
            } else {
                clients.write_to(plan.busy_partition(), client, cluster::pipeline);
            }
        }
        for client in CALLERS..CALLERS + self.callers {
            clients.write_to(plan.busy_partition(), client, cluster::produce_from_many_tasks);
        }
        for client in CONSUMERS..CONSUMERS + self.consumers {
            if client.is_multiple_of(2) {
                clients.read_from(plan.spread_partition(client), client, cluster::tail);
            } else {
                clients
                    .read_from(plan.spread_partition(client), client, |context| cluster::tail_topic(context, |_| {}));
            }
        }
        if self.has_returning_consumer {
            clients.read_from(plan.busy_partition(), RETURNING_CONSUMER, cluster::return_late);
        }
    }
}

/// Cuts off the leader for long enough to notice a client that keeps waiting for it.
fn isolate_leader(plan: &mut Plan, rng: &mut ChaCha12Rng) {
    let at_ms = rng.random_range(500..plan.trouble_ms / 2);
    let for_ms = rng.random_range(8_000..12_000);
    let fault = Fault::Isolate { way: pick(&[LinkDirection::Both, LinkDirection::Out], rng), clients: false, for_ms };
    plan.faults.push(PlannedFault { at_ms, node: FaultTarget::Leader, fault });
    plan.trouble_ms = plan.trouble_ms.max(at_ms + for_ms);
}

fn lose_responses(plan: &mut Plan, rng: &mut ChaCha12Rng) {
    let at_ms = rng.random_range(500..plan.trouble_ms / 2);
    let fault = Fault::LostAnswers { for_ms: rng.random_range(1_500..4_000) };
    plan.faults.push(PlannedFault { at_ms, node: FaultTarget::default(), fault });
}
