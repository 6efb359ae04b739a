//! Carries out the plan: starts and ends its faults, restarts the nodes, and ends all faults at heal.

mod again;
mod conditions;
mod damage;
mod faults;
pub mod gossip_keys;
mod lost_answers;
mod lost_end;
mod lost_writes;
mod membership;
mod misled;
mod namesake;
mod operator;
mod outvoted;
mod overtaken;
mod points;
mod progress;
mod upgrade;

use crate::checks::progress::Progress;
use crate::links::{Link, Links, configure};
use crate::machine::{Machine, Notification, Signal};
use crate::plan::{Fault, Plan, Planned, Target};
use crate::world::{World, now_ns};
use again::{Breaking, Loop, Space};
use faults::{Flap, Slow};
use lost_answers::LosingAnswers;
use lost_end::Ending;
use lost_writes::{Earlier, Lost};
use madsim::net::NetSim;
use madsim::runtime::Handle;
use madsim::task::NodeId;
use membership::Departed;
use misled::Misleading;
use operator::Replacing;
use outvoted::Outvoting;
use overtaken::Overtaking;
use rand::Rng as _;
use seedlog_agent::{LiveRepairs, StopReason};
use seedlog_runtime::disk::sim as disk;
use seedlog_runtime::rng::keyed;
use seedlog_runtime::sim::{self, BlockingTimes, Skew};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use upgrade::Version;

/// An agent that is asked to stop must stop within this time, even with a slow disk.
const SHUTDOWN_MAX_MS: u64 = 20_000;
/// How long the supervisor waits before it restarts a node that stopped by itself.
const RESTART_DELAY_MS: u64 = 200;

const POLL_EVERY_NS: u64 = 20_000_000;

enum Action {
    Begin(Target, Fault),
    Restart { at: usize },
    PowerLoss { at: usize, power_seed: u64, counts_as: &'static str },
    EndSlowDisk { at: usize },
    EndStalledDisk { at: usize },
    EndClockRate { at: usize },
    TurnClock { at: usize, by_ms: i64 },
    EndDiskFull { at: usize },
    EndPause { at: usize, life: u64 },
    RestoreLinks(Vec<Link>),
    Gather(Vec<Link>),
    Flap(Box<Flap>),
    LosingAnswers(LosingAnswers),
    Overtaking(Overtaking),
    Outvoting(Outvoting),
    Misleading(Misleading),
    LoseEnd(Ending),
    LoseWrites(Earlier),
    EndStorm,
    UnmuteGossip { at: usize },
    SetGossipKeys { at: usize, numbers: Vec<u8> },
    EndDiskErrors { at: usize, what: disk::FaultKind, path: String },
    EndSlowLink(Slow),
    Disarm { at: usize, armed: Armed },
    Loop(Loop),
    FlipSpace(Box<Space>, bool),
    Break(Breaking),
    Replacing(Replacing),
    ShutdownMustBeOver { at: usize, life: u64 },
    SeeDeparted { at: usize },
    SeeSound { at: usize, was_sound: bool },
}

/// What a node does that starts with a flipped bit on its disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Rotten {
    Serves,
    Refuses,
    Neither,
}

/// The kind of file in which a bit flips.
#[derive(Clone, Copy)]
enum RotTarget {
    State,
    VoteOrIdentity,
    Store,
}

impl RotTarget {
    fn of(seed: u64) -> RotTarget {
        match seed >> 62 {
            3 => RotTarget::State,
            2 => RotTarget::VoteOrIdentity,
            _ => RotTarget::Store,
        }
    }

    fn choose_file(self, machine: &Machine, seed: u64) -> PathBuf {
        let mut files = machine.disk.paths();
        files.retain(|path| match self {
            RotTarget::State => path.extension().is_some_and(|it| it == "state"),
            RotTarget::VoteOrIdentity => path.ends_with("vote") || path.ends_with("identity"),
            RotTarget::Store => path.extension().is_some_and(|it| it == "store"),
        });

        // Each start reads the files of the newest segment, and damage there can look like a torn tail.
        let is_newest = seed >> 61 & 1 == 1;
        let chosen = if is_newest { files.len() - 1 } else { seed as usize % files.len() };
        files.swap_remove(chosen)
    }

    fn allows(self, reaction: Rotten) -> bool {
        match self {
            // The node can compute each state file again.
            RotTarget::State => reaction == Rotten::Serves,
            // Nothing else has what the node promised in these files.
            RotTarget::VoteOrIdentity => reaction == Rotten::Refuses,
            RotTarget::Store => reaction != Rotten::Neither,
        }
    }
}

pub struct Supervisor {
    plan: Plan,
    world: World,
    nodes: Vec<Watched>,
    signals: mpsc::UnboundedReceiver<Notification>,
    /// The machines that a fault cuts off when it cuts off the clients.
    pub clients: Vec<NodeId>,
    /// By time in nanoseconds; actions at the same time run in the order in which they were planned.
    actions: BTreeMap<(u64, u64), Action>,
    planned: u64,
    links: Links,
    slow_links: Vec<Slow>,
    /// The number of network storms in progress.
    storms: u32,
    /// The number of the newest gossip key.
    gossip_key: u8,
    /// Each leadership transfer in progress holds a clone.
    transfers: Arc<()>,
    /// A disk was replaced, and the new node does not vote yet.
    disk_replaced: bool,
    /// The node whose disk has damage that is not repaired yet.
    damaged: Option<usize>,
    /// A loss that the node cannot notice without its leader.
    lost_writes: Option<Lost>,
    /// A `Misled` fault is in progress. It needs the other nodes unchanged.
    misleading: bool,
    /// The node with the flipped bit. It may refuse to start.
    rotten: Option<usize>,
    refused: bool,
    progress: Progress,
    namesakes: Vec<NodeId>,
}

/// The crash that happens when the armed point is reached.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Armed {
    power_seed: Option<u64>,
    down_ms: u64,
    counts_as: &'static str,
}

/// A machine, and what the supervisor knows about it.
struct Watched {
    machine: Machine,
    skew: Skew,
    armed: Option<Armed>,
    /// The same for a crash at a response.
    armed_answer: Option<Armed>,
    /// The number of disk errors when the node last stopped by itself. It may stop again only after new ones.
    excused: u64,
    ready: bool,
    paused: bool,
    slow: bool,
    stalled: bool,
    full: bool,
    /// The number of operation kinds that always fail on its disk.
    failing: u32,
    /// Set when the agent was asked to stop: how long the node then stays down.
    stopping: Option<u64>,
    /// The version that the next start uses.
    becomes: Option<Version>,
    /// Set when the node was asked to leave its cluster.
    departed: Option<Departed>,
    /// The repairs that were counted so far.
    repairs: LiveRepairs,
    /// The node reports that its tail is lost, and does not vote.
    tail_lost: bool,
}

impl Watched {
    fn new(machine: Machine) -> Watched {
        Watched {
            machine,
            skew: Skew::default(),
            armed: None,
            armed_answer: None,
            excused: 0,
            ready: false,
            paused: false,
            slow: false,
            stalled: false,
            full: false,
            failing: 0,
            stopping: None,
            becomes: None,
            departed: None,
            repairs: LiveRepairs::default(),
            tail_lost: false,
        }
    }

    /// Whether the node is up and no fault disturbs it.
    fn is_healthy(&self) -> bool {
        let is_armed = self.armed.is_some() || self.armed_answer.is_some();
        let has_disk_fault = self.slow || self.stalled || self.full || self.failing > 0;
        let is_disturbed = self.paused || has_disk_fault || self.stopping.is_some() || is_armed;
        self.machine.is_up() && !is_disturbed && !self.tail_lost && self.skew.rate == 1.0
    }

    /// The errors that the disk has returned so far. Each of them may stop the node or its start.
    fn disk_errors(&self) -> u64 {
        let fired = self.machine.disk.fired();
        ["sync_error", "sync_dir_error", "write_error", "read_error"].iter().filter_map(|name| fired.get(name)).sum()
    }

    /// Whether the disk returned new errors since the node last stopped.
    fn is_excused(&mut self) -> bool {
        let errors = self.disk_errors();
        let has_new_errors = errors != self.excused;
        self.excused = errors;
        has_new_errors
    }

    fn forget_answer(&mut self) {
        self.armed_answer = None;
        sim::forget_crash_at_answer(self.machine.id);
    }

    fn disk_steps(&self, longest: Duration) {
        let range = Duration::from_micros(10)..=longest.max(Duration::from_micros(11));
        sim::set_blocking(self.machine.id, BlockingTimes { before: range.clone(), after: range });
    }

    fn inject(&self, kind: disk::FaultKind, path_suffix: Option<String>, skip: u64, times: u64) {
        self.machine.disk.inject(disk::Fault { kind, path_suffix, skip, times });
    }
}

impl Supervisor {
    pub fn new(plan: &Plan, world: &World) -> Supervisor {
        let (sender, signals) = mpsc::unbounded_channel();
        let machine = |number| Watched::new(Machine::build(number, plan, world, sender.clone()));
        let mut supervisor = Supervisor {
            nodes: (1..=plan.nodes).map(machine).collect(),
            plan: plan.clone(),
            world: world.clone(),
            signals,
            clients: Vec::new(),
            actions: BTreeMap::new(),
            planned: 0,
            links: Links::default(),
            slow_links: Vec::new(),
            storms: 0,
            gossip_key: 1,
            transfers: Arc::new(()),
            disk_replaced: false,
            damaged: None,
            lost_writes: None,
            misleading: false,
            rotten: None,
            refused: false,
            progress: Progress::default(),
            namesakes: Vec::new(),
        };

        world.lock().in_flight_bytes_max = plan.config.in_flight_bytes_max;
        supervisor.start_as_they_are();
        supervisor.healthy_disks();
        for Planned { at_ms, node, fault } in plan.faults.clone() {
            supervisor.at(at_ms * 1_000_000, Action::Begin(node, fault));
        }
        supervisor
    }

    pub fn machines(&self) -> impl Iterator<Item = &Machine> {
        self.nodes.iter().map(|node| &node.machine)
    }

    /// Runs the plan until the trouble ends.
    pub async fn trouble(&mut self) {
        self.run_until(self.plan.trouble_ms * 1_000_000, false).await;
    }

    /// Ends all faults. Returns whether every node serves within `wait_max`.
    pub async fn heal(&mut self, wait_max: Duration) -> bool {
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
        self.calm();
        self.end_gossip_key_rotation();
        self.healthy_disks();

        for at in 0..self.nodes.len() {
            self.heal_node(at);
        }
        if let Some(at) = self.damaged {
            self.after_ms(1, Action::SeeSound { at, was_sound: false });
        }
        self.serves_in_time(wait_max).await
    }

    fn heal_node(&mut self, at: usize) {
        self.stall_disk(at, false);
        let node = &mut self.nodes[at];
        node.armed = None;
        node.forget_answer();
        sim::set_udp_muted(node.machine.id, false);
        node.full = false;
        node.slow = false;
        node.failing = 0;
        node.machine.disk.clear_faults();
        node.skew.rate = 1.0;
        sim::set_skew(node.machine.id, node.skew);

        self.resume(at);
        self.upgrade_in_the_end(at);
        self.restart(at);
        if self.nodes[at].departed.is_some() {
            self.after_ms(1, Action::SeeDeparted { at });
        }
    }

    /// All machines lose power while clients still work. Returns whether every node then serves within `wait_max`.
    pub async fn last_power_loss(&mut self, power_seed: u64, wait_max: Duration) -> bool {
        self.world.event("last power loss");
        for at in 0..self.nodes.len() {
            self.crash(at, Some(self.power_seed_of(at, power_seed)));
            self.at(now_ns() + 50_000_000, Action::Restart { at });
        }
        self.serves_in_time(wait_max).await
    }

    /// Flips a synced bit in a node's log while the node is down, and restarts it. Returns the node's number and what
    /// it did.
    pub async fn rot(&mut self, seed: u64, wait_max: Duration) -> (u32, Rotten) {
        let at = if self.nodes.len() > 1 { seed as usize / 7 % self.nodes.len() } else { 0 };
        // Damage in a batch without a seal looks like a torn tail. A node seals its last batch after 100 ms.
        self.wait_for_idle_disk(at, wait_max).await;
        self.crash(at, None);

        let machine = &self.nodes[at].machine;
        let target = RotTarget::of(seed);
        let path = target.choose_file(machine, seed);
        let position = machine.disk.rot(&path, seed);
        let number = machine.number;
        self.world.event(format!("a bit flips in {} of node {number}, at {position:?}", path.display()));

        self.rotten = Some(at);
        self.restart(at);
        let serves = self.serves_in_time(wait_max).await;
        let rotten = if self.refused {
            Rotten::Refuses
        } else if serves {
            Rotten::Serves
        } else {
            Rotten::Neither
        };

        if path.extension().is_none() {
            self.world.fired("small_file_rotten");
        }
        if rotten != Rotten::Neither && !target.allows(rotten) {
            let what = format!("node {number} has a flipped bit in {}, and its start was: {rotten:?}", path.display());
            self.world.complain("recovery", what);
        }
        (number, rotten)
    }

    async fn wait_for_idle_disk(&mut self, at: usize, wait_max: Duration) {
        let end_ns = now_ns() + wait_max.as_nanos() as u64;
        while now_ns() < end_ns {
            let operations_before = self.nodes[at].machine.disk.operations();
            self.settle(Duration::from_millis(500)).await;
            if self.nodes[at].machine.disk.operations() == operations_before {
                return;
            }
        }
    }

    /// Whether the node refused to start, or stopped, because of the flipped bit.
    pub fn has_refused(&mut self) -> bool {
        while let Ok(notification) = self.signals.try_recv() {
            self.on_signal(notification);
        }
        self.refused
    }

    async fn serves_in_time(&mut self, wait_max: Duration) -> bool {
        self.run_until(now_ns() + wait_max.as_nanos() as u64, true).await;
        self.all_ready()
    }

    /// Whether all nodes serve, and in a cluster all vote.
    fn all_ready(&self) -> bool {
        let whole = || self.nodes.len() == 1 || self.rotten.is_some() || self.world.whole_since().is_some();
        self.all_serve() && whole() && self.damaged.is_none()
    }

    fn all_serve(&self) -> bool {
        self.nodes.iter().all(|node| {
            // A node that is about to stop does not count.
            node.ready && node.stopping.is_none() && self.world.serves(node.machine.number)
        })
    }

    /// The state of each node, for the message of a failed check.
    pub fn states(&self) -> Vec<String> {
        self.nodes.iter().map(|node| self.describe(node)).collect()
    }

    fn describe(&self, node: &Watched) -> String {
        let number = node.machine.number;
        let Some(agent) = self.world.agent(number) else { return format!("node {number} is down") };
        let node_id = agent.identity().node_id;
        let seen = agent.node().monitor().observe();
        let serves = if self.world.serves(number) { "serves" } else { "does not serve" };
        let stopping = if node.stopping.is_some() { ", stops" } else { "" };
        let short = |ids: &[u64]| ids.iter().map(|id| format!("{:04x}", id >> 48)).collect::<Vec<_>>().join(" ");
        let voters: Vec<String> = seen.voters.iter().map(|voters| short(voters)).collect();
        format!(
            "node {number} ({:04x}) {serves}{stopping}, voters {} by {:?}, learners {}, log {:?} to {:?}, durable to {}, committed {:?}, applied {:?}, vote {:?}",
            node_id >> 48,
            voters.join(" and "),
            seen.voters_since,
            short(&seen.learners),
            seen.purged,
            seen.last,
            seen.durable_end,
            seen.committed,
            seen.applied,
            seen.vote.map(|vote| (vote.term, vote.granted, format!("{:04x}", vote.node_id >> 48))),
        )
    }

    /// Lets simulated time pass while the supervisor continues its work.
    pub async fn settle(&mut self, time: Duration) {
        self.run_until(now_ns() + time.as_nanos() as u64, false).await;
    }

    async fn run_until(&mut self, end_ns: u64, until_ready: bool) {
        loop {
            self.update_health();
            self.see_progress();
            self.see_gossip_keys();
            self.see_whole();
            self.see_live_repairs();
            self.see_lost_writes();
            if (until_ready && (self.all_ready() || self.refused)) || self.world.complained() {
                return;
            }

            let next = self.actions.first_key_value().map_or(end_ns, |((at, _), _)| (*at).min(end_ns));
            // Wakes up often: other tasks complain without a signal, and there is none when a ready node has a leader
            // again.
            let next = if self.nodes.len() > 1 { next.min(now_ns() + POLL_EVERY_NS) } else { next };
            let wait = madsim::time::sleep(Duration::from_nanos(next.saturating_sub(now_ns())));
            seedlog_runtime::select! {
                notification = self.signals.recv() => self.on_signal(notification.expect("the machines hold senders")),
                () = wait => {
                    match self.actions.first_entry() {
                        Some(entry) if entry.key().0 <= now_ns() => {
                            let action = entry.remove();
                            self.act(action);
                        }
                        _ if now_ns() >= end_ns => return,
                        _ => {}
                    }
                }
            }
        }
    }

    fn at(&mut self, at_ns: u64, action: Action) {
        self.planned += 1;
        self.actions.insert((at_ns, self.planned), action);
    }

    fn after_ms(&mut self, ms: u64, action: Action) {
        self.at(now_ns() + ms * 1_000_000, action);
    }

    fn on_signal(&mut self, notification: Notification) {
        let Notification { number, life, signal } = notification;
        let at = number as usize - 1;
        let node = &mut self.nodes[at];
        // A signal from an earlier process of the machine.
        if !node.machine.is_up() || node.machine.life() != life {
            return;
        }

        match signal {
            Signal::Ready => {
                node.ready = true;
                self.see_repaired(at);
            }
            Signal::DiskDown => {
                let Some(armed) = node.armed.take() else {
                    // The process touched a mapped page that cannot be read.
                    self.crash(at, None);
                    return self.after_ms(RESTART_DELAY_MS, Action::Restart { at });
                };
                self.goes_down(at, armed);
            }
            Signal::AnswerDown => {
                let Some(armed) = node.armed_answer.take() else { return };
                self.goes_down(at, armed);
            }
            Signal::Stopped(_) | Signal::StartFailed { .. } if self.rotten == Some(at) => {
                self.refused = true;
                self.world.fired("rot_refused");
            }
            Signal::Stopped(StopReason::Shutdown) if node.stopping.is_some() => {
                let down_ms = node.stopping.take().unwrap_or_default();
                self.world.fired("graceful_restart");
                self.crash(at, None);
                self.after_ms(down_ms, Action::Restart { at });
            }
            Signal::Stopped(reason) => {
                // All peers may have trimmed an entry that the node lost and needs. The node then stops, and its start
                // works without the entry.
                let is_damaged = self.damaged == Some(at);
                if !node.is_excused() && !is_damaged {
                    let what = format!("node {number} stopped although its disk had no error: {reason:?}");
                    self.world.complain("recovery", what);
                }
                self.world.fired("node_stopped_itself");
                self.crash(at, None);
                self.after_ms(RESTART_DELAY_MS, Action::Restart { at });
            }
            Signal::StartFailed { error, damage } => {
                // The same, if the node needs the entry during its start.
                let is_damaged = self.damaged == Some(at) && !damage;
                if (!node.is_excused() && !is_damaged) || damage {
                    self.world.complain("recovery", format!("a start of node {number} was refused: {error}"));
                }
                self.world.fired("start_failed");
                self.crash(at, None);
                self.after_ms(RESTART_DELAY_MS, Action::Restart { at });
            }
        }
    }

    fn act(&mut self, action: Action) {
        match action {
            Action::Begin(target, fault) => self.begin(target, fault),
            Action::Restart { at } => self.restart(at),
            Action::PowerLoss { at, power_seed, counts_as } => {
                self.world.event("power loss");
                self.world.fired(counts_as);
                self.crash(at, Some(power_seed));
                self.after_ms(RESTART_DELAY_MS, Action::Restart { at });
            }
            Action::EndSlowDisk { at } => {
                self.nodes[at].slow = false;
                self.healthy_disk(at);
            }
            Action::EndStalledDisk { at } => self.stall_disk(at, false),
            Action::EndClockRate { at } => {
                let node = &mut self.nodes[at];
                node.skew.rate = 1.0;
                sim::set_skew(node.machine.id, node.skew);
            }
            Action::TurnClock { at, by_ms } => self.turn_clock(at, by_ms),
            Action::EndDiskFull { at } => {
                self.nodes[at].full = false;
                self.nodes[at].machine.disk.set_space_bytes(None);
            }
            Action::EndPause { at, life } if self.nodes[at].machine.life() == life => self.resume(at),
            Action::EndPause { .. } => {}
            Action::LosingAnswers(losing) => self.losing_answers(losing),
            Action::Overtaking(overtaking) => self.overtaking(overtaking),
            Action::Outvoting(outvoting) => self.outvoting(outvoting),
            Action::Misleading(misleading) => self.misleading(misleading),
            Action::LoseEnd(ending) => self.lose_end(ending),
            Action::LoseWrites(earlier) => self.lose_writes(earlier),
            Action::RestoreLinks(links) => self.links.restore(&links),
            Action::Gather(links) => self.gather(&links),
            Action::Flap(flap) => self.flap(*flap),
            Action::UnmuteGossip { at } => sim::set_udp_muted(self.nodes[at].machine.id, false),
            Action::EndStorm => {
                self.storms -= 1;
                if self.storms == 0 {
                    self.calm();
                }
            }
            Action::SetGossipKeys { at, numbers } => {
                self.nodes[at].machine.gossip_keys.send(gossip_keys::keys(&numbers));
            }
            Action::EndDiskErrors { at, what, path } => {
                let node = &mut self.nodes[at];
                // The disk may have been replaced meanwhile, which ended the errors.
                node.failing = node.failing.saturating_sub(1);
                node.machine.disk.withdraw(what, Some(&path));
            }
            Action::EndSlowLink(slow) => self.end_slow_link(&slow),
            Action::Disarm { at, armed } => self.disarm(at, armed),
            Action::Loop(again) => self.restart_loop(again),
            Action::FlipSpace(space, full) => self.flip_space(*space, full),
            Action::Break(breaking) => self.break_connections(breaking),
            Action::Replacing(replacing) => self.replacing(replacing),
            Action::SeeDeparted { at } => self.see_departed(at),
            Action::SeeSound { at, was_sound } => self.see_sound(at, was_sound),
            Action::ShutdownMustBeOver { at, life } => {
                let node = &self.nodes[at];
                if node.stopping.is_some() && node.machine.life() == life {
                    let what = format!("node {} did not stop within {SHUTDOWN_MAX_MS} ms", at + 1);
                    self.world.complain("liveness", what);
                }
            }
        }
    }

    /// Begins or ends a stall of the node's disk.
    fn stall_disk(&mut self, at: usize, is_stalled: bool) {
        let node = &mut self.nodes[at];
        node.stalled = is_stalled;
        sim::set_stalled_disk(node.machine.id, is_stalled);
    }

    /// Moves the node's wall clock.
    fn turn_clock(&mut self, at: usize, by_ms: i64) {
        self.world.clock_is_wrong(at as u32 + 1);
        let node = &mut self.nodes[at];
        node.skew.wall_offset_ms += by_ms;
        sim::set_skew(node.machine.id, node.skew);
    }

    /// Resets the network to the plan's configuration.
    fn calm(&self) {
        NetSim::current().update_config(|net| configure(&self.plan.network, net));
    }

    fn crash_all(&mut self, power_seed: Option<u64>, down_ms: u64, spread_ms: u64) {
        let all: Vec<u32> = self.machines().map(|machine| machine.number).collect();
        self.crash_some(&all, power_seed, down_ms, spread_ms);
    }

    fn crash_some(&mut self, side: &[u32], power_seed: Option<u64>, down_ms: u64, spread_ms: u64) {
        let count = self.nodes.len() as u64;
        for at in (0..self.nodes.len()).filter(|at| side.contains(&(*at as u32 + 1))) {
            self.crash(at, power_seed.map(|seed| self.power_seed_of(at, seed)));
            // The node that returns first differs from time to time.
            let turn = (at as u64 + down_ms) % count;
            self.after_ms(down_ms + spread_ms * turn / count, Action::Restart { at });
        }
    }

    /// Each machine has its own seed, so that each loses other writes.
    fn power_seed_of(&self, at: usize, seed: u64) -> u64 {
        if at == 0 { seed } else { keyed(seed, &["power".into(), (at as u64).into()]).next_u64() }
    }

    /// The armed point was reached.
    fn goes_down(&mut self, at: usize, armed: Armed) {
        let Armed { power_seed, down_ms, counts_as } = armed;
        self.world.fired(counts_as);
        self.crash(at, power_seed);
        self.after_ms(down_ms, Action::Restart { at });
    }

    fn crash(&mut self, at: usize, power_seed: Option<u64>) {
        self.world.event(format!("node {} crashes, power loss: {power_seed:?}", at + 1));
        let node = &mut self.nodes[at];
        node.ready = false;
        node.stopping = None;
        node.paused = false;
        node.repairs = LiveRepairs::default();
        node.machine.crash(&self.world, power_seed);
    }

    fn restart(&mut self, at: usize) {
        let node = &mut self.nodes[at];
        if node.machine.is_up() {
            return;
        }
        node.ready = false;
        self.exchange(at);
        let node = &mut self.nodes[at];
        node.machine.restart(&self.world);
        sim::set_skew(node.machine.id, node.skew);
    }

    fn resume(&mut self, at: usize) {
        let node = &mut self.nodes[at];
        if std::mem::take(&mut node.paused) {
            self.world.event(format!("node {} continues", at + 1));
            Handle::current().resume(node.machine.id);
        }
    }

    /// Tells the world which nodes and links are undisturbed.
    fn update_health(&self) {
        let now_ns = now_ns();
        let mut world = self.world.lock();
        if let Some(recording) = &mut world.recording {
            recording.hold("supervisor", now_ns, self.conditions());
        }

        for node in &self.nodes {
            world.health.node(node.machine.number, node.is_healthy(), now_ns);
            world.health.stalled_disk(node.machine.number, node.stalled, now_ns);
            let id = node.machine.id;
            let reached = |client: &NodeId| !self.links.is_cut((*client, id)) && !self.links.is_cut((id, *client));
            world.health.reach(node.machine.number, self.clients.iter().all(reached), now_ns);

            for other in self.machines().filter(|other| other.number < node.machine.number) {
                let this = node.machine.id;
                let there = other.id;
                let hampered = |link| self.links.is_cut(link) || self.is_slow(link);
                let whole = !hampered((this, there)) && !hampered((there, this));
                world.health.link(node.machine.number, other.number, whole, now_ns);
                let is_cut = self.links.is_cut((this, there)) && self.links.is_cut((there, this));
                world.health.cut(node.machine.number, other.number, is_cut);
            }
        }

        world.health.disks(self.damaged.is_none() && self.rotten.is_none() && !self.disk_replaced, now_ns);
        world.health.has_pause = self.nodes.iter().any(|node| node.paused);
        let calm = self.storms == 0 && Arc::strong_count(&self.transfers) == 1;
        world.health.network(calm, now_ns);
    }

    fn healthy_disk(&self, at: usize) {
        self.nodes[at].disk_steps(Duration::from_micros(self.plan.config.disk_step_us_max));
    }

    fn healthy_disks(&self) {
        for at in 0..self.nodes.len() {
            self.healthy_disk(at);
        }
    }
}
