//! Duplicated datagrams, which madsim's network does not have, and an observer of all datagrams.

use super::world::{keyed_rng, node_number, with_node, with_world};
use madsim::plugin;
use rand::RngExt;
use std::net::SocketAddr;
use std::rc::Rc;

/// A datagram that a node sends. It may get lost or arrive twice.
pub struct Datagram<'a> {
    pub to: SocketAddr,
    pub bytes: &'a [u8],
}

pub type DatagramObserver = Rc<dyn Fn(&Datagram<'_>)>;

/// Sets the observer that gets each datagram of this world. It must not change the world.
pub fn observe_datagrams(observer: impl Fn(&Datagram<'_>) + 'static) {
    with_world(|world| world.datagrams = Some(Rc::new(observer)));
}

pub fn report_datagram(to: SocketAddr, bytes: &[u8]) {
    // The borrow ends before the call, since the observer may read the world.
    if let Some(observer) = with_world(|world| world.datagrams.clone()) {
        observer(&Datagram { to, bytes });
    }
}

/// Sets the chance that a datagram arrives twice.
pub fn set_udp_duplication(probability: f64) {
    assert!((0.0..=1.0).contains(&probability), "{probability} is no probability");
    with_world(|world| world.udp_duplication = probability);
}

/// Sets whether all datagrams of a node get lost. Its calls still work.
pub fn set_udp_muted(node: madsim::task::NodeId, muted: bool) {
    with_node(node, |state| state.udp_muted = muted);
}

/// How often to send the next datagram of this node. Draws nothing if the chance is 0.
pub fn draw_datagram_copy_count() -> u32 {
    if with_node(plugin::node(), |state| state.udp_muted) {
        return 0;
    }
    let probability = with_world(|world| world.udp_duplication);
    if probability == 0.0 {
        return 1;
    }
    let node = plugin::node();
    let rng = with_node(node, |state| state.udp_rng.take());
    let mut rng = rng.unwrap_or_else(|| keyed_rng(&["node".into(), node_number(node).into(), "udp".into()]));
    let copies = if rng.random_bool(probability) { 2 } else { 1 };
    with_node(node, |state| state.udp_rng = Some(rng));
    copies
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock;
    use crate::sim::set_seed;
    use crate::udp::Socket;
    use std::time::Duration;

    /// How many of 200 datagrams arrive.
    async fn arrived(seed: u64, probability: f64) -> usize {
        set_seed(seed);
        set_udp_duplication(probability);
        let any = "127.0.0.1:0".parse().unwrap();
        let one = Socket::bind(any).await.unwrap();
        let two = Socket::bind(any).await.unwrap();
        for _ in 0..200 {
            one.send_to(b"x", two.local_addr()).await.unwrap();
        }
        let mut count = 0;
        while clock::timeout(Duration::from_secs(1), two.recv_from(&mut [0; 8])).await.is_ok() {
            count += 1;
        }
        count
    }

    #[tokio::test]
    async fn some_datagrams_arrive_twice_and_the_same_ones_under_the_same_seed() {
        assert_eq!(arrived(7, 0.0).await, 200);
        assert_eq!(arrived(7, 1.0).await, 400);
        let some = arrived(7, 0.3).await;
        assert!((230..290).contains(&some), "{some}");
        assert_eq!(arrived(7, 0.3).await, some);
    }
}
