//! Begins and ends the faults of a plan, and starts nodes again that have ended.

use super::RunPaths;
use super::faults::{FaultStep, steps};
use super::links::Links;
use super::network::Host;
use super::node::{NODES, Node};
use crate::client::address;
use crate::plan::{Fault, FaultTarget, Plan};
use crate::world::World;
use seedlog_client::{Client, Options, Role, Server};
use seedlog_runtime::rng::keyed;
use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::process::ExitStatusExt as _;
use std::time::{Duration, Instant};
use tokio::runtime::Handle;

/// A node that was asked to stop must end within this time, if no fault keeps it from that.
const STOP_MAX: Duration = Duration::from_secs(20);
/// How long the supervisor waits before it starts a node again that has exited unexpectedly.
const RESTART_DELAY_MS: u64 = 300;
const POLL_EVERY: Duration = Duration::from_millis(20);
const RESPONSE_TIMEOUT: Duration = Duration::from_millis(300);

pub struct Supervisor {
    world: World,
    /// The clients' runtime.
    runtime: Handle,
    nodes: Vec<Node>,
    links: Links,
    began: Instant,
    /// By time in milliseconds; steps at the same time happen in the order in which they were planned.
    steps: BTreeMap<(u64, u64), FaultStep>,
    scheduled_count: u64,
    /// The last time at which a step was pending. The shutdown timeout starts no earlier, because a fault in progress
    /// may keep a node from exiting.
    last_step: Instant,
    /// When each node was asked to stop.
    stopping: BTreeMap<u32, Instant>,
    /// The nodes whose syncs failed. Such a node ends by itself.
    failed_syncs: BTreeSet<u32>,
    wrong_clocks: BTreeSet<u32>,
}

impl Supervisor {
    /// Starts all nodes. Must be called inside `network::in_a_network`, by the thread that carries out the plan.
    pub fn start(plan: &Plan, paths: &RunPaths, world: &World, runtime: Handle) -> Supervisor {
        let mut nodes: Vec<Node> = (1..=NODES).map(|number| Node::new(number, &plan.config, paths)).collect();
        for node in &mut nodes {
            node.start();
        }
        Supervisor {
            world: world.clone(),
            runtime,
            nodes,
            links: Links::default(),
            began: Instant::now(),
            steps: BTreeMap::new(),
            scheduled_count: 0,
            last_step: Instant::now(),
            stopping: BTreeMap::new(),
            failed_syncs: BTreeSet::new(),
            wrong_clocks: BTreeSet::new(),
        }
    }

    /// Carries out the plan's faults.
    pub fn run_faults(&mut self, plan: &Plan) {
        self.began = Instant::now();
        let mut faults: Vec<_> = plan.faults.iter().collect();
        faults.sort_by_key(|planned| planned.at_ms);
        let mut faults = faults.into_iter().peekable();
        while self.now_ms() < plan.trouble_ms {
            while let Some(planned) = faults.next_if(|planned| planned.at_ms <= self.now_ms()) {
                self.begin_fault(planned.node, &planned.fault);
            }
            self.tick();
        }
    }

    /// Ends all faults. Returns whether all nodes vote within `wait_max`.
    pub fn heal(&mut self, wait_max: Duration) -> bool {
        self.steps.clear();
        self.links.restore_all(&hosts(&self.nodes));
        for node in &self.nodes {
            node.end_all_faults();
            node.signal(libc::SIGCONT);
        }
        for number in 1..=NODES {
            self.schedule_after_ms(0, FaultStep::Start(number));
        }
        self.wait_until_all_vote(wait_max)
    }

    /// Waits until no node is about to stop, and each node responds, and knows a leader and all voters.
    pub fn wait_until_all_vote(&mut self, wait_max: Duration) -> bool {
        let until = Instant::now() + wait_max;
        while Instant::now() < until {
            self.tick();
            if self.stopping.is_empty() && (1..=NODES).all(|number| self.sees_full_cluster(number)) {
                return true;
            }
        }
        false
    }

    /// Stops all nodes.
    pub fn kill_all(mut self) {
        for node in &mut self.nodes {
            node.kill();
        }
    }

    fn now_ms(&self) -> u64 {
        self.began.elapsed().as_millis() as u64
    }

    fn schedule_after_ms(&mut self, ms: u64, step: FaultStep) {
        self.scheduled_count += 1;
        self.steps.insert((self.now_ms() + ms, self.scheduled_count), step);
    }

    fn begin_fault(&mut self, target: FaultTarget, fault: &Fault) {
        let number = match target {
            FaultTarget::Node(number) => number,
            FaultTarget::Leader => self.leader().unwrap_or(1),
        };
        let Some(steps) = steps(fault, number) else { return self.world.count(&format!("without {}", fault.kind())) };
        self.world.count(fault.kind());
        let text =
            if fault.has_target() { format!("fault on node {number}: {fault:?}") } else { format!("fault {fault:?}") };
        eprintln!("{:>7.3} s  {text}", self.now_ms() as f64 / 1e3);
        self.world.event(text);
        for (ms, step) in steps {
            self.schedule_after_ms(ms, step);
        }
    }

    /// Takes the steps that are due, looks after the processes, and waits for a moment.
    fn tick(&mut self) {
        let now_ms = self.now_ms();
        while let Some(due) = self.steps.first_entry().filter(|next| next.key().0 <= now_ms) {
            let step = due.remove();
            self.perform(step);
        }
        if !self.steps.is_empty() {
            self.last_step = Instant::now();
        }

        for number in 1..=NODES {
            self.supervise(number);
        }
        std::thread::sleep(POLL_EVERY);
    }

    fn perform(&mut self, step: FaultStep) {
        match step {
            FaultStep::Kill(number) => {
                self.node(number).kill();
                self.stopping.remove(&number);
            }
            FaultStep::LosePower(number, seed) => {
                let mut rng = keyed(seed, &["power".into(), u64::from(number).into()]);
                let lost = self.node(number).lose_power(&mut rng);
                self.stopping.remove(&number);
                if lost > 0 {
                    self.world.count("unsynced_lost");
                }
            }
            FaultStep::Stop(number) if !self.node(number).is_running() => {}
            FaultStep::Stop(number) => {
                self.node(number).signal(libc::SIGTERM);
                self.stopping.insert(number, Instant::now());
            }
            // A node that still stops is started by `supervise`.
            FaultStep::Start(number) if self.node(number).is_running() => {}
            FaultStep::Start(number) => self.node(number).start(),
            FaultStep::Pause(number) => self.node(number).signal(libc::SIGSTOP),
            FaultStep::Continue(number) => self.node(number).signal(libc::SIGCONT),
            FaultStep::BeginFault(number, fault, contents) => {
                match fault {
                    "fail" => _ = self.failed_syncs.insert(number),
                    "clock" => _ = self.wrong_clocks.insert(number),
                    _ => {}
                }
                // The log's time follows a majority of the clocks.
                self.world.lock().history.clocks_mislead |= self.wrong_clocks.len() > 1;
                self.node(number).begin_fault(fault, &contents);
            }
            FaultStep::EndFault(number, fault) => self.node(number).end_fault(fault),
            FaultStep::Cut(links) => self.links.cut(&links, &hosts(&self.nodes)),
            FaultStep::Restore(links) => self.links.restore(&links, &hosts(&self.nodes)),
            FaultStep::Transfer(number, to) => {
                let servers = self.servers(number).unwrap_or_default();
                let Some(to) = servers.into_iter().find(|server| server.rpc_addr == address(0, to)) else {
                    return;
                };
                let client = Client::connect(&address(0, number)).expect("an address");
                // The response may be a refusal: the plan does not know who leads.
                drop(self.runtime.spawn(async move { client.transfer_leader(Some(&to.id)).await }));
            }
        }
    }

    /// Schedules the restart of a process that has exited. Fails the run if the exit was unexpected, or if a shutdown
    /// takes too long.
    fn supervise(&mut self, number: u32) {
        let asked = self.stopping.get(&number).copied();
        let exit_status = self.node(number).take_exit_status();
        let violation = match (exit_status, asked) {
            // A process that has just begun does not handle the signal yet.
            (Some(status), Some(_)) if status.success() || status.signal() == Some(libc::SIGTERM) => None,
            // Its disk failed, before it was asked to stop or meanwhile.
            (Some(status), _) if status.code() == Some(1) && self.failed_syncs.contains(&number) => None,
            (Some(status), Some(_)) => Some(format!("node {number} was asked to stop and exited with {status}")),
            (Some(status), None) => Some(format!("node {number} exited unexpectedly with {status}")),
            (None, Some(asked)) if asked.max(self.last_step).elapsed() > STOP_MAX => {
                self.node(number).kill();
                Some(format!("node {number} still runs {STOP_MAX:?} after it was asked to stop"))
            }
            (None, _) => return,
        };
        self.stopping.remove(&number);
        if let Some(what) = violation {
            self.world.fail("liveness", what);
        }
        self.schedule_after_ms(RESTART_DELAY_MS, FaultStep::Start(number));
    }

    fn node(&mut self, number: u32) -> &mut Node {
        &mut self.nodes[number as usize - 1]
    }

    /// The members according to this node.
    fn servers(&self, number: u32) -> Option<Vec<Server>> {
        let options = Options { response_timeout: RESPONSE_TIMEOUT, ..Options::default() };
        let client = Client::connect_with(&address(0, number), options).expect("an address");
        self.runtime.block_on(async { client.servers().await.ok() })
    }

    fn leader(&self) -> Option<u32> {
        let leads = |number: &u32| {
            let own = address(0, *number);
            self.servers(*number).is_some_and(|all| all.iter().any(|it| it.is_leader && it.rpc_addr == own))
        };
        (1..=NODES).find(leads)
    }

    fn sees_full_cluster(&self, number: u32) -> bool {
        self.servers(number).is_some_and(|all| {
            let voters = all.iter().filter(|server| matches!(server.role(), Role::Leader | Role::Voter)).count();
            voters == NODES as usize && all.iter().any(|server| server.is_leader)
        })
    }
}

fn hosts(nodes: &[Node]) -> Vec<&Host> {
    nodes.iter().map(|node| &node.host).collect()
}
