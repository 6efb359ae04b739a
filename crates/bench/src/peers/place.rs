//! The servers and the kinds of load that are measured.

use crate::aims::Spread;
use crate::figures::Figures;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

pub type Round = BTreeMap<Point, Figures>;

pub const SIZES: [u32; 2] = [1024, 100];

/// A server, and how it is called. In the order of the tables.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum What {
    SeedlogProducer,
    SeedlogCallers,
    SeedlogUnary,
    SeedlogStream,
    Etcd,
    NatsR3,
    NatsR3Synced,
    Redis,
    SeedlogTail,
    NatsTailR3,
    NatsTailR1,
    RedisTail,
}

impl What {
    pub const WRITES: [What; 8] = [
        What::SeedlogCallers,
        What::Etcd,
        What::SeedlogProducer,
        What::NatsR3,
        What::SeedlogUnary,
        What::NatsR3Synced,
        What::SeedlogStream,
        What::Redis,
    ];
    /// Each system as it writes many records fastest.
    pub const BEST: [What; 5] = [What::SeedlogProducer, What::Etcd, What::NatsR3, What::NatsR3Synced, What::Redis];

    pub fn is_ours(self) -> bool {
        use What::{SeedlogCallers, SeedlogProducer, SeedlogStream, SeedlogTail, SeedlogUnary};
        matches!(self, SeedlogCallers | SeedlogProducer | SeedlogUnary | SeedlogStream | SeedlogTail)
    }

    pub const TAILS: [What; 4] = [What::SeedlogTail, What::NatsTailR1, What::NatsTailR3, What::RedisTail];
}

/// One row of a table. Writes come first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Point {
    pub size: u32,
    pub what: What,
    /// The number of outstanding calls. None for a tail.
    pub in_flight: Option<u32>,
}

impl Point {
    pub fn label(&self) -> String {
        let what = match self.what {
            What::SeedlogProducer => "**seedlog, producer",
            What::SeedlogCallers => "**seedlog, callers",
            What::SeedlogUnary => "**seedlog, unary",
            What::SeedlogStream => "**seedlog, stream",
            What::Etcd => "etcd, put",
            What::NatsR3 => "NATS R3, nothing synced",
            What::NatsR3Synced => "NATS R3, synced",
            What::Redis => "Redis (one), XADD",
            What::SeedlogTail => "**seedlog, ConsumeStream",
            What::NatsTailR3 => "NATS R3, push consumer",
            What::NatsTailR1 => "NATS R1, push consumer",
            What::RedisTail => "Redis (one), XREAD",
        };
        let many = self.in_flight.map_or(String::new(), |many| format!(", {many} in flight"));
        let end = if what.starts_with("**") { "**" } else { "" };
        format!("{what}{many}{end}")
    }
}

/// The number of outstanding calls with which `what` wrote most records a second, by the median of the rounds.
pub fn fastest(rounds: &[Round], size: u32, what: What) -> Option<Point> {
    let points: BTreeSet<Point> = rounds.iter().flat_map(|round| round.keys().copied()).collect();
    let rate = |point: &Point| {
        let rates: Vec<f64> = rounds.iter().filter_map(|round| Some(round.get(point)?.records_per_s)).collect();
        Spread::of(&rates).map_or(0.0, |spread| spread.median)
    };
    let points = points.into_iter().filter(|point| (point.size, point.what) == (size, what));
    points.max_by(|one, other| rate(one).total_cmp(&rate(other)))
}

impl fmt::Display for Point {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", size_label(self.size), self.label())
    }
}

/// The record size for a heading.
pub fn size_label(size: u32) -> String {
    if size == 1024 { "1 KiB".to_owned() } else { format!("{size} B") }
}
