//! gRPC producers that number their records, and send unanswered ones again. Each record must be in the log exactly
//! once. In some plans, the cluster has room for so few producers that it forgets or refuses them.

mod producer;

use crate::client::*;

// The numbers of the clients.
const PRODUCERS: u32 = 50;
const RESUMERS: u32 = 560;

#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Idempotent {
    /// Clients that repeat batches and raise their epochs.
    pub producers: u32,
    /// Clients that stop in the middle of their input, and start over with the same producer id.
    pub resumers: u32,
}

impl Workload for Idempotent {
    const NAME: &str = "idempotent";
    const SUMMARY: &str = "gRPC producers that retry and resume with sequence numbers";
    const WORK: &[&str] = &["repeated", "epoch_raised"];
    const RARE_STATES: &[&str] =
        &["producer_refused", "producer_forgotten", "five_batches_repeated", "skipped_what_the_log_had"];
    const RUNS_ON_PROCESSES: bool = true;

    fn draw(plan: &mut Plan, rng: &mut ChaCha12Rng) -> Option<Idempotent> {
        let mut workload = Idempotent { producers: rng.random_range(1..=2), resumers: rng.random_bool(0.5).into() };
        if rng.random_bool(0.5) {
            plan.limits.producer_bytes = rng.random_range(500..1_500);
            plan.limits.producer_idle_ms = pick(&[0, 4_000], rng);
            // More producers than the limit has room for.
            workload.producers = 4;
        }
        Some(workload)
    }

    fn start(self, clients: &mut Clients) {
        let plan = clients.plan().clone();
        for client in PRODUCERS..PRODUCERS + self.producers {
            clients.write_to(plan.spread_partition(client), client, producer::produce);
        }
        for client in RESUMERS..RESUMERS + self.resumers {
            clients.write_to(plan.partition_of(client), client, resumer::resume);
        }
    }
}
