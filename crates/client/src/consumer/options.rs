//! Options of a [`Consumer`](super::Consumer).

use crate::fetch::Start;
use std::time::Duration;

/// Options of a [`Consumer`](super::Consumer).
#[derive(Debug, Clone)]
pub struct ConsumerOptions {
    /// Where the group starts if it has no committed offset in the topic. It reads a partition that is added later from
    /// its beginning.
    pub start: Start,
    /// The strategies that the consumer accepts, the preferred one first. All members must have one in common.
    pub strategies: Vec<Strategy>,
    /// The group gives the partitions to other members if it has not heard from this one for this long: 1 s to 30 min.
    /// A task sends the heartbeats, also between two polls.
    pub session_timeout: Duration,
    /// How long a rebalance waits for the next poll. Then the group continues without this member.
    pub rebalance_timeout: Duration,
    /// How often the consumer commits its processed records.
    pub commit_every: Duration,
}

impl Default for ConsumerOptions {
    fn default() -> ConsumerOptions {
        ConsumerOptions {
            start: Start::Earliest,
            strategies: vec![Strategy::Range, Strategy::RoundRobin],
            session_timeout: Duration::from_secs(10),
            rebalance_timeout: Duration::from_secs(60),
            commit_every: Duration::from_secs(1),
        }
    }
}

/// The partition assignment strategy. Names and results are the same as in Kafka clients.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Strategy {
    /// Each member gets a range of the partitions of each topic.
    Range,
    /// The members get the partitions of all topics in turn.
    RoundRobin,
    /// Moves as few partitions as possible. A member that has only this strategy keeps reading the partitions that it
    /// retains during a rebalance.
    CooperativeSticky,
}

impl Strategy {
    pub const ALL: [Strategy; 3] = [Strategy::Range, Strategy::RoundRobin, Strategy::CooperativeSticky];

    pub fn name(self) -> &'static str {
        match self {
            Strategy::Range => "range",
            Strategy::RoundRobin => "roundrobin",
            Strategy::CooperativeSticky => "cooperative-sticky",
        }
    }

    pub fn named(name: &str) -> Option<Strategy> {
        Strategy::ALL.into_iter().find(|strategy| strategy.name() == name)
    }
}
