//! The aims for the comparison with other servers: ratios of figures of the same round.

use super::place::{Point, Round, SIZES, What, fastest, size_label};
use crate::aims::{Aim, Wanted};
use crate::figures::Figures;

pub fn of_rounds(rounds: &[Round]) -> Vec<Aim> {
    SIZES.iter().flat_map(|size| of_size(rounds, *size)).collect()
}

fn of_size(rounds: &[Round], size: u32) -> Vec<Aim> {
    let ratio = |ours: Point, theirs: Point, value: &dyn Fn(&Figures) -> f64| {
        let of = |round: &Round, point| round.get(&point).map(value);
        rounds.iter().filter_map(|round| Some(of(round, ours)? / of(round, theirs)?)).collect::<Vec<f64>>()
    };
    let rate = |figures: &Figures| figures.records_per_s;
    let aim = |what: &str, wanted, values| Aim { what: format!("{}: {what}", size_label(size)), wanted, values };
    let rates = |what: &str, wanted, ours: What, theirs: What, in_flight| {
        let point = |what| Point { size, what, in_flight };
        aim(what, wanted, ratio(point(ours), point(theirs), &rate))
    };
    // Each system with the number of records in flight that makes it fastest.
    let best = |what: &str, wanted, ours, theirs| {
        let both = fastest(rounds, size, ours).zip(fastest(rounds, size, theirs));
        aim(what, wanted, both.map_or(Vec::new(), |(ours, theirs)| ratio(ours, theirs, &rate)))
    };
    use What::{Etcd, NatsR3, NatsR3Synced, NatsTailR1, NatsTailR3, Redis, RedisTail};
    use What::{SeedlogCallers, SeedlogProducer, SeedlogTail, SeedlogUnary};
    let tail = if size < 1024 { 2.0 } else { 1.2 };
    let (etcd, nats) = if size < 1024 { (14.0, 2.5) } else { (20.0, 5.0) };
    let alone = |what| Point { size, what, in_flight: Some(1) };
    let p50 = ratio(alone(SeedlogCallers), alone(Etcd), &|figures| figures.p50_us);
    let against_unary = ratio(alone(SeedlogCallers), alone(SeedlogUnary), &|figures| figures.p50_us);
    vec![
        best("producer against etcd", Wanted::AtLeast(etcd), SeedlogProducer, Etcd),
        best("producer against NATS R3, nothing synced", Wanted::AtLeast(nats), SeedlogProducer, NatsR3),
        rates("256 callers against 256 of etcd", Wanted::AtLeast(10.0), SeedlogCallers, Etcd, Some(256)),
        aim("p50 of one caller, against etcd's put", Wanted::AtMost(0.7), p50),
        aim("p50 of one caller, against a unary call", Wanted::AtMost(1.0), against_unary),
        rates("a tail against NATS R3's push consumer", Wanted::AtLeast(tail), SeedlogTail, NatsTailR3, None),
        rates("a tail against NATS R1's push consumer", Wanted::AtLeast(tail), SeedlogTail, NatsTailR1, None),
        best("producer against NATS R3, synced", Wanted::Nothing, SeedlogProducer, NatsR3Synced),
        best("producer against one Redis", Wanted::Nothing, SeedlogProducer, Redis),
        rates("64 unary calls against 64 of etcd", Wanted::Nothing, SeedlogUnary, Etcd, Some(64)),
        rates("a tail against Redis's XREAD", Wanted::Nothing, SeedlogTail, RedisTail, None),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_ratio_is_of_one_round_and_one_size() {
        let rate = |records_per_s| Figures { records_per_s, ..Figures::default() };
        let point = |size, what, in_flight| Point { size, what, in_flight: Some(in_flight) };
        let round = Round::from([
            (point(100, What::SeedlogCallers, 256), rate(80.0)),
            (point(100, What::Etcd, 256), rate(8.0)),
            (point(100, What::Etcd, 64), rate(10.0)),
            (point(1024, What::SeedlogCallers, 256), rate(30.0)),
            (point(1024, What::Etcd, 256), rate(10.0)),
            (point(1024, What::SeedlogProducer, 64), rate(20.0)),
            (point(1024, What::SeedlogProducer, 256), rate(150.0)),
        ]);
        let aims = of_rounds(&[round]);
        let found = |what: &str| aims.iter().find(|aim| aim.what == what).unwrap();
        assert_eq!(found("100 B: 256 callers against 256 of etcd").values, [10.0]);
        assert!(!found("1 KiB: 256 callers against 256 of etcd").is_met());
        assert_eq!(found("1 KiB: producer against etcd").values, [15.0], "the fastest of each");
        assert!(found("100 B: producer against etcd").values.is_empty());
    }
}
