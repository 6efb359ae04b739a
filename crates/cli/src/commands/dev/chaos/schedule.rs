//! Decides which request gets which fault.
//!
//! A decision follows from the seed, the client id, the API, and how many such requests this client id has sent. It
//! does not depend on other clients, on the node, or on which other kinds are switched on.

use super::kinds::FaultKind;
use rand::RngExt as _;
use rand_chacha::ChaCha12Rng;
use seedlog_kafka::Api;
use seedlog_runtime::rng::keyed;
use std::collections::BTreeMap;

/// Further client ids share one set of counters.
const COUNTERS_MAX: usize = 100_000;
const CLIENT_ID_BYTES_MAX: usize = 255;
pub const TRIGGERS_MAX: usize = 1_000;

pub struct Schedule {
    seed: u64,
    /// The probability of each kind that is switched on.
    rates: BTreeMap<FaultKind, f64>,
    /// The number of requests so far, by client id and API key.
    request_counts: BTreeMap<(String, i16), u64>,
    /// Oldest first.
    pub triggers: Vec<Trigger>,
}

/// A fault that a test has asked for. It waits for a request that it applies to.
pub struct Trigger {
    pub kind: FaultKind,
    /// `None` stands for any client.
    pub client_id: Option<String>,
}

pub struct Fault {
    pub kind: FaultKind,
    /// Counts the requests of this client id and API, from 1.
    pub request_number: u64,
    /// For the details of the fault.
    pub rng: ChaCha12Rng,
}

impl Schedule {
    pub fn new(seed: u64, rates: BTreeMap<FaultKind, f64>) -> Schedule {
        Schedule { seed, rates, request_counts: BTreeMap::new(), triggers: Vec::new() }
    }

    /// From now on, there are only the faults of later triggers.
    pub fn end(&mut self) {
        self.rates.clear();
        self.triggers.clear();
    }

    /// Counts a request, and returns its fault, if any. `applicable` lists the kinds that apply to the request.
    pub fn next(&mut self, client_id: &str, api: Api, applicable: &[FaultKind]) -> Option<Fault> {
        let request_number = self.count(client_id, api);
        let seed = self.seed;
        let stream =
            |name: &str| keyed(seed, &[name.into(), client_id.into(), (api as u64).into(), request_number.into()]);

        let is_triggered = |trigger: &Trigger| {
            applicable.contains(&trigger.kind) && trigger.client_id.as_ref().is_none_or(|id| id == client_id)
        };
        let kind = match self.triggers.iter().position(is_triggered) {
            Some(position) => self.triggers.remove(position).kind,
            None => self.draw(stream("kind"), applicable)?,
        };
        Some(Fault { kind, request_number, rng: stream("details") })
    }

    /// Every kind takes a number from `rng`, so that switching a kind off does not move the others.
    fn draw(&self, mut rng: ChaCha12Rng, applicable: &[FaultKind]) -> Option<FaultKind> {
        FaultKind::all().find(|kind| {
            let drawn: f64 = rng.random();
            applicable.contains(kind) && self.rates.get(kind).is_some_and(|rate| drawn < *rate)
        })
    }

    fn count(&mut self, client_id: &str, api: Api) -> u64 {
        let mut key = (client_id[..client_id.floor_char_boundary(CLIENT_ID_BYTES_MAX)].to_owned(), api as i16);
        if self.request_counts.len() >= COUNTERS_MAX && !self.request_counts.contains_key(&key) {
            key.0.clear();
        }
        let count = self.request_counts.entry(key).or_default();
        *count += 1;
        *count
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const KINDS: [FaultKind; 2] = [FaultKind::LostResponse, FaultKind::Delay];

    /// The faults of 200 requests of the client `a`, with `others` requests of another client and API before each.
    fn faults(seed: u64, kinds: &[FaultKind], others: usize) -> Vec<(u64, FaultKind)> {
        let mut schedule = Schedule::new(seed, kinds.iter().map(|kind| (*kind, 0.1)).collect());
        let faults = (0..200).filter_map(|_| {
            for _ in 0..others {
                schedule.next("b", Api::Produce, &KINDS);
                schedule.next("a", Api::Fetch, &KINDS);
            }
            schedule.next("a", Api::Produce, &KINDS)
        });
        faults.map(|fault| (fault.request_number, fault.kind)).collect()
    }

    #[test]
    fn the_faults_of_a_client_follow_from_the_seed_alone() {
        let alone = faults(7, &KINDS, 0);
        assert!((20..60).contains(&alone.len()), "{alone:?}");
        assert_eq!(faults(7, &KINDS, 3), alone);
        assert_ne!(faults(8, &KINDS, 0), alone);
    }

    #[test]
    fn switching_a_kind_off_keeps_the_faults_of_the_others() {
        let only_delays = faults(7, &[FaultKind::Delay], 0);
        let mut delays = faults(7, &KINDS, 0).into_iter().filter(|(_, kind)| *kind == FaultKind::Delay).peekable();
        assert!(delays.peek().is_some() && delays.all(|fault| only_delays.contains(&fault)));
    }

    #[test]
    fn a_trigger_waits_for_its_client_and_a_request_that_it_applies_to() {
        let mut schedule = Schedule::new(7, BTreeMap::new());
        schedule.triggers.push(Trigger { kind: FaultKind::LostResponse, client_id: Some("a".to_owned()) });
        assert!(schedule.next("b", Api::Produce, &KINDS).is_none());
        assert!(schedule.next("a", Api::Fetch, &[FaultKind::Delay]).is_none());
        assert!(schedule.next("a", Api::Produce, &KINDS).is_some());
        assert!(schedule.next("a", Api::Produce, &KINDS).is_none());
    }
}
