//! Draws the kinds of fault and their rates from the seed. A few frequent kinds find mistakes that a thin mix of all
//! kinds does not (swarm testing).

use super::kinds::{FaultChoice, FaultKind, Setup};
use rand::RngExt as _;
use rand::seq::IndexedRandom as _;
use seedlog_runtime::rng::keyed;
use std::collections::BTreeMap;

/// The share of the seeds that have a kind of `default`.
const SHARE_OF_SEEDS: f64 = 0.6;
const FIRST_RATES: [f64; 3] = [0.1, 0.25, 0.5];

/// The probability of a kind for a request. It begins high and falls, so that a short test meets faults, and a long one
/// still ends.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Rate {
    first: f64,
    lasting: f64,
}

impl Rate {
    pub fn constant(rate: f64) -> Rate {
        Rate { first: rate, lasting: rate }
    }

    /// `request_number` counts from 1.
    pub fn at(self, request_number: u64) -> f64 {
        (self.first / (request_number as f64).sqrt()).max(self.lasting)
    }
}

/// The kinds that some seed can inject.
pub fn selected_kinds(choices: &[FaultChoice], setup: Setup) -> Vec<FaultKind> {
    let has_default = choices.contains(&FaultChoice::Default);
    let is_selected = |kind: &FaultKind| {
        choices.contains(&FaultChoice::Kind(*kind))
            || (has_default && kind.is_default() && setup.check_allows(*kind).is_ok())
    };
    FaultKind::all().filter(is_selected).collect()
}

/// The kinds of this seed, with their rates. It has every kind that the user has named, and all selected ones if the
/// user has given a rate.
pub fn draw(seed: u64, choices: &[FaultChoice], given_rate: Option<f64>, setup: Setup) -> BTreeMap<FaultKind, Rate> {
    let rate_of = |kind: FaultKind| {
        let mut rng = keyed(seed, &["rate".into(), (kind as u64).into()]);
        let is_on = rng.random_bool(SHARE_OF_SEEDS) || choices.contains(&FaultChoice::Kind(kind));
        let first = *FIRST_RATES.choose(&mut rng).expect("there are rates");
        given_rate.map(Rate::constant).or(is_on.then_some(Rate { first, lasting: kind.lasting_rate() }))
    };
    selected_kinds(choices, setup).into_iter().filter_map(|kind| Some((kind, rate_of(kind)?))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const SETUP: Setup = Setup { is_cluster: false, has_command: true };

    #[test]
    fn each_seed_has_the_named_kinds_and_some_of_the_default_ones() {
        let choices = [FaultChoice::Default, FaultChoice::Kind(FaultKind::Outage)];
        let seeds_with = |kind| (0..100).filter(|seed| draw(*seed, &choices, None, SETUP).contains_key(&kind)).count();
        assert_eq!(seeds_with(FaultKind::Outage), 100);
        assert!((40..80).contains(&seeds_with(FaultKind::Delay)));
        assert_eq!([FaultKind::KillLeader, FaultKind::KillCommand, FaultKind::RefusedWrite].map(seeds_with), [0; 3]);
    }

    #[test]
    fn a_given_rate_holds_for_all_selected_kinds_and_all_requests() {
        let rates = draw(1, &[FaultChoice::Default], Some(0.2), SETUP);
        assert_eq!(Vec::from_iter(rates.keys().copied()), selected_kinds(&[FaultChoice::Default], SETUP));
        assert!(rates.values().all(|rate| rate.at(1) == 0.2 && rate.at(1_000) == 0.2));
    }

    #[test]
    fn a_drawn_rate_falls_to_the_lasting_one() {
        let rate = draw(1, &[FaultChoice::Kind(FaultKind::Delay)], None, SETUP)[&FaultKind::Delay];
        assert!(rate.at(1) >= 0.1 && rate.at(1_000) == 0.02);
    }
}
