//! A greedy and a modest application share small limits for groups, transactional ids and producers.
//!
//! The greedy one creates objects until it is refused, and must get most of a limit. The modest one must meet no limit,
//! and must keep its transactional id. They have different certificates. From feature level 6 on, that alone must keep
//! them apart, so they then use names with the same stem.

mod greedy;
mod modest;

use super::native;
use crate::client::kafka::*;
use crate::client::*;
use seedlog_api::v1::PartitionOffset;
use seedlog_client::kafka::messages::InitProducerIdRequest;
use seedlog_state::FeatureLevel;

// The numbers of the clients.
pub const GREEDY: u32 = 655;
const MODEST: u32 = 656;
pub const GREEDY_SUBJECT: &str = "greedy";

#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Neighbours {
    /// Whether the greedy client sends many requests at once. A new leader does not know the requests that its
    /// predecessor has admitted, so the modest client may then meet a limit after a leader change.
    pub sends_bursts: bool,
}

/// What both clients know about the cluster when they begin.
#[derive(Clone, Copy)]
struct Situation {
    /// Whether all objects of the run belong to a principal.
    has_principals: bool,
    term: u64,
}

impl Workload for Neighbours {
    const NAME: &str = "neighbours";
    const SUMMARY: &str = "a greedy application takes its share of each limit, beside a modest one";
    const WORK: &[&str] = &["greedy_group_refused", "modest_group_admitted"];
    const RARE_STATES: &[&str] =
        &["greedy_producer_refused", "greedy_producer_invented", "modest_producer_admitted", "modest_id_survived"];
    const WEIGHT: u32 = 4;
    const CREATES_GROUPS: bool = true;

    fn draw(plan: &mut Plan, rng: &mut ChaCha12Rng) -> Option<Neighbours> {
        let others: Vec<_> = plan.workloads.names().flat_map(super::find).collect();
        if others.iter().any(|workload| workload.creates_groups) || !super::custom().is_empty() {
            return None;
        }

        if rng.random_bool(0.5) {
            plan.limits.groups = 64;
        } else {
            plan.limits.group_bytes = 12_000;
        }
        plan.limits.transaction_bytes = 8_000;
        // The producers of other workloads would use the modest client's share.
        if others.is_empty() {
            plan.limits.producer_bytes = 4_000;
            plan.limits.producer_idle_ms = 4_000;
        }
        let sends_bursts = rng.random_bool(0.5);
        if sends_bursts {
            // Requests arrive a millisecond apart, and must be in flight together.
            plan.config.disk_step_us_max = plan.config.disk_step_us_max.max(6_400);
        }
        Some(Neighbours { sends_bursts })
    }

    fn start(self, clients: &mut Clients) {
        let plan = clients.plan().clone();
        let has_producer_limit = plan.limits.producer_bytes > 0
            && plan.workloads.names().all(|name| name == Self::NAME || name == native::Native::NAME);
        let partition = (plan.topic_of_groups(), 0);
        clients.write_to(partition, GREEDY, move |context| greedy::run(context, self, has_producer_limit));
        clients.write_to(partition, MODEST, move |context| modest::run(context, self, has_producer_limit));
    }
}

impl Situation {
    /// Waits for a leader that is ready. `None` if the client must stop before that.
    async fn at_start(context: &mut ClientContext) -> Option<Situation> {
        while !context.is_over() {
            if let Some((_, leader)) = context.world.leader()
                && leader.node().monitor().is_ready()
            {
                let status = leader.node().monitor().status();
                return Some(Situation { has_principals: status.level >= FeatureLevel::V0_2, term: status.term });
            }
            context.back_off().await;
        }
        None
    }

    /// The name of a group or transactional id of `application`.
    fn name(self, application: &str, number: u64) -> String {
        if self.has_principals { format!("job-{number}-{application}") } else { format!("{application}-{number}") }
    }
}

fn init_request(transactional_id: String) -> InitProducerIdRequest {
    let transactional_id = Some(transactional_id);
    InitProducerIdRequest { transactional_id, transaction_timeout_ms: 60_000, ..InitProducerIdRequest::default() }
}
