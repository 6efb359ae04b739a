//! Gossip on a simulated network that loses, duplicates, delays and cuts datagrams, with clocks that run wrong. Each
//! test runs with some tens of seeds, and a failure names its seed. `SEEDS_TIMES=N` runs N times as many. With an odd
//! seed, gossip is encrypted.

mod addresses;
mod encryption;
mod network_faults;

use madsim::net::NetSim;
use madsim::plugin::simulator;
use madsim::runtime::{Handle, NodeHandle, Runtime};
use rand::RngExt;
use seedlog_gossip::{Config, Gossip, KEY_BYTES, Keys, Member, Members, State, nonce_of};
use seedlog_runtime::ids::{ClusterId, NodeId};
use seedlog_runtime::sim::{Skew, keyed_rng, observe_datagrams, set_seed, set_skew, set_udp_duplication};
use seedlog_runtime::udp::Socket;
use seedlog_runtime::{clock, watch};
use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::sync::{Arc, Mutex};
use std::time::Duration;

const SECOND: Duration = Duration::from_secs(1);
const EVERYWHERE: [u64; 5] = [1, 2, 3, 4, 5];

/// A simulated machine with gossip on it.
struct Node {
    machine: NodeHandle,
    gossip: Gossip,
}

struct World {
    nodes: BTreeMap<u64, Node>,
    machines: u64,
    /// Each change that each node sees, with the simulated time.
    trace: Arc<Mutex<Vec<String>>>,
    keys: watch::Sender<Keys>,
}

impl Default for World {
    fn default() -> World {
        let keys = if Handle::current().seed() % 2 == 1 { keys(&[1]) } else { Keys::default() };
        World { nodes: BTreeMap::new(), machines: 0, trace: Arc::default(), keys: watch::channel(keys).0 }
    }
}

fn keys(keys: &[u8]) -> Keys {
    Keys::new(keys.iter().map(|key| [*key; KEY_BYTES]).collect())
}

/// Runs `test` with each seed in a new world, and returns the traces.
fn each_seed<F: Future<Output = World>>(seeds: std::ops::Range<u64>, test: impl Fn(u64) -> F) -> Vec<Vec<String>> {
    let run = |seed| {
        let runtime = Runtime::with_seed_and_config(seed, madsim::Config::default());
        println!("seed {seed}"); // shown if it fails
        let world = runtime.block_on(async {
            set_seed(seed);
            clock::sleep(SECOND).await;
            test(seed).await
        });
        let trace = world.trace.lock().unwrap().clone();
        drop(world);
        trace
    };
    let times = std::env::var("SEEDS_TIMES").map_or(1, |times| times.parse().expect("SEEDS_TIMES is a number"));
    (seeds.start..seeds.start + (seeds.end - seeds.start) * times).map(run).collect()
}

fn address(ip: u64) -> String {
    format!("10.0.0.{ip}:8401")
}

fn state(members: &Members, node_id: u64) -> &'static str {
    match members.get(NodeId(node_id)).map(|known| known.state) {
        None => "unknown",
        Some(State::Alive) => "alive",
        Some(State::Left { .. }) => "left",
        Some(State::Dead { .. }) => "dead",
    }
}

fn alive(members: &Members) -> Vec<u64> {
    members.alive().iter().map(|member| member.node_id.0).collect()
}

/// Records what a node sees while it runs.
async fn observe(node_id: u64, mut members: watch::Receiver<Arc<Members>>, trace: Arc<Mutex<Vec<String>>>) {
    let mut before = BTreeMap::new();
    loop {
        let now = members.borrow_and_update().clone();
        assert_eq!(now.copy, None, "no test runs two processes with one id");
        for (other, known) in &now.others {
            let is = (state(&now, other.0), known.member.clone(), known.incarnation);
            if before.insert(*other, is.clone()).as_ref() != Some(&is) {
                let time = madsim::time::TimeHandle::current().elapsed();
                let (state, member, incarnation) = is;
                let line =
                    format!("{time:?} {node_id} sees {other} {state} at {}, life {incarnation}", member.gossip_addr);
                trace.lock().unwrap().push(line);
            }
        }
        if members.changed().await.is_err() {
            return;
        }
    }
}

impl World {
    /// Nodes 1 to 5 at 10.0.0.1 to 10.0.0.5. Each has the addresses of node 1 and of itself to join. On return they see
    /// each other.
    async fn five() -> World {
        let mut world = World::default();
        for node_id in EVERYWHERE {
            world.start(node_id, node_id, &[address(1), address(node_id)]).await;
        }
        world.all_see_all(5 * SECOND).await;
        world
    }

    /// Starts a node on a new machine.
    async fn start(&mut self, node_id: u64, ip: u64, join: &[String]) {
        self.machines += 1;
        let runtime = Handle::current();
        let machine = runtime.create_node().name(format!("machine-{}", self.machines));
        let machine = machine.ip(format!("10.0.0.{ip}").parse().unwrap()).build();
        self.run(machine, node_id, ip, join).await;
    }

    /// Restarts a killed machine, perhaps as another node.
    async fn run_again(&mut self, machine: madsim::task::NodeId, node_id: u64, ip: u64, join: &[String]) {
        Handle::current().restart(machine);
        let machine = Handle::current().get_node(machine).expect("it is there");
        self.run(machine, node_id, ip, join).await;
    }

    async fn run(&mut self, machine: NodeHandle, node_id: u64, ip: u64, join: &[String]) {
        let me = Member {
            node_id: NodeId(node_id),
            name: format!("node-{node_id}"),
            rpc_addr: format!("10.0.0.{ip}:8400"),
            gossip_addr: address(ip).parse().unwrap(),
            cluster_id: ClusterId::NONE,
            joining: true,
            founder: false,
            version: "test".into(),
            level: 1,
            cluster_level: 1,
        };
        let config = Config { join: join.to_vec(), keys: self.keys.subscribe(), ..Config::new(me) };
        let trace = self.trace.clone();
        let start = async move {
            let socket = Socket::bind("0.0.0.0:8401".parse().unwrap()).await.unwrap();
            let gossip = Gossip::start(socket, config, drop).unwrap();
            seedlog_runtime::spawn(observe(node_id, gossip.members(), trace));
            gossip
        };
        let gossip = machine.spawn(start).await.unwrap();
        self.nodes.insert(node_id, Node { machine, gossip });
    }

    fn kill(&mut self, node_id: u64) -> madsim::task::NodeId {
        let node = self.nodes.remove(&node_id).expect("it runs");
        Handle::current().kill(node.machine.id());
        node.machine.id()
    }

    fn members(&self, node_id: u64) -> Arc<Members> {
        self.nodes[&node_id].gossip.members().borrow().clone()
    }

    async fn until(&self, limit: Duration, what: &str, want: impl Fn(&World) -> bool) -> Duration {
        let start = clock::now();
        while !want(self) {
            let trace = || self.trace.lock().unwrap().join("\n");
            assert!(start.elapsed() < limit, "not within {limit:?}: {what}; the trace is\n{}", trace());
            clock::sleep(SECOND / 50).await;
        }
        start.elapsed()
    }

    async fn all_see_all(&self, limit: Duration) -> Duration {
        let all: Vec<u64> = self.nodes.keys().copied().collect();
        let want = |world: &World| all.iter().all(|id| alive(&world.members(*id)) == all);
        self.until(limit, "all see all", want).await
    }

    async fn all_see(&self, node_id: u64, wanted: &str, limit: Duration) -> Duration {
        let want = |world: &World| world.nodes.keys().all(|id| state(&world.members(*id), node_id) == wanted);
        self.until(limit, &format!("all see {node_id} {wanted}"), want).await
    }

    fn seen(&self, what: &str) -> Vec<String> {
        self.trace.lock().unwrap().iter().filter(|line| line.contains(what)).cloned().collect()
    }

    fn no_node_was_declared_dead(&self) {
        assert_eq!(self.seen(" dead "), [""; 0]);
    }

    /// Cuts or restores all links between two groups.
    fn partition(&self, one: &[u64], other: &[u64], cut: bool) {
        let net = simulator::<NetSim>();
        for a in one {
            for b in other {
                let a = self.nodes[a].machine.id();
                let b = self.nodes[b].machine.id();
                for (from, to) in [(a, b), (b, a)] {
                    if cut { net.clog_link(from, to) } else { net.unclog_link(from, to) }
                }
            }
        }
    }
}

fn lose(rate: f64) {
    simulator::<NetSim>().update_config(|config| config.packet_loss_rate = rate);
}

#[test]
fn five_nodes_find_each_other_and_a_death_is_seen_within_ten_seconds() {
    each_seed(0..40, |_| async {
        let mut world = World::five().await;
        clock::sleep(3 * SECOND).await;
        world.kill(3);
        let seen = world.all_see(3, "dead", 10 * SECOND).await;
        assert!(seen > 4 * SECOND, "{seen:?} is too soon to be sure");
        assert_eq!(world.seen(" dead ").len(), 4, "only the killed node is declared dead");
        world
    });
}

#[test]
fn the_same_seed_gives_the_same_trace_and_another_seed_another() {
    let run = || {
        each_seed(0..4, |_| async {
            let mut world = World::five().await;
            set_udp_duplication(0.1);
            lose(0.2);
            world.partition(&[1, 2], &[3, 4, 5], true);
            clock::sleep(20 * SECOND).await;
            world.partition(&[1, 2], &[3, 4, 5], false);
            world.kill(4);
            clock::sleep(20 * SECOND).await;
            world.nodes[&1].gossip.set_cluster_id(ClusterId(9));
            world.start(4, 44, &[address(2)]).await;
            clock::sleep(10 * SECOND).await;
            world
        })
    };
    let one = run();
    let two = run();
    assert!(one[0].len() > 40, "too little happened: {:#?}", one[0]);
    assert_eq!(one, two);
    assert_ne!(one[0], one[1]);
}
