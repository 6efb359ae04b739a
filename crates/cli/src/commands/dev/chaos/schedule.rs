//! Decides which request gets which fault.
//!
//! A decision follows from the seed, the client id, the API, and how many such requests this client id has sent. It
//! does not depend on other clients, on the node, or on which other kinds are switched on.

use super::kinds::FaultKind;
use super::placed::PlacedFault;
use super::rates::Rate;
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
    /// The kinds that are switched on.
    rates: BTreeMap<FaultKind, Rate>,
    /// Faults that happen whatever the rates are.
    listed: Vec<PlacedFault>,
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
    pub placed: PlacedFault,
    pub is_triggered: bool,
    /// For the details of the fault.
    pub rng: ChaCha12Rng,
}

impl Schedule {
    pub fn new(seed: u64, rates: BTreeMap<FaultKind, Rate>, listed: Vec<PlacedFault>) -> Schedule {
        Schedule { seed, rates, listed, request_counts: BTreeMap::new(), triggers: Vec::new() }
    }

    /// From now on, there are only the faults of later triggers.
    pub fn end(&mut self) {
        self.rates.clear();
        self.listed.clear();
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
        let triggered = self.triggers.iter().position(is_triggered).map(|position| self.triggers.remove(position).kind);
        let is_here = |fault: &&PlacedFault| {
            (fault.api, fault.request_number, &*fault.client_id) == (api, request_number, client_id)
                && applicable.contains(&fault.kind)
        };
        let kind = triggered
            .or_else(|| Some(self.listed.iter().find(is_here)?.kind))
            .or_else(|| self.draw(stream("kind"), request_number, applicable))?;

        let placed = PlacedFault { kind, api, request_number, client_id: client_id.to_owned() };
        Some(Fault { placed, is_triggered: triggered.is_some(), rng: stream("details") })
    }

    /// Every kind takes a number from `rng`, so that switching a kind off does not move the others.
    fn draw(&self, mut rng: ChaCha12Rng, request_number: u64, applicable: &[FaultKind]) -> Option<FaultKind> {
        FaultKind::all().find(|kind| {
            let drawn: f64 = rng.random();
            applicable.contains(kind) && self.rates.get(kind).is_some_and(|rate| drawn < rate.at(request_number))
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
        let mut schedule =
            Schedule::new(seed, kinds.iter().map(|kind| (*kind, Rate::constant(0.1))).collect(), Vec::new());
        let faults = (0..200).filter_map(|_| {
            for _ in 0..others {
                schedule.next("b", Api::Produce, &KINDS);
                schedule.next("a", Api::Fetch, &KINDS);
            }
            schedule.next("a", Api::Produce, &KINDS)
        });
        faults.map(|fault| (fault.placed.request_number, fault.placed.kind)).collect()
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
    fn a_listed_fault_happens_at_its_request_and_nowhere_else() {
        let listed: PlacedFault = "delay:Produce:2:a:b".parse().unwrap();
        let mut schedule = Schedule::new(7, BTreeMap::new(), vec![listed.flag_value().parse().unwrap()]);
        let requests = [("a", Api::Produce), ("a:b", Api::Fetch), ("a:b", Api::Produce)].repeat(3);
        let faults = requests.into_iter().filter_map(|(client_id, api)| schedule.next(client_id, api, &KINDS));
        assert_eq!(Vec::from_iter(faults.map(|fault| fault.placed)), [listed]);
    }

    #[test]
    fn a_trigger_waits_for_its_client_and_a_request_that_it_applies_to() {
        let mut schedule = Schedule::new(7, BTreeMap::new(), Vec::new());
        schedule.triggers.push(Trigger { kind: FaultKind::LostResponse, client_id: Some("a".to_owned()) });
        assert!(schedule.next("b", Api::Produce, &KINDS).is_none());
        assert!(schedule.next("a", Api::Fetch, &[FaultKind::Delay]).is_none());
        assert!(schedule.next("a", Api::Produce, &KINDS).is_some());
        assert!(schedule.next("a", Api::Produce, &KINDS).is_none());
    }
}
