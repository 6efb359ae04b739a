//! gRPC clients that talk to one node at a time and never retry a write. Each value is unique, so the checks of the
//! history can follow it from its call to every read.

mod late_tail;
mod slow_tail;

use super::conditional::Conditional;
use crate::client::*;

// The numbers of the clients.
const PRODUCERS: u32 = 0;
const CONSUMERS: u32 = 100;
const FETCHERS: u32 = 400;
const LATE_TAILS: u32 = 800;
const SLOW_TAILS: u32 = 820;

#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Native {
    /// Every second producer uses a stream, and the others make single calls.
    pub producers: u32,
    /// Clients that follow the end of a partition.
    pub consumers: u32,
    /// Clients that send single read requests.
    pub fetchers: u32,
    /// Clients that keep opening tails at the start, at the end or at a time.
    pub late_tails: u32,
    /// Clients that fall thousands of records behind, and resume at other nodes.
    pub slow_tails: u32,
}

impl Workload for Native {
    const NAME: &str = "native";
    const SUMMARY: &str = "gRPC producers and consumers at single nodes, without retries";
    const WORK: &[&str] = &["native_batch_acked", "tail_record_read", "describe"];
    const RARE_STATES: &[&str] = &[
        "start_at_a_time",
        "waited_and_read",
        "waited_in_vain",
        "asked_past_the_end",
        "read_index_on_follower",
        "tail_from_a_time",
        "tail_from_the_end",
        "tail_of_a_trimmed_log",
        "slow_tail_caught_up",
        "forwarded_produce",
    ];
    const RUNS_ON_PROCESSES: bool = true;

    fn draw(_: &mut Plan, rng: &mut ChaCha12Rng) -> Option<Native> {
        Some(Native {
            producers: rng.random_range(1..=3),
            consumers: rng.random_range(1..=2),
            fetchers: rng.random_range(0..=2),
            late_tails: 1,
            slow_tails: rng.random_bool(0.2).into(),
        })
    }

    fn start(self, clients: &mut Clients) {
        let plan = clients.plan().clone();
        for client in PRODUCERS..PRODUCERS + self.producers {
            if client.is_multiple_of(2) {
                clients.write_to(plan.spread_partition(client), client, producer::unary);
            } else {
                clients.write_to(plan.spread_partition(client), client, producer::pipelined);
            }
        }
        for client in CONSUMERS..CONSUMERS + self.consumers {
            clients.read_from(plan.spread_partition(client), client, consumer::tail);
        }
        for client in FETCHERS..FETCHERS + self.fetchers {
            clients.read_from(plan.spread_partition(client), client, fetcher::send_random_reads);
        }
        for client in LATE_TAILS..LATE_TAILS + self.late_tails {
            clients.read_from(plan.spread_partition(client), client, late_tail::open_tails);
        }
        for client in SLOW_TAILS..SLOW_TAILS + self.slow_tails {
            clients.write_to(plan.busy_partition(), client, slow_tail::fall_behind);
        }
    }

    fn progress(&self, plan: &Plan) -> Vec<&'static str> {
        let is_fenced = plan.workloads.get::<Conditional>().is_some_and(|conditional| conditional.fencers > 0);
        match self {
            _ if is_fenced => Vec::new(),
            Native { producers: 0, .. } => Vec::new(),
            Native { consumers: 0, .. } => vec!["native_batch_acked"],
            _ => vec!["native_batch_acked", "tail_record_read"],
        }
    }
}

impl Native {
    /// Makes sure that the busy partition gets records, for a workload or a fault that needs some.
    pub fn ensure_producer(plan: &mut Plan) {
        plan.workloads.update(|native: &mut Native| native.producers = native.producers.max(1));
    }

    /// Makes sure that a client sends single read requests, for which a follower must ask its leader.
    pub fn ensure_fetcher(plan: &mut Plan) {
        plan.workloads.update(|native: &mut Native| native.fetchers = native.fetchers.max(1));
    }
}
