//! `log.v1.AdminService.ReportBackup`. Only the client knows whether a backup has reached its target, so it tells the
//! node, whose metrics then feed the alerts on backups. Prometheus remembers them across restarts.

use super::Diagnostics;
use crate::service::Service;
use seedlog_api::ApiError;
use seedlog_api::v1::{ReportBackupRequest, ReportBackupResponse};
use seedlog_auth::Permission;
use seedlog_runtime::clock;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// What the scheduled backups have reported since this node started. The times are in milliseconds since 1970, and 0
/// before a report.
#[derive(Default)]
pub(crate) struct BackupReports {
    pub succeeded_at_ms: AtomicU64,
    /// When the next backup must have succeeded. Unlike a permitted age, this stays correct on a node that no longer
    /// gets the reports.
    pub due_at_ms: AtomicU64,
    pub gap_at_ms: AtomicU64,
}

/// # Errors
/// If the caller may not take backups.
pub fn report_backup(
    service: &Service,
    diagnostics: &Diagnostics,
    request: ReportBackupRequest,
) -> Result<ReportBackupResponse, ApiError> {
    service.open_cluster_for(Permission::BACKUP)?;
    let reports = &diagnostics.backup_reports;
    let now_ms = clock::wall_ms();
    if request.has_gap {
        reports.gap_at_ms.store(now_ms, Relaxed);
    }
    if request.has_succeeded {
        reports.succeeded_at_ms.store(now_ms, Relaxed);
        reports.due_at_ms.store(now_ms.saturating_add(request.age_ms_max), Relaxed);
    } else if reports.due_at_ms.load(Relaxed) == 0 {
        // The alert also fires if the very first backups fail.
        reports.due_at_ms.store(now_ms, Relaxed);
    }
    Ok(ReportBackupResponse {})
}
