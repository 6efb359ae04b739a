//! The state of the simulated world on this thread.

use super::blocking::Blocking;
use super::buggify::Buggify;
use super::calls::Calls;
use super::identities::Identities;
use super::messages::Observer;
use super::probes::ProbeObserver;
use super::skew::NodeClock;
use super::udp::DatagramObserver;
use super::versions::Versions;
use crate::rng::{Key, keyed};
use madsim::plugin;
use madsim::task::NodeId;
use rand_chacha::ChaCha12Rng;
use std::cell::RefCell;
use std::collections::{BTreeMap, HashMap};
use std::rc::Rc;

#[derive(Default)]
pub struct World {
    pub seed: u64,
    pub udp_duplication: f64,
    pub datagrams: Option<DatagramObserver>,
    pub messages: Option<Observer>,
    pub probes: BTreeMap<NodeId, ProbeObserver>,
    pub calls: Calls,
    pub buggify: Buggify,
    pub versions: Option<Rc<dyn Versions>>,
    pub identities: Option<Identities>,
    nodes: BTreeMap<NodeId, Node>,
}

#[derive(Default)]
pub struct Node {
    pub clock: NodeClock,
    pub blocking: Blocking,
    /// The node has crashed: its blocking work never returns.
    pub halted: bool,
    /// Draws which datagrams arrive twice. Created at the first use.
    pub udp_muted: bool,
    pub udp_rng: Option<ChaCha12Rng>,
    /// Draws which calls are served late or twice.
    pub calls_rng: Option<ChaCha12Rng>,
    /// One random stream for each buggify point.
    pub buggify_rngs: HashMap<&'static str, ChaCha12Rng>,
    /// How many generators of each purpose the node has made.
    rngs: HashMap<String, u64>,
}

thread_local! {
    static WORLD: RefCell<World> = RefCell::default();
}

pub fn with<R>(f: impl FnOnce(&mut World) -> R) -> R {
    WORLD.with(|world| f(&mut world.borrow_mut()))
}

/// None if the world has ended already, which happens when its thread ends.
pub fn try_with<R>(f: impl FnOnce(&mut World) -> R) -> Option<R> {
    WORLD.try_with(|world| f(&mut world.borrow_mut())).ok()
}

pub fn with_node<R>(node: NodeId, f: impl FnOnce(&mut Node) -> R) -> R {
    with(|world| f(world.nodes.entry(node).or_default()))
}

/// Draws from the node's random stream for `purpose`, which is kept in `field` from its first use on.
pub fn with_rng<R>(
    node: NodeId,
    purpose: &str,
    field: impl FnOnce(&mut Node) -> &mut Option<ChaCha12Rng>,
    draw: impl FnOnce(&mut ChaCha12Rng) -> R,
) -> R {
    with(|world| {
        let create = || keyed(world.seed, &["node".into(), number(node).into(), purpose.into()]);
        draw(field(world.nodes.entry(node).or_default()).get_or_insert_with(create))
    })
}

/// Begins a new world on this thread: no node has a skew, is halted, or has drawn anything.
pub fn set_seed(seed: u64) {
    with(|world| *world = World { seed, ..World::default() });
}

/// The random stream of this world with the name `keys`, independent of all others.
pub fn keyed_rng(keys: &[Key<'_>]) -> ChaCha12Rng {
    keyed(with(|world| world.seed), keys)
}

/// The generator that `seedlog_runtime::rng` returns on the current node.
pub fn rng_here(purpose: &str) -> ChaCha12Rng {
    let node = plugin::node();
    let nth = with_node(node, |node| {
        let made = node.rngs.entry(purpose.to_owned()).or_default();
        *made += 1;
        *made
    });
    keyed_rng(&["node".into(), number(node).into(), purpose.into(), nth.into()])
}

/// Crashes the node now: its blocking work never returns, and it responds to no call. The caller must kill it next.
pub fn halt(node: NodeId) {
    with_node(node, |node| node.halted = true);
}

/// Must be called before the node is started again.
pub fn unhalt(node: NodeId) {
    with_node(node, |node| node.halted = false);
}

/// madsim shows the number of a node only in its debug text.
pub fn number(node: NodeId) -> u64 {
    node.to_string().parse().expect("a node id is displayed as its number")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rng;
    use rand::Rng;

    #[tokio::test]
    async fn one_purpose_more_leaves_the_others_as_they_were() {
        set_seed(7);
        let election = rng("election").next_u64();
        let jitter = rng("jitter").next_u64();
        set_seed(7);
        rng("something new").next_u64();
        assert_eq!((rng("election").next_u64(), rng("jitter").next_u64()), (election, jitter));
    }

    #[tokio::test]
    async fn seeds_nodes_purposes_and_turns_all_make_a_difference() {
        set_seed(7);
        let mut drawn = vec![rng("a").next_u64(), rng("a").next_u64(), rng("b").next_u64()];
        let other = madsim::runtime::Handle::current().create_node().build();
        drawn.push(other.spawn(async { rng("a").next_u64() }).await.unwrap());
        set_seed(8);
        drawn.push(rng("a").next_u64());
        drawn.sort();
        drawn.dedup();
        assert_eq!(drawn.len(), 5);
    }
}
