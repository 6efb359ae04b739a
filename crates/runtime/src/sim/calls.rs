//! Faults of calls that the simulated network does not provide: a call is served late or twice, a message is delayed or
//! corrupted, a connection breaks, or a machine crashes around one of its responses.
//!
//! The simulation configures the faults with the first half of this file. `rpc/connection_simulated.rs` applies them
//! with the second half.

use super::blocking::{CrashTiming, park_if_halted};
use super::sleep::sleep_world;
use super::world::{halt, try_with_world, with_rng, with_world};
use crate::rpc::MESSAGE_BYTES_MAX;
use madsim::plugin;
use madsim::task::NodeId;
use rand::RngExt;
use std::any::Any;
use std::collections::{BTreeMap, HashMap};
use std::net::{IpAddr, SocketAddr};
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;

/// A generated message.
pub type AnyMessage = Box<dyn Any + Send + Sync>;

/// Copies a message if its call may arrive twice.
type MessageCopier = Rc<dyn Fn(&dyn Any) -> Option<AnyMessage>>;

/// Flips a bit of a message that the number selects. Returns false if the message has no bytes that may be damaged.
type BitFlipper = Rc<dyn Fn(&mut dyn Any, u64) -> bool>;

type TransferTime = Rc<dyn Fn(&dyn Any) -> Duration>;

/// The longest delay of the second arrival.
const DUPLICATE_DELAY_MAX: Duration = Duration::from_secs(2);

#[derive(Default)]
pub struct CallFaults {
    late_probability: f64,
    duplicate_probability: f64,
    copier: Option<MessageCopier>,
    bit_flip_probability: f64,
    flipper: Option<BitFlipper>,
    link_delays: HashMap<(IpAddr, IpAddr), Duration>,
    transfer_times: HashMap<IpAddr, TransferTime>,
    open_connections: BTreeMap<u64, OpenConnection>,
    last_connection_id: u64,
    node_message_bytes_max: Option<usize>,
    first_oversized_bytes: Option<usize>,
    crashes: HashMap<NodeId, PlannedCrash>,
    fired: BTreeMap<&'static str, u64>,
}

struct OpenConnection {
    client: IpAddr,
    server: IpAddr,
    broken: Arc<Notify>,
}

struct PlannedCrash {
    methods: &'static [&'static str],
    skip: u64,
    moment: CrashTiming,
    on_crash: Box<dyn FnOnce()>,
}

/// Sets the chance that a call is served although its client was gone before it arrived. This happens if the client
/// gave up while it was cut off, and the link comes back.
pub fn set_late_calls(probability: f64) {
    assert!((0.0..=1.0).contains(&probability), "{probability} is no probability");
    with_world(|world| world.calls.late_probability = probability);
}

/// Sets the chance that a call arrives a second time a little later. Only calls that `copier` can copy do. Of a stream,
/// only the first message arrives again.
pub fn set_doubled_calls(probability: f64, copier: impl Fn(&dyn Any) -> Option<AnyMessage> + 'static) {
    assert!((0.0..=1.0).contains(&probability), "{probability} is no probability");
    with_world(|world| {
        world.calls.duplicate_probability = probability;
        world.calls.copier = Some(Rc::new(copier));
    });
}

/// Sets the chance that a message arrives with a flipped bit, if `flipper` can flip one.
pub fn set_flipped_bits(probability: f64, flipper: impl Fn(&mut dyn Any, u64) -> bool + 'static) {
    assert!((0.0..=1.0).contains(&probability), "{probability} is no probability");
    with_world(|world| {
        world.calls.bit_flip_probability = probability;
        world.calls.flipper = Some(Rc::new(flipper));
    });
}

/// Delays each message of a call from one address to the other by `delay`. Zero removes the delay.
pub fn set_slow_link(from: IpAddr, to: IpAddr, delay: Duration) {
    with_world(|world| match delay {
        Duration::ZERO => _ = world.calls.link_delays.remove(&(from, to)),
        delay => _ = world.calls.link_delays.insert((from, to), delay),
    });
}

/// Limits the bandwidth of each stream of requests to `server`: a message takes this time after the one before it.
pub fn set_transfer_time(server: IpAddr, time_of: impl Fn(&dyn Any) -> Duration + 'static) {
    with_world(|world| world.calls.transfer_times.insert(server, Rc::new(time_of)));
}

/// `None` if the bandwidth is unlimited.
pub fn transfer_time(server: IpAddr, message: &dyn Any) -> Option<Duration> {
    with_world(|world| world.calls.transfer_times.get(&server).map(|time_of| time_of(message)))
}

/// Breaks all connections of `one`, or only those with `other`. Returns how many.
pub fn break_connections(one: IpAddr, other: Option<IpAddr>) -> usize {
    let is_affected = |client: IpAddr, server: IpAddr| match other {
        None => client == one || server == one,
        Some(other) => (client, server) == (one, other) || (server, client) == (one, other),
    };
    let signals: Vec<Arc<Notify>> = with_world(|world| {
        let open = world.calls.open_connections.values();
        open.filter(|it| is_affected(it.client, it.server)).map(|it| it.broken.clone()).collect()
    });
    for broken in &signals {
        broken.notify_one();
    }
    signals.len()
}

/// Crashes the node before or after its response to one of these methods, after `skip` such responses. Only successful
/// responses count. `on_crash` tells the simulation, which kills the node. A later call replaces an earlier one.
pub fn crash_at_answer(
    node: NodeId,
    methods: &'static [&'static str],
    skip: u64,
    moment: CrashTiming,
    on_crash: impl FnOnce() + 'static,
) {
    let crash = PlannedCrash { methods, skip, moment, on_crash: Box::new(on_crash) };
    with_world(|world| world.calls.crashes.insert(node, crash));
}

/// Cancels the planned crash.
pub fn forget_crash_at_answer(node: NodeId) {
    with_world(|world| world.calls.crashes.remove(&node));
}

/// Sets the largest message between two nodes.
pub fn set_node_message_bytes_max(bytes: usize) {
    with_world(|world| world.calls.node_message_bytes_max = Some(bytes));
}

pub fn node_message_bytes_max() -> usize {
    with_world(|world| world.calls.node_message_bytes_max).unwrap_or(MESSAGE_BYTES_MAX)
}

/// The size of the first message that was refused because it was too large.
pub fn oversized() -> Option<usize> {
    with_world(|world| world.calls.first_oversized_bytes)
}

pub fn note_oversized(bytes: usize) {
    with_world(|world| _ = world.calls.first_oversized_bytes.get_or_insert(bytes));
}

/// How many calls were served without their client (`call_served_late`) or a second time (`call_doubled`), and how many
/// messages were larger than half of their limit (`large_message`) or arrived with a flipped bit (`bit_flipped`).
pub fn calls_fired() -> BTreeMap<&'static str, u64> {
    with_world(|world| world.calls.fired.clone())
}

/// A connection that can be broken.
pub struct BreakableConnection {
    connection_id: u64,
    broken: Arc<Notify>,
}

impl BreakableConnection {
    pub fn new(client: SocketAddr, server: SocketAddr) -> BreakableConnection {
        let broken = Arc::new(Notify::new());
        let connection = OpenConnection { client: client.ip(), server: server.ip(), broken: broken.clone() };
        let connection_id = with_world(|world| {
            let calls = &mut world.calls;
            calls.last_connection_id += 1;
            calls.open_connections.insert(calls.last_connection_id, connection);
            calls.last_connection_id
        });
        BreakableConnection { connection_id, broken }
    }

    pub async fn broken(&self) {
        self.broken.notified().await
    }
}

impl Drop for BreakableConnection {
    fn drop(&mut self) {
        // The world may end before its last task.
        try_with_world(|world| world.calls.open_connections.remove(&self.connection_id));
    }
}

/// Whether this node serves its current call even without its client. Draws nothing if the chance is 0.
pub fn is_served_late() -> bool {
    let late_probability = with_world(|world| world.calls.late_probability);
    late_probability > 0.0 && draw(|rng| rng.random_bool(late_probability))
}

/// Whether calls without a client are served at the moment.
pub fn may_serve_late() -> bool {
    with_world(|world| world.calls.late_probability) > 0.0
}

pub fn count_served_late() {
    count_fault("call_served_late");
}

pub fn count_large_message() {
    count_fault("large_message");
}

/// Decides whether the call that this node has just accepted arrives again. If so, returns a copy of its message and
/// the delay.
pub fn maybe_duplicate(message: &dyn Any) -> Option<(AnyMessage, Duration)> {
    let duplicate_probability = with_world(|world| world.calls.duplicate_probability);
    if duplicate_probability == 0.0 || !draw(|rng| rng.random_bool(duplicate_probability)) {
        return None;
    }
    let copier = with_world(|world| world.calls.copier.clone())?;
    let copy = copier(message)?;
    count_fault("call_doubled");
    let delay_ns = draw(|rng| rng.random_range(0..DUPLICATE_DELAY_MAX.as_nanos() as u64));
    Some((copy, Duration::from_nanos(delay_ns)))
}

/// The message as it arrives: perhaps with a flipped bit.
pub fn maybe_flip_bit(mut message: AnyMessage) -> AnyMessage {
    let bit_flip_probability = with_world(|world| world.calls.bit_flip_probability);
    if bit_flip_probability > 0.0
        && draw(|rng| rng.random_bool(bit_flip_probability))
        && let Some(flipper) = with_world(|world| world.calls.flipper.clone())
        && flipper(&mut *message, draw(|rng| rng.random()))
    {
        count_fault("bit_flipped");
    }
    message
}

/// Waits for the delay of a slow link.
pub async fn delay_on_slow_link(from: SocketAddr, to: SocketAddr) {
    let delay = with_world(|world| world.calls.link_delays.get(&(from.ip(), to.ip())).copied());
    if let Some(delay) = delay {
        sleep_world(delay).await;
    }
}

/// Called before and after each successful response. If a crash is planned here, halts the node and never returns.
pub async fn response_crash_point(path: &str, moment: CrashTiming) {
    let node = plugin::node();
    crash_if_planned(node, path, moment);
    park_if_halted(node).await;
}

fn crash_if_planned(node: NodeId, path: &str, moment: CrashTiming) {
    let crash = with_world(|world| {
        let crashes = &mut world.calls.crashes;
        let crash = crashes.get_mut(&node)?;
        if crash.moment != moment || !path.rsplit('/').next().is_some_and(|method| crash.methods.contains(&method)) {
            return None;
        }
        if crash.skip > 0 {
            crash.skip -= 1;
            return None;
        }
        crashes.remove(&node)
    });
    if let Some(crash) = crash {
        halt(node);
        (crash.on_crash)();
    }
}

fn count_fault(what: &'static str) {
    with_world(|world| *world.calls.fired.entry(what).or_default() += 1);
}

/// Draws from the random stream of this node.
fn draw<R>(draw: impl FnOnce(&mut rand_chacha::ChaCha12Rng) -> R) -> R {
    with_rng(plugin::node(), "calls", |state| &mut state.calls_rng, draw)
}
