//! Metrics about consumer groups and their lag. They come from this node's applied state, so all nodes report about the
//! same values.

use super::page::MetricsPage;
use crate::diagnostics::Diagnostics;
use crate::groups::describe;
use crate::service::Service;
use seedlog_api::v1::{ConsumerStatus, GroupTopic};
use seedlog_state::groups::queue::Queue;
use seedlog_state::groups::{Group, Members};
use seedlog_state::topics::Topics;

/// The maximum number of series per metric. Groups with members come first, so abandoned groups cannot displace them.
pub const SERIES_MAX: usize = 500;

pub fn add(page: &mut MetricsPage, service: &Service, diagnostics: &Diagnostics) {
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
    add_queues(page, service, &visible, &topics);

    let series = visible.iter().flat_map(|(name, group)| {
        let described = describe(name, group, &topics, |topic| shows_all || service.may_see_topic(topic));
        diagnostics.progress.annotate(described).topics.into_iter().map(|topic| TopicLag::of(name, &topic))
    });
    let series: Vec<TopicLag> = series.take(SERIES_MAX).collect();
    let known =
        |value: fn(&TopicLag) -> Option<u64>| series.iter().filter_map(move |it| Some((it.labels.clone(), value(it)?)));

    let help = "Consumer lag: the records between a group's committed offsets and the end of a topic. A partition \
                without a committed offset counts with all its records";
    page.gauges("group_lag_records", help, ["group", "topic"], known(|it| it.records));
    let help = "How long ago the oldest record that a group has not committed in a topic was appended";
    page.gauges("group_lag_seconds", help, ["group", "topic"], known(|it| Some(it.ms? / 1000)));

    let statuses = series.iter().map(|TopicLag { labels: [group, topic], status, .. }| {
        ([group.clone(), topic.clone(), status.name().to_owned()], 1)
    });
    let help = "1 for the current status of a group in a topic: caught_up, keeping_up, catching_up, measuring, \
                blocked, stopped, not_committing, falling_behind or stalled";
    page.gauges("group_status", help, ["group", "topic", "status"], statuses);

    let help = "Partitions that have a member and records, but no committed offset";
    page.gauges("group_uncommitted_partitions", help, ["group", "topic"], known(|it| Some(it.uncommitted_partitions)));
}

fn add_queues(page: &mut MetricsPage, service: &Service, groups: &[(&str, &Group)], topics: &Topics) {
    let per_queue = |value: fn(&Queue) -> u64| {
        groups.iter().filter_map(move |(name, group)| Some(([name.to_string()], value(group.members.queue()?))))
    };
    let help = "Failed deliveries of a share group after which the record became available again";
    page.counters("group_redelivered_records", help, ["group"], per_queue(|it| it.counts.redelivered));
    let help = "Records that a share group has rejected, or delivered too often";
    page.counters("group_given_up_records", help, ["group"], per_queue(|it| it.counts.given_up));
    let help = "Records that were deleted before a share group had finished them";
    let queues = groups.iter().filter(|(_, group)| group.members.queue().is_some());
    let trimmed = queues.map(|(name, group)| ([name.to_string()], group.trimmed_jobs(topics)));
    page.gauges("group_trimmed_records", help, ["group"], trimmed);
    let help = "Given-up records of a share group that wait for their dead letter";
    page.gauges("group_letters_due", help, ["group"], per_queue(|it| it.letters_due() as u64));
    let locked =
        per_queue(|_| 0).map(|([name], _)| ([name.clone()], service.broker_status().locked_records(&name) as u64));
    page.gauges(
        "group_locked_records",
        "On the leader: records that the members of a share group hold",
        ["group"],
        locked,
    );
}

/// The lag of a group in one topic.
struct TopicLag {
    /// The group and the topic.
    labels: [String; 2],
    records: Option<u64>,
    ms: Option<u64>,
    status: ConsumerStatus,
    uncommitted_partitions: u64,
}

impl TopicLag {
    fn of(group: &str, topic: &GroupTopic) -> TopicLag {
        TopicLag {
            labels: [group.to_owned(), topic.name.clone()],
            records: topic.lag(),
            ms: topic.lag_ms(),
            status: topic.status(),
            uncommitted_partitions: topic.uncommitted_partitions() as u64,
        }
    }
}
