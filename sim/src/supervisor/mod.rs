//! The supervisor carries out a plan: it begins and ends the faults, restarts the nodes, and finally ends all faults,
//! which is called "heal".
//!
//! Its loop waits for the next scheduled action (`action.rs`) or for a signal from a machine (`signals.rs`). Every
//! planned fault begins in `faults.rs`. Most faults with several steps have a file of their own, and keep their state
//! in the action that schedules the next step.
//!
//! A `node_index` is a position in `Supervisor::nodes` and counts from 0. A node's `number`, which plans and events
//! use, counts from 1.

mod action;
mod again;
mod bit_rot;
mod conditions;
mod damage;
mod faults;
pub mod gossip_keys;
mod lifecycle;
mod lost_answers;
mod lost_end;
mod lost_writes;
mod membership;
mod minority;
mod misled;
mod namesake;
mod node;
mod operator;
mod outvoted;
mod overtaken;
mod points;
mod progress;
mod signals;
mod status;
mod upgrade;

pub use bit_rot::BitRotReaction;

use crate::checks::progress::ProgressCheck;
use crate::links::{Links, configure};
use crate::machine::{Machine, MachineNotification};
use crate::plan::{Plan, PlannedFault};
use crate::world::{World, now_ns};
use action::Action;
use faults::SlowLinks;
use lost_writes::UnreportedLoss;
use madsim::net::NetSim;
use madsim::runtime::Handle;
use madsim::task::NodeId;
use node::{ArmedCrash, SupervisedNode};
use seedlog_runtime::sim;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;

/// An agent that is asked to stop must stop within this time, even with a slow disk.
const SHUTDOWN_MAX_MS: u64 = 20_000;
/// How long the supervisor waits before it restarts a node that stopped by itself.
const RESTART_DELAY_MS: u64 = 200;

const POLL_EVERY_NS: u64 = 20_000_000;

pub struct Supervisor {
    plan: Plan,
    world: World,
    nodes: Vec<SupervisedNode>,
    signals: mpsc::UnboundedReceiver<MachineNotification>,
    /// The machines that a fault cuts off when it cuts off the clients.
    pub clients: Vec<NodeId>,
    /// The scheduled actions, keyed by time in nanoseconds and then by the order in which they were scheduled.
    actions: BTreeMap<(u64, u64), Action>,
    scheduled_count: u64,
    links: Links,
    slow_links: Vec<SlowLinks>,
    /// The number of network storms in progress.
    storms: u32,
    /// The number of the newest gossip key.
    gossip_key: u8,
    /// Counts the leadership transfers in progress: each of them holds a clone.
    transfers: Arc<()>,
    /// The node whose disk was replaced, until it votes again.
    replaced_node: Option<usize>,
    /// The node whose disk has damage that is not repaired yet.
    damaged_node: Option<usize>,
    /// A loss that the node cannot notice without its leader.
    lost_writes: Option<UnreportedLoss>,
    /// A `Misled` fault is in progress. It needs the other nodes unchanged.
    is_misled_running: bool,
    /// The node with the flipped bit. It may refuse to start.
    bit_rot_node: Option<usize>,
    refused_after_bit_rot: bool,
    progress: ProgressCheck,
    /// The extra machines that `Fault::Namesake` has started.
    namesakes: Vec<NodeId>,
}

impl Supervisor {
    pub fn new(plan: &Plan, world: &World) -> Supervisor {
        let (sender, signals) = mpsc::unbounded_channel();
        let machine = |number| SupervisedNode::new(Machine::build(number, plan, world, sender.clone()));
        let mut supervisor = Supervisor {
            nodes: (1..=plan.nodes).map(machine).collect(),
            plan: plan.clone(),
            world: world.clone(),
            signals,
            clients: Vec::new(),
            actions: BTreeMap::new(),
            scheduled_count: 0,
            links: Links::default(),
            slow_links: Vec::new(),
            storms: 0,
            gossip_key: 1,
            transfers: Arc::new(()),
            replaced_node: None,
            damaged_node: None,
            lost_writes: None,
            is_misled_running: false,
            bit_rot_node: None,
            refused_after_bit_rot: false,
            progress: ProgressCheck::default(),
            namesakes: Vec::new(),
        };

        world.lock().in_flight_bytes_max = plan.config.in_flight_bytes_max;
        supervisor.set_initial_versions();
        supervisor.reset_disk_latencies();
        for PlannedFault { at_ms, node, fault } in plan.faults.clone() {
            supervisor.schedule_at(at_ms * 1_000_000, Action::Begin(node, fault));
        }
        supervisor
    }

    pub fn machines(&self) -> impl Iterator<Item = &Machine> {
        self.nodes.iter().map(|node| &node.machine)
    }

    /// Carries out the planned faults until the plan's `trouble_ms` have passed.
    pub async fn run_faults(&mut self) {
        self.run_until(self.plan.trouble_ms * 1_000_000, false).await;
    }

    /// Ends all faults. Returns whether every node serves within `wait_max`.
    pub async fn heal(&mut self, wait_max: Duration) -> bool {
        self.end_faults();
        self.wait_until_ready(wait_max).await
    }

    fn end_faults(&mut self) {
        self.world.event("heal");
        self.actions.clear();
        self.links.restore_all();
        for machine in self.namesakes.drain(..) {
            Handle::current().kill(machine);
        }

        for slow in std::mem::take(&mut self.slow_links) {
            self.end_slow_link(&slow);
        }
        self.storms = 0;
        self.reset_network();
        self.end_gossip_key_rotation();
        self.reset_disk_latencies();

        for node_index in 0..self.nodes.len() {
            self.heal_node(node_index);
        }
        if let Some(node_index) = self.damaged_node {
            self.schedule_after_ms(1, Action::PollRepair { node_index, was_sound: false });
        }
    }

    fn heal_node(&mut self, node_index: usize) {
        self.stall_disk(node_index, false);
        let node = &mut self.nodes[node_index];
        node.armed = None;
        node.disarm_response_crash();
        sim::set_udp_muted(node.machine.id, false);
        node.full = false;
        node.slow = false;
        node.failing_operations = 0;
        node.machine.disk.clear_faults();
        node.skew.rate = 1.0;
        sim::set_skew(node.machine.id, node.skew);

        self.resume(node_index);
        self.upgrade_at_heal(node_index);
        self.restart(node_index);
        if self.nodes[node_index].departure.is_some() {
            self.schedule_after_ms(1, Action::PollDeparture { node_index });
        }
    }

    /// All machines lose power while clients still work. Returns whether every node then serves within `wait_max`.
    pub async fn last_power_loss(&mut self, power_seed: u64, wait_max: Duration) -> bool {
        self.world.event("last power loss");
        for node_index in 0..self.nodes.len() {
            self.crash(node_index, Some(self.power_seed_of(node_index, power_seed)));
            self.schedule_at(now_ns() + 50_000_000, Action::Restart { node_index });
        }
        self.wait_until_ready(wait_max).await
    }

    async fn wait_until_ready(&mut self, wait_max: Duration) -> bool {
        let end_ns = now_ns() + wait_max.as_nanos() as u64;
        self.run_until(now_ns().midpoint(end_ns), true).await;
        if !self.all_ready() {
            // One lost message ends a snapshot, so one with dozens of pieces can fail many times in a row.
            sim::set_buggify("small_pieces", 0.0);
            self.run_until(end_ns, true).await;
        }
        self.all_ready()
    }

    /// Lets simulated time pass while the supervisor continues its work.
    pub async fn run_for(&mut self, time: Duration) {
        self.run_until(now_ns() + time.as_nanos() as u64, false).await;
    }

    /// Performs actions and handles signals until `end_ns`, or until the run fails. With `until_ready`, it also returns
    /// once all nodes are ready or the node with the flipped bit has refused to start.
    async fn run_until(&mut self, end_ns: u64, until_ready: bool) {
        loop {
            self.update_health();
            self.check_progress();
            self.check_gossip_decryption();
            self.poll_disk_replacement();
            self.poll_live_repairs();
            self.check_lost_writes_noticed();
            if (until_ready && (self.all_ready() || self.refused_after_bit_rot)) || self.world.has_failed() {
                return;
            }

            let next = self.actions.first_key_value().map_or(end_ns, |((at_ns, _), _)| (*at_ns).min(end_ns));
            // In a cluster the loop must poll, because no signal arrives when another task fails the run or when a
            // ready node has a leader again.
            let next = if self.nodes.len() > 1 { next.min(now_ns() + POLL_EVERY_NS) } else { next };
            let wait = madsim::time::sleep(Duration::from_nanos(next.saturating_sub(now_ns())));
            seedlog_runtime::select! {
                notification = self.signals.recv() => self.on_signal(notification.expect("the machines hold senders")),
                () = wait => {
                    match self.actions.first_entry() {
                        Some(entry) if entry.key().0 <= now_ns() => {
                            let action = entry.remove();
                            self.perform(action);
                        }
                        _ if now_ns() >= end_ns => return,
                        _ => {}
                    }
                }
            }
        }
    }

    /// Begins or ends a stall of the node's disk.
    fn stall_disk(&mut self, node_index: usize, is_stalled: bool) {
        let node = &mut self.nodes[node_index];
        node.stalled = is_stalled;
        sim::set_stalled_disk(node.machine.id, is_stalled);
    }

    /// Moves the node's wall clock.
    fn shift_clock(&mut self, node_index: usize, by_ms: i64) {
        self.world.record_wrong_clock(node_index as u32 + 1);
        let node = &mut self.nodes[node_index];
        node.skew.wall_offset_ms += by_ms;
        sim::set_skew(node.machine.id, node.skew);
    }

    /// Resets the network to the plan's configuration.
    fn reset_network(&self) {
        NetSim::current().update_config(|net| configure(&self.plan.network, net));
    }

    fn reset_disk_latency(&self, node_index: usize) {
        self.nodes[node_index].set_disk_latency(Duration::from_micros(self.plan.config.disk_step_us_max));
    }

    fn reset_disk_latencies(&self) {
        for node_index in 0..self.nodes.len() {
            self.reset_disk_latency(node_index);
        }
    }
}
