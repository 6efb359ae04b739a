//! Counts the datagrams and failure-detection events of gossip, for the metrics and for diagnosis.

use seedlog_runtime::Mutex;
use std::sync::MutexGuard;

/// What gossip has counted since its start.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counters {
    pub sent: u64,
    pub received: u64,
    /// Received datagrams of another protocol or version, and those that no key of this node decrypts.
    pub foreign: u64,
    /// Received encrypted datagrams that had arrived before: repeated by the network or by an attacker.
    pub replayed: u64,
    /// Received datagrams that begin like ours but cannot be decoded.
    pub garbage: u64,
    /// Datagrams that the operating system refused to send.
    pub send_failed: u64,
    /// How often this node had to take a new incarnation, because other nodes knew a newer one or declared it dead.
    pub renewed: u64,
    /// How often this node postponed the deadlines of all other nodes after a long pause.
    pub stalled: u64,
    /// How often a member was newly suspected, by this node or by another one.
    pub suspicions: u64,
    /// The members that are suspected now.
    pub suspects: u64,
}

/// The counters that the task writes and the handles read.
#[derive(Debug, Default)]
pub struct SharedCounters(Mutex<Counters>);

impl SharedCounters {
    pub fn lock(&self) -> MutexGuard<'_, Counters> {
        self.0.lock()
    }
}
