//! Decides whether consumer groups keep up, and keeps an hour of rates and lag for the charts of the web UI.
//!
//! Each node samples its own copy of the replicated state every five seconds (`sampler.rs`), so all nodes come to the
//! same verdict, and a leader change loses no history. The history is in memory, and begins again when a node restarts.
//!
//! `verdict.rs` has the rules for one group in one topic. It builds on `partition.rs`, which follows one committed
//! offset, and on `trend.rs`, which decides whether the backlog grows. `hour.rs` keeps the values for the charts.

mod hour;
mod partition;
pub mod sampler;
mod trend;
mod verdict;

use crate::diagnostics::program::finding;
use hour::HourSeries;
pub use hour::STEP_MS;
use seedlog_api::v1::{Certainty, ConsumerStatus, Finding, Group};
use seedlog_runtime::{Mutex, clock};
use seedlog_state::topics::{TopicId, Topics};
use serde::Serialize;
use std::collections::BTreeMap;
use verdict::TopicProgress;

const STALL_FINDINGS_MAX: usize = 10;

#[derive(Default)]
pub struct ProgressHistory {
    groups: Mutex<BTreeMap<String, BTreeMap<TopicId, Subscription>>>,
    topics: Mutex<BTreeMap<TopicId, TopicHistory>>,
}

/// What is known about one group in one topic.
#[derive(Default)]
struct Subscription {
    progress: TopicProgress,
    last_status: ConsumerStatus,
    /// The records committed per second, the lag in records, and the lag in milliseconds.
    hour: HourSeries<3>,
}

#[derive(Default)]
struct TopicHistory {
    /// The totals at the last sample.
    appended_records: u64,
    appended_bytes: u64,
    /// The records and the bytes appended per second.
    hour: HourSeries<2>,
}

/// The mean values during one step of a chart. A value is null if the node has no sample for it.
#[derive(Serialize)]
pub struct ChartStep {
    /// When the step began, in milliseconds since 1970.
    at_ms: u64,
    produced_records_per_s: Option<f32>,
    produced_bytes_per_s: Option<f32>,
    committed_records_per_s: Option<f32>,
    lag: Option<f32>,
    lag_ms: Option<f32>,
}

impl ProgressHistory {
    /// Adds the status of each topic, and the lag of each partition, to the description of a group.
    pub fn annotate(&self, mut group: Group) -> Group {
        let now_ms = clock::wall_ms();
        let groups = self.groups.lock();
        let not_sampled = TopicProgress::default();
        let membership = verdict::Membership::of(&group);
        for topic in &mut group.topics {
            let subscription = groups.get(&group.name).and_then(|topics| topics.get(&topic.id));
            subscription.map_or(&not_sampled, |it| &it.progress).annotate(topic, membership, now_ms);
        }
        group
    }

    /// The findings of `seedlog doctor` about the groups that were stalled at the last sample.
    pub fn stall_findings(&self, topics: &Topics) -> Vec<Finding> {
        let groups = self.groups.lock();
        let stalls = groups.iter().filter_map(|(group, subscriptions)| {
            let (topic, _) = subscriptions.iter().find(|(_, it)| it.last_status == ConsumerStatus::Stalled)?;
            let what = format!("the group {group:?} is stalled in {:?}", topics.get(*topic)?.name);
            let advice = "`seedlog group describe` names the partition; see the consumer's log for a record on which it \
                          fails or crashes, and skip that record with `seedlog group seek` if you can do without it";
            Some(finding("GROUP_STALLED", Certainty::Likely, what, advice))
        });
        stalls.take(STALL_FINDINGS_MAX).collect()
    }

    /// The last hour of a topic. Its committed records and its lag are the highest of any group that passes `may_see`.
    pub fn topic_chart(&self, topic: TopicId, now_ms: u64, may_see: impl Fn(&str) -> bool) -> Vec<ChartStep> {
        let groups = self.groups.lock();
        let subscriptions = groups.iter().filter_map(|(name, topics)| topics.get(&topic).filter(|_| may_see(name)));
        self.chart(&[topic], &subscriptions.collect::<Vec<_>>(), f32::max, now_ms)
    }

    /// The last hour of a group, summed over its topics that pass `may_see`.
    pub fn group_chart(&self, group: &str, now_ms: u64, may_see: impl Fn(TopicId) -> bool) -> Vec<ChartStep> {
        let groups = self.groups.lock();
        let visible = groups.get(group).into_iter().flatten().filter(|(topic, _)| may_see(**topic));
        let (topics, subscriptions): (Vec<TopicId>, Vec<_>) = visible.unzip();
        self.chart(&topics, &subscriptions, add, now_ms)
    }

    /// Returns the steps from the first one with a sample until now. `combine` merges the records of two subscriptions.
    fn chart(
        &self,
        topics: &[TopicId],
        subscriptions: &[&Subscription],
        combine: fn(f32, f32) -> f32,
        now_ms: u64,
    ) -> Vec<ChartStep> {
        let histories = self.topics.lock();
        let topics: Vec<_> = topics.iter().filter_map(|id| histories.get(id)).collect();
        let steps = hour::steps_until(now_ms).map(|at_ms| {
            let produced = |index: usize| topics.iter().filter_map(move |it| Some(it.hour.mean_at(at_ms)?[index]));
            let consumed =
                |index: usize| subscriptions.iter().filter_map(move |it| Some(it.hour.mean_at(at_ms)?[index]));
            ChartStep {
                at_ms,
                produced_records_per_s: produced(0).reduce(add),
                produced_bytes_per_s: produced(1).reduce(add),
                committed_records_per_s: consumed(0).reduce(combine),
                lag: consumed(1).reduce(combine),
                lag_ms: consumed(2).reduce(f32::max),
            }
        });

        let has_sample = |step: &ChartStep| step.produced_records_per_s.is_some();
        let mut steps: Vec<_> = steps.skip_while(|step| !has_sample(step)).collect();
        // The current step may have begun after the last sample.
        steps.pop_if(|step| !has_sample(step));
        steps
    }
}

fn add(one: f32, other: f32) -> f32 {
    one + other
}
