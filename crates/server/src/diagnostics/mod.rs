//! What a node reports about itself to operators: problems, readiness and traffic. This file has the handlers of
//! `Diagnose` and `SetLogLevels` in `log.v1.AdminService`.

#[cfg(feature = "http")]
pub(crate) mod activity;
pub(crate) mod compaction;
pub(crate) mod erasure;
pub(crate) mod findings;
pub(crate) mod held_back;
pub(crate) mod limit_warnings;
pub(crate) mod node_limits;
pub(crate) mod owner_names;
pub(crate) mod program;
#[cfg(any(feature = "http", not(madsim)))]
pub(crate) mod readiness;
#[cfg(feature = "http")]
pub(crate) mod sampling;
pub(crate) mod survey;
pub(crate) mod traffic;

use crate::diagnostics::findings::findings;
use crate::diagnostics::program::finding;
use crate::service::Service;
use seedlog_api::ApiError;
use seedlog_api::v1::{
    Certainty, DiagnoseRequest, DiagnoseResponse, Finding, HeldBack, LimitWarning, SetLogLevelsRequest,
    SetLogLevelsResponse,
};
use seedlog_runtime::{blocking_with_permit, clock};
use std::time::Duration;

/// Limits the check of the node's files, so that the other findings are reported even if the disk hangs.
const FILE_CHECK_TIMEOUT: Duration = Duration::from_secs(3);

impl Service {
    /// Changes which messages this node logs, and returns the resulting filter.
    ///
    /// # Errors
    /// [`ApiError::Malformed`] names the wrong level.
    pub fn set_log_levels(&self, request: SetLogLevelsRequest) -> Result<SetLogLevelsResponse, ApiError> {
        self.open_cluster()?;
        let Some(program) = self.program() else {
            return Err(ApiError::Malformed { what: "this program does not support changing log levels".to_owned() });
        };
        let filter = program.set_log_levels(&request.levels).map_err(|what| ApiError::Malformed { what })?;
        Ok(SetLogLevelsResponse { filter })
    }

    /// Collects this node's findings for `seedlog doctor`. Each describes a problem and gives advice.
    ///
    /// # Errors
    /// If the caller may not administer the node.
    pub async fn diagnose(&self, request: DiagnoseRequest) -> Result<DiagnoseResponse, ApiError> {
        self.open_cluster()?;
        let mut response = DiagnoseResponse { findings: findings(self.monitor()), ..DiagnoseResponse::default() };
        response.findings.extend(self.held_back().map(held_back_finding));
        response.findings.extend(self.overdue_erasure());
        let compaction = self.broker_status().compaction();
        response
            .findings
            .extend(crate::diagnostics::compaction::findings(&compaction, |topic| self.may_see_topic(topic)));
        response.findings.extend(
            self.limit_warnings()
                .current(self.monitor(), self.acl(), true, |_| true)
                .into_iter()
                .map(near_limit_finding),
        );
        {
            let _permit = self.acquire_offset_scan_permit().await;
            let (groups, topics) = self.monitor().groups();
            response.findings.extend(crate::native::groups::findings(&groups, &topics, clock::wall_ms()).await);
            #[cfg(feature = "http")]
            response.findings.extend(self.progress().stall_findings(&topics));
        }
        if let Some(program) = self.program() {
            let host_program = program.clone();
            let reserve_bytes = self.monitor().reserve_bytes();
            let found = clock::timeout(
                FILE_CHECK_TIMEOUT,
                blocking_with_permit(self.diagnosis_lock(), move || host_program.findings(reserve_bytes)),
            )
            .await;
            response.findings.extend(found.unwrap_or_else(|_| {
                let what = format!("the node could not read its files within {FILE_CHECK_TIMEOUT:?}");
                vec![finding("SLOW_DISK", Certainty::Likely, what, "check the disk and the kernel log")]
            }));
            response.settings = program.settings();
            if request.with_details {
                response.log_lines = program.log_lines();
            }
        }
        #[cfg(feature = "http")]
        if request.with_details {
            response.metrics = crate::http::metrics_page(&crate::endpoints::NodeStage::Serving(self.clone())).await;
        }
        // Read the clock last, so that the client can compare it with its own as accurately as possible.
        response.clock_ms = clock::wall_ms();
        Ok(response)
    }
}

fn held_back_finding(HeldBack { what, advice, .. }: HeldBack) -> Finding {
    finding("SPACE_HELD_BACK", Certainty::Certain, what, &advice)
}

fn near_limit_finding(LimitWarning { what, advice, .. }: LimitWarning) -> Finding {
    finding("NEAR_LIMIT", Certainty::Certain, what, &advice)
}
