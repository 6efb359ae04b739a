//! Consumer groups and their lag, as far as this node has applied the log. All nodes show about the same values.

use super::page::Page;
use crate::groups::lag;
use crate::service::Service;
use std::collections::BTreeMap;

/// The maximum number of series per metric. Groups with members come first, so abandoned groups cannot displace them.
const SERIES_MAX: usize = 500;

pub fn add(page: &mut Page, service: &Service) {
    let (groups, topics) = service.monitor().groups();
    // The monitoring port has no TLS, and shows all groups.
    let shows_all = service.caller().identity.is_none();
    let mut shown: Vec<_> = groups.iter().filter(|(name, _)| shows_all || service.may_see_group(name)).collect();
    page.gauge("groups", "Consumer groups of the cluster", shown.len() as u64);

    shown.sort_by_key(|(_, group)| group.generation().members.is_empty());
    shown.truncate(SERIES_MAX);
    let each = |value: fn(&seedlog_log::Generation) -> u64| {
        shown.iter().map(move |(name, group)| ([name.to_string()], value(group.generation())))
    };
    page.gauges("group_members", "Members of a group", ["group"], each(|it| it.members.len() as u64));
    let help = "The generation of a group. Each rebalance adds 1";
    page.gauges("group_generation", help, ["group"], each(|it| it.number.into()));

    let lags = shown.iter().flat_map(|(name, group)| {
        let mut by_topic: BTreeMap<&str, u64> = BTreeMap::new();
        for (id, committed) in &group.offsets {
            let Some(state) = topics.partition(*id) else { continue };
            let Some(topic) = topics.get(state.topic) else { continue };
            let sum = by_topic.entry(&topic.name).or_default();
            *sum = sum.saturating_add(lag(committed, state).unwrap_or(0));
        }
        by_topic.retain(|topic, _| shows_all || service.may_see(topic));
        by_topic.into_iter().map(|(topic, lag)| ([name.to_string(), topic.to_owned()], lag))
    });
    let help = "Consumer lag: the records between a group's committed offsets and the end of a topic";
    page.gauges("group_lag_records", help, ["group", "topic"], lags.take(SERIES_MAX));
}
