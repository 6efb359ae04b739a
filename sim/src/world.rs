//! The state that all tasks of one run share.

use crate::checks::availability::Availability;
use crate::checks::groups::Groups;
use crate::checks::raft::Raft;
use crate::checks::readiness::Readiness;
use crate::checks::same_state::SameState;
use crate::checks::served::Served;
use crate::checks::stalled_disk::StalledDisk;
use crate::checks::steps::Steps;
use crate::checks::transactions::Ledger;
use crate::event::Subject;
use crate::health::Health;
use crate::histories::{CallId, Histories, Place};
use crate::history::{Produce, Restarted, Seen, Violation};
use crate::model::{Mismatch, Model};
use crate::plan::{Limits, Plan, is_counted};
use crate::timeline::{Condition, Recording};
use crate::trace::Trace;
use seedlog_agent::Agent;
use seedlog_broker::Partition;
use seedlog_raft::{NotReadyReason, Observation};
use seedlog_state::FeatureLevel;
use seedlog_state::entry::EntryId;
use seedlog_state::producers::{PRODUCER_BYTES, PRODUCER_ROW_BYTES};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard};

/// After the last fault, the nodes get this time to reconnect before a check expects them to be fast.
const RECOVERY_NS: u64 = 1_000_000_000;

/// The supervisor, the clients and the node tasks share it. All run on one thread: the lock only satisfies the
/// compiler, and is never held across an await.
#[derive(Clone)]
pub struct World(Arc<Mutex<Inner>>);

pub struct Inner {
    pub history: Histories,
    pub model: Model,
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
    /// By consumer and partition: its next offset, and when it last got a record.
    pub tails: BTreeMap<(u32, Place), (u64, u64)>,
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
    /// The topic and the number of the partition in which most clients work.
    busy: (&'static str, u32),
    /// Whether more producers may register than the log remembers.
    pub forgets_producers: bool,
    pub limits: Limits,
    /// Which nodes and links are undisturbed.
    pub health: Health,
    pub groups: Groups,
    pub ledger: Ledger,
    /// The disks with the policy files of the nodes, if they have access control.
    pub policy_disks: Vec<crate::policy::PolicyDisk>,
    #[cfg(madsim)]
    pub restored_cluster: Option<crate::workload::backups::restored::RestoredCluster>,
    availability: Availability,
    served: Served,
    same_state: SameState,
    raft: Raft,
    steps: Steps,
    pub readiness: Readiness,
    stalled_disk: StalledDisk,
    /// The nodes' setting of the same name.
    pub in_flight_bytes_max: usize,
    /// By running node: why it is not ready, as it says itself. A node that has not been ready yet is missing.
    said: BTreeMap<u32, Option<NotReadyReason>>,
    /// By node: when it last became ready.
    ready_ns: BTreeMap<u32, u64>,
    /// By term: what was acknowledged and trimmed before its leader was elected. Every node that follows this leader
    /// must have at least that.
    floors: BTreeMap<u64, Floors>,
    last_floors: Floors,
    /// By node: the index after the entries that it has purged.
    purged: BTreeMap<u32, u64>,
    pub largest_segment_bytes: u64,
    /// The partitions whose final read is not complete, with its last error.
    pub failed_reads: BTreeMap<Place, String>,
    /// The most that a node has relocated, in bytes.
    relocated_bytes: u64,
    old_topic: Option<&'static str>,
}

type Floors = BTreeMap<Place, Floor>;

#[derive(Clone, Copy, Default)]
struct Floor {
    acked_next_offset: u64,
    trims_done: u64,
    is_deleted: bool,
}

/// What the responses so far have confirmed.
fn floors_of(histories: &Histories) -> Floors {
    let floors = histories.partitions.iter().map(|(place, history)| {
        let is_deleted = histories.deleted_ns(place.topic_id).is_some();
        (*place, Floor { acked_next_offset: history.acked_next_offset(), trims_done: history.trims_done, is_deleted })
    });
    floors.collect()
}

/// The partition, if the node has it now.
pub fn partition(agent: &Agent, place: Place) -> Option<Partition> {
    let topic = agent.broker().topics().local(place.topic)?;
    if topic.id() != place.topic_id {
        return None;
    }
    topic.partition(place.partition)
}

/// The first and the next offset of the partition on the node. Both are 0 if the node does not have it.
pub fn range(agent: &Agent, place: Place) -> (u64, u64) {
    partition(agent, place).map_or((0, 0), |partition| partition.range())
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
    /// Adds a line to the trace, and compares it with the next event that a scenario expects.
    pub fn event(&mut self, line: String) {
        // A line that only mentions a word such as "trim" does not show that the state of that name occurred.
        self.advance_scenario(|expected| line.contains(expected) && !is_counted(expected));
        self.trace.event(now_ns(), line);
    }

    pub fn count(&mut self, what: &str) {
        *self.fired.entry(what.to_owned()).or_default() += 1;
        self.advance_scenario(|expected| expected == what);
    }

    /// Adds counts that another part of the simulation kept during the run.
    pub fn count_in_the_end(&mut self, what: &str, times: u64) {
        *self.fired.entry(what.to_owned()).or_default() += times;
        self.advance_scenario(|expected| expected == what);
    }

    /// As [`Inner::count`], for an event on this node.
    pub fn count_on(&mut self, what: &str, number: Option<u32>) {
        self.advance_scenario(|expected| number.is_some_and(|number| expected == format!("{what} on node {number}")));
        self.count(what);
    }

    fn advance_scenario(&mut self, has_happened: impl Fn(&str) -> bool) {
        if self.expected.front().is_some_and(|expected| has_happened(expected)) {
            self.expected.pop_front();
        }
    }

    /// Tells each history where its partition starts now.
    pub fn note_starts(&mut self) {
        for (place, history) in &mut self.history.partitions {
            if let Ok(partition) = self.model.partition(*place) {
                history.starts_at(partition.start(), now_ns(), partition.is_trimmed_by_retention);
            }
        }
    }

    /// Tells each history the records that the final read cannot see, so that the checks need no exception for them.
    pub fn add_trimmed_records(&mut self) {
        // The history of a mirror's destination lacks the calls of the mirror.
        if self.site != 0 {
            return;
        }

        for (place, history) in &mut self.history.partitions {
            let Ok(partition) = self.model.partition(*place) else { continue };
            let end = if partition.is_deleted {
                *history.deleted_at.get_or_insert(partition.end())
            } else {
                history.last_range.0
            };
            history.reads.extend(partition.records.range(..end).map(|(_, it)| Seen::new(0, &it.record, it.at_ns)));
            history.knows_trims = true;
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

    fn observe_readiness(&mut self, nodes: &BTreeMap<u32, Observation>) {
        let size = self.nodes as usize;
        let knows_all_voters = |node: &Observation| node.voters.len() == 1 && node.voters[0].len() == size;
        let informed = nodes.iter().filter(|(_, node)| knows_all_voters(node)).map(|(number, _)| *number).collect();
        let running = nodes.keys().copied().collect();
        self.readiness.see(now_ns(), &self.health, &informed, &running, size);
    }

    /// Returns a message for each liveness check that fails.
    fn check_liveness(&mut self, nodes: &BTreeMap<u32, Observation>, refuses_producers: bool) -> Vec<String> {
        let size = self.nodes as usize;
        let available = if size > 1 { self.availability.see(now_ns(), &self.health, nodes, size) } else { Ok(()) };
        let settled = if refuses_producers { None } else { self.availability.settled() };
        let all_served = self.served.see(now_ns(), &self.health, settled);
        let bounded = self.stalled_disk.see(now_ns(), &self.health, nodes, size, self.in_flight_bytes_max);

        [available, all_served, bounded].into_iter().filter_map(Result::err).collect()
    }

    /// Checks Raft's invariants, and records what was acknowledged before each term.
    fn check_raft(&mut self, nodes: BTreeMap<u32, Observation>) -> Result<(), String> {
        let previous_term = self.raft.term();
        let observations: Vec<Observation> = nodes.into_values().collect();
        let result = self.raft.see(&observations);

        if self.raft.term() > previous_term {
            // The leader was elected since the last observation.
            self.floors.insert(self.raft.term(), self.last_floors.clone());
        }
        self.last_floors = floors_of(&self.history);

        for (rare, node_id) in self.raft.take_rare() {
            let number = self.node_of(node_id);
            self.count_on(rare, number);
        }
        result
    }
}

impl World {
    /// Creates the world of one cluster.
    pub fn new(trace: Trace, plan: &Plan) -> World {
        let Plan { nodes, site, .. } = *plan;
        let mut history = Histories::default();
        // In a destination, this topic belongs to the mirror.
        if site == 0 {
            history.created(Place::DEFAULT.topic, Place::DEFAULT.topic_id, 1);
        }

        let inner = Inner {
            history,
            model: Model::new(plan.config.group_retention_ms),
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
            busy: plan.busy(),
            forgets_producers: plan.limits.producer_bytes > 0,
            limits: plan.limits.clone(),
            health: Health::default(),
            groups: Groups::default(),
            ledger: Ledger::default(),
            policy_disks: Vec::new(),
            #[cfg(madsim)]
            restored_cluster: None,
            availability: Availability::new(plan.config.heartbeat_ms),
            served: Served::default(),
            same_state: SameState::default(),
            raft: Raft::default(),
            steps: Steps::default(),
            readiness: Readiness::default(),
            stalled_disk: StalledDisk::default(),
            in_flight_bytes_max: usize::MAX,
            said: BTreeMap::new(),
            ready_ns: BTreeMap::new(),
            floors: BTreeMap::new(),
            last_floors: Floors::new(),
            purged: BTreeMap::new(),
            largest_segment_bytes: 0,
            failed_reads: BTreeMap::new(),
            relocated_bytes: 0,
            old_topic: plan.old_topic(),
        };
        World(Arc::new(Mutex::new(inner)))
    }

    /// The world of real processes, which this process cannot observe.
    #[cfg(not(madsim))]
    pub fn of_processes(trace: Trace, plan: &Plan) -> World {
        let world = World::new(trace, plan);
        world.lock().history.began_ms = seedlog_runtime::clock::wall_ms() as i64 - (now_ns() / 1_000_000) as i64;
        world
    }

    pub fn lock(&self) -> MutexGuard<'_, Inner> {
        self.0.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
    }

    pub fn event(&self, line: impl Into<String>) {
        self.lock().event(line.into());
    }

    pub fn fired(&self, what: &str) {
        self.lock().count(what);
    }

    pub fn complain(&self, check: &'static str, what: impl Into<String>) {
        let what = what.into();
        let at_ns = now_ns();
        self.event(format!("complaint for {check}: {what}"));
        self.lock().history.complaints.push(Violation { check, what, at_ns: Some(at_ns) });
    }

    /// Complains about a mismatch, unless it may only follow from an earlier one.
    pub fn check(&self, result: Result<(), Mismatch>) {
        if let Err(Mismatch { check, what }) = result
            && !self.complained()
        {
            self.complain(check, what);
        }
    }

    /// Compares a response with the model. `request` describes what a client has asked. Real processes have no model.
    pub fn verify(
        &self,
        check: &'static str,
        request: std::fmt::Arguments<'_>,
        compare: impl FnOnce(&mut Model) -> Result<(), String>,
    ) {
        if cfg!(madsim) {
            let compared = compare(&mut self.lock().model);
            self.check(compared.map_err(|wrong| Mismatch { check, what: format!("{request}: {wrong}") }));
        }
    }

    /// Since when no fault can have delayed or failed a request.
    pub fn healthy_ns(&self) -> Option<u64> {
        let since_ns = self.lock().health.healthy()? + RECOVERY_NS;
        (since_ns <= now_ns()).then_some(since_ns)
    }

    pub fn is_healthy_since(&self, at_ns: u64) -> bool {
        self.healthy_ns().is_some_and(|healthy_ns| healthy_ns <= at_ns)
    }

    /// Whether a check has already failed. The run may then end early.
    pub fn complained(&self) -> bool {
        !self.lock().history.complaints.is_empty()
    }

    pub fn site(&self) -> u32 {
        self.lock().site
    }

    /// Records a produce call that is about to be sent.
    pub fn calls(&self, place: Place, produce: Produce) -> CallId {
        let produces = &mut self.lock().history[place].produces;
        produces.push(produce);
        CallId { place, number: produces.len() - 1 }
    }

    /// The partition in which most clients work, if it certainly exists now.
    pub fn busy(&self) -> Option<Place> {
        let inner = self.lock();
        inner.history.find(inner.busy)
    }

    /// The partitions that certainly exist now.
    pub fn living(&self) -> Vec<Place> {
        self.lock().history.living()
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
        let inner = self.lock();
        let leaders = inner.agents.iter().filter_map(|(number, agent)| {
            let term = agent.node().monitor().leads()?;
            Some((term, number, agent))
        });
        let (_, number, agent) = leaders.max_by_key(|(term, ..)| *term)?;
        Some((*number, agent.clone()))
    }

    /// Whether this node follows another leader.
    pub fn is_follower(&self, number: u32) -> bool {
        self.leader().is_some_and(|(leader, _)| leader != number)
    }

    /// The highest offset that any node has ever applied. No client may have read past it.
    pub fn applied_end(&self, place: Place) -> u64 {
        if cfg!(madsim) { self.lock().model.partition(place).map_or(0, |it| it.end()) } else { u64::MAX }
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

    pub fn had_a_wrong_clock(&self) -> bool {
        !self.lock().wrong_clocks.is_empty()
    }

    /// Counts the relocations since the last observation.
    fn observe_relocations(&self) {
        let Some((_, agent)) = self.leader() else { return };
        let monitor = agent.node().monitor();
        let mut inner = self.lock();
        let (bytes, extents) = monitor.relocated();
        if bytes <= inner.relocated_bytes {
            return;
        }

        if inner.relocated_bytes == 0 {
            inner.count("runs_that_relocate");
        }
        inner.relocated_bytes = bytes;
        inner.count("relocated");
        if extents >= monitor.limits().extents {
            inner.count("extents_at_the_limit");
        }

        let old = monitor.topics().into_iter().find(|topic| Some(&*topic.name) == inner.old_topic);
        if old.is_some_and(|topic| topic.partitions.iter().any(|partition| partition.relocated_bytes > 0)) {
            inner.count("old_topic_relocated");
        }
    }

    /// The checks that also apply to a single node. Returns the states of the running nodes.
    pub fn observe_log(&self) -> BTreeMap<u32, Observation> {
        let nodes: BTreeMap<u32, _> =
            self.lock().agents.iter().map(|(number, agent)| (*number, agent.node().monitor().observe())).collect();

        self.observe_relocations();
        self.observe_leader(&nodes);
        for (number, node) in &nodes {
            self.observe_purge(*number, node.purged.map_or(0, |purged| purged.index + 1));
        }

        if let Some(healthy_ns) = self.healthy_ns() {
            let segment_bytes = self.lock().largest_segment_bytes;
            let checked = self.lock().model.check_deadlines(now_ns(), healthy_ns, segment_bytes);
            self.check(checked);
        }
        nodes
    }

    fn observe_leader(&self, nodes: &BTreeMap<u32, Observation>) {
        let mut leaders = nodes.iter().filter_map(|(number, node)| Some((*number, node.leads?)));
        let only = leaders.next().filter(|(number, _)| self.serves(*number) && leaders.next().is_none());

        let mut inner = self.lock();
        let before = inner.health.led();
        inner.health.leader(only.map(|(_, term)| term), now_ns());
        if let Some((number, term)) = only
            && inner.health.led() != before
        {
            inner.event(format!("node {number} leads term {term}"));
        }
    }

    fn observe_purge(&self, number: u32, end_index: u64) {
        let before = self.lock().purged.insert(number, end_index).unwrap_or(0);
        if end_index > before {
            let event = format!("node {number} purges entries {before}..{end_index}");
            self.event(event.clone());
            self.verify("acked survives", format_args!("{event}"), |model| model.check_purge(end_index));
        }
    }

    /// Whether any node has purged the entry.
    pub fn is_purged(&self, index: u64) -> bool {
        self.lock().purged.values().any(|end_index| index < *end_index)
    }

    /// Where the log starts now, according to the node that has trimmed the most.
    #[cfg(madsim)]
    pub fn starts_at(&self, place: Place) -> u64 {
        self.lock().model.partition(place).map_or(0, |partition| partition.start())
    }

    /// The highest offset at which the log may start now.
    #[cfg(not(madsim))]
    pub fn starts_at(&self, place: Place) -> u64 {
        self.lock().history[place].trimmed_to(now_ns())
    }

    /// Observes all running nodes and runs the checks on them.
    #[cfg(madsim)]
    pub fn observe(&self) {
        let numbered = self.observe_log();
        self.observe_states();
        let refuses_producers = self.refuses_producers();
        let stepped = self.observe_steps(&numbered);

        let mut inner = self.lock();
        if let Some(recording) = &mut inner.recording {
            recording.hold("raft", now_ns(), terms(&numbered));
        }
        inner.observe_readiness(&numbered);
        let mut liveness_failures = inner.check_liveness(&numbered, refuses_producers);
        let seen = inner.check_raft(numbered);
        for _ in 0..inner.stalled_disk.take_left() {
            inner.count("left_a_stalled_disk");
        }
        drop(inner);

        if let Err(what) = seen {
            self.complain("raft", what);
        }
        if let Err(what) = stepped {
            self.complain("steps", what);
        }

        // The sender would repeat it forever, unless the entries happen to be cut at another place.
        if let Some(bytes) = seedlog_runtime::sim::oversized() {
            liveness_failures.push(format!("a message of {bytes} bytes was too large"));
        }
        for what in liveness_failures {
            self.complain("liveness", what);
        }
    }

    /// Whether the leader may refuse a batch because producers have reached their limit.
    fn refuses_producers(&self) -> bool {
        let Some((_, leader)) = self.leader() else { return false };
        let monitor = leader.node().monitor();
        let bytes_with_one_more = monitor.state().producers.bytes() + PRODUCER_BYTES + PRODUCER_ROW_BYTES;
        bytes_with_one_more > monitor.limits().producer_bytes / 4 * 3
    }

    fn observe_states(&self) {
        for (number, agent) in self.agents() {
            let seen = self.lock().same_state.see(number, agent.node().monitor().checkpoint());
            if let Err(what) = seen
                && !self.complained()
            {
                self.complain("same state", what);
            }
        }
    }

    /// The term of the leader, or 0.
    pub fn term(&self) -> u64 {
        self.leader().and_then(|(_, agent)| agent.node().monitor().leads()).unwrap_or(0)
    }

    /// Checks what the running nodes did since the last observation. `seen` are their states now.
    fn observe_steps(&self, seen: &BTreeMap<u32, Observation>) -> Result<(), String> {
        let agents = self.agents();
        let mut inner = self.lock();
        for (number, agent) in &agents {
            let Some(seen) = seen.get(number) else { continue };
            let (steps, end) = agent.node().monitor().trace_events_since(inner.steps.next(seen.node_id));
            inner.steps.see(seen, &steps, end)?;
        }
        Ok(())
    }

    /// A running node says why it is not ready, on its own clock. `None`: it is ready.
    pub fn says(&self, number: u32, why_not: Option<NotReadyReason>, heartbeat_ms: u64) {
        let mut inner = self.lock();
        let ready = why_not.is_none();
        let has_all_fields = !inner.has_old_release();
        let was_ready = inner.said.insert(number, why_not) == Some(None);
        if ready && !was_ready {
            inner.ready_ns.insert(number, now_ns());
        }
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

    /// Whether the cluster has been healthy and the node ready, without an interruption, since `at_ns`.
    pub fn is_undisturbed_since(&self, number: u32, at_ns: u64) -> bool {
        self.is_healthy_since(at_ns) && self.serves(number) && self.lock().ready_ns[&number] <= at_ns
    }

    /// Whether the node says that the cluster has removed it.
    pub fn knows_that_it_is_out(&self, number: u32) -> bool {
        matches!(self.lock().said.get(&number), Some(Some(NotReadyReason::Removed { .. })))
    }

    /// A client that knows the whole cluster starts to wait for a response, or has it.
    pub fn waits(&self, client: u32, begins: bool) {
        self.lock().served.waits(client, begins.then(now_ns));
    }

    /// Must be called before the node is killed.
    #[cfg(madsim)]
    pub fn crashing(&self, number: u32) {
        self.observe();
        self.ended(number);
    }

    /// Forgets the node's process.
    pub fn ended(&self, number: u32) {
        let mut inner = self.lock();
        inner.health.node(number, false, now_ns());
        inner.said.remove(&number);
        if let Some(agent) = inner.agents.remove(&number) {
            inner.raft.ended(agent.identity().node_id);
            inner.steps.ended(agent.identity().node_id);
        }
    }

    /// The node serves again. Records what it has of each partition at this moment.
    pub fn restarted(&self, node: u32, agent: &Agent) {
        let term = agent.node().monitor().status().term;
        let at_ns = now_ns();
        let Inner { nodes, floors, history, .. } = &mut *self.lock();
        let floors = if *nodes == 1 {
            floors_of(history)
        } else {
            floors.range(..=term).next_back().map(|(_, floors)| floors.clone()).unwrap_or_default()
        };

        for place in history.living() {
            let Floor { acked_next_offset, trims_done, .. } = floors.get(&place).copied().unwrap_or_default();
            let (first_offset, next_offset) = range(agent, place);
            let tried_records = history.tried_records(place);
            let restarted =
                Restarted { node, at_ns, first_offset, next_offset, acked_next_offset, tried_records, trims_done };
            history[place].restarts.push(restarted);
        }

        for (place, floor) in floors {
            if floor.is_deleted && partition(agent, place).is_some() {
                let what = format!("after a restart, node {node} has the deleted partition {place}");
                history.complaints.push(Violation { check: "topics", what, at_ns: Some(at_ns) });
            }
        }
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
