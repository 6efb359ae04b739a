//! Tests of several nodes that gossip with each other.

#[cfg(madsim)]
mod in_the_simulation;
#[cfg(not(madsim))]
mod on_loopback;
