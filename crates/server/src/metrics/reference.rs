//! Generates the reference of metrics from the help texts of a scrape.

use super::{build, groups, topics};
use crate::stage::ServingNode;
use crate::testing::serving;
use seedlog_reference::{Markdown, code, sentence};

/// The heading and the introduction of the section that begins with this metric.
fn section_at(metric: &str) -> Option<String> {
    let section = match metric.strip_prefix("seedlog_")? {
        "build_info" => "Process\n\nThe `process_` metrics are available only on Linux.",
        "open_connections" => "Connections",
        "memory_limit_bytes" => "Memory",
        "failed_handshakes_total" => "TLS",
        "ready" => "Cluster health and replication",
        "requests_total" => "Client requests",
        "live_bytes" => "Disk\n\nSizes that come from the file system are absent while the disk is stalled.",
        "topics" => &format!(
            "Topics\n\nThe {} oldest topics have their own series. The rest are summed under `topic=\"(others)\"`.",
            topics::NAMED_TOPICS_MAX
        ),
        "compaction_passes_total" => "Compaction",
        "groups" => &format!(
            "Consumer groups and lag\n\nEach metric has at most {} series. Groups with members take priority.",
            groups::SERIES_MAX
        ),
        "transactional_ids" => "Transactions",
        "limit_used" => {
            "Limits and quotas\n\nMost limits depend on the `memory` setting. See [Sizing](../guides/sizing.md)."
        }
        "live_repaired_segments_total" => "Damage and repair",
        "failed_logins_total" => "Access control\n\nThese metrics are present only when access control is enabled.",
        "partition_first_offset" => "Partitions\n\nThese metrics are served separately, at `/metrics?topic=NAME`.",
        _ => return None,
    };
    Some(format!("## {section}"))
}

#[tokio::test]
async fn metrics() {
    let ServingNode { service, diagnostics, .. } = serving().await;
    let mut scrape = build(&service, &diagnostics, None);
    topics::add_partitions(&mut scrape, "default", &[]);
    service.open_cluster().unwrap().shutdown().await;

    let mut page = Markdown::default();
    for metric in scrape.definitions {
        if let Some(section) = section_at(&metric.name) {
            page.block(&section);
            page.table(&["Metric", "Type", "Labels", "Description"]);
        }
        page.row(&[&code([&metric.name]), metric.kind.as_str(), &code(&metric.labels), &sentence(&metric.help)]);
    }
    page.assert_is_in("metrics.md");
}
