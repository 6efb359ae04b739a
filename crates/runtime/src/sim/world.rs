//! The state of the simulated world: the seed, the fault settings, the observers, and the clocks and random streams of
//! each node. A simulation runs on one thread, so this state is thread-local.

use super::blocking::BlockingState;
use super::buggify::BuggifyState;
use super::calls::CallFaults;
use super::identities::IdentityLookup;
use super::messages::MessageObserver;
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
    pub messages: Option<MessageObserver>,
    pub probes: BTreeMap<NodeId, ProbeObserver>,
    pub calls: CallFaults,
    pub buggify: BuggifyState,
    pub versions: Option<Rc<dyn Versions>>,
    pub identities: Option<IdentityLookup>,
    nodes: BTreeMap<NodeId, NodeState>,
}

#[derive(Default)]
pub struct NodeState {
    pub clock: NodeClock,
    pub blocking: BlockingState,
    /// The node has crashed: its blocking work never returns.
    pub halted: bool,
    /// All datagrams that the node sends are lost.
    pub udp_muted: bool,
    /// Draws which datagrams arrive twice. Created at the first use.
    pub udp_rng: Option<ChaCha12Rng>,
    /// Draws which calls are served late or twice.
    pub calls_rng: Option<ChaCha12Rng>,
    /// One random stream for each buggify point.
    pub buggify_rngs: HashMap<&'static str, ChaCha12Rng>,
    /// How many generators of each purpose the node has made.
    rng_counts: HashMap<String, u64>,
}

thread_local! {
    static WORLD: RefCell<World> = RefCell::default();
}

pub fn with_world<R>(f: impl FnOnce(&mut World) -> R) -> R {
    WORLD.with(|world| f(&mut world.borrow_mut()))
}

/// None if the world has ended already, which happens when its thread ends.
pub fn try_with_world<R>(f: impl FnOnce(&mut World) -> R) -> Option<R> {
    WORLD.try_with(|world| f(&mut world.borrow_mut())).ok()
}

pub fn with_node<R>(node: NodeId, f: impl FnOnce(&mut NodeState) -> R) -> R {
    with_world(|world| f(world.nodes.entry(node).or_default()))
}

/// Draws from the node's random stream for `purpose`, which is kept in `field` from its first use on.
pub fn with_rng<R>(
    node: NodeId,
    purpose: &str,
    field: impl FnOnce(&mut NodeState) -> &mut Option<ChaCha12Rng>,
    draw: impl FnOnce(&mut ChaCha12Rng) -> R,
) -> R {
    with_world(|world| {
        let create = || keyed(world.seed, &["node".into(), node_number(node).into(), purpose.into()]);
        draw(field(world.nodes.entry(node).or_default()).get_or_insert_with(create))
    })
}

/// Begins a new world on this thread: no node has a skew, is halted, or has drawn anything.
pub fn set_seed(seed: u64) {
    with_world(|world| *world = World { seed, ..World::default() });
}

/// The random stream of this world with the name `keys`, independent of all others.
pub fn keyed_rng(keys: &[Key<'_>]) -> ChaCha12Rng {
    keyed(with_world(|world| world.seed), keys)
}

/// The generator that `seedlog_runtime::rng` returns on the current node.
pub fn rng_here(purpose: &str) -> ChaCha12Rng {
    let node = plugin::node();
    let nth = with_node(node, |node| {
        let made = node.rng_counts.entry(purpose.to_owned()).or_default();
        *made += 1;
        *made
    });
    keyed_rng(&["node".into(), node_number(node).into(), purpose.into(), nth.into()])
}

/// Crashes the node now: its blocking work never returns, and it responds to no call. The caller must kill it next.
pub fn halt(node: NodeId) {
    with_node(node, |node| node.halted = true);
}

/// Must be called before the node is started again.
pub fn unhalt(node: NodeId) {
    with_node(node, |node| node.halted = false);
}

/// The number of a node, which madsim exposes only through `Display`.
pub fn node_number(node: NodeId) -> u64 {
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
