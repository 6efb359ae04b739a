//! Rolls a whole cluster back to an earlier copy of its data directories, while clients work.
//!
//! A rollback loses acknowledged records, which the other checks forbid. So it has a small cluster in a simulated world
//! of its own, and only the check [`rollback`](crate::checks::rollback).

mod callers;
mod clients;

use crate::checks::rollback::{ClientObservations, GroundTruth};
use crate::client::RECOVERY_TIMEOUT;
use crate::links::Links;
use crate::messages;
use crate::plan::{Plan, Rollback};
use crate::run::{Options, Report, conclude};
use crate::side_cluster::{self, Node, client_machine, wait_until, wait_until_ready};
use crate::spawn::SpawnBoxed as _;
use crate::timeline::Timeline;
use crate::world::{World, now_ns};
use clients::ClientRole;
use madsim::runtime::{Handle, NodeHandle};
use madsim::task::NodeId;
use madsim::time::sleep;
use seedlog_api::v1;
use seedlog_client::TopicChange;
use seedlog_log::{AppliedUpTo, WrittenEntry};
use seedlog_runtime::disk::SimDisk;
use seedlog_runtime::{Mutex, clock, sim};
use seedlog_state::entry::EntryId;
use seedlog_state::history::Bookmark;
use std::collections::BTreeMap;
use std::sync::{Arc, MutexGuard};
use std::time::Duration;

const TOPIC: &str = "orders";
const PARTITIONS: u32 = 3;
/// The client number of the callers without the library.
const CALLER: u32 = 100;

/// The clients that work all the time.
const ACTIVE_CLIENTS: [ClientRole; 5] =
    [ClientRole::Tail, ClientRole::Tail, ClientRole::TopicTail, ClientRole::Producer, ClientRole::Consumer];
/// The clients that are paused from the copy until the new history is longer than the old one. Some have lost nothing.
/// Others then get responses of the old history, while they already send requests to the new one.
const PAUSED_CLIENTS: [ClientRole; 6] = [
    ClientRole::Tail,
    ClientRole::TopicTail,
    ClientRole::TopicTail,
    ClientRole::TopicTail,
    ClientRole::Producer,
    ClientRole::Consumer,
];

/// How long clients work before the copy, and after all of them have met the new history.
const WORK_DURATION: Duration = Duration::from_millis(600);
const DOWNTIME: Duration = Duration::from_millis(50);

/// What all tasks of a rollback share.
#[derive(Clone)]
struct RollbackContext {
    plan: Arc<Plan>,
    world: World,
    notes: Arc<Mutex<RollbackNotes>>,
}

#[derive(Default)]
struct RollbackNotes {
    truth: GroundTruth,
    /// The bookmark after each entry that a node has written.
    unapplied: BTreeMap<EntryId, Option<Bookmark>>,
    /// By client number.
    clients: Vec<ClientObservations>,
}

impl RollbackContext {
    fn notes(&self) -> MutexGuard<'_, RollbackNotes> {
        self.notes.lock()
    }

    fn fail(&self, what: String) {
        if !self.world.has_failed() {
            self.world.fail("rollback", what);
        }
    }
}

pub fn run(rollback: &Rollback, options: Options) -> (Report, Option<Timeline>) {
    let rollback = rollback.clone();
    side_cluster::on_new_thread(move || simulate(&rollback, options))
}

fn simulate(rollback: &Rollback, options: Options) -> (Report, Option<Timeline>) {
    let plan = Plan { seed: rollback.seed.into(), nodes: rollback.nodes, ..Plan::default() };
    let (runtime, world) = side_cluster::begin(&plan, "rollback: ", options);
    let context = RollbackContext { plan: Arc::new(plan), world, notes: Arc::default() };
    let observer = context.clone();
    messages::observe(&context.world, move |bookmark| observer.notes().truth.may_refuse(bookmark));

    let simulated_ns = runtime.block_on(async {
        let mut nodes = Node::all(&context.plan, &context.world);
        for node in &nodes {
            observe_log(context.clone(), node.id);
        }
        match clock::timeout(3 * RECOVERY_TIMEOUT, run_script(&context, rollback, &mut nodes)).await {
            Ok(Ok(())) => {}
            Ok(Err(what)) => context.fail(what),
            Err(_) => context.fail("a request or a shutdown did not end in time".to_owned()),
        }
        nodes.iter().for_each(Node::kill);
        now_ns()
    });

    let violations = context.world.lock().history.violations.clone();
    conclude(&context.plan, simulated_ns, &context.world, violations)
}

async fn run_script(context: &RollbackContext, rollback: &Rollback, nodes: &mut [Node]) -> Result<(), String> {
    nodes.iter().for_each(Node::start);
    wait_until_ready(nodes).await?;
    let caller = client_machine(CALLER);
    caller.spawn_boxed(create_topic(context.clone())).await.expect("a client does not panic")?;

    for node in &*nodes {
        drop(caller.spawn_boxed(callers::write(context.clone(), node.number)));
    }
    let active = ACTIVE_CLIENTS.map(|role| clients::start(context, role));
    let paused = PAUSED_CLIENTS.map(|role| clients::start(context, role));
    sleep(WORK_DURATION).await;

    context.world.event(format!("the clients from number {} on are paused", active.len()));
    for machine in paused {
        Handle::current().pause(machine);
    }
    let copies = copy_disks(context, rollback, nodes).await?;
    make_changes_to_lose(context, rollback, nodes).await?;
    roll_back(context, nodes, copies).await?;

    // Lost bookmarks are first beyond the end of the log, and then inside it.
    caller.spawn_boxed(callers::audit(context.clone())).await.expect("a client does not panic");
    outgrow_old_history(context).await?;
    caller.spawn_boxed(callers::audit(context.clone())).await.expect("a client does not panic");

    context.world.event("the paused clients continue");
    for machine in paused {
        Handle::current().resume(machine);
    }
    wait_for_clients(context).await?;
    let_a_follower_lag(context, nodes, &caller).await;
    Ok(())
}

async fn create_topic(context: RollbackContext) -> Result<(), String> {
    let settings = TopicChange { partitions: Some(PARTITIONS), ..TopicChange::default() };
    let created = clients::connect(&context).create_topic(settings).await;
    created.map(drop).map_err(|error| format!("the topic was not created: {error}"))
}

async fn copy_disks(context: &RollbackContext, rollback: &Rollback, nodes: &[Node]) -> Result<Vec<SimDisk>, String> {
    if rollback.stops_for_copy {
        side_cluster::shut_down(nodes).await;
    }

    let copies = nodes.iter().map(Node::copy_disk).collect();
    let extent = context.notes().truth.now;
    context.notes().truth.at_copy = Some(extent);
    context.world.event(format!("the data directories are copied at {extent:?}"));

    if rollback.stops_for_copy {
        context.world.count("rollback_to_a_stopped_copy");
        sleep(DOWNTIME).await;
        nodes.iter().for_each(Node::start);
        wait_until_ready(nodes).await?;
    } else {
        context.world.count("rollback_to_a_running_copy");
    }
    Ok(copies)
}

/// Lets the clients make the changes that the rollback loses.
async fn make_changes_to_lose(context: &RollbackContext, rollback: &Rollback, nodes: &[Node]) -> Result<(), String> {
    let lost = Duration::from_millis(rollback.lost_ms);
    sleep(lost).await;

    if rollback.restarts_leader
        && let Some(leader) = nodes.iter().find(|node| !context.world.is_follower(node.number))
    {
        leader.kill();
        sleep(DOWNTIME).await;
        leader.start();
        wait_until_ready(nodes).await?;
        sleep(lost).await;
    }
    Ok(())
}

async fn roll_back(context: &RollbackContext, nodes: &mut [Node], copies: Vec<SimDisk>) -> Result<(), String> {
    nodes.iter().for_each(Node::kill);
    sleep(DOWNTIME).await;

    let extent = context.notes().truth.now;
    context.notes().truth.at_rollback = Some(extent);
    context.world.event(format!("the cluster is rolled back to the copy, from {extent:?}"));
    for (node, copy) in nodes.iter_mut().zip(copies) {
        node.disk = copy;
        node.start();
    }
    wait_until_ready(nodes).await
}

/// Waits until new entries have the indexes of all lost ones.
async fn outgrow_old_history(context: &RollbackContext) -> Result<(), String> {
    let old_index = context.notes().truth.now.written_index;
    let newest = || context.world.leader().and_then(|(_, leader)| leader.node().monitor().bookmark());
    let has_grown = wait_until(|| newest().is_some_and(|bookmark| bookmark.index > old_index)).await;
    if has_grown { Ok(()) } else { Err("the cluster accepts no records after the rollback".to_owned()) }
}

/// Each client must be refused, or continue without a loss.
async fn wait_for_clients(context: &RollbackContext) -> Result<(), String> {
    let unsettled = || context.notes().clients.iter().position(|client| !client.is_settled());
    if wait_until(|| unsettled().is_none()).await {
        // A lost record may still arrive, and a refused client may still continue.
        sleep(WORK_DURATION).await;
        wait_until(|| unsettled().is_none()).await;
    }

    for (number, client) in context.notes().clients.iter().enumerate() {
        if !client.is_settled() {
            return Err(format!("client {number} neither gets OTHER_HISTORY nor continues without a loss: {client:?}"));
        }
        context.world.count(if client.is_refused { "rollback_stopped_a_client" } else { "rollback_spared_a_client" });
    }
    Ok(())
}

async fn let_a_follower_lag(context: &RollbackContext, nodes: &[Node], caller: &NodeHandle) {
    let Some((leader, _)) = context.world.leader() else { return };
    let Some(follower) = nodes.iter().find(|node| node.number != leader) else { return };

    context.world.event(format!("fault on node {}: it is cut off from its peers", follower.number));
    Links::default().cut(&follower.links_to_peers(nodes));
    let asking = callers::ask_lagging_node(context.clone(), leader, follower.number);
    caller.spawn_boxed(asking).await.expect("a client does not panic");
}

/// Notes what the node writes and applies before the rollback.
fn observe_log(context: RollbackContext, machine: NodeId) {
    sim::observe_probes(machine, move |value| {
        let RollbackNotes { truth, unapplied, .. } = &mut *context.notes();
        if truth.at_rollback.is_some() {
            return;
        }

        if let Some(WrittenEntry { entry, state, .. }) = value.downcast_ref() {
            truth.now.written_index = truth.now.written_index.max(entry.id.index);
            truth.now.written_ms = truth.now.written_ms.max(state.time_ms.cast_signed());
            unapplied.insert(entry.id, state.history.bookmark());
        } else if let Some(AppliedUpTo(Some(entry))) = value.downcast_ref() {
            let bookmark = unapplied.remove(entry).flatten();
            if let Some(Bookmark { run_id, term, index }) = bookmark
                && index > truth.now.applied_index
            {
                truth.old_bookmarks.push(v1::Bookmark { run_id, term, index });
            }
            truth.now.applied_index = truth.now.applied_index.max(entry.index);
        }
    });
}
