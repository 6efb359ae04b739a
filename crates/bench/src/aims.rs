//! The aims of the benchmark. Each compares figures of the same round or takes one figure, and its median decides.

use crate::figures::Figures;
use crate::points::{Point, Round};
use serde::Serialize;
use std::process::ExitCode;

#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Aim {
    pub what: String,
    pub wanted: Wanted,
    /// One value per round. Empty if it was not measured.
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

    /// An aim that was not measured counts as met.
    pub fn is_met(&self) -> bool {
        let Some(Spread { median, .. }) = Spread::of(&self.values) else { return true };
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
    pub fn of(values: &[f64]) -> Option<Spread> {
        let mut sorted = values.to_vec();
        sorted.sort_by(f64::total_cmp);
        let middle = sorted.len() / 2;
        let median = match sorted.len() {
            0 => return None,
            odd if odd % 2 == 1 => sorted[middle],
            _ => (sorted[middle - 1] + sorted[middle]) / 2.0,
        };
        Some(Spread { median, min: sorted[0], max: *sorted.last()? })
    }
}

/// Empty if there are no rounds.
pub fn of_rounds(rounds: &[Round]) -> Vec<Aim> {
    if rounds.is_empty() {
        return Vec::new();
    }
    let each = |value: &dyn Fn(&Round) -> Option<f64>| rounds.iter().filter_map(value).collect::<Vec<_>>();
    let rates =
        |of: Point, to: Point| each(&|round| Some(round.get(&of)?.records_per_s / round.get(&to)?.records_per_s));
    let p50 = |round: &Round, point| round.get(&point).map(|figures: &Figures| figures.p50_us);
    let mb_per_s = |round: &Round, point| round.get(&point).map(|figures: &Figures| figures.mb_per_s);
    use {Point::*, Wanted::*};
    let latency =
        each(&|round| Some(p50(round, SeedlogUnary1)? / (p50(round, EchoUnary1)? + p50(round, SyncPrewritten)?)));
    let against_disk = each(&|round| Some(mb_per_s(round, SeedlogBatch)? / mb_per_s(round, SyncBatches)?));
    let tls = rates(SeedlogTlsStream64, SeedlogStream64);
    let consume = rates(SeedlogConsume, EchoConsume);
    vec![
        Aim::new(
            "p50 at 1 in flight, against echo's p50 and one fdatasync (pre-written) together",
            AtMost(1.5),
            latency,
        ),
        Aim::new("unary rate at 64 in flight, against echo's", AtLeast(0.5), rates(SeedlogUnary64, EchoUnary64)),
        Aim::new("stream rate at 64 in flight, against Redis's", AtLeast(1.0), rates(SeedlogStream64, Redis64)),
        Aim::new("stream rate at 64 in flight with TLS, against without", AtLeast(0.7), tls),
        Aim::new("the same in batches of 64 records", AtLeast(0.7), rates(SeedlogTlsBatch, SeedlogBatch)),
        Aim::new("batches of 64 records, MB/s", AtLeast(200.0), each(&|round| mb_per_s(round, SeedlogBatch))),
        Aim::new("the same, against writing and syncing as many bytes at once and nothing else", Nothing, against_disk),
        Aim::new("consume rate, against a server stream of the same messages", AtLeast(0.5), consume),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_median_decides_and_an_aim_without_values_is_not_missed() {
        let aim = |wanted, values: &[f64]| Aim { what: String::new(), wanted, values: values.to_vec() }.is_met();
        assert!(aim(Wanted::AtLeast(2.0), &[9.0, 1.0, 2.0]));
        assert!(!aim(Wanted::AtLeast(2.1), &[9.0, 1.0, 2.0]));
        assert!(aim(Wanted::AtMost(1.5), &[1.0, 2.0]));
        assert!(!aim(Wanted::AtMost(1.4), &[1.0, 2.0]));
        assert!(aim(Wanted::AtMost(0.0), &[]));
    }

    #[test]
    fn a_ratio_is_of_two_figures_of_the_same_round() {
        let rate = |records_per_s| Figures { records_per_s, ..Figures::default() };
        let round =
            |seedlog, echo| Round::from([(Point::SeedlogUnary64, rate(seedlog)), (Point::EchoUnary64, rate(echo))]);
        let aims = of_rounds(&[round(10.0, 20.0), round(30.0, 120.0)]);
        let unary = aims.iter().find(|aim| aim.what.starts_with("unary rate")).unwrap();
        assert_eq!(unary.values, [0.5, 0.25]);
        let without_redis = aims.iter().find(|aim| aim.what.contains("Redis")).unwrap();
        assert!(without_redis.values.is_empty() && without_redis.is_met());
    }
}
