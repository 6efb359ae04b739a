//! Intruders try the calls that their certificates do not allow, while the policy file is replaced.
//!
//! In most plans, an administrator also changes passwords and ACLs with gRPC and Kafka requests. Users log in with
//! Basic, PLAIN and SCRAM at each node, also while it lags or is cut off. They try old and new passwords, and keep
//! tails and idle connections open. The check [`access`](crate::checks::access) compares each decision with the model.
//! Further clients log in with tokens (`tokens.rs`).

mod intruder;
mod kafka_intruder;
mod kafka_requests;
mod tokens;
mod users;

use super::native::Native;
use crate::client::*;

// The numbers of the clients.
pub const INTRUDER: u32 = 904;
pub const GUEST: u32 = 905;
pub const TENANT: u32 = 906;
pub const USERS: u32 = 910;
pub const USERS_WITH_A_CERTIFICATE: u32 = 911;

#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AccessControl {
    /// Whether three clients exceed their permissions: none, only reading, and only one topic.
    pub has_intruders: bool,
    /// Whether the nodes accept passwords, and users log in.
    pub has_users: bool,
    /// Whether the nodes accept tokens, and clients log in with them.
    pub has_tokens: bool,
}

impl Workload for AccessControl {
    const NAME: &str = "access";
    const SUMMARY: &str = "intruders with certificates, users whose passwords and ACLs change, and tokens that expire";
    const WORK: &[&str] = &["intruder_refused", "access_changed", "user_allowed", "user_denied", "token_accepted"];
    const RARE_STATES: &[&str] = &[
        "tenant_served",
        "policy_replaced",
        "access_listed",
        "denial_added",
        "login_failed",
        "scram_login",
        "login_at_a_lagging_node",
        "login_at_a_cut_off_node",
        "revoked_tail_ended",
        "forbidden_tail_ended",
        "revoked_connection_closed",
        "token_refused",
        "token_renewed",
        "token_connection_closed",
        "token_tail_ended",
        "issuer_was_down",
    ];

    fn draw(plan: &mut Plan, rng: &mut ChaCha12Rng) -> Option<AccessControl> {
        let has_users = rng.random_bool(0.75);
        if has_users {
            // The users follow the topic `default`.
            plan.topics.busy = 0;
            Native::ensure_producer(plan);
        }
        Some(AccessControl {
            has_intruders: !has_users || rng.random_bool(0.6),
            has_users,
            has_tokens: rng.random_bool(0.6),
        })
    }

    fn start(self, clients: &mut Clients) {
        let plan = clients.plan().clone();
        let world = clients.world().clone();
        if self.has_intruders {
            for client in [INTRUDER, GUEST, TENANT] {
                let policies = world.lock().policy_disks.clone();
                clients.machine(client).is_exempt_from_faults = true;
                clients.spawn_reader(client, intruder::intrude(client, plan.clone(), world.clone(), policies));
            }
        }
        if self.has_users {
            users::start(clients);
        }
        if self.has_tokens {
            tokens::start(clients);
        }
    }
}
