//! A greedy application sends a node more writes than its memory for uncommitted entries can hold. A modest application
//! writes to the same node meanwhile, and must not wait behind the flood.
//!
//! Network delays would hide the order in which the node serves the two, so the check looks at the node's queues. The
//! greedy client abandons some floods, and the node must hold nothing for it at the end.

use crate::client::*;
use seedlog_runtime::{ResourceOwner, clock, select, watch};
use std::sync::Arc;

// The numbers of the clients, and the subjects of their certificates.
pub const FLOODER: u32 = 658;
pub const FLOODER_SUBJECT: &str = "flooder";
pub const BYSTANDER: u32 = 659;
pub const BYSTANDER_SUBJECT: &str = "bystander";

/// The lowest limit that a node accepts with the simulation's batch size.
const IN_FLIGHT_BYTES_MAX: usize = (64 << 10) + 64;
const FLOOD_WRITES: usize = 32;
const FLOOD_VALUE_BYTES: usize = 8_000;
/// While the modest write waits, the node may admit one more greedy write, and pass those that already have their
/// memory on to the backlog.
const OVERTAKING_WRITES_MAX: usize = IN_FLIGHT_BYTES_MAX / FLOOD_VALUE_BYTES + 1;
const FLOODS_MAX: u64 = 3;
const POLL_INTERVAL: Duration = Duration::from_millis(2);
/// The time in which a healthy cluster completes all writes that their clients have abandoned.
const DRAIN_TIME_MAX: Duration = Duration::from_secs(30);

#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct WriteFlood {
    /// The size of the modest application's records. A large one does not fit beside the share of the flood.
    pub modest_value_bytes: usize,
}

/// What the greedy client tells the modest one.
#[derive(Clone, Copy, Default)]
struct FloodStatus {
    /// The node that is being flooded.
    target: Option<u32>,
    /// How many writes of all finished floods were not acknowledged.
    unacknowledged_writes: usize,
}

type SharedStatus = Arc<watch::Sender<FloodStatus>>;

impl Workload for WriteFlood {
    const NAME: &str = "write_flood";
    const SUMMARY: &str = "one application floods a node with writes, and must not delay another";
    const WORK: &[&str] = &["write_beside_flood"];
    const RARE_STATES: &[&str] = &["write_waited_beside_flood", "flood_abandoned"];
    const WEIGHT: u32 = 3;

    fn draw(plan: &mut Plan, rng: &mut ChaCha12Rng) -> Option<WriteFlood> {
        plan.config.in_flight_bytes_max = IN_FLIGHT_BYTES_MAX;
        Some(WriteFlood { modest_value_bytes: rng.random_range(0..16_000) })
    }

    fn start(self, clients: &mut Clients) {
        let partition = clients.plan().lasting_partition(clients.plan().busy_partition());
        let status = Arc::new(watch::channel(FloodStatus::default()).0);
        let shared = status.clone();
        clients.write_to(partition, FLOODER, move |context| run_floods(context, shared.clone()));
        clients.write_to(partition, BYSTANDER, move |context| run_modest_writes(context, self, status.clone()));
        clients.check_at_end(check_permits_return(clients.context(FLOODER)));
    }
}

async fn run_floods(mut context: ClientContext, status: SharedStatus) {
    let mut caller = context.caller();
    for _ in 0..FLOODS_MAX {
        madsim::time::sleep(draw_pause(context.plan.trouble_ms.min(8_000) / FLOODS_MAX, &mut context.rng)).await;
        if context.is_over() {
            return;
        }

        let client = pinned_client(&context, caller.node());
        let writes: Vec<_> = (0..FLOOD_WRITES).map(|_| PreparedWrite::new(&mut context, FLOOD_VALUE_BYTES)).collect();
        let is_abandoned = context.rng.random_bool(0.3);
        let timeout = if is_abandoned { draw_pause(100, &mut context.rng) } else { Duration::from_secs(10) };
        if is_abandoned {
            context.count("flood_abandoned");
        }

        status.send_modify(|status| status.target = Some(caller.node()));
        let send = |write: PreparedWrite| clock::timeout(timeout, write.send(&context, &client));
        let outcomes = join_all(writes.into_iter().map(send)).await;
        let acknowledged = outcomes.into_iter().filter(|outcome| matches!(outcome, Ok(Some(_)))).count();
        status.send_modify(|status| {
            status.target = None;
            status.unacknowledged_writes += FLOOD_WRITES - acknowledged;
        });
        caller.fail_over();
    }
}

async fn run_modest_writes(mut context: ClientContext, settings: WriteFlood, shared: SharedStatus) {
    let mut status = shared.subscribe();
    while !context.is_over() {
        let _ = clock::timeout(Duration::from_secs(1), wait_for_flood(&mut status, true)).await;
        let before = *status.borrow();
        let Some(node) = before.target else { continue };

        // Let most of the flood arrive first.
        madsim::time::sleep(Duration::from_millis(context.plan.network.latency_ms_max)).await;
        let client = pinned_client(&context, node);
        let write = PreparedWrite::new(&mut context, settings.modest_value_bytes);
        let mut dequeued = None;
        select! {
            _ = write.send(&context, &client) => context.count("write_beside_flood"),
            () = count_dequeued_writes(&context, node, &mut dequeued) => {}
        }

        wait_for_flood(&mut status, false).await;
        let after = *status.borrow();
        let Some(dequeued) = dequeued else { continue };
        context.count("write_waited_beside_flood");
        // A write also leaves the queue if it fails or is abandoned.
        let overtaking = dequeued.saturating_sub(after.unacknowledged_writes - before.unacknowledged_writes);
        if overtaking > OVERTAKING_WRITES_MAX {
            let what = format!("node {node} admitted {overtaking} writes of a flood while another application waited");
            context.fail("limits", what);
        }
    }
}

async fn wait_for_flood(status: &mut watch::Receiver<FloodStatus>, is_running: bool) {
    // The channel cannot close, because each client has its sender.
    let _ = status.wait_for(|status| status.target.is_some() == is_running).await;
}

/// Sets `dequeued` to the number of greedy writes that have left the queues of `node` while the modest write waited
/// there. Never returns.
async fn count_dequeued_writes(context: &ClientContext, node: u32, dequeued: &mut Option<usize>) {
    let mut longest_queue = 0;
    loop {
        madsim::time::sleep(POLL_INTERVAL).await;
        let Some(agent) = context.world.agent(node) else { continue };
        let monitor = agent.node().monitor();
        if monitor.waiting_write_count(&owner(BYSTANDER_SUBJECT)) == 0 {
            // A write that waits again, for a new leader, starts at the end of the queue.
            longest_queue = 0;
            continue;
        }
        let queue = monitor.waiting_write_count(&owner(FLOODER_SUBJECT));
        longest_queue = longest_queue.max(queue);
        *dequeued = Some(longest_queue - queue).max(*dequeued);
    }
}

/// Checks that no node keeps memory for the writes of the greedy client, which has stopped.
async fn check_permits_return(context: ClientContext) {
    let deadline_ns = now_ns() + DRAIN_TIME_MAX.as_nanos() as u64;
    for (node, agent) in context.world.agents() {
        let held_bytes = || agent.node().monitor().in_flight_bytes_of(&owner(FLOODER_SUBJECT));
        while held_bytes() > 0 && agent.node().stop_reason().is_none() {
            if now_ns() > deadline_ns {
                let what = format!("node {node} keeps {} bytes for a client that has stopped writing", held_bytes());
                return context.fail("limits", what);
            }
            madsim::time::sleep(Duration::from_millis(100)).await;
        }
    }
}

fn owner(subject: &str) -> ResourceOwner {
    ResourceOwner::Principal(subject.into())
}

fn pinned_client(context: &ClientContext, node: u32) -> Client {
    Caller::pinned_to(&context.plan, node).at(context.place).fresh_client()
}
