//! The throughput and latency of this node and of the whole cluster over the last ten minutes, for the charts of the
//! web UI. Every five seconds, a node asks the others for their counters, and adds a step to its history.

use super::sampling::Ticker;
use crate::stopping::StopSignal;
use crate::usage::traffic::TrafficMetrics;
use seedlog_api::raft_v1::TrafficResponse as Counters;
use seedlog_raft::Monitor;
use seedlog_runtime::ids::NodeId;
use seedlog_runtime::{Mutex, clock};
use serde::Serialize;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

const STEPS_MAX: usize = 120;

/// The last steps, the oldest first.
#[derive(Default)]
pub struct ActivityHistory(Mutex<VecDeque<ActivityStep>>);

impl ActivityHistory {
    fn add(&self, step: ActivityStep) {
        let mut steps = self.0.lock();
        steps.push_back(step);
        if steps.len() > STEPS_MAX {
            steps.pop_front();
        }
    }

    pub fn steps(&self) -> Vec<ActivityStep> {
        self.0.lock().iter().cloned().collect()
    }
}

/// The activity during one sampling interval.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct ActivityStep {
    /// When the step ended, in milliseconds since 1970.
    at_ms: u64,
    /// Records appended to the log through any node of the cluster. 0 while this node catches up.
    appended_records: u64,
    #[serde(flatten)]
    this_node: Traffic,
    cluster: ClusterTraffic,
}

#[derive(Debug, Clone, PartialEq, Serialize)]
struct ClusterTraffic {
    /// The number of nodes whose traffic is included.
    nodes: usize,
    #[serde(flatten)]
    traffic: Traffic,
}

/// What clients have appended and read.
#[derive(Debug, Clone, PartialEq, Serialize)]
struct Traffic {
    produced_records: u64,
    produced_bytes: u64,
    consumed_records: u64,
    consumed_bytes: u64,
    /// How long the clients waited for an acknowledgement. Null if there was none.
    ack_ms_p50: Option<f64>,
    ack_ms_p99: Option<f64>,
}

/// The cumulative counters at one tick.
#[derive(Default)]
struct Sample {
    /// `None` if the node's state was not current.
    appended_records: Option<u64>,
    by_node: BTreeMap<NodeId, Counters>,
}

/// The counters of one node at the start and at the end of a step.
struct Interval<'a> {
    before: &'a Counters,
    after: &'a Counters,
}

/// Adds a step to `history` at each tick, until the node stops.
pub async fn sample(history: &ActivityHistory, traffic: Arc<TrafficMetrics>, monitor: &Monitor, stopping: &StopSignal) {
    let bounds: Vec<f64> = traffic.acks.now().buckets.iter().map(|(bound, _)| *bound).collect();
    monitor.set_traffic_source(Box::new(move || counters_of(&traffic)));

    let node_id = monitor.status().node_id;
    let mut before = Sample { appended_records: None, by_node: [(node_id, Counters::default())].into() };
    let mut ticker = Ticker::new();
    while let Some(tick) = ticker.next(stopping, monitor).await {
        let at_ms = clock::wall_ms();
        let appended_records = tick.is_current.then(|| monitor.status().appended_records);
        let after = Sample { appended_records, by_node: monitor.cluster_traffic().await };
        // The traffic of a longer time would look like a peak.
        if tick.is_on_time {
            history.add(after.since(&before, node_id, &bounds, at_ms));
        }
        before = after;
    }
}

fn counters_of(traffic: &TrafficMetrics) -> Counters {
    let (produced_records, produced_bytes) = traffic.produced.now();
    let (consumed_records, consumed_bytes) = traffic.consumed.now();
    let ack_buckets = traffic.acks.now().buckets.iter().map(|(_, count)| *count).collect();
    Counters { produced_records, produced_bytes, consumed_records, consumed_bytes, ack_buckets }
}

impl Sample {
    /// Returns the step from `before` to this sample. It includes the nodes that are in both. `bounds` has the upper
    /// bound of each latency bucket, in seconds.
    fn since(&self, before: &Sample, this_node: NodeId, bounds: &[f64], at_ms: u64) -> ActivityStep {
        let interval = |id: &NodeId| Some(Interval { before: before.by_node.get(id)?, after: self.by_node.get(id)? });
        let all: Vec<_> = self.by_node.keys().filter_map(interval).collect();
        let appended = self.appended_records.zip(before.appended_records);
        ActivityStep {
            at_ms,
            appended_records: appended.map_or(0, |(after, before)| after.saturating_sub(before)),
            this_node: traffic_in(interval(&this_node).as_slice(), bounds),
            cluster: ClusterTraffic { nodes: all.len(), traffic: traffic_in(&all, bounds) },
        }
    }
}

fn traffic_in(intervals: &[Interval<'_>], bounds: &[f64]) -> Traffic {
    // The counters of a node that has restarted begin at 0 again.
    let sum = |counter: &dyn Fn(&Counters) -> u64| -> u64 {
        intervals.iter().map(|it| counter(it.after).saturating_sub(counter(it.before))).sum()
    };
    let bucket = |index: usize| sum(&|it| it.ack_buckets.get(index).copied().unwrap_or(0));
    let acks: Vec<_> = bounds.iter().enumerate().map(|(index, bound)| (*bound, bucket(index))).collect();
    let ack_ms = |share| quantile(&acks, share).map(|seconds| seconds * 1e3);
    Traffic {
        produced_records: sum(&|it| it.produced_records),
        produced_bytes: sum(&|it| it.produced_bytes),
        consumed_records: sum(&|it| it.consumed_records),
        consumed_bytes: sum(&|it| it.consumed_bytes),
        ack_ms_p50: ack_ms(0.5),
        ack_ms_p99: ack_ms(0.99),
    }
}

/// Estimates a quantile of a histogram (`share` is 0.5 for the median) by linear interpolation within its bucket. For
/// the last bucket, which is unbounded, the lower bound is returned.
fn quantile(buckets: &[(f64, u64)], share: f64) -> Option<f64> {
    let all: u64 = buckets.iter().map(|(_, count)| count).sum();
    let mut left = all as f64 * share;
    let mut lower = 0.0;
    for (upper, count) in buckets {
        let count = *count as f64;
        if count > 0.0 && left <= count {
            return Some(if upper.is_finite() { lower + left / count * (upper - lower) } else { lower });
        }
        left -= count;
        lower = *upper;
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quantile_lies_inside_its_bucket() {
        let buckets = [(1.0, 0), (2.0, 50), (4.0, 50), (f64::INFINITY, 0)];
        assert_eq!(
            [0.25, 0.5, 0.75, 1.0].map(|share| quantile(&buckets, share)),
            [Some(1.5), Some(2.0), Some(3.0), Some(4.0)]
        );
        assert_eq!(quantile(&[(1.0, 0), (f64::INFINITY, 3)], 0.5), Some(1.0));
        assert_eq!(quantile(&[(1.0, 0)], 0.5), None);
    }

    fn sample(appended_records: Option<u64>, produced_by_node: &[(u64, u64)]) -> Sample {
        let counters = |count| Counters { produced_records: count, ack_buckets: vec![count, 0], ..Counters::default() };
        Sample {
            appended_records,
            by_node: produced_by_node.iter().map(|(id, count)| (NodeId(*id), counters(*count))).collect(),
        }
    }

    fn step(before: &Sample, after: &Sample) -> ActivityStep {
        after.since(before, NodeId(1), &[0.001, f64::INFINITY], 7)
    }

    #[test]
    fn a_node_without_clients_shows_the_traffic_and_latency_of_the_cluster() {
        let step = step(&sample(Some(30), &[(1, 0), (2, 10), (3, 20)]), &sample(Some(35), &[(1, 0), (2, 12), (3, 23)]));
        assert_eq!((step.appended_records, step.this_node.produced_records, step.this_node.ack_ms_p50), (5, 0, None));
        let ClusterTraffic { nodes, traffic } = step.cluster;
        assert_eq!((nodes, traffic.produced_records, traffic.ack_ms_p50), (3, 5, Some(0.5)));
    }

    #[test]
    fn catching_up_and_returning_nodes_cause_no_peak() {
        let step = step(&sample(None, &[(1, 0), (2, 900)]), &sample(Some(9000), &[(1, 2), (2, 0), (3, 8000)]));
        assert_eq!((step.appended_records, step.cluster.nodes, step.cluster.traffic.produced_records), (0, 2, 2));
    }
}
