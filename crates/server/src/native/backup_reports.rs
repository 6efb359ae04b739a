//! `log.v1.AdminService.ReportBackup`. Only the client knows whether a backup has reached its target, so it tells the
//! node, whose metrics then feed the alert `SeedlogBackupTooOld`. Prometheus remembers them across restarts.

use crate::service::Service;
use seedlog_api::ApiError;
use seedlog_api::v1::{ReportBackupRequest, ReportBackupResponse};
use seedlog_auth::Permission;
use seedlog_runtime::clock;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// What the scheduled backups have reported since this node started. Both values are 0 before that.
#[derive(Default)]
pub(crate) struct BackupReports {
    /// In milliseconds since 1970.
    pub succeeded_at_ms: AtomicU64,
    pub age_ms_max: AtomicU64,
}

impl Service {
    /// # Errors
    /// If the caller may not take backups.
    pub fn report_backup(&self, request: ReportBackupRequest) -> Result<ReportBackupResponse, ApiError> {
        self.open_cluster_for(Permission::BACKUP)?;
        let reports = self.backup_reports();
        if request.has_succeeded {
            reports.succeeded_at_ms.store(clock::wall_ms(), Relaxed);
        }
        reports.age_ms_max.store(request.age_ms_max, Relaxed);
        Ok(ReportBackupResponse {})
    }
}
