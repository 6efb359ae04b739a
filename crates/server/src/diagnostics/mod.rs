//! What a node reports about itself to operators: problems, readiness, and the recent history of traffic and groups.

#[cfg(feature = "http")]
pub(crate) mod activity;
pub(crate) mod backup_reports;
pub(crate) mod compaction;
pub(crate) mod disk_size;
pub(crate) mod erasure;
pub(crate) mod findings;
pub(crate) mod group_findings;
pub(crate) mod held_back;
pub(crate) mod program;
#[cfg(feature = "http")]
pub(crate) mod progress;
#[cfg(any(feature = "http", not(madsim)))]
pub(crate) mod readiness;
#[cfg(feature = "http")]
pub(crate) mod sampling;
pub(crate) mod tier;

use backup_reports::BackupReports;
use program::HostProgram;
use seedlog_api::v1::Finding;
use seedlog_runtime::blocking_with_permit;
use std::sync::Arc;
use tokio::sync::Semaphore;

/// What a node keeps for its reports to operators.
pub struct Diagnostics {
    pub(crate) program: Option<Arc<dyn HostProgram>>,
    pub(crate) backup_reports: BackupReports,
    #[cfg(feature = "http")]
    pub(crate) activity: activity::ActivityHistory,
    #[cfg(feature = "http")]
    pub(crate) progress: progress::ProgressHistory,
    file_checks: Arc<Semaphore>,
    offset_scans: Semaphore,
}

impl Diagnostics {
    /// `program` is the source of log lines, settings and checks of the machine.
    pub fn new(program: Option<Arc<dyn HostProgram>>) -> Diagnostics {
        Diagnostics {
            program,
            backup_reports: BackupReports::default(),
            #[cfg(feature = "http")]
            activity: Default::default(),
            #[cfg(feature = "http")]
            progress: Default::default(),
            file_checks: Arc::new(Semaphore::new(1)),
            offset_scans: Semaphore::new(1),
        }
    }

    /// Checks the node's files and its machine. One check runs at a time, so a hanging disk blocks only one thread.
    pub(crate) async fn check_files(&self, reserve_bytes: u64) -> Vec<Finding> {
        let Some(program) = self.program.clone() else { return Vec::new() };
        blocking_with_permit(self.file_checks.clone(), move || program.findings(reserve_bytes)).await
    }

    /// Waits for permission to scan the committed offsets of groups. A scan can take 30 ms, so only one runs at a time,
    /// and other tasks get to run before it.
    pub(crate) async fn acquire_offset_scan_permit(&self) -> impl Sized {
        let permit = self.offset_scans.acquire().await;
        seedlog_runtime::yield_now().await;
        permit
    }
}
