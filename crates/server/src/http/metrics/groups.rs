//! Metrics about consumer groups and their lag. They come from this node's applied state, so all nodes report about the
//! same values.

use super::page::MetricsPage;
use crate::native::groups::{lag, owners, partition_progress};
use crate::service::Service;
use seedlog_state::groups::{Group, Members};
use seedlog_state::topics::Topics;
use std::collections::BTreeMap;

/// The maximum number of series per metric. Groups with members come first, so abandoned groups cannot displace them.
pub const SERIES_MAX: usize = 500;

pub fn add(page: &mut MetricsPage, service: &Service) {
    let (groups, topics) = service.monitor().groups();
    // A caller without an identity uses the monitoring port, which has no TLS and shows all groups.
    let shows_all = service.caller().identity.is_none();
    let mut visible: Vec<_> = groups.iter().filter(|(name, _)| shows_all || service.may_see_group(name)).collect();
    page.gauge("groups", "Consumer groups of the cluster", visible.len() as u64);

    visible.sort_by_key(|(_, group)| group.members.is_empty());
    visible.truncate(SERIES_MAX);
    let per_group = |value: fn(&Members) -> u64| {
        visible.iter().map(move |(name, group)| ([name.to_string()], value(&group.members)))
    };
    page.gauges("group_members", "Members of a group", ["group"], per_group(|it| it.len() as u64));
    let help = "The generation of a group. Each rebalance adds 1, and with the consumer protocol each of its steps";
    page.gauges("group_generation", help, ["group"], per_group(|it| it.epoch().into()));

    let series = visible.iter().flat_map(|(name, group)| {
        let mut by_topic = lag_by_topic(group, &topics);
        by_topic.retain(|topic, _| shows_all || service.may_see_topic(topic));
        by_topic.into_iter().map(|(topic, lag)| ([name.to_string(), topic.to_owned()], lag))
    });
    let series: Vec<_> = series.take(SERIES_MAX).collect();

    let known = series.iter().filter_map(|(labels, lag)| Some((labels.clone(), lag.records?)));
    let help = "Consumer lag: the records between a group's committed offsets and the end of a topic. Absent if the \
                group has no committed offset in the topic";
    page.gauges("group_lag_records", help, ["group", "topic"], known);

    let verdicts = series.iter().filter_map(|([group, topic], _)| {
        Some(([group.clone(), topic.clone()], service.progress().last_verdict(group, topics.find(topic)?)?))
    });
    let verdicts: Vec<_> = verdicts.collect();
    let time_lags = verdicts.iter().filter_map(|(labels, verdict)| Some((labels.clone(), verdict.lag_ms? / 1000)));
    let help = "How long ago the oldest record that a group has not committed in a topic was appended";
    page.gauges("group_lag_seconds", help, ["group", "topic"], time_lags);

    let statuses = verdicts.into_iter().map(|([group, topic], it)| ([group, topic, it.status.name().to_owned()], 1));
    let help = "1 for the current status of a group in a topic: caught_up, keeping_up, catching_up, measuring, \
                stopped, not_committing, falling_behind or stalled";
    page.gauges("group_status", help, ["group", "topic", "status"], statuses);

    let unknown = series.into_iter().map(|(labels, lag)| (labels, lag.uncommitted_partitions));
    let help = "Partitions with an unknown lag: they have a member and records, but no committed offset";
    page.gauges("group_uncommitted_partitions", help, ["group", "topic"], unknown);
}

/// The lag of a group in one topic.
#[derive(Default)]
struct TopicLag {
    /// `None` if no partition has a committed offset.
    records: Option<u64>,
    uncommitted_partitions: u64,
}

fn lag_by_topic<'a>(group: &Group, topics: &'a Topics) -> BTreeMap<&'a str, TopicLag> {
    let mut by_topic: BTreeMap<&str, TopicLag> = BTreeMap::new();
    for (id, offset) in &group.offsets {
        if let Some(state) = topics.partition(*id)
            && let Some(topic) = topics.get(state.topic)
            && let Some(records) = lag(offset, state)
        {
            let sum = by_topic.entry(&topic.name).or_default().records.get_or_insert(0);
            *sum = sum.saturating_add(records);
        }
    }
    for id in owners(&group.members, topics).into_keys() {
        if let Some(state) = topics.partition(id)
            && let Some(topic) = topics.get(state.topic)
            && partition_progress(Some(group), state).has_unknown_lag()
        {
            by_topic.entry(&topic.name).or_default().uncommitted_partitions += 1;
        }
    }
    by_topic
}
