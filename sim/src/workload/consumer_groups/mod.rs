//! Consumer groups of the client library. The group `workers` must process every record although its members fail, and
//! the group `patient` must get no record twice.

pub mod members;

use super::native::Native;
use crate::client::*;

// The numbers of the clients.
const MEMBERS: u32 = 670;
const PATIENT_MEMBERS: u32 = 680;

#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ConsumerGroups {
    /// Members of `workers`, which leave, die, stall, are paused and return.
    pub members: u32,
    /// Members of `patient`, which never exceed a timeout.
    pub patient_members: u32,
}

impl Workload for ConsumerGroups {
    const NAME: &str = "consumer_groups";
    const SUMMARY: &str = "groups of the client library, whose members leave, die and stall";
    const WORK: &[&str] = &["rebalanced", "group_caught_up"];
    const RARE_STATES: &[&str] =
        &["member_died", "member_left", "member_stalled", "late_commit_refused", "leader_changed_in_a_rebalance"];
    const CREATES_GROUPS: bool = true;

    fn draw(plan: &mut Plan, rng: &mut ChaCha12Rng) -> Option<ConsumerGroups> {
        Native::ensure_producer(plan);
        let members = pick(&[0, 2, 2, 3], rng);
        let patient_members = if members == 0 || rng.random_bool(0.3) { 3 } else { 0 };
        Some(ConsumerGroups { members, patient_members })
    }

    fn start(self, clients: &mut Clients) {
        let plan = clients.plan().clone();
        let world = clients.world().clone();
        let member = |client| members::Member { client, plan: plan.clone(), world: world.clone() };
        for client in MEMBERS..MEMBERS + self.members {
            let task = member(client).work(*clients.machine(client), *clients.machine(READER));
            clients.spawn_reader(client, task);
        }
        for client in PATIENT_MEMBERS..PATIENT_MEMBERS + self.patient_members {
            clients.spawn_reader(client, member(client).work_patiently());
        }
        if self.members > 0 {
            clients.spawn_reader(ADMIN, members::watch(plan.clone(), world.clone()));
            clients.check_at_end(members::wait_until_caught_up(plan, world, RECOVERY_TIMEOUT));
        }
    }
}
