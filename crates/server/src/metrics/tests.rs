use super::connections::VERSION;
use super::topics::NAMED_TOPICS_MAX;
use crate::call::Method;
use crate::http::hosts::AllowedHosts;
use crate::http::response::tests::text;
use crate::http::routes;
use crate::testing::{serving, serving_from};
use crate::{Endpoints, NodeStage};
use axum::body::Body;
use axum::extract::Request;
use axum::http::header;
use seedlog_broker::Partition;
use seedlog_runtime::disk::SimDisk;
use seedlog_state::settings::TopicChange;
use seedlog_trace::TRACEPARENT;
use std::collections::{BTreeMap, BTreeSet};

const FROM_THE_START_ON: [(&str, &str); 27] = [
    ("seedlog_build", "info"),
    ("seedlog_task_panics", "counter"),
    ("seedlog_open_connections", "gauge"),
    ("seedlog_refused_connections", "counter"),
    ("seedlog_silent_connections", "counter"),
    ("seedlog_flooding_connections", "counter"),
    ("seedlog_memory_connections", "counter"),
    ("seedlog_memory_limit_bytes", "gauge"),
    ("seedlog_connection_memory_bytes", "gauge"),
    ("seedlog_request_memory_bytes", "gauge"),
    ("seedlog_memory_refusals", "counter"),
    ("seedlog_failed_accepts", "counter"),
    ("seedlog_failed_handshakes", "counter"),
    ("seedlog_rejected_certificates", "counter"),
    ("process_cpu_seconds", "counter"),
    ("process_resident_memory_bytes", "gauge"),
    ("process_open_fds", "gauge"),
    ("process_max_fds", "gauge"),
    ("process_threads", "gauge"),
    ("process_start_time_seconds", "gauge"),
    ("seedlog_ready", "gauge"),
    ("seedlog_repairing", "gauge"),
    ("seedlog_repaired_entries", "counter"),
    ("seedlog_served_entries", "counter"),
    ("seedlog_scrubbed_bytes", "counter"),
    ("seedlog_scrub_passes", "counter"),
    ("seedlog_scrub_damaged_segments", "counter"),
];
const WITH_A_LOG: [(&str, &str); 78] = [
    ("seedlog_tier_evicted_bytes", "gauge"),
    ("seedlog_tier_backlog_bytes", "gauge"),
    ("seedlog_tier_unavailable", "gauge"),
    ("seedlog_tier_eviction_blocked", "gauge"),
    ("seedlog_tier_deletion_blocked", "gauge"),
    ("seedlog_backup_success_timestamp_seconds", "gauge"),
    ("seedlog_backup_due_timestamp_seconds", "gauge"),
    ("seedlog_backup_gap_timestamp_seconds", "gauge"),
    ("seedlog_node", "info"),
    ("seedlog_is_leader", "gauge"),
    ("seedlog_term", "gauge"),
    ("seedlog_last_index", "gauge"),
    ("seedlog_committed_index", "gauge"),
    ("seedlog_applied_index", "gauge"),
    ("seedlog_kept_records", "gauge"),
    ("seedlog_appended_records", "counter"),
    ("seedlog_topics", "gauge"),
    ("seedlog_groups", "gauge"),
    ("seedlog_partitions", "gauge"),
    ("seedlog_producers", "gauge"),
    ("seedlog_live_bytes", "gauge"),
    ("seedlog_dead_bytes", "gauge"),
    ("seedlog_held_back_bytes", "gauge"),
    ("seedlog_relocated_bytes", "counter"),
    ("seedlog_extents", "gauge"),
    ("seedlog_gathered_bytes", "counter"),
    ("seedlog_gathering_due_partitions", "gauge"),
    ("seedlog_limit_used", "gauge"),
    ("seedlog_limit_max", "gauge"),
    ("seedlog_throttled_requests", "counter"),
    ("seedlog_checkpoint_bytes", "gauge"),
    ("seedlog_topic_partitions", "gauge"),
    ("seedlog_topic_kept_records", "gauge"),
    ("seedlog_topic_kept_bytes", "gauge"),
    ("seedlog_topic_appended_records", "counter"),
    ("seedlog_topic_appended_bytes", "counter"),
    ("seedlog_topic_tail_lag_records", "gauge"),
    ("seedlog_topic_dirty_bytes", "gauge"),
    ("seedlog_compaction_passes", "counter"),
    ("seedlog_compaction_removed_bytes", "counter"),
    ("seedlog_compaction_delay_seconds", "gauge"),
    ("seedlog_compaction_blocked_topics", "gauge"),
    ("seedlog_erasure_overdue_seconds", "gauge"),
    ("seedlog_transactional_ids", "gauge"),
    ("seedlog_transactions_open", "gauge"),
    ("seedlog_transaction_oldest_open_seconds", "gauge"),
    ("seedlog_in_flight_bytes", "gauge"),
    ("seedlog_leader_changes", "counter"),
    ("seedlog_quorum_reachable", "gauge"),
    ("seedlog_clock_offset_seconds", "gauge"),
    ("seedlog_requests", "counter"),
    ("seedlog_produced_records", "counter"),
    ("seedlog_produced_bytes", "counter"),
    ("seedlog_consumed_records", "counter"),
    ("seedlog_consumed_bytes", "counter"),
    ("seedlog_produce_batch_records", "histogram"),
    ("seedlog_dropped_spans", "counter"),
    ("seedlog_tails", "gauge"),
    ("seedlog_slowest_tail_lag_records", "gauge"),
    ("seedlog_segments", "gauge"),
    ("seedlog_log_bytes", "gauge"),
    ("seedlog_disk_free_bytes", "gauge"),
    ("seedlog_reserved_disk_bytes", "gauge"),
    ("seedlog_disk_reserve_bytes", "gauge"),
    ("seedlog_writer_queue_requests", "gauge"),
    ("seedlog_write_batch_entries", "histogram"),
    ("seedlog_write_duration_seconds", "histogram"),
    ("seedlog_sync_duration_seconds", "histogram"),
    ("seedlog_commit_duration_seconds", "histogram"),
    ("seedlog_apply_duration_seconds", "histogram"),
    ("seedlog_disk_stalled", "gauge"),
    ("seedlog_live_repaired_segments", "counter"),
    ("seedlog_live_repaired_entries", "counter"),
    ("seedlog_live_repairs_abandoned", "counter"),
    ("seedlog_damaged", "gauge"),
    ("seedlog_damaged_seconds", "gauge"),
    ("seedlog_tail_lost", "gauge"),
    ("seedlog_silently_lost_entries", "counter"),
];
const AFTER_A_SCRUB: (&str, &str) = ("seedlog_scrub_ended_timestamp_seconds", "gauge");

fn starting() -> NodeStage {
    Endpoints::new("127.0.0.1:8400", "it reads its log", None).stage().borrow().clone()
}

async fn scrape(stage: NodeStage) -> String {
    ask(stage, Request::get("/metrics").body(Body::empty()).unwrap(), "application/openmetrics-text").await
}

async fn ask(stage: NodeStage, request: Request, content_type: &str) -> String {
    let hosts = AllowedHosts::new(([127, 0, 0, 1], 8080).into(), &[]);
    let response = routes::handle(stage, &hosts, request).await;
    let given = response.headers()[header::CONTENT_TYPE].to_str().unwrap().to_owned();
    assert!(given.starts_with(content_type), "{given}");
    let (status, text) = text(response).await;
    assert_eq!(status, 200, "{text}");
    text
}

/// The rest of the lines that begin with `what`, by the name of the metric.
fn described<'a>(text: &'a str, what: &str) -> BTreeMap<&'a str, &'a str> {
    let lines = text.lines().filter_map(|line| line.strip_prefix(what));
    lines.map(|line| line.split_once(' ').unwrap()).collect()
}

/// Each wanted metric has a type, a help text and a sample, and there are no others.
fn check(text: &str, wanted: &[(&str, &str)]) {
    assert_eq!(described(text, "# TYPE "), wanted.iter().copied().collect());
    let said = described(text, "# HELP ");
    let samples = text.lines().filter(|line| !line.starts_with('#'));
    let samples: BTreeSet<&str> = samples.filter_map(|line| line.split([' ', '{']).next()).collect();
    for (name, kind) in wanted {
        assert!(said.get(name).is_some_and(|said| said.len() > 10), "{name}: {said:?}");
        let sample = match *kind {
            "counter" => format!("{name}_total"),
            "info" => format!("{name}_info"),
            "histogram" => format!("{name}_count"),
            _ => (*name).to_owned(),
        };
        assert!(samples.contains(&*sample), "{name}: {text}");
    }
    let histograms = wanted.iter().filter(|(_, kind)| *kind == "histogram").count();
    assert_eq!(samples.len(), wanted.len() + 2 * histograms, "{text}");
    assert!(text.ends_with("\n# EOF\n"), "{text}");
}

fn value(text: &str, name: &str) -> f64 {
    let found = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    found.unwrap_or_else(|| panic!("no {name}: {text}")).parse().unwrap()
}

#[tokio::test]
async fn a_starting_node_shows_that_it_is_not_ready_and_its_counters() {
    let text = scrape(starting()).await;
    check(&text, &FROM_THE_START_ON);
    assert!(text.contains(&format!("seedlog_build_info{{version=\"{VERSION}\"}} 1\n")), "{text}");
    let samples = text
        .lines()
        .filter(|line| line.starts_with("seedlog_") && !line.contains("build_info") && !line.contains("_limit"));
    for line in samples {
        assert_eq!(line.split_once(' ').unwrap().1.parse(), Ok(0.0), "{line}");
    }
}

#[tokio::test]
async fn other_tasks_run_between_the_pages_of_many_scrapes() {
    let stage = NodeStage::Serving(serving().await.into());
    let scrapes: Vec<_> = (0..50).map(|_| seedlog_runtime::spawn(scrape(stage.clone()))).collect();
    let mut before = 0;
    while before < scrapes.len() {
        tokio::task::yield_now().await;
        let built = scrapes.iter().filter(|scrape| scrape.is_finished()).count();
        assert!(built <= before + 2, "{} pages in a row", built - before);
        before = built;
    }
}

#[tokio::test]
async fn a_serving_node_shows_its_position_and_the_repairs_of_its_log() {
    let node = serving().await;
    let service = &node.service;
    let text = scrape(NodeStage::Serving(node.clone().into())).await;
    check(&text, &[&FROM_THE_START_ON[..], &WITH_A_LOG[..]].concat());
    let labels = format!("node_id=\"{:016x}\",cluster_id=\"{:032x}\"", 0xA, 0xC);
    assert!(text.contains(&format!("seedlog_node_info{{{labels}}} 1\n")), "{text}");
    let status = service.open_cluster().unwrap().monitor().status();
    let wanted = [
        ("seedlog_ready", 1),
        ("seedlog_is_leader", 1),
        ("seedlog_term", status.term),
        ("seedlog_last_index", status.last_index.unwrap()),
        ("seedlog_committed_index", status.committed_index.unwrap()),
        ("seedlog_applied_index", status.applied_index.unwrap()),
        ("seedlog_kept_records", 1),
        ("seedlog_appended_records_total", 1),
        ("seedlog_in_flight_bytes", 0),
        ("seedlog_disk_stalled", 0),
        ("seedlog_tail_lost", 0),
        ("seedlog_damaged", 0),
        ("seedlog_repairing", 0),
    ];
    for (name, wanted) in wanted {
        assert_eq!(value(&text, name), wanted as f64, "{name}: {text}");
    }
    service.stopping().set();
    assert_eq!(value(&scrape(NodeStage::Serving(node.clone().into())).await, "seedlog_ready"), 0.0);
    service.open_cluster().unwrap().shutdown().await;
}

#[tokio::test]
async fn damage_that_cannot_be_repaired_counts_in_each_scrub() {
    let disk = SimDisk::new(1);
    let node = serving_from(&disk).await;
    let service = &node.service;
    for _ in 0..3 {
        Partition::of_default_topic(service.open_cluster().unwrap()).produce(vec![vec![0; 3000].into()]).await.unwrap();
    }
    let stores = disk.paths().into_iter().filter(|path| path.extension().is_some_and(|it| it == "store"));
    let first = stores.min().unwrap();
    let mut bytes = disk.cached_bytes(&first).unwrap();
    bytes[2000] ^= 1;
    assert!(disk.tamper(&first, bytes));
    for tries in 1..3 {
        let (scrubbed, lost) = service.open_cluster().unwrap().scrub(|_| {}).await.unwrap();
        assert_eq!((scrubbed.damaged, scrubbed.repaired, lost.len()), (1, 0, 1), "{lost:?}");
        let text = scrape(NodeStage::Serving(node.clone().into())).await;
        assert_eq!(value(&text, "seedlog_scrub_damaged_segments_total"), f64::from(tries));
        assert!(value(&text, "seedlog_live_repairs_abandoned_total") >= f64::from(tries), "{text}");
        assert_eq!(value(&text, "seedlog_live_repaired_segments_total"), 0.0);
    }
    service.open_cluster().unwrap().shutdown().await;
}

#[tokio::test]
async fn a_scrub_counts_once_however_often_the_metrics_are_read() {
    let node = serving().await;
    let service = &node.service;
    let seen = async || scrape(NodeStage::Serving(node.clone().into())).await;
    let (scrubbed, _) = service.open_cluster().unwrap().scrub(|_| {}).await.unwrap();
    for _ in 0..2 {
        let after = seen().await;
        check(&after, &[&FROM_THE_START_ON[..], &WITH_A_LOG[..], &[AFTER_A_SCRUB]].concat());
        assert_eq!(value(&after, "seedlog_scrubbed_bytes_total"), scrubbed.bytes as f64);
        assert_eq!(value(&after, "seedlog_scrub_passes_total"), 1.0);
        assert_eq!(value(&after, "seedlog_scrub_damaged_segments_total"), 0.0);
        let now = seedlog_runtime::clock::wall_ms() as f64 / 1000.0;
        let ended = value(&after, AFTER_A_SCRUB.0);
        assert!((now - 60.0..=now).contains(&ended), "{ended}, and it is {now}");
    }
    assert!(scrubbed.bytes > 0);
    service.open_cluster().unwrap().shutdown().await;
}

#[tokio::test]
async fn calls_are_counted_by_method_and_code_and_timed() {
    let node = serving().await;
    let service = &node.service;
    let request = |method: &str, uri: &str, body: &str| {
        Request::builder().method(method).uri(uri).body(Body::from(body.to_owned())).unwrap()
    };
    let json = "application/json";
    let two = r#"{"records":[{"value_text":"one"},{"value_text":"two"}]}"#;
    ask(NodeStage::Serving(node.clone().into()), request("POST", "/v1/topics/default/records", two), json).await;
    ask(NodeStage::Serving(node.clone().into()), request("GET", "/v1/topics/default/records?offset=1", ""), json).await;
    let hosts = AllowedHosts::new(([127, 0, 0, 1], 8080).into(), &[]);
    for (method, uri, body) in
        [("POST", "/v1/topics/default/records", "{"), ("GET", "/v1/topics/default/records?offset=9", "")]
    {
        let refused = routes::handle(NodeStage::Serving(node.clone().into()), &hosts, request(method, uri, body)).await;
        assert!(refused.status().is_client_error());
    }
    let traceparent = format!("00-{:032x}-{:016x}-01", 0xABC, 1);
    drop(service.begin_call(Method::Produce, |name| (name == TRACEPARENT).then_some(&*traceparent)));
    let text = scrape(NodeStage::Serving(node.clone().into())).await;
    for (name, wanted) in [
        (r#"seedlog_requests_total{method="Produce",code="OK"}"#, 1.0),
        (r#"seedlog_requests_total{method="Produce",code="INVALID_ARGUMENT"}"#, 1.0),
        (r#"seedlog_requests_total{method="Produce",code="CANCELLED"}"#, 1.0),
        (r#"seedlog_requests_total{method="Consume",code="OK"}"#, 1.0),
        (r#"seedlog_requests_total{method="Consume",code="OUT_OF_RANGE"}"#, 1.0),
        (r#"seedlog_requests_total{method="Trim",code="OK"}"#, 0.0),
        (r#"seedlog_refused_requests_total{reason="BAD_JSON"}"#, 1.0),
        (r#"seedlog_refused_requests_total{reason="OFFSET_OUT_OF_RANGE"}"#, 1.0),
        (r#"seedlog_request_duration_seconds_count{method="Produce"}"#, 3.0),
        ("seedlog_produced_records_total", 2.0),
        ("seedlog_consumed_records_total", 2.0),
        ("seedlog_produce_batch_records_sum", 2.0),
    ] {
        assert_eq!(value(&text, name), wanted, "{name}: {text}");
    }
    assert!(value(&text, "seedlog_produced_bytes_total") >= 6.0);
    let exemplar = format!(" # {{trace_id=\"{:032x}\"}} ", 0xABC);
    let line = text.lines().find(|line| line.contains(&exemplar)).unwrap_or_else(|| panic!("{text}"));
    assert!(line.starts_with("seedlog_request_duration_seconds_bucket{le=") && line.contains("Produce"), "{line}");
    service.open_cluster().unwrap().shutdown().await;
}

#[tokio::test]
async fn the_older_format_has_the_same_metrics() {
    let node = serving().await;
    let service = &node.service;
    let request = Request::get("/metrics").header(header::ACCEPT, "text/plain").body(Body::empty()).unwrap();
    let text = ask(NodeStage::Serving(node.clone().into()), request, "text/plain; version=0.0.4").await;
    let kinds = described(&text, "# TYPE ");
    for (name, kind) in [&FROM_THE_START_ON[..], &WITH_A_LOG[..]].concat() {
        let wanted = match kind {
            "counter" => (format!("{name}_total"), "counter"),
            "info" => (format!("{name}_info"), "gauge"),
            kind => (name.to_owned(), kind),
        };
        assert_eq!(kinds.get(&*wanted.0), Some(&wanted.1), "{text}");
    }
    assert!(!text.contains("# EOF"), "{text}");
    service.open_cluster().unwrap().shutdown().await;
}

#[tokio::test]
async fn the_newest_topics_are_summed_and_partitions_come_on_request() {
    let node = serving().await;
    let service = &node.service;
    let topics = service.open_cluster_for(seedlog_auth::Permission::ALTER).unwrap().topics();
    for number in 1..NAMED_TOPICS_MAX + 2 {
        let settings = TopicChange { partitions: Some(2), ..TopicChange::default() };
        topics.create(&format!("t{number}"), settings).await.unwrap();
    }
    let partition = topics.local("t201").unwrap().partition(1).unwrap();
    partition.produce(vec!["a".into(), "b".into(), "c".into()]).await.unwrap();
    let tail = service.usage().traffic.begin_tail(partition.id());
    tail.set_next_offset(1);
    let text = scrape(NodeStage::Serving(node.clone().into())).await;
    assert_eq!(text.matches("{topic=").count(), 7 * (NAMED_TOPICS_MAX + 1));
    for (name, wanted) in [
        ("seedlog_topics", 202.0),
        ("seedlog_slowest_tail_lag_records", 2.0),
        (r#"seedlog_topic_kept_records{topic="default"}"#, 1.0),
        (r#"seedlog_topic_partitions{topic="(others)"}"#, 4.0),
        (r#"seedlog_topic_kept_records{topic="(others)"}"#, 3.0),
        (r#"seedlog_topic_tail_lag_records{topic="(others)"}"#, 2.0),
    ] {
        assert_eq!(value(&text, name), wanted, "{name}");
    }
    let request = Request::get("/metrics?topic=t201").body(Body::empty()).unwrap();
    let text = ask(NodeStage::Serving(node.clone().into()), request, "application/openmetrics-text").await;
    assert_eq!(value(&text, r#"seedlog_partition_next_offset{topic="t201",partition="1"}"#), 3.0);
    service.open_cluster().unwrap().shutdown().await;
}
