//! Serves the progress of a mirror in Prometheus' text format.

use crate::failure::Failure;
use crate::process::http_server;
use axum::Router;
use axum::routing::get;
use seedlog_mirror::{Mirror, Progress};
use seedlog_runtime::Task;
use seedlog_runtime::clock::{self, Instant};
use std::future::{pending, ready};
use std::sync::Arc;
use tokio::net::TcpListener;

/// Serves `/metrics` at `addr` until the task is dropped.
pub async fn serve(addr: &str, mirror: Arc<Mirror>) -> Result<Task<()>, Failure> {
    let cannot_listen = |error| Failure::new(format!("--metrics-addr: cannot listen on {addr}: {error}"));
    let listener = TcpListener::bind(addr).await.map_err(cannot_listen)?;
    tracing::info!("serving metrics at http://{}/metrics", listener.local_addr().map_err(cannot_listen)?);

    let started_at = clock::now();
    let router = Router::new().route("/metrics", get(move || ready(page(&mirror.progress(), started_at))));
    Ok(Task::spawn(http_server::serve(listener, router, pending())))
}

fn page(progress: &Progress, started_at: Instant) -> String {
    let offsets_age_s = progress.offsets_read_at.unwrap_or(started_at).elapsed().as_secs();
    let failed_topics = progress.failed_topics.len() as u64;

    let mut page = String::new();
    let mut add = |name: &str, kind: &str, help: &str, value: Option<u64>| {
        page += &format!("# HELP seedlog_mirror_{name} {help}.\n# TYPE seedlog_mirror_{name} {kind}\n");
        page.extend(value.map(|value| format!("seedlog_mirror_{name} {value}\n")));
    };
    add("copied_records_total", "counter", "Records that this process has copied", Some(progress.copied));
    add("lag_records", "gauge", "Offsets still to be copied; absent while unknown", progress.lag);
    add("group_offsets_age_seconds", "gauge", "Age of the last copy of the group offsets", Some(offsets_age_s));
    add("refused_groups", "gauge", "Groups whose offsets the destination rejects", Some(progress.refused_groups));
    add("failed_topics", "gauge", "Topics that cannot be copied", Some(failed_topics));
    add("topic_failed", "gauge", "1 for each topic that cannot be copied", None);
    for topic in progress.failed_topics.keys() {
        page += &format!("seedlog_mirror_topic_failed{{topic={topic:?}}} 1\n");
    }
    page
}
