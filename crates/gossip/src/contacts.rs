//! The join addresses and the nodes that were asked to identify themselves. This file decides when to ask and keeps
//! the responses; `task.rs` sends the requests.

use crate::tuning;
use rand::RngExt;
use rand_chacha::ChaCha12Rng;
use seedlog_runtime::clock::Instant;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

/// How many open requests are kept. A response to an older one is ignored.
const ASKED_MAX: usize = 1024;

/// What is known of a join address.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Contact {
    /// The addresses to which the name resolves, and the node that responded last at each of them.
    pub found: BTreeMap<SocketAddr, Option<u64>>,
    /// Why the last attempt to resolve the name failed.
    pub error: Option<String>,
}

impl Contact {
    /// Whether a node has responded at every address to which the name resolves.
    pub fn has_responded(&self) -> bool {
        self.error.is_none() && !self.found.is_empty() && self.found.values().all(Option::is_some)
    }

    /// Notes the addresses of the name. If the node's socket `own` has IPv4, it cannot reach the IPv6 addresses of a
    /// name with both kinds, so the node must not wait for their responses.
    pub(crate) fn resolved(&mut self, mut found: Vec<SocketAddr>, own: SocketAddr) {
        if own.is_ipv4() && found.iter().any(SocketAddr::is_ipv4) {
            found.retain(SocketAddr::is_ipv4);
        }
        self.error = None;
        self.found = found.into_iter().map(|addr| (addr, self.found.get(&addr).copied().flatten())).collect();
    }
}

pub struct Contacts {
    targets: BTreeMap<String, Target>,
    asked: BTreeMap<u64, Request>,
    probe_interval: Duration,
    rng: ChaCha12Rng,
}

/// A `Hello` that awaits its response.
#[derive(Debug, PartialEq, Eq)]
pub struct Request {
    /// The join address that resolved to `addr`, if any.
    pub join: Option<String>,
    pub addr: SocketAddr,
}

struct Target {
    due: Instant,
    backoff: Duration,
}

/// How urgent it is to ask an address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Urgency {
    /// The address has not responded yet, or no other node is alive.
    High,
    /// The address has responded, but some nodes are dead: this one may know them.
    Low,
    None,
}

impl Contacts {
    pub fn new(addresses: &[String], probe_interval: Duration, rng: ChaCha12Rng, now: Instant) -> Contacts {
        let backoff = tuning::contact_min(probe_interval);
        let targets = addresses.iter().map(|address| (address.clone(), Target { due: now, backoff })).collect();
        Contacts { targets, asked: BTreeMap::new(), probe_interval, rng }
    }

    pub fn next_due(&self) -> Option<Instant> {
        self.targets.values().map(|target| target.due).min()
    }

    /// The addresses to resolve and ask now.
    pub fn due(&mut self, urgency: impl Fn(&str) -> Urgency, now: Instant) -> Vec<String> {
        let mut due = Vec::new();
        for (address, target) in self.targets.iter_mut().filter(|(_, target)| target.due <= now) {
            let urgency = urgency(address);
            if urgency != Urgency::None {
                due.push(address.clone());
            }

            let wait = match urgency {
                Urgency::High => target.backoff,
                Urgency::Low | Urgency::None => tuning::contact_again(self.probe_interval),
            };
            target.backoff = (target.backoff * 2).min(tuning::contact_max(self.probe_interval));
            target.due = now + wait.mul_f64(self.rng.random_range(0.8..1.2));
        }
        due
    }

    /// No other node is alive: ask all addresses soon.
    pub fn isolated(&mut self, now: Instant) {
        for target in self.targets.values_mut() {
            let backoff = tuning::contact_min(self.probe_interval);
            *target = Target { due: now + backoff.mul_f64(self.rng.random_range(0.0..1.0)), backoff };
        }
    }

    /// Registers a request to `addr` and returns the number that its response will carry. `join` is the join address
    /// that resolved to `addr`.
    pub fn ask(&mut self, join: Option<String>, addr: SocketAddr) -> u64 {
        let nonce = self.rng.random();
        self.asked.insert(nonce, Request { join, addr });
        if self.asked.len() > ASKED_MAX {
            // Drops a random request, since the numbers are random.
            self.asked.pop_first();
        }
        nonce
    }

    /// Returns and removes the request with this number.
    pub fn take_request(&mut self, nonce: u64) -> Option<Request> {
        self.asked.remove(&nonce)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedlog_runtime::clock;

    const SECOND: Duration = Duration::from_secs(1);

    fn contacts(addresses: &[&str], now: Instant) -> Contacts {
        let addresses: Vec<String> = addresses.iter().map(|address| address.to_string()).collect();
        Contacts::new(&addresses, SECOND, seedlog_runtime::rng::keyed(7, &[]), now)
    }

    /// The rounded seconds at which "a:1" is asked within a minute.
    fn asked(contacts: &mut Contacts, urgency: Urgency, mut now: Instant) -> Vec<u64> {
        let start = now;
        let mut asked = Vec::new();
        while now - start < 60 * SECOND {
            if !contacts.due(|_| urgency, now).is_empty() {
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
        let asked = asked(&mut contacts, Urgency::High, now);
        assert_eq!(asked[0], 0);
        assert!((12..=20).contains(&asked.len()), "{asked:?}");
    }

    #[tokio::test]
    async fn an_address_that_responded_is_asked_again_only_while_a_node_is_missing_and_soon_if_all_are() {
        let now = clock::now();
        let mut contacts = contacts(&["a:1"], now);
        assert_eq!(asked(&mut contacts, Urgency::None, now), [0; 0]);
        let later = contacts.next_due().unwrap();
        assert!((3..=6).contains(&asked(&mut contacts, Urgency::Low, later).len()));
        let alone = contacts.next_due().unwrap();
        contacts.isolated(alone);
        assert!(contacts.next_due().unwrap() <= alone + SECOND / 2);
    }

    #[tokio::test]
    async fn a_response_counts_once_and_only_if_it_was_asked_for() {
        let mut contacts = contacts(&[], clock::now());
        let addr = "10.0.0.1:8401".parse().unwrap();
        let nonce = contacts.ask(Some("a:1".into()), addr);
        assert_eq!(contacts.take_request(nonce.wrapping_add(1)), None);
        assert_eq!(contacts.take_request(nonce), Some(Request { join: Some("a:1".into()), addr }));
        assert_eq!(contacts.take_request(nonce), None);
        for _ in 0..2 * ASKED_MAX {
            contacts.ask(None, addr);
        }
        assert_eq!(contacts.asked.len(), ASKED_MAX);
    }

    #[test]
    fn a_socket_with_ipv4_waits_only_for_the_ipv4_addresses_of_a_name() {
        let [four, six]: [SocketAddr; 2] = ["127.0.0.1:1", "[::1]:1"].map(|addr| addr.parse().unwrap());
        for (own, found, asked) in
            [(four, &[four, six][..], &[four][..]), (four, &[six], &[six]), (six, &[four, six], &[four, six])]
        {
            let mut contact = Contact::default();
            contact.resolved(found.to_vec(), own);
            assert!(contact.found.keys().eq(asked), "{own}: {contact:?}");
        }
    }

    #[tokio::test]
    async fn an_address_has_responded_when_all_that_it_stands_for_have() {
        let one = "10.0.0.1:1".parse().unwrap();
        let two = "10.0.0.2:1".parse().unwrap();
        let mut contact = Contact::default();
        assert!(!contact.has_responded());
        contact.found = [(one, Some(1)), (two, None)].into();
        assert!(!contact.has_responded());
        contact.found.insert(two, Some(2));
        assert!(contact.has_responded());
        contact.error = Some("no such name".into());
        assert!(!contact.has_responded());
    }
}
