//! The aims of the benchmark. Each compares figures of the same round or takes one figure, and its median decides.

use crate::points::{Point, Round};
use serde::Serialize;
use std::process::ExitCode;

#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Aim {
    pub what: String,
    pub wanted: Wanted,
    /// One value per round.
    pub values: Vec<f64>,
}

#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Wanted {
    AtMost(f64),
    AtLeast(f64),
    /// No aim: for information only.
    Nothing,
}

impl Aim {
    pub fn new(what: impl Into<String>, wanted: Wanted, values: Vec<f64>) -> Aim {
        Aim { what: what.into(), wanted, values }
    }

    pub fn is_met(&self) -> bool {
        let median = Spread::of(&self.values).median;
        match self.wanted {
            Wanted::AtMost(most) => median <= most,
            Wanted::AtLeast(least) => median >= least,
            Wanted::Nothing => true,
        }
    }
}

/// A strict benchmark fails if an aim is missed.
pub fn exit_code(aims: &[Aim], is_strict: bool) -> ExitCode {
    if !is_strict || aims.iter().all(Aim::is_met) { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Spread {
    pub median: f64,
    pub min: f64,
    pub max: f64,
}

impl Spread {
    /// `values` must not be empty.
    pub fn of(values: &[f64]) -> Spread {
        let mut sorted = values.to_vec();
        sorted.sort_by(f64::total_cmp);
        let middle = sorted.len() / 2;
        let median = if sorted.len() % 2 == 1 { sorted[middle] } else { (sorted[middle - 1] + sorted[middle]) / 2.0 };
        Spread { median, min: sorted[0], max: sorted[sorted.len() - 1] }
    }
}

/// Empty if there are no rounds.
pub fn of_rounds(rounds: &[Round]) -> Vec<Aim> {
    if rounds.is_empty() {
        return Vec::new();
    }
    let each = |value: &dyn Fn(&Round) -> f64| rounds.iter().map(value).collect::<Vec<_>>();
    use {Point::*, Wanted::*};
    let latency =
        each(&|round| round[&SeedlogUnary1].p50_us / (round[&EchoUnary1].p50_us + round[&SyncPrewritten].p50_us));
    let against_disk = each(&|round| round[&SeedlogBatch].mb_per_s / round[&SyncBatches].mb_per_s);
    let tls = rates(rounds, SeedlogTlsStream64, SeedlogStream64);
    let unary = rates(rounds, SeedlogUnary64, EchoUnary64);
    let consume = rates(rounds, SeedlogConsume, EchoConsume);
    vec![
        Aim::new(
            "p50 at 1 in flight, against echo's p50 and one fdatasync (pre-written) together",
            AtMost(1.5),
            latency,
        ),
        Aim::new("unary rate at 64 in flight, against echo's", AtLeast(0.5), unary),
        Aim::new("stream rate at 64 in flight with TLS, against without", AtLeast(0.7), tls),
        Aim::new("the same in batches of 64 records", AtLeast(0.7), rates(rounds, SeedlogTlsBatch, SeedlogBatch)),
        Aim::new("batches of 64 records, MB/s", AtLeast(200.0), each(&|round| round[&SeedlogBatch].mb_per_s)),
        Aim::new("the same, against writing and syncing as many bytes at once and nothing else", Nothing, against_disk),
        Aim::new("consume rate, against a server stream of the same messages", AtLeast(0.5), consume),
    ]
}

/// The ratio of two points' rates in each round.
fn rates(rounds: &[Round], of: Point, to: Point) -> Vec<f64> {
    rounds.iter().map(|round| round[&of].records_per_s / round[&to].records_per_s).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::figures::Figures;

    #[test]
    fn the_median_decides() {
        let aim = |wanted, values: &[f64]| Aim { what: String::new(), wanted, values: values.to_vec() }.is_met();
        assert!(aim(Wanted::AtLeast(2.0), &[9.0, 1.0, 2.0]));
        assert!(!aim(Wanted::AtLeast(2.1), &[9.0, 1.0, 2.0]));
        assert!(aim(Wanted::AtMost(1.5), &[1.0, 2.0]));
        assert!(!aim(Wanted::AtMost(1.4), &[1.0, 2.0]));
    }

    #[test]
    fn a_ratio_is_of_two_figures_of_the_same_round() {
        let rate = |records_per_s| Figures { records_per_s, ..Figures::default() };
        let round =
            |seedlog, echo| Round::from([(Point::SeedlogUnary64, rate(seedlog)), (Point::EchoUnary64, rate(echo))]);
        let rounds = [round(10.0, 20.0), round(30.0, 120.0)];
        assert_eq!(rates(&rounds, Point::SeedlogUnary64, Point::EchoUnary64), [0.5, 0.25]);
    }
}
