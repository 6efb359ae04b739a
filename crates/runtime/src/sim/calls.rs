//! Faults of calls between machines, besides those of the network: a call is served late or twice or travels on a slow
//! link, a connection breaks, or a machine crashes around one of its responses.

use super::blocking::{Moment, park_if_halted};
use super::sleep::sleep_world;
use super::world::{halt, try_with, with, with_rng};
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
type Copier = Rc<dyn Fn(&dyn Any) -> Option<AnyMessage>>;

/// Flips a bit of a message that the number selects. Returns false if the message has no bytes that may be damaged.
type Flipper = Rc<dyn Fn(&mut dyn Any, u64) -> bool>;

type TransferTime = Rc<dyn Fn(&dyn Any) -> Duration>;

/// The longest delay of the second arrival.
const TWIN_LATE_MAX: Duration = Duration::from_secs(2);

#[derive(Default)]
pub struct Calls {
    late: f64,
    doubled: f64,
    copier: Option<Copier>,
    flipped: f64,
    flipper: Option<Flipper>,
    slow: HashMap<(IpAddr, IpAddr), Duration>,
    transfer_times: HashMap<IpAddr, TransferTime>,
    /// By number: the client, the server, and the signal that ends the connection.
    open: BTreeMap<u64, (IpAddr, IpAddr, Arc<Notify>)>,
    opened: u64,
    node_message_bytes_max: Option<usize>,
    oversized: Option<usize>,
    crashes: HashMap<NodeId, Crash>,
    fired: BTreeMap<&'static str, u64>,
}

struct Crash {
    methods: &'static [&'static str],
    skip: u64,
    moment: Moment,
    then: Box<dyn FnOnce()>,
}

/// Sets the chance that a call is served although its client was gone before it arrived. This happens if the client
/// gave up while it was cut off, and the link comes back.
pub fn set_late_calls(probability: f64) {
    assert!((0.0..=1.0).contains(&probability), "{probability} is no probability");
    with(|world| world.calls.late = probability);
}

/// Sets the chance that a call arrives a second time a little later. Only calls that `copier` can copy do. Of a stream,
/// only the first message arrives again.
pub fn set_doubled_calls(probability: f64, copier: impl Fn(&dyn Any) -> Option<AnyMessage> + 'static) {
    assert!((0.0..=1.0).contains(&probability), "{probability} is no probability");
    let copier: Copier = Rc::new(copier);
    with(|world| (world.calls.doubled, world.calls.copier) = (probability, Some(copier)));
}

/// Sets the chance that a message arrives with a flipped bit, if `flipper` can flip one.
pub fn set_flipped_bits(probability: f64, flipper: impl Fn(&mut dyn Any, u64) -> bool + 'static) {
    assert!((0.0..=1.0).contains(&probability), "{probability} is no probability");
    let flipper: Flipper = Rc::new(flipper);
    with(|world| (world.calls.flipped, world.calls.flipper) = (probability, Some(flipper)));
}

/// Delays each message of a call from one address to the other by `by`. Zero removes the delay.
pub fn set_slow_link(from: IpAddr, to: IpAddr, by: Duration) {
    with(|world| match by {
        Duration::ZERO => _ = world.calls.slow.remove(&(from, to)),
        by => _ = world.calls.slow.insert((from, to), by),
    });
}

/// Limits the bandwidth of each stream of requests to `server`: a message takes this time after the one before it.
pub fn set_transfer_time(server: IpAddr, time_of: impl Fn(&dyn Any) -> Duration + 'static) {
    with(|world| world.calls.transfer_times.insert(server, Rc::new(time_of)));
}

/// `None` if the bandwidth is unlimited.
pub fn transfer_time(server: IpAddr, message: &dyn Any) -> Option<Duration> {
    with(|world| world.calls.transfer_times.get(&server).map(|time_of| time_of(message)))
}

/// Breaks all connections of `one`, or only those with `other`. Returns how many.
pub fn break_connections(one: IpAddr, other: Option<IpAddr>) -> usize {
    let ends = |client: IpAddr, server: IpAddr| match other {
        None => client == one || server == one,
        Some(other) => (client, server) == (one, other) || (server, client) == (one, other),
    };
    let broken: Vec<Arc<Notify>> = with(|world| {
        let open = world.calls.open.values().filter(|(client, server, _)| ends(*client, *server));
        open.map(|(_, _, broken)| broken.clone()).collect()
    });
    for broken in broken.iter() {
        broken.notify_one();
    }
    broken.len()
}

/// Crashes the node before or after its response to one of these methods, after `skip` such responses. Only successful
/// responses count. `then` tells the simulation, which kills the node. A later call replaces an earlier one.
pub fn crash_at_answer(
    node: NodeId,
    methods: &'static [&'static str],
    skip: u64,
    moment: Moment,
    then: impl FnOnce() + 'static,
) {
    let crash = Crash { methods, skip, moment, then: Box::new(then) };
    with(|world| world.calls.crashes.insert(node, crash));
}

/// Cancels the planned crash.
pub fn forget_crash_at_answer(node: NodeId) {
    with(|world| world.calls.crashes.remove(&node));
}

/// Sets the largest message between two nodes.
pub fn set_node_message_bytes_max(bytes: usize) {
    with(|world| world.calls.node_message_bytes_max = Some(bytes));
}

pub fn node_message_bytes_max() -> usize {
    with(|world| world.calls.node_message_bytes_max).unwrap_or(MESSAGE_BYTES_MAX)
}

/// The size of the first message that was refused because it was too large.
pub fn oversized() -> Option<usize> {
    with(|world| world.calls.oversized)
}

pub fn note_oversized(bytes: usize) {
    with(|world| _ = world.calls.oversized.get_or_insert(bytes));
}

/// How many calls were served without their client (`call_served_late`) or a second time (`call_doubled`), and how many
/// messages were larger than half of their limit (`large_message`) or arrived with a flipped bit (`bit_flipped`).
pub fn calls_fired() -> BTreeMap<&'static str, u64> {
    with(|world| world.calls.fired.clone())
}

/// A connection that can be broken.
pub struct Open {
    nth: u64,
    broken: Arc<Notify>,
}

impl Open {
    pub fn new(client: SocketAddr, server: SocketAddr) -> Open {
        let broken = Arc::new(Notify::new());
        let nth = with(|world| {
            let calls = &mut world.calls;
            calls.opened += 1;
            calls.open.insert(calls.opened, (client.ip(), server.ip(), broken.clone()));
            calls.opened
        });
        Open { nth, broken }
    }

    pub async fn broken(&self) {
        self.broken.notified().await
    }
}

impl Drop for Open {
    fn drop(&mut self) {
        // The world may end before its last task.
        try_with(|world| world.calls.open.remove(&self.nth));
    }
}

/// Whether this node serves its current call even without its client. Draws nothing if the chance is 0.
pub fn is_served_late() -> bool {
    let late = with(|world| world.calls.late);
    late > 0.0 && draw(|rng| rng.random_bool(late))
}

/// Whether calls without a client are served at the moment.
pub fn may_serve_late() -> bool {
    with(|world| world.calls.late) > 0.0
}

pub fn count_served_late() {
    count("call_served_late");
}

pub fn count_large() {
    count("large_message");
}

/// A copy of the call that this node has just accepted, and the delay until it arrives again. None if it does not.
pub fn twin(message: &dyn Any) -> Option<(AnyMessage, Duration)> {
    let doubled = with(|world| world.calls.doubled);
    if doubled == 0.0 || !draw(|rng| rng.random_bool(doubled)) {
        return None;
    }
    let copier = with(|world| world.calls.copier.clone())?;
    let copy = copier(message)?;
    count("call_doubled");
    let late_ns = draw(|rng| rng.random_range(0..TWIN_LATE_MAX.as_nanos() as u64));
    Some((copy, Duration::from_nanos(late_ns)))
}

/// The message as it arrives: perhaps with a flipped bit.
pub fn perhaps_flipped(mut message: AnyMessage) -> AnyMessage {
    let flipped = with(|world| world.calls.flipped);
    if flipped > 0.0
        && draw(|rng| rng.random_bool(flipped))
        && let Some(flipper) = with(|world| world.calls.flipper.clone())
        && flipper(&mut *message, draw(|rng| rng.random()))
    {
        count("bit_flipped");
    }
    message
}

/// Waits for the delay of a slow link.
pub async fn dawdle(from: SocketAddr, to: SocketAddr) {
    let by = with(|world| world.calls.slow.get(&(from.ip(), to.ip())).copied());
    if let Some(by) = by {
        sleep_world(by).await;
    }
}

/// Called before and after each successful response.
pub async fn responding(path: &str, moment: Moment) {
    let node = plugin::node();
    go_down_if_planned(node, path, moment);
    park_if_halted(node).await;
}

fn go_down_if_planned(node: NodeId, path: &str, moment: Moment) {
    let crash = with(|world| {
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
        (crash.then)();
    }
}

fn count(what: &'static str) {
    with(|world| *world.calls.fired.entry(what).or_default() += 1);
}

/// Draws from the random stream of this node.
fn draw<R>(draw: impl FnOnce(&mut rand_chacha::ChaCha12Rng) -> R) -> R {
    with_rng(plugin::node(), "calls", |state| &mut state.calls_rng, draw)
}
