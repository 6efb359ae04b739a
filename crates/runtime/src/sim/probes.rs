//! Registers the observers through which the simulation's checks receive the values of [`probe`](crate::probe).

use super::world::{try_with_world, with_world};
use madsim::runtime::Handle;
use madsim::task::NodeId;
use std::any::Any;
use std::rc::Rc;

pub type ProbeObserver = Rc<dyn Fn(&dyn Any)>;

/// Sets the observer that gets the probes of all processes of `node`. It must not call the node, which may hold a lock.
pub fn observe_probes(node: NodeId, observer: impl Fn(&dyn Any) + 'static) {
    with_world(|world| world.probes.insert(node, Rc::new(observer)));
}

pub fn probe_observer() -> Option<ProbeObserver> {
    // Tests of the log run without a simulated world.
    Handle::try_current().ok()?;
    try_with_world(|world| world.probes.get(&madsim::plugin::node()).cloned())?
}
