//! Consumer groups and their lag, as far as this node has applied the log. All nodes show about the same values.

use super::page::Page;
use crate::native::groups::{committed, lag, owners};
use crate::service::Service;
use seedlog_state::groups::Group;
use seedlog_state::topics::Topics;
use std::collections::BTreeMap;

/// The maximum number of series per metric. Groups with members come first, so abandoned groups cannot displace them.
pub const SERIES_MAX: usize = 500;

pub fn add(page: &mut Page, service: &Service) {
    let (groups, topics) = service.monitor().groups();
    // The monitoring port has no TLS, and shows all groups.
    let shows_all = service.caller().identity.is_none();
    let mut shown: Vec<_> = groups.iter().filter(|(name, _)| shows_all || service.may_see_group(name)).collect();
    page.gauge("groups", "Consumer groups of the cluster", shown.len() as u64);

    shown.sort_by_key(|(_, group)| group.generation().members.is_empty());
    shown.truncate(SERIES_MAX);
    let each = |value: fn(&seedlog_state::groups::Generation) -> u64| {
        shown.iter().map(move |(name, group)| ([name.to_string()], value(group.generation())))
    };
    page.gauges("group_members", "Members of a group", ["group"], each(|it| it.members.len() as u64));
    let help = "The generation of a group. Each rebalance adds 1";
    page.gauges("group_generation", help, ["group"], each(|it| it.number.into()));

    let series = shown.iter().flat_map(|(name, group)| {
        let mut by_topic = lag_by_topic(group, &topics);
        by_topic.retain(|topic, _| shows_all || service.may_see(topic));
        by_topic.into_iter().map(|(topic, lag)| ([name.to_string(), topic.to_owned()], lag))
    });
    let series: Vec<_> = series.take(SERIES_MAX).collect();

    let known = series.iter().filter_map(|(labels, lag)| Some((labels.clone(), lag.records?)));
    let help = "Consumer lag: the records between a group's committed offsets and the end of a topic. Absent if the \
                group has no committed offset in the topic";
    page.gauges("group_lag_records", help, ["group", "topic"], known);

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
    for id in owners(group.generation(), topics).into_keys() {
        if let Some(state) = topics.partition(id)
            && let Some(topic) = topics.get(state.topic)
            && committed(Some(group), state).has_unknown_lag()
        {
            by_topic.entry(&topic.name).or_default().uncommitted_partitions += 1;
        }
    }
    by_topic
}
