//! Schedules the attempts to contact the join addresses, and tracks the `Hello` packets that await a response.
//!
//! A join address is only a `host:port`, but foca needs the identity of a node to talk to it. The task (`task.rs`)
//! therefore resolves the address and sends a `Hello`, to which the node there replies with its identity. The same
//! exchange checks on dead nodes and on copies of this node. This file does no I/O.

use crate::tuning;
use rand::RngExt;
use rand_chacha::ChaCha12Rng;
use seedlog_runtime::clock::Instant;
use seedlog_runtime::ids::NodeId;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

/// The maximum number of unanswered `Hello` packets to track. A response to a discarded one is ignored.
const PENDING_HELLOS_MAX: usize = 1024;

/// What is known of a join address.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Contact {
    /// The addresses to which the name resolves, and the node that responded last at each of them.
    pub responders: BTreeMap<SocketAddr, Option<NodeId>>,
    /// Why the last attempt to resolve the name failed.
    pub error: Option<String>,
}

impl Contact {
    /// Whether a node has responded at every address to which the name resolves.
    pub fn has_responded(&self) -> bool {
        self.error.is_none() && !self.responders.is_empty() && self.responders.values().all(Option::is_some)
    }

    /// Records the addresses to which the name resolves. If it has both IPv4 and IPv6 addresses and the local socket is
    /// IPv4, the IPv6 ones are left out, because they could never respond.
    pub(crate) fn set_resolved_addrs(&mut self, mut found: Vec<SocketAddr>, local_addr: SocketAddr) {
        if local_addr.is_ipv4() && found.iter().any(SocketAddr::is_ipv4) {
            found.retain(SocketAddr::is_ipv4);
        }
        self.error = None;
        self.responders = found.into_iter().map(|addr| (addr, self.responders.get(&addr).copied().flatten())).collect();
    }
}

/// The retry schedule of each join address, and the unanswered `Hello` packets by nonce.
pub struct ContactSchedule {
    schedules: BTreeMap<String, RetrySchedule>,
    pending_hellos: BTreeMap<u64, PendingHello>,
    probe_interval: Duration,
    rng: ChaCha12Rng,
}

/// A `Hello` that awaits its response.
#[derive(Debug, PartialEq, Eq)]
pub struct PendingHello {
    /// The join address that resolved to `addr`, if any.
    pub join: Option<String>,
    pub addr: SocketAddr,
}

struct RetrySchedule {
    due: Instant,
    backoff: Duration,
}

/// How urgent it is to ask an address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ContactUrgency {
    /// The address has not responded yet, or no other node is alive.
    High,
    /// The address has responded, but some nodes are dead: this one may know them.
    Low,
    None,
}

impl ContactSchedule {
    pub fn new(addresses: &[String], probe_interval: Duration, rng: ChaCha12Rng, now: Instant) -> ContactSchedule {
        let backoff = tuning::contact_backoff_min(probe_interval);
        let schedules =
            addresses.iter().map(|address| (address.clone(), RetrySchedule { due: now, backoff })).collect();
        ContactSchedule { schedules, pending_hellos: BTreeMap::new(), probe_interval, rng }
    }

    pub fn next_due(&self) -> Option<Instant> {
        self.schedules.values().map(|schedule| schedule.due).min()
    }

    /// Returns the join addresses to resolve and contact now, and schedules their next attempt.
    pub fn take_due_addresses(&mut self, urgency: impl Fn(&str) -> ContactUrgency, now: Instant) -> Vec<String> {
        let mut due = Vec::new();
        for (address, schedule) in self.schedules.iter_mut().filter(|(_, schedule)| schedule.due <= now) {
            let urgency = urgency(address);
            if urgency != ContactUrgency::None {
                due.push(address.clone());
            }

            let wait = match urgency {
                ContactUrgency::High => schedule.backoff,
                ContactUrgency::Low | ContactUrgency::None => tuning::recontact_interval(self.probe_interval),
            };
            schedule.backoff = (schedule.backoff * 2).min(tuning::contact_backoff_max(self.probe_interval));
            schedule.due = now + wait.mul_f64(self.rng.random_range(0.8..1.2));
        }
        due
    }

    /// Schedules an early attempt for all addresses. Called when no other node is alive any more.
    pub fn reset_backoffs(&mut self, now: Instant) {
        for schedule in self.schedules.values_mut() {
            let backoff = tuning::contact_backoff_min(self.probe_interval);
            *schedule = RetrySchedule { due: now + backoff.mul_f64(self.rng.random_range(0.0..1.0)), backoff };
        }
    }

    /// Registers a `Hello` to `addr`, and returns the nonce that its response will carry. `join` is the join address
    /// that resolved to `addr`.
    pub fn register_hello(&mut self, join: Option<String>, addr: SocketAddr) -> u64 {
        let nonce = self.rng.random();
        self.pending_hellos.insert(nonce, PendingHello { join, addr });
        if self.pending_hellos.len() > PENDING_HELLOS_MAX {
            // The nonces are random, so this discards a random request.
            self.pending_hellos.pop_first();
        }
        nonce
    }

    /// Returns and removes the request with this nonce.
    pub fn take_pending_hello(&mut self, nonce: u64) -> Option<PendingHello> {
        self.pending_hellos.remove(&nonce)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedlog_runtime::clock;

    const SECOND: Duration = Duration::from_secs(1);

    fn contacts(addresses: &[&str], now: Instant) -> ContactSchedule {
        let addresses: Vec<String> = addresses.iter().map(|address| address.to_string()).collect();
        ContactSchedule::new(&addresses, SECOND, seedlog_runtime::rng::keyed(7, &[]), now)
    }

    /// The rounded seconds at which "a:1" is asked within a minute.
    fn asked(contacts: &mut ContactSchedule, urgency: ContactUrgency, mut now: Instant) -> Vec<u64> {
        let start = now;
        let mut asked = Vec::new();
        while now - start < 60 * SECOND {
            if !contacts.take_due_addresses(|_| urgency, now).is_empty() {
                asked.push((now - start).as_secs());
            }
            now = contacts.next_due().unwrap();
        }
        asked
    }

    #[tokio::test]
    async fn an_address_is_asked_at_once_then_ever_more_rarely_and_never_given_up() {
        let now = clock::now();
        let mut contacts = contacts(&["a:1"], now);
        let asked = asked(&mut contacts, ContactUrgency::High, now);
        assert_eq!(asked[0], 0);
        assert!((12..=20).contains(&asked.len()), "{asked:?}");
    }

    #[tokio::test]
    async fn an_address_that_responded_is_asked_again_only_while_a_node_is_missing_and_soon_if_all_are() {
        let now = clock::now();
        let mut contacts = contacts(&["a:1"], now);
        assert_eq!(asked(&mut contacts, ContactUrgency::None, now), [0; 0]);
        let later = contacts.next_due().unwrap();
        assert!((3..=6).contains(&asked(&mut contacts, ContactUrgency::Low, later).len()));
        let alone = contacts.next_due().unwrap();
        contacts.reset_backoffs(alone);
        assert!(contacts.next_due().unwrap() <= alone + SECOND / 2);
    }

    #[tokio::test]
    async fn a_response_counts_once_and_only_if_it_was_asked_for() {
        let mut contacts = contacts(&[], clock::now());
        let addr = "10.0.0.1:8401".parse().unwrap();
        let nonce = contacts.register_hello(Some("a:1".into()), addr);
        assert_eq!(contacts.take_pending_hello(nonce.wrapping_add(1)), None);
        assert_eq!(contacts.take_pending_hello(nonce), Some(PendingHello { join: Some("a:1".into()), addr }));
        assert_eq!(contacts.take_pending_hello(nonce), None);
        for _ in 0..2 * PENDING_HELLOS_MAX {
            contacts.register_hello(None, addr);
        }
        assert_eq!(contacts.pending_hellos.len(), PENDING_HELLOS_MAX);
    }

    #[test]
    fn a_socket_with_ipv4_waits_only_for_the_ipv4_addresses_of_a_name() {
        let [four, six]: [SocketAddr; 2] = ["127.0.0.1:1", "[::1]:1"].map(|addr| addr.parse().unwrap());
        for (local_addr, found, asked) in
            [(four, &[four, six][..], &[four][..]), (four, &[six], &[six]), (six, &[four, six], &[four, six])]
        {
            let mut contact = Contact::default();
            contact.set_resolved_addrs(found.to_vec(), local_addr);
            assert!(contact.responders.keys().eq(asked), "{local_addr}: {contact:?}");
        }
    }

    #[tokio::test]
    async fn an_address_has_responded_when_all_that_it_stands_for_have() {
        let one = "10.0.0.1:1".parse().unwrap();
        let two = "10.0.0.2:1".parse().unwrap();
        let mut contact = Contact::default();
        assert!(!contact.has_responded());
        contact.responders = [(one, Some(NodeId(1))), (two, None)].into();
        assert!(!contact.has_responded());
        contact.responders.insert(two, Some(NodeId(2)));
        assert!(contact.has_responded());
        contact.error = Some("no such name".into());
        assert!(!contact.has_responded());
    }
}
