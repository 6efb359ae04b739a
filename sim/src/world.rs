//! The state that all tasks of one run share.

use crate::checks::peace::Peace;
use crate::checks::raft::Raft;
use crate::checks::readiness::Readiness;
use crate::checks::served::Served;
use crate::checks::stalled_disk::StalledDisk;
use crate::checks::steps::Steps;
use crate::event::Subject;
use crate::health::Health;
use crate::history::{Complaint, History, Produce, Restarted};
use crate::timeline::{Condition, Recording};
use crate::trace::Trace;
use crate::workload;
use seedlog_agent::Agent;
use seedlog_log::{EntryId, FeatureLevel};
use seedlog_raft::{Observation, Role, Unready};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard};

/// The supervisor, the clients and the node tasks share it. All run on one thread: the lock only satisfies the
/// compiler, and is never held across an await.
#[derive(Clone)]
pub struct World(Arc<Mutex<Inner>>);

pub struct Inner {
    pub history: History,
    pub trace: Trace,
    /// Messages and conditions for the timeline, if it was asked for.
    pub recording: Option<Recording>,
    /// How often each fault and rare state happened.
    pub fired: BTreeMap<String, u64>,
    /// What a scenario still expects to happen, in order.
    pub expected: VecDeque<String>,
    /// The running agents by number. The checks observe them directly.
    agents: BTreeMap<u32, Arc<Agent>>,
    /// Clients stop producing when this is set.
    pub stopping: bool,
    /// By consumer: its next offset, and when it last got a record.
    pub tails: BTreeMap<u32, (u64, u64)>,
    /// The numbers of the nodes that are of the last release; with `to_next_version`, of the nodes of today.
    pub previous: BTreeSet<u32>,
    /// The other nodes are of the next version, and not of today.
    pub to_next_version: bool,
    /// By machine: the node id of its disk, known from its first start.
    ids: BTreeMap<u32, u64>,
    /// The machines whose wall clocks were wrong at some time.
    wrong_clocks: BTreeSet<u32>,
    nodes: u32,
    site: u32,
    /// The world of the second cluster, if the log is mirrored.
    destination: Option<World>,
    /// Which nodes and links are undisturbed.
    pub health: Health,
    peace: Peace,
    served: Served,
    raft: Raft,
    steps: Steps,
    readiness: Readiness,
    stalled_disk: StalledDisk,
    /// The nodes' setting of the same name.
    pub in_flight_bytes_max: usize,
    /// By running node: why it is not ready, as it says itself. A node that has not been ready yet is missing.
    said: BTreeMap<u32, Option<Unready>>,
    /// By term: what was acknowledged and trimmed before its leader was elected. Every node that follows this leader
    /// must have at least that.
    floors: BTreeMap<u64, Floor>,
    looked: Floor,
    /// The highest offset that a crashed node had applied. Messages from before the crash may still arrive.
    applied_before: u64,
}

#[derive(Clone, Copy, Default)]
struct Floor {
    acked_next_offset: u64,
    trims_done: u64,
}

/// Simulated nanoseconds since the start of the world.
#[cfg(madsim)]
pub fn now_ns() -> u64 {
    madsim::time::TimeHandle::current().elapsed().as_nanos() as u64
}

/// Nanoseconds since the first call.
#[cfg(not(madsim))]
pub fn now_ns() -> u64 {
    static BEGAN: std::sync::OnceLock<std::time::Instant> = std::sync::OnceLock::new();
    BEGAN.get_or_init(std::time::Instant::now).elapsed().as_nanos() as u64
}

impl Inner {
    pub fn count(&mut self, what: &str) {
        *self.fired.entry(what.to_owned()).or_default() += 1;
        self.came_to(|expected| expected == what);
    }

    /// Adds counts that another part of the simulation kept during the run.
    pub fn count_in_the_end(&mut self, what: &str, times: u64) {
        *self.fired.entry(what.to_owned()).or_default() += times;
        self.came_to(|expected| expected == what);
    }

    /// As [`Inner::count`], for an event on this node.
    pub fn count_on(&mut self, what: &str, number: Option<u32>) {
        self.came_to(|expected| number.is_some_and(|number| expected == format!("{what} on node {number}")));
        self.count(what);
    }

    fn came_to(&mut self, is_it: impl Fn(&str) -> bool) {
        if self.expected.front().is_some_and(|expected| is_it(expected)) {
            self.expected.pop_front();
        }
    }

    /// Whether a node is of the last release, which lacks some fields.
    pub fn has_old_release(&self) -> bool {
        !self.previous.is_empty() && !self.to_next_version
    }

    /// The newest feature level that the node supports.
    pub fn level_of(&self, number: u32) -> FeatureLevel {
        let is_next = self.to_next_version && !self.previous.contains(&number);
        if is_next { FeatureLevel::SUPPORTED } else { FeatureLevel::FIRST }
    }

    /// The machine that has this node id now.
    pub fn node_of(&self, node_id: u64) -> Option<u32> {
        self.ids.iter().find(|(_, id)| **id == node_id).map(|(number, _)| *number)
    }
}

impl World {
    /// Creates the world of one cluster. `destination` is the world of the cluster that it is mirrored into.
    pub fn new(trace: Trace, nodes: u32, site: u32, destination: Option<World>) -> World {
        let history = History::default();
        let inner = Inner {
            history,
            trace,
            recording: None,
            fired: BTreeMap::new(),
            expected: VecDeque::new(),
            agents: BTreeMap::new(),
            stopping: false,
            tails: BTreeMap::new(),
            previous: BTreeSet::new(),
            to_next_version: false,
            ids: BTreeMap::new(),
            wrong_clocks: BTreeSet::new(),
            nodes,
            site,
            destination,
            health: Health::default(),
            peace: Peace::default(),
            served: Served::default(),
            raft: Raft::default(),
            steps: Steps::default(),
            readiness: Readiness::default(),
            stalled_disk: StalledDisk::default(),
            in_flight_bytes_max: usize::MAX,
            said: BTreeMap::new(),
            floors: BTreeMap::new(),
            looked: Floor::default(),
            applied_before: 0,
        };
        World(Arc::new(Mutex::new(inner)))
    }

    /// The world of real processes, which this process cannot observe.
    #[cfg(not(madsim))]
    pub fn of_processes(trace: Trace, nodes: u32) -> World {
        let world = World::new(trace, nodes, 0, None);
        {
            let mut inner = world.lock();
            inner.history.began_ms = seedlog_runtime::clock::wall_ms() as i64 - (now_ns() / 1_000_000) as i64;
            // So no client has read past it.
            inner.applied_before = u64::MAX;
        }
        world
    }

    pub fn lock(&self) -> MutexGuard<'_, Inner> {
        self.0.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
    }

    pub fn event(&self, line: impl Into<String>) {
        let (line, mut inner) = (line.into(), self.lock());
        inner.came_to(|expected| line.contains(expected));
        inner.trace.event(now_ns(), line);
    }

    pub fn fired(&self, what: &str) {
        self.lock().count(what);
    }

    pub fn complain(&self, check: &'static str, what: impl Into<String>) {
        let (what, at_ns) = (what.into(), now_ns());
        self.event(format!("complaint for {check}: {what}"));
        self.lock().history.complaints.push(Complaint { check, what, at_ns });
    }

    /// Whether a check has already failed. The run may then end early.
    pub fn complained(&self) -> bool {
        !self.lock().history.complaints.is_empty()
    }

    pub fn site(&self) -> u32 {
        self.lock().site
    }

    /// Notes a produce call that is about to be sent, and returns its number. From now on, its records may also appear
    /// in the destination.
    pub fn calls(&self, produce: Produce) -> usize {
        let mut inner = self.lock();
        if let Some(destination) = &inner.destination {
            let mirrored = |value: &Vec<u8>| Produce {
                client: workload::MIRROR,
                values: vec![value.clone()],
                called_ns: produce.called_ns,
                ..Produce::default()
            };
            destination.lock().history.produces.extend(produce.values.iter().map(mirrored));
        }
        inner.history.produces.push(produce);
        inner.history.produces.len() - 1
    }

    pub fn stopping(&self) -> bool {
        self.lock().stopping
    }

    pub fn agent(&self, number: u32) -> Option<Arc<Agent>> {
        self.lock().agents.get(&number).cloned()
    }

    /// The running agents with their numbers.
    pub fn agents(&self) -> Vec<(u32, Arc<Agent>)> {
        self.lock().agents.iter().map(|(number, agent)| (*number, agent.clone())).collect()
    }

    /// The leader with the newest term, according to the nodes themselves.
    pub fn leader(&self) -> Option<(u32, Arc<Agent>)> {
        let status = |agent: &Arc<Agent>| agent.node().monitor().status();
        let leading = self.agents().into_iter().filter(|(_, agent)| status(agent).role == Role::Leader);
        leading.max_by_key(|(_, agent)| status(agent).term)
    }

    /// Whether this node follows another leader.
    pub fn is_follower(&self, number: u32) -> bool {
        self.leader().is_some_and(|(leader, _)| leader != number)
    }

    /// The highest offset that any node has ever applied. No client may have read past it.
    pub fn applied_end(&self) -> u64 {
        let inner = self.lock();
        let now = inner.agents.values().map(|agent| agent.node().partition().range().1);
        now.max().unwrap_or(0).max(inner.applied_before)
    }

    /// The node id of the machine's disk, also while the machine is down.
    pub fn id_of(&self, number: u32) -> Option<u64> {
        self.lock().ids.get(&number).copied()
    }

    pub fn started(&self, number: u32, agent: Arc<Agent>) {
        let mut inner = self.lock();
        inner.ids.insert(number, agent.identity().node_id);
        inner.steps.ended(agent.identity().node_id);
        inner.agents.insert(number, agent);
    }

    /// The machine's disk was replaced: its node id is gone.
    pub fn forget(&self, number: u32) {
        self.lock().ids.remove(&number);
    }

    /// The entry since which exactly the current machines are the voters. `None` if that is not certain, or if a node
    /// knows a later change that might still be committed.
    pub fn whole_since(&self) -> Option<EntryId> {
        let ids: BTreeSet<u64> = self.lock().ids.values().copied().collect();
        let all = self.lock().nodes as usize;
        let is_whole = |node: &Observation| {
            ids.len() == all && node.voters.len() == 1 && node.voters[0].iter().copied().collect::<BTreeSet<_>>() == ids
        };
        let newest =
            self.agents().into_iter().map(|(_, agent)| agent.node().monitor().observe().voters_since).max().flatten();
        self.settled_members().find(|node| is_whole(node) && node.voters_since >= newest)?.voters_since
    }

    /// Whether this node, which was a voter at `since`, has certainly been removed. A removed node id never comes back.
    pub fn is_out(&self, node_id: u64, since: EntryId) -> bool {
        self.settled_members().filter(|node| node.voters_since > Some(since)).any(|node| {
            node.voters.len() == 1 && !node.voters[0].contains(&node_id) && !node.learners.contains(&node_id)
        })
    }

    /// The reports of the nodes whose newest membership is committed.
    fn settled_members(&self) -> impl Iterator<Item = Observation> {
        let seen = self.agents().into_iter().map(|(_, agent)| agent.node().monitor().observe());
        seen.filter(|node| node.voters_since.is_some() && node.voters_since <= node.committed)
    }

    /// The wall clock of this node is wrong from now on.
    pub fn clock_is_wrong(&self, number: u32) {
        let all_vote = self.whole_since().is_some();
        let mut inner = self.lock();
        inner.wrong_clocks.insert(number);
        let others_are_right = inner.nodes > 1 && inner.wrong_clocks.len() == 1;
        inner.history.clocks_mislead |= !(all_vote && others_are_right);
    }

    /// Notes where the log starts now.
    pub fn look_at_the_start(&self) {
        let first = self.agents().iter().map(|(_, agent)| agent.node().partition().range().0).max();
        self.lock().history.starts_at(first.unwrap_or(0), now_ns());
    }

    /// Where the log starts now, according to the node that has trimmed the most.
    #[cfg(madsim)]
    pub fn starts_at(&self) -> u64 {
        self.look_at_the_start();
        self.lock().history.starts.last().map_or(0, |start| start.first_offset)
    }

    /// The highest offset at which the log may start now.
    #[cfg(not(madsim))]
    pub fn starts_at(&self) -> u64 {
        self.lock().history.trimmed_to()
    }

    /// Observes all running nodes and runs the checks on them.
    #[cfg(madsim)]
    pub fn look(&self) {
        self.look_at_the_start();
        let numbered: BTreeMap<u32, _> =
            self.agents().iter().map(|(number, agent)| (*number, agent.node().monitor().observe())).collect();
        let nodes: Vec<_> = numbered.values().cloned().collect();
        let stepped = self.look_at_steps(&numbered);
        let mut inner = self.lock();
        let size = inner.nodes as usize;
        if let Some(recording) = &mut inner.recording {
            recording.hold("raft", now_ns(), terms(&numbered));
        }
        let in_flight_bytes_max = inner.in_flight_bytes_max;
        let Inner { raft, peace, served, readiness, stalled_disk, health, floors, looked, history, .. } = &mut *inner;
        let knows_all = |node: &Observation| node.voters.len() == 1 && node.voters[0].len() == size;
        let knowing = numbered.iter().filter(|(_, node)| knows_all(node)).map(|(number, _)| *number).collect();
        readiness.see(now_ns(), health, &knowing, &numbered.keys().copied().collect(), size);
        let at_peace = if size > 1 { peace.see(now_ns(), health, &numbered, size) } else { Ok(()) };
        let all_served = served.see(now_ns(), health, peace.settled());
        let bounded = stalled_disk.see(now_ns(), health, &numbered, size, in_flight_bytes_max);
        let left = stalled_disk.take_left();
        let term = raft.term();
        let seen = raft.see(&nodes);
        if raft.term() > term {
            // The leader was elected since the last look.
            floors.insert(raft.term(), *looked);
        }
        *looked = Floor { acked_next_offset: history.acked_next_offset(), trims_done: history.trims_done };
        for (rare, node_id) in raft.take_rare() {
            let number = inner.node_of(node_id);
            inner.count_on(rare, number);
        }
        (0..left).for_each(|_| inner.count("left_a_stalled_disk"));
        drop(inner);
        if let Err(what) = seen {
            self.complain("raft", what);
        }
        if let Err(what) = stepped {
            self.complain("steps", what);
        }
        // The sender would repeat it for ever, unless the entries happen to be cut at another place.
        let fits = match seedlog_runtime::sim::oversized() {
            Some(bytes) => Err(format!("a message of {bytes} bytes was too large")),
            None => Ok(()),
        };
        for what in [at_peace, all_served, bounded, fits].into_iter().filter_map(Result::err) {
            self.complain("liveness", what);
        }
    }

    /// Checks what the running nodes did since the last look. `seen` are their states now.
    fn look_at_steps(&self, seen: &BTreeMap<u32, Observation>) -> Result<(), String> {
        let agents = self.agents();
        let mut inner = self.lock();
        agents.iter().filter_map(|(number, agent)| Some((agent, seen.get(number)?))).try_for_each(|(agent, seen)| {
            let (steps, end) = agent.node().monitor().steps_since(inner.steps.next(seen.node_id));
            inner.steps.see(seen, &steps, end)
        })
    }

    /// A running node says why it is not ready, on its own clock. `None`: it is ready.
    pub fn says(&self, number: u32, why_not: Option<Unready>, heartbeat_ms: u64) {
        let mut inner = self.lock();
        let (ready, has_all_fields) = (why_not.is_none(), !inner.has_old_release());
        inner.said.insert(number, why_not);
        let said = inner.readiness.says(now_ns(), number, ready, heartbeat_ms, has_all_fields);
        for _ in 0..inner.readiness.take_noticed() {
            inner.count("noticed_no_majority");
        }
        drop(inner);
        if let Err(what) = said {
            self.complain("readiness", what);
        }
    }

    /// Whether the node says that it is ready.
    pub fn serves(&self, number: u32) -> bool {
        self.lock().said.get(&number) == Some(&None)
    }

    /// Whether the node says that the cluster has removed it.
    pub fn knows_that_it_is_out(&self, number: u32) -> bool {
        matches!(self.lock().said.get(&number), Some(Some(Unready::Removed { .. })))
    }

    /// A client that knows the whole cluster starts to wait for an answer, or has it.
    pub fn waits(&self, client: u32, begins: bool) {
        self.lock().served.waits(client, begins.then(now_ns));
    }

    /// Must be called before the node is killed.
    #[cfg(madsim)]
    pub fn crashing(&self, number: u32) {
        self.look();
        let applied = self.applied_end();
        let mut inner = self.lock();
        inner.applied_before = applied;
        inner.said.remove(&number);
        if let Some(agent) = inner.agents.remove(&number) {
            inner.raft.ended(agent.identity().node_id);
            inner.steps.ended(agent.identity().node_id);
        }
    }

    /// The node serves again; `range` is what it has at this moment.
    pub fn restarted(&self, number: u32, (first_offset, next_offset): (u64, u64)) {
        let term = self.agent(number).map_or(0, |agent| agent.node().monitor().status().term);
        let mut inner = self.lock();
        let floor = if inner.nodes == 1 {
            let History { trims_done, .. } = inner.history;
            Floor { acked_next_offset: inner.history.acked_next_offset(), trims_done }
        } else {
            inner.floors.range(..=term).next_back().map_or(Floor::default(), |(_, floor)| *floor)
        };
        let Floor { acked_next_offset, trims_done } = floor;
        let tried_records = inner.history.tried_records();
        let at_ns = now_ns();
        let restarted =
            Restarted { node: number, at_ns, first_offset, next_offset, acked_next_offset, tried_records, trims_done };
        inner.history.restarts.push(restarted);
    }
}

/// The leaders and followers of each term, for the timeline.
fn terms(numbered: &BTreeMap<u32, Observation>) -> BTreeSet<Condition> {
    let term = |(number, node): (&u32, &Observation)| {
        let (kind, term) = match node.leads {
            Some(term) => ("leads", term),
            None => ("follows", node.vote?.term),
        };
        Some(Condition { subject: Subject::Node(*number), kind, text: format!("term {term}") })
    };
    numbered.iter().filter_map(term).collect()
}
