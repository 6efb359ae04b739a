//! Metrics about scheduled backups.

use super::page::MetricsPage;
use crate::diagnostics::backup_reports::BackupReports;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

pub fn add(page: &mut MetricsPage, reports: &BackupReports) {
    let seconds = |ms: &AtomicU64| ms.load(Relaxed) as f64 / 1000.0;
    let help = "When a backup with `--alert-after` last succeeded at this node; 0 if none has since its start";
    page.seconds("backup_success_timestamp", help, seconds(&reports.succeeded_at_ms));
    let help = "Deadline of the next backup: last success plus `--alert-after`, or the first failure; 0 if neither";
    page.seconds("backup_due_timestamp", help, seconds(&reports.due_at_ms));
    let help = "When a backup with `--alert-after` last reported a gap at this node; 0 if none has since its start";
    page.seconds("backup_gap_timestamp", help, seconds(&reports.gap_at_ms));
}
