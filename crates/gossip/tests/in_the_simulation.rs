//! Gossip on a simulated network that loses, duplicates, delays and cuts datagrams, with clocks that run wrong. Each
//! test runs with some tens of seeds, and a failure names its seed. `SEEDS_TIMES=N` runs N times as many. With an odd
//! seed, gossip is encrypted.
#![cfg(madsim)]

use madsim::net::NetSim;
use madsim::plugin::simulator;
use madsim::runtime::{Handle, NodeHandle, Runtime};
use madsim::task::NodeId;
use rand::RngExt;
use seedlog_gossip::{Config, Gossip, KEY_BYTES, Keys, Member, Members, State, nonce_of};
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
    match members.get(node_id).map(|known| known.state) {
        None => "unknown",
        Some(State::Alive) => "alive",
        Some(State::Left { .. }) => "left",
        Some(State::Dead { .. }) => "dead",
    }
}

fn alive(members: &Members) -> Vec<u64> {
    members.alive().iter().map(|member| member.node_id).collect()
}

/// Records what a node sees while it runs.
async fn observe(node_id: u64, mut members: watch::Receiver<Arc<Members>>, trace: Arc<Mutex<Vec<String>>>) {
    let mut before = BTreeMap::new();
    loop {
        let now = members.borrow_and_update().clone();
        assert_eq!(now.copy, None, "no test runs two processes with one id");
        for (other, known) in &now.others {
            let is = (state(&now, *other), known.member.clone(), known.incarnation);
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
    async fn run_again(&mut self, machine: NodeId, node_id: u64, ip: u64, join: &[String]) {
        Handle::current().restart(machine);
        let machine = Handle::current().get_node(machine).expect("it is there");
        self.run(machine, node_id, ip, join).await;
    }

    async fn run(&mut self, machine: NodeHandle, node_id: u64, ip: u64, join: &[String]) {
        let me = Member {
            node_id,
            name: format!("node-{node_id}"),
            rpc_addr: format!("10.0.0.{ip}:8400"),
            gossip_addr: address(ip).parse().unwrap(),
            cluster_id: 0,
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
            let gossip = Gossip::start(socket, config).unwrap();
            seedlog_runtime::spawn(observe(node_id, gossip.members(), trace));
            gossip
        };
        let gossip = machine.spawn(start).await.unwrap();
        self.nodes.insert(node_id, Node { machine, gossip });
    }

    fn kill(&mut self, node_id: u64) -> NodeId {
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
                let (a, b) = (self.nodes[a].machine.id(), self.nodes[b].machine.id());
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
fn a_node_rejoins_at_its_address_and_at_another_whether_or_not_it_was_declared_dead() {
    each_seed(0..30, |seed| async move {
        let mut world = World::five().await;
        let down = if seed % 2 == 0 { SECOND / 2 } else { 15 * SECOND };
        // At the same address, with the address of a live node to join.
        let id = world.kill(3);
        clock::sleep(down).await;
        world.run_again(id, 3, 3, &[address(2)]).await;
        world.all_see_all(3 * SECOND).await;
        // At another address.
        world.kill(4);
        clock::sleep(down).await;
        world.start(4, 44, &[address(1)]).await;
        world.all_see_all(3 * SECOND).await;
        let deaths = world.seen(" dead ").len();
        assert_eq!(deaths, if seed % 2 == 0 { 0 } else { 8 }, "{:#?}", world.seen(" dead "));
        // The death of the old address is not the node's.
        clock::sleep(15 * SECOND).await;
        for id in [1, 2, 3, 5] {
            let members = world.members(id);
            let known = members.get(4).unwrap();
            assert!(known.is_alive() && known.member.gossip_addr == address(44).parse().unwrap(), "{known:?}");
        }
        assert_eq!(world.seen(" dead ").len(), deaths);
        world
    });
}

#[test]
fn a_dead_node_that_returns_without_join_addresses_is_found() {
    each_seed(0..20, |_| async {
        let mut world = World::five().await;
        let id = world.kill(3);
        world.all_see(3, "dead", 10 * SECOND).await;
        clock::sleep(3 * SECOND).await; // Until the last datagram to it is gone.
        world.run_again(id, 3, 3, &[]).await;
        world.all_see_all(15 * SECOND).await;
        world
    });
}

#[test]
fn a_node_comes_back_although_its_clock_went_back_an_hour_over_the_restart() {
    each_seed(0..30, |seed| async move {
        let mut world = World::five().await;
        clock::sleep((seed % 3) as u32 * 4 * SECOND).await;
        let id = world.kill(3);
        set_skew(id, Skew { rate: 1.0, wall_offset_ms: -3_600_000 });
        clock::sleep((seed % 2) as u32 * 12 * SECOND).await;
        if seed % 5 == 0 {
            // At another address, while the other nodes still take the old one for alive.
            world.start(3, 33, &[address(1)]).await;
            set_skew(world.nodes[&3].machine.id(), Skew { rate: 1.0, wall_offset_ms: -7_200_000 });
            let id = world.kill(3);
            world.run_again(id, 3, 33, &[address(1)]).await;
        } else {
            world.run_again(id, 3, 3, &[address(1)]).await;
        }
        world.all_see_all(5 * SECOND).await;
        world
    });
}

#[test]
fn a_wiped_node_replaces_the_old_one_at_its_address_even_with_a_clock_that_went_back() {
    each_seed(0..20, |seed| async move {
        let mut world = World::five().await;
        let id = world.kill(3);
        if seed % 2 == 0 {
            set_skew(id, Skew { rate: 1.0, wall_offset_ms: -3_600_000 });
        }
        if seed % 3 == 0 {
            world.all_see(3, "dead", 10 * SECOND).await;
            clock::sleep(3 * SECOND).await; // Until the last datagram to it is gone.
        }
        world.run_again(id, 30, 3, &[address(1)]).await;
        world.all_see_all(5 * SECOND).await;
        let others = |world: &World| [1, 2, 4, 5].iter().all(|id| state(&world.members(*id), 3) == "dead");
        world.until(SECOND, "3 is dead", others).await;
        world
    });
}

#[test]
fn an_isolated_node_and_two_halves_find_each_other_again() {
    each_seed(0..30, |seed| async move {
        let world = World::five().await;
        let (one, other): (&[u64], &[u64]) = if seed % 2 == 0 { (&[1], &[2, 3, 4, 5]) } else { (&[1, 2], &[3, 4, 5]) };
        world.partition(one, other, true);
        let apart = |world: &World| {
            let sees = |side: &[u64]| side.iter().all(|id| alive(&world.members(*id)) == side);
            sees(one) && sees(other)
        };
        world.until(20 * SECOND, "they are apart", apart).await;
        clock::sleep(30 * SECOND).await;
        world.partition(one, other, false);
        world.all_see_all(10 * SECOND).await;
        world
    });
}

#[test]
fn nodes_that_were_all_cut_off_from_each_other_find_together_again() {
    each_seed(0..20, |_| async {
        let world = World::five().await;
        let cut = |cut| {
            for (at, node) in EVERYWHERE.iter().enumerate() {
                world.partition(&[*node], &EVERYWHERE[at + 1..], cut);
            }
        };
        cut(true);
        clock::sleep(60 * SECOND).await;
        assert!(EVERYWHERE.iter().all(|id| world.members(*id).is_alone()));
        cut(false);
        world.all_see_all(12 * SECOND).await;
        world
    });
}

#[test]
fn with_one_lost_datagram_in_ten_no_node_is_declared_dead_in_a_minute() {
    each_seed(0..40, |_| async {
        let world = World::five().await;
        lose(0.1);
        clock::sleep(60 * SECOND).await;
        world.no_node_was_declared_dead();
        world
    });
}

/// With two nodes, there is no third one for indirect probes.
#[test]
fn two_nodes_alone_survive_one_lost_datagram_in_ten() {
    each_seed(0..30, |_| async {
        let mut world = World::default();
        for node_id in [1, 2] {
            world.start(node_id, node_id, &[address(1)]).await;
        }
        world.all_see_all(5 * SECOND).await;
        lose(0.1);
        clock::sleep(60 * SECOND).await;
        world.no_node_was_declared_dead();
        world
    });
}

#[test]
fn a_link_that_is_cut_one_way_is_gone_around() {
    each_seed(0..20, |_| async {
        let world = World::five().await;
        simulator::<NetSim>().clog_link(world.nodes[&1].machine.id(), world.nodes[&2].machine.id());
        clock::sleep(60 * SECOND).await;
        world.no_node_was_declared_dead();
        world
    });
}

#[test]
fn datagrams_that_arrive_twice_and_late_change_nothing() {
    each_seed(0..20, |_| async {
        set_udp_duplication(0.5);
        let mut world = World::five().await;
        simulator::<NetSim>().update_config(|config| config.send_latency = Duration::ZERO..SECOND / 8);
        lose(0.02);
        clock::sleep(30 * SECOND).await;
        world.no_node_was_declared_dead();
        let id = world.kill(3);
        world.run_again(id, 3, 3, &[address(1)]).await;
        world.all_see_all(5 * SECOND).await;
        world.nodes[&1].gossip.set_cluster_id(7);
        world.kill(3);
        world.all_see(3, "dead", 12 * SECOND).await;
        assert_eq!(world.seen(" dead ").len(), 4);
        assert!([2, 4, 5].iter().all(|id| world.members(*id).get(1).unwrap().member.cluster_id == 7));
        world
    });
}

#[test]
fn with_clocks_that_run_a_quarter_wrong_no_live_node_is_declared_dead_and_a_death_is_seen() {
    each_seed(0..30, |_| async {
        let mut world = World::five().await;
        let mut rng = keyed_rng(&["skew".into()]);
        for node in world.nodes.values() {
            let skew =
                Skew { rate: rng.random_range(0.8..1.25), wall_offset_ms: rng.random_range(-86_400_000..86_400_000) };
            set_skew(node.machine.id(), skew);
        }
        lose(0.03);
        clock::sleep(60 * SECOND).await;
        world.no_node_was_declared_dead();
        world.kill(2);
        world.all_see(2, "dead", 12 * SECOND).await;
        assert_eq!(world.seen(" dead ").len(), 4);
        world
    });
}

#[test]
fn a_farewell_is_heard_through_loss_and_is_no_death() {
    each_seed(0..30, |_| async {
        let mut world = World::five().await;
        lose(0.1);
        let node = world.nodes.remove(&2).unwrap();
        let machine = node.machine.id();
        let leaving = node.machine.spawn(async move { node.gossip.leave().await });
        clock::timeout(SECOND, leaving).await.expect("a farewell is bounded").unwrap();
        world.all_see(2, "left", 3 * SECOND).await;
        clock::sleep(20 * SECOND).await;
        world.no_node_was_declared_dead();
        Handle::current().kill(machine);
        world.run_again(machine, 2, 2, &[address(1)]).await;
        world.all_see_all(8 * SECOND).await;
        world
    });
}

#[test]
fn a_change_reaches_all_nodes_despite_loss_and_no_node_is_declared_dead() {
    each_seed(0..30, |_| async {
        let world = World::five().await;
        lose(0.1);
        for (node_id, cluster_id) in [(1, 70), (2, 70), (1, 71), (3, 70), (4, 70)] {
            world.nodes[&node_id].gossip.set_cluster_id(cluster_id);
            clock::sleep(SECOND / 7).await;
        }
        let want = |world: &World| {
            EVERYWHERE.iter().all(|id| {
                let members = world.members(*id);
                let ids: Vec<u128> = members.alive().iter().map(|member| member.cluster_id).collect();
                ids == [71, 70, 70, 70, 0]
            })
        };
        world.until(5 * SECOND, "all know the cluster ids", want).await;
        clock::sleep(20 * SECOND).await;
        world.no_node_was_declared_dead();
        world
    });
}

#[test]
fn a_paused_node_declares_no_node_dead_and_is_alive_again_at_once() {
    each_seed(0..20, |seed| async move {
        let world = World::five().await;
        clock::sleep(SECOND * (seed % 4) as u32 / 4).await;
        let machine = world.nodes[&2].machine.id();
        Handle::current().pause(machine);
        clock::sleep(if seed % 2 == 0 { 4 * SECOND } else { 20 * SECOND }).await;
        Handle::current().resume(machine);
        world.all_see_all(5 * SECOND).await;
        clock::sleep(10 * SECOND).await;
        assert!(world.seen(" 2 sees ").iter().all(|line| !line.contains(" dead ")), "{:#?}", world.seen(" dead "));
        world.all_see_all(SECOND).await;
        world
    });
}

/// The suspected nodes objected while this node was stopped. It must read that before it declares them dead.
#[test]
fn a_paused_node_reads_objections_before_it_declares_a_node_dead() {
    each_seed(0..20, |_| async {
        let world = World::five().await;
        world.partition(&[2], &[1, 3, 4, 5], true);
        clock::sleep(5 * SECOND / 2).await;
        let machine = world.nodes[&2].machine.id();
        Handle::current().pause(machine);
        world.partition(&[2], &[1, 3, 4, 5], false);
        clock::sleep(6 * SECOND).await;
        Handle::current().resume(machine);
        world.all_see_all(5 * SECOND).await;
        clock::sleep(10 * SECOND).await;
        assert!(world.seen(" 2 sees ").iter().all(|line| !line.contains(" dead ")), "{:#?}", world.seen(" dead "));
        assert!(world.nodes[&2].gossip.counters().stalled > 0);
        world
    });
}

#[test]
fn a_node_that_just_changed_still_sees_the_only_other_one_die() {
    each_seed(0..10, |_| async {
        let mut world = World::default();
        for node_id in [1, 2] {
            world.start(node_id, node_id, &[address(1)]).await;
        }
        world.all_see_all(5 * SECOND).await;
        clock::sleep(3 * SECOND).await;
        world.kill(2);
        world.nodes[&1].gossip.set_cluster_id(7);
        world.all_see(2, "dead", 8 * SECOND).await;
        world
    });
}

#[test]
fn a_node_that_is_left_alone_resolves_its_join_addresses_again_at_once() {
    each_seed(0..20, |seed| async move {
        let mut world = World::default();
        let name = |ip: &str| simulator::<NetSim>().add_dns_record("seed.example", ip.parse().unwrap());
        name("10.0.0.1");
        world.start(1, 1, &[]).await;
        world.start(2, 2, &["seed.example:8401".into()]).await;
        world.all_see_all(5 * SECOND).await;
        clock::sleep(SECOND * seed as u32).await;
        world.kill(1);
        name("10.0.0.9");
        world.start(1, 9, &[]).await;
        world.all_see_all(9 * SECOND).await;
        world
    });
}

#[test]
fn a_name_is_joined_when_it_begins_to_mean_something() {
    each_seed(0..10, |_| async {
        let mut world = World::default();
        world.start(1, 1, &[]).await;
        world.start(2, 2, &["seed.example:8401".into()]).await;
        clock::sleep(20 * SECOND).await;
        assert!(world.members(2).join["seed.example:8401"].error.is_some());
        simulator::<NetSim>().add_dns_record("seed.example", "10.0.0.1".parse().unwrap());
        world.all_see_all(10 * SECOND).await;
        assert!(world.members(2).join["seed.example:8401"].answered());
        world
    });
}

#[test]
fn a_cluster_whose_addresses_all_changed_finds_itself_by_name() {
    each_seed(0..20, |_| async {
        let mut world = World::default();
        let names: Vec<String> = EVERYWHERE.iter().map(|id| format!("node-{id}:8401")).collect();
        let name = |id: u64, ip: u64| {
            let ip = format!("10.0.0.{ip}").parse().unwrap();
            simulator::<NetSim>().add_dns_record(&format!("node-{id}"), ip);
        };
        for id in EVERYWHERE {
            name(id, id);
            world.start(id, id, &names).await;
        }
        world.all_see_all(5 * SECOND).await;
        // A third of them get addresses that other nodes had before.
        let machines: Vec<_> = EVERYWHERE.iter().map(|id| world.kill(*id)).collect();
        drop(machines);
        for id in EVERYWHERE {
            name(id, 100 + id);
        }
        for id in EVERYWHERE {
            world.start(id, 100 + id, &names).await;
            clock::sleep(SECOND / 3).await;
        }
        world.all_see_all(10 * SECOND).await;
        world
    });
}

#[test]
fn nodes_that_exchange_their_addresses_one_by_one_keep_their_places() {
    each_seed(0..20, |_| async {
        let mut world = World::five().await;
        let (two, three) = (world.kill(2), world.kill(3));
        world.run_again(two, 3, 2, &[address(1)]).await;
        clock::sleep(SECOND).await;
        world.run_again(three, 2, 3, &[address(1)]).await;
        world.all_see_all(5 * SECOND).await;
        for id in [1, 4, 5] {
            assert_eq!(world.members(id).get(2).unwrap().member.gossip_addr, address(3).parse().unwrap());
        }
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
            world.nodes[&1].gossip.set_cluster_id(9);
            world.start(4, 44, &[address(2)]).await;
            clock::sleep(10 * SECOND).await;
            world
        })
    };
    let (one, two) = (run(), run());
    assert!(one[0].len() > 40, "too little happened: {:#?}", one[0]);
    assert_eq!(one, two);
    assert_ne!(one[0], one[1]);
}

/// Each node gets each step at its own time, as when an operator copies the new file to one machine after the other.
#[test]
fn keys_rotate_without_a_node_that_is_taken_for_dead_and_without_a_dropped_datagram() {
    each_seed(0..20, |seed| async move {
        let mut world = World::default();
        let mut senders = Vec::new();
        for node_id in EVERYWHERE {
            world.keys = watch::channel(keys(&[1])).0;
            world.start(node_id, node_id, &[address(1)]).await;
            senders.push(std::mem::replace(&mut world.keys, watch::channel(Keys::default()).0));
        }
        world.all_see_all(5 * SECOND).await;
        for step in [&[1, 2][..], &[2, 1], &[2]] {
            for sender in &senders {
                sender.send(keys(step));
                clock::sleep(SECOND / 10 * (seed % 20) as u32).await;
            }
            // Until all datagrams with the old keys have arrived.
            clock::sleep(SECOND).await;
        }
        clock::sleep(10 * SECOND).await;
        world.no_node_was_declared_dead();
        assert!(world.nodes.values().all(|node| node.gossip.counters().foreign == 0));
        world
    });
}

#[test]
fn a_node_with_another_key_or_without_one_stays_alone() {
    each_seed(0..10, |_| async {
        let mut world = World::default();
        for (node_id, with) in [(1, keys(&[1])), (2, keys(&[1])), (3, keys(&[2])), (4, Keys::default())] {
            world.keys = watch::channel(with).0;
            world.start(node_id, node_id, &[address(1), address(2)]).await;
        }
        clock::sleep(20 * SECOND).await;
        assert_eq!([1, 2, 3, 4].map(|id| alive(&world.members(id))), [vec![1, 2], vec![1, 2], vec![3], vec![4]]);
        assert!([1, 2].iter().all(|id| world.nodes[id].gossip.counters().foreign > 10));
        world
    });
}

/// An attacker who records all datagrams sends them again, to their receivers and to others, also after restarts.
#[test]
fn recorded_datagrams_change_nothing_and_no_nonce_repeats() {
    each_seed(0..20, |seed| async move {
        let recorded = Arc::new(Mutex::new(Vec::new()));
        let recording = recorded.clone();
        observe_datagrams(move |datagram| recording.lock().unwrap().push((datagram.to, datagram.bytes.to_vec())));
        let mut world = World { keys: watch::channel(keys(&[1])).0, ..World::default() };
        for node_id in EVERYWHERE {
            world.start(node_id, node_id, &[address(1)]).await;
        }
        world.all_see_all(5 * SECOND).await;
        // These datagrams say that node 3 is dead, and they are true.
        let id = world.kill(3);
        world.all_see(3, "dead", 10 * SECOND).await;
        world.run_again(id, 3, 3, &[address(1)]).await;
        let id = world.kill(4);
        world.run_again(id, 4, 4, &[address(1)]).await;
        world.all_see_all(15 * SECOND).await;
        let deaths = world.seen(" dead ").len();
        let received = |world: &World| EVERYWHERE.map(|id| world.nodes[&id].gossip.counters().replayed);
        let before = received(&world);
        let datagrams = recorded.lock().unwrap().clone();
        let nonces: BTreeSet<_> =
            datagrams.iter().map(|(_, bytes)| nonce_of(bytes).expect("it is encrypted")).collect();
        assert_eq!(nonces.len(), datagrams.len(), "a nonce repeats");
        let attacker = Handle::current().create_node().name("attacker").ip("10.0.0.66".parse().unwrap()).build();
        let attack = async move {
            let socket = Socket::bind("0.0.0.0:8401".parse().unwrap()).await.unwrap();
            let mut rng = keyed_rng(&["attack".into(), seed.into()]);
            for (to, bytes) in datagrams {
                let other = address(rng.random_range(1..6)).parse().unwrap();
                socket.send_to(&bytes, if rng.random_bool(0.7) { to } else { other }).await.unwrap();
                clock::sleep(SECOND / 500).await;
            }
        };
        attacker.spawn(attack).await.unwrap();
        clock::sleep(10 * SECOND).await;
        assert!(received(&world).iter().zip(before).all(|(now, before)| *now > before), "{:?}", received(&world));
        assert_eq!(world.seen(" dead ").len(), deaths);
        world.all_see_all(SECOND).await;
        world
    });
}
