//! [`Outbox`]: collects the output of foca. That library does no I/O itself, and instead asks its [`Runtime`] to send
//! datagrams and set timers. The gossip task carries out these requests after each event.

use crate::identity::Identity;
use crate::wire::Packet;
use foca::{Notification, Runtime, Timer};
use std::net::SocketAddr;
use std::time::Duration;

/// The datagrams and timers that foca asks for, until the task handles them.
#[derive(Default)]
pub struct Outbox {
    /// Encoded packets that are not encrypted yet, with their destinations.
    pub packets: Vec<(SocketAddr, Vec<u8>)>,
    /// Datagrams that are encrypted already.
    pub sealed: Vec<(SocketAddr, Vec<u8>)>,
    pub timers: Vec<(Duration, Timer<Identity>)>,
    /// The members or this node's identity have changed.
    pub changed: bool,
    /// foca has renewed this node's identity, because other nodes had declared it dead.
    pub rejoined: bool,
}

impl Runtime<Identity> for Outbox {
    fn notify(&mut self, notification: Notification<'_, Identity>) {
        self.changed = true;
        self.rejoined |= matches!(notification, Notification::Rejoin(_));
    }

    fn send_to(&mut self, to: Identity, data: &[u8]) {
        self.packets.push((to.member.gossip_addr, Packet::Foca(data).encode()));
    }

    fn submit_after(&mut self, timer: Timer<Identity>, after: Duration) {
        self.timers.push((after, timer));
    }
}
