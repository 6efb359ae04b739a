//! `GET /metrics`: the node's metrics for Prometheus.
//!
//! Each scrape builds a new [`MetricsPage`] from the node's current values. A value that the node does not know yet is
//! left out. Counters begin at 0 when the node opens its ports.
//!
//! To add a metric, add a line to the file of its subject, and its name to the lists in the tests. `page.rs` has the
//! kinds of metrics, and `format.rs` the two text formats. Add each metric unconditionally, with `None` or without
//! rows if it has no value, so that `reference.rs` finds it.

mod backups;
mod calls;
mod compaction;
mod connections;
mod disk;
pub(crate) mod format;
mod groups;
mod limits;
mod page;
mod raft;
#[cfg(test)]
mod reference;
mod repair;
#[cfg(test)]
mod tests;
mod tier;
mod topics;
mod transactions;

use crate::diagnostics::Diagnostics;
use crate::diagnostics::readiness::unready_reasons;
use crate::service::Service;
pub use page::MetricsPage;
use seedlog_raft::{DiskUse, RepairCounters};
pub use topics::of_partitions;

static BUILD_LOCK: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());

/// The metrics of a node that is serving requests.
pub async fn page(service: &Service, diagnostics: &Diagnostics) -> MetricsPage {
    // A page's memory is not accounted for, so a scrape does all its waiting before it builds the page.
    let disk = disk::measure(service.monitor()).await;
    // Scrapes need no login. Build one page at a time and yield first, so that a flood cannot starve other tasks.
    let _guard = BUILD_LOCK.lock().await;
    tokio::task::yield_now().await;
    build(service, diagnostics, disk)
}

fn build(service: &Service, diagnostics: &Diagnostics, disk: Option<DiskUse>) -> MetricsPage {
    let node = service.monitor();
    let mut page = MetricsPage::default();
    connections::add(&mut page);
    page.flag("ready", READY_HELP, unready_reasons(service).is_empty());
    raft::add(&mut page, service);
    raft::add_gossip(&mut page, &service.gossip_view());
    calls::add(&mut page, service);
    disk::add(&mut page, node, service.broker_status(), disk);
    topics::add(&mut page, service);
    compaction::add(&mut page, service.broker_status());
    compaction::add_erasure(&mut page, node);
    tier::add(&mut page, service);
    groups::add(&mut page, service, diagnostics);
    transactions::add(&mut page, node);
    limits::add(&mut page, service);
    backups::add(&mut page, &diagnostics.backup_reports);
    repair::add_live(&mut page, node);
    repair::add(&mut page, &node.repair_counters().now());
    let counters = service.acl().map(|acl| acl.counters());
    connections::add_access_control(&mut page, counters, service.guarded_broker().failed_login_count());
    page
}

/// The metrics of a node whose log is not open yet.
pub fn while_starting(counters: &RepairCounters) -> MetricsPage {
    let mut page = MetricsPage::default();
    connections::add(&mut page);
    page.flag("ready", READY_HELP, false);
    repair::add(&mut page, &counters.now());
    page
}

const READY_HELP: &str = "Whether /readyz returns 200";
