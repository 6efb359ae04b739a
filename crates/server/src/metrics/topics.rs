//! Metrics about topics, partitions and tails. They come from this node's applied state, without asking the leader.

use super::page::MetricsPage;
use crate::service::Service;
use seedlog_api::{ApiError, check_topic_name};
use seedlog_state::topics::{PartitionState, TopicInfo};
use std::collections::BTreeSet;

/// The number of topics with their own series. These are the oldest topics, so a new topic never displaces a series.
pub const NAMED_TOPICS_MAX: usize = 200;
/// The label for the sum of the other topics. No topic can have this name.
const OTHERS_LABEL: &str = "(others)";

/// Whether a scrape includes `topic`. The monitoring port, which has no TLS, shows all topics; an authenticated caller
/// sees only those that it may describe.
fn is_visible(service: &Service, topic: &TopicInfo) -> bool {
    service.caller().identity.is_none() || service.may_see_topic(&topic.name)
}

pub fn add(page: &mut MetricsPage, service: &Service) {
    let mut topics = service.monitor().topics();
    topics.retain(|topic| is_visible(service, topic));
    topics.sort_by_key(|topic| topic.id);
    page.gauge("topics", "Topics of the cluster", topics.len() as u64);
    page.gauge(
        "partitions",
        "Partitions of all topics",
        topics.iter().map(|it| it.partitions.len() as u64).sum::<u64>(),
    );
    page.gauge(
        "producers",
        "Registered producers that the cluster remembers",
        service.monitor().producer_count() as u64,
    );

    let (tails, slowest) = service.usage().traffic.tails();
    let lag = |it: &PartitionState| slowest.get(&it.id).map_or(0, |next| it.next_offset.saturating_sub(*next));
    page.gauge("tails", "Open streaming reads (tails) over gRPC and HTTP. Excludes Kafka consumers", tails);
    let help = "How many records the slowest tail is behind the end of its partition. 0 without tails";
    let partitions = topics.iter().flat_map(|topic| &topic.partitions);
    page.gauge("slowest_tail_lag_records", help, partitions.map(lag).max().unwrap_or(0));

    page.gauges("topic_partitions", "Partitions of a topic", ["topic"], sums(&topics, |_| 1));
    let kept = sums(&topics, |it| it.next_offset - it.first_offset);
    page.gauges(
        "topic_kept_records",
        "Records retained in a topic, including those removed by compaction",
        ["topic"],
        kept,
    );
    let help = "Size of the records retained in a topic. An estimate after a trim";
    page.gauges("topic_kept_bytes", help, ["topic"], sums(&topics, |it| it.total_bytes()));
    let help = "The sum of the next offsets of a topic's partitions";
    page.counters("topic_appended_records", help, ["topic"], sums(&topics, |it| it.next_offset));
    let help = "Size of all records ever appended to a topic";
    page.counters("topic_appended_bytes", help, ["topic"], sums(&topics, |it| it.appended_bytes));
    let help = "How many records the slowest tail of each partition is behind, summed for a topic";
    page.gauges("topic_tail_lag_records", help, ["topic"], sums(&topics, lag));

    let compacted: BTreeSet<_> = topics.iter().filter(|it| it.settings.cleanup().compacts).map(|it| it.id).collect();
    let dirty = sums(&topics, |it| if compacted.contains(&it.topic) { it.dirty_bytes() } else { 0 });
    page.gauges("topic_dirty_bytes", "Size of the records of a topic that await compaction", ["topic"], dirty);
}

/// Sums `value` over the partitions of each topic. The topics beyond [`NAMED_TOPICS_MAX`] share one row.
fn sums(topics: &[TopicInfo], value: impl Fn(&PartitionState) -> u64) -> Vec<([String; 1], u64)> {
    // The sum can overflow, because a mirror can start a partition at any offset.
    let add = u64::saturating_add;
    let sum = |topics: &[TopicInfo]| topics.iter().flat_map(|topic| &topic.partitions).map(&value).fold(0, add);
    let (named, others) = topics.split_at(topics.len().min(NAMED_TOPICS_MAX));

    let mut rows = Vec::new();
    for topic in named {
        rows.push(([topic.name.clone()], sum(std::slice::from_ref(topic))));
    }
    if !others.is_empty() {
        rows.push(([OTHERS_LABEL.to_owned()], sum(others)));
    }
    rows
}

/// `GET /metrics?topic=NAME`. The response repeats no series of `/metrics`, so that Prometheus can scrape both.
///
/// # Errors
/// If this node knows no such topic, or the caller may not use it. Both errors are the same.
pub fn of_partitions(service: &Service, name: &str) -> Result<MetricsPage, ApiError> {
    check_topic_name(name).map_err(|bad| ApiError::Malformed { what: bad.to_string() })?;
    let topics = service.monitor().state().topics;
    let topic = topics.find(name).and_then(|id| topics.info(id)).filter(|topic| is_visible(service, topic));
    let topic = topic.ok_or_else(|| ApiError::UnknownTopic { name: name.to_owned(), similar: None })?;

    let mut page = MetricsPage::default();
    add_partitions(&mut page, name, &topic.partitions);
    Ok(page)
}

pub fn add_partitions(page: &mut MetricsPage, name: &str, partitions: &[PartitionState]) {
    let mut add = |metric, help, value: fn(&PartitionState) -> u64| {
        let values = partitions.iter().map(value).enumerate();
        let rows = values.map(|(number, value)| ([name.to_owned(), number.to_string()], value));
        page.gauges(metric, help, ["topic", "partition"], rows);
    };
    add("partition_first_offset", "The offset of the first record of a partition", |it| it.first_offset);
    add("partition_next_offset", "The offset of the next record of a partition", |it| it.next_offset);
    add("partition_kept_bytes", "The size of a partition's records. An estimate after a trim", |it| it.total_bytes());
}
