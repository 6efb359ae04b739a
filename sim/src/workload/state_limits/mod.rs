//! Clients that run into tiny limits for groups and topics. The leader must refuse growth beyond a limit, and a group
//! that it has admitted must still be able to commit.

mod crowd;

use crate::client::kafka::*;
use crate::client::*;

// The numbers of the clients.
const GROUP_FILLER: u32 = 652;
const TOPIC_CREATOR: u32 = 653;

#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct StateLimits {
    /// Whether a client fills `limits.groups` again and again.
    pub fills_groups: bool,
    /// Whether a client tries to create a topic beyond `limits.exact_topics`.
    pub exceeds_topics: bool,
}

impl Workload for StateLimits {
    const NAME: &str = "state_limits";
    const SUMMARY: &str = "fills tiny limits for groups, topics and partitions";
    const WORK: &[&str] = &["admitted_group_committed", "too_many_topics"];
    const RARE_STATES: &[&str] = &[
        "new_group_refused",
        "group_growth_refused",
        "large_group_refused",
        "large_assignment_refused",
        "too_many_groups",
        "kafka_member_refused",
    ];
    const WEIGHT: u32 = 3;

    fn draw(plan: &mut Plan, rng: &mut ChaCha12Rng) -> Option<StateLimits> {
        let others: Vec<_> = plan.workloads.names().flat_map(super::find).collect();
        let fills_groups = !others.iter().any(|workload| workload.creates_groups);
        let exceeds_topics = !others.iter().any(|workload| workload.creates_topics);
        if !(fills_groups || exceeds_topics) || !super::custom().is_empty() {
            return None;
        }

        if fills_groups {
            plan.limits.groups = rng.random_range(7..=9);
            plan.limits.group_bytes = crowd::GROUP_BYTES;
        }
        plan.limits.exact_topics = exceeds_topics;
        Some(StateLimits { fills_groups, exceeds_topics })
    }

    fn start(self, clients: &mut Clients) {
        let plan = clients.plan().clone();
        if self.fills_groups && plan.limits.groups > 0 && plan.limits.group_bytes > 0 {
            clients.write_to((plan.topic_of_groups(), 0), GROUP_FILLER, crowd::fill_groups);
        }
        if self.exceeds_topics && plan.limits.exact_topics {
            clients.write_to(plan.lasting_partition(plan.busy_partition()), TOPIC_CREATOR, crowd::exceed_topics);
        }
    }
}
