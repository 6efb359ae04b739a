//! Clients that log in with passwords, while an administrator changes the users and their ACLs. Each node has its own
//! clients, which no fault cuts off. So a node also gets requests while it lags or reaches no other node.

mod admin;
mod newcomer;
mod requests;
mod session;
mod streams;

pub use admin::to_message;

use super::*;
use crate::checks::access::AccessDecision;
use crate::model::access::{AccessState, Login, RequiredPermission};
use crate::policy::READING_USER;
use seedlog_client::kafka::{Connection, ErrorCode};
use seedlog_runtime::rng::keyed;
use seedlog_runtime::rpc::Dialer;
use seedlog_runtime::{Mutex, clock};
use seedlog_state::access::{CLUSTER_NAME, Mechanism, Operation, ResourceType};
use session::UserSession;
use std::sync::Arc;

/// `root` is also the name of a certificate that may do everything.
const NAMES: [&str; 3] = [READING_USER, "alice", "root"];
/// PLAIN, and the two kinds of SCRAM.
const MECHANISMS: [Option<Mechanism>; 3] = [None, Some(Mechanism::Sha256), Some(Mechanism::Sha512)];
const DEFAULT: &str = TopicPartition::DEFAULT.topic;
/// Nothing has this name, so requests for it change nothing. It has a common prefix with `default`.
const ABSENT: &str = "dealers";
/// A failed login takes half of this time.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);

/// All passwords that the administrator has tried to set, oldest first. No password is used twice.
type Passwords = Arc<Mutex<Vec<Login>>>;

/// Starts the administrator, and the clients of each node.
pub(super) fn start(clients: &mut Clients) {
    let plan = clients.plan().clone();
    let world = clients.world().clone();
    let passwords = Passwords::default();
    clients.spawn_writer(ADMIN, admin::work(plan.clone(), world.clone(), passwords.clone()));

    let mut newcomers = Vec::new();
    for node in 1..=plan.nodes {
        let visitor = |client: u32, task: &str| LoginClient {
            client,
            node,
            address: address(plan.site, node),
            heartbeat_ms: plan.config.heartbeat_ms,
            world: world.clone(),
            passwords: passwords.clone(),
            rng: keyed(plan.seed, &["users".into(), task.into(), u64::from(client).into(), u64::from(node).into()]),
        };
        for client in [USERS, USERS_WITH_A_CERTIFICATE] {
            clients.machine(client).is_exempt_from_faults = true;
            clients.spawn_reader(client, requests::work(visitor(client, "requests")));
        }
        clients.spawn_reader(USERS, streams::work(visitor(USERS, "streams")));
        newcomers.push(visitor(USERS_WITH_A_CERTIFICATE, "newcomer"));
    }
    clients.spawn_writer(USERS_WITH_A_CERTIFICATE, newcomer::work(plan.clone(), world.clone(), newcomers));
}

/// A client that logs in at one node again and again.
struct LoginClient {
    client: u32,
    node: u32,
    address: String,
    heartbeat_ms: u64,
    world: World,
    passwords: Passwords,
    rng: ChaCha12Rng,
}

impl LoginClient {
    /// Most often the password that the node has. Otherwise the newest one, which it may not have yet, or the one
    /// before. `None` if there is no such password.
    fn draw_login(&mut self, user: &'static str, is_kafka: bool) -> Option<Login> {
        let mechanism = pick(&MECHANISMS, &mut self.rng);
        let mechanism = mechanism.filter(|_| is_kafka);
        let passwords = self.passwords.lock();
        let own = passwords.iter().rev().filter(|login| login.user == user);
        let mut logins = own.map(|login| Login { mechanism, ..login.clone() });
        match self.rng.random_range(0..10) {
            0 => logins.nth(1),
            1..4 => logins.next(),
            _ => {
                let state = self.state_of_the_node();
                logins.find(|login| state.key_of(login).is_some())
            }
        }
    }

    fn state_of_the_node(&self) -> AccessState {
        self.world.lock().model.access_states_since(self.node, now_ns())[0].clone()
    }
}

fn draw_password(rng: &mut ChaCha12Rng) -> String {
    format!("{:x}", rng.random::<u64>())
}
