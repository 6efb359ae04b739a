//! `Diagnose` and `SetLogLevels` in `log.v1.AdminService`.

use crate::diagnostics::disk_size::too_small_disk;
use crate::diagnostics::erasure::overdue_erasure;
use crate::diagnostics::findings::{findings, second_cluster_hazard};
use crate::diagnostics::held_back::held_back;
use crate::diagnostics::program::finding;
use crate::diagnostics::{Diagnostics, compaction, group_findings, tier};
#[cfg(feature = "http")]
use crate::metrics;
use crate::service::Service;
use seedlog_api::ApiError;
use seedlog_api::v1::{
    Certainty, DiagnoseRequest, DiagnoseResponse, Finding, HeldBack, LimitWarning, SetLogLevelsRequest,
    SetLogLevelsResponse,
};
use seedlog_auth::token::IssuerOutage;
use seedlog_runtime::clock;
use std::time::Duration;

/// Limits the check of the node's files, so that the other findings are reported even if the disk hangs.
const FILE_CHECK_TIMEOUT: Duration = Duration::from_secs(3);

/// Changes which messages this node logs, and returns the resulting filter.
///
/// # Errors
/// [`ApiError::Malformed`] names the wrong level.
pub fn set_log_levels(
    service: &Service,
    diagnostics: &Diagnostics,
    request: SetLogLevelsRequest,
) -> Result<SetLogLevelsResponse, ApiError> {
    service.open_cluster()?;
    let Some(program) = diagnostics.program.as_ref() else {
        return Err(ApiError::Malformed { what: "this program does not support changing log levels".to_owned() });
    };
    let filter = program.set_log_levels(&request.levels).map_err(|what| ApiError::Malformed { what })?;
    Ok(SetLogLevelsResponse { filter })
}

/// Collects this node's findings for `seedlog doctor`. Each describes a problem and gives advice.
///
/// # Errors
/// If the caller may not administer the node.
pub async fn diagnose(
    service: &Service,
    diagnostics: &Diagnostics,
    request: DiagnoseRequest,
) -> Result<DiagnoseResponse, ApiError> {
    service.open_cluster()?;
    let mut response = DiagnoseResponse { findings: findings(service.monitor()), ..DiagnoseResponse::default() };
    response.findings.extend(held_back(service).map(held_back_finding));
    response.findings.extend(overdue_erasure(service));
    response.findings.extend(second_cluster_hazard(service));
    response.findings.extend(too_small_disk(service.monitor()));
    response.findings.extend(tier::findings(service));
    if let Some(issuer) = service.issuer() {
        response.findings.extend(issuer.check().await.err().map(issuer_finding));
    }
    let compaction = service.broker_status().compaction();
    response.findings.extend(compaction::findings(&compaction, |topic| service.may_see_topic(topic)));
    response.findings.extend(
        service
            .usage()
            .limit_warnings
            .current(service.monitor(), service.acl(), true, |_| true)
            .into_iter()
            .map(near_limit_finding),
    );
    {
        let _permit = diagnostics.acquire_offset_scan_permit().await;
        let (groups, topics) = service.monitor().groups();
        response.findings.extend(group_findings::findings(&groups, &topics, clock::wall_ms()).await);
        response.findings.extend(group_findings::unwritten_letters(&service.usage().letter_failures.lock()));
        #[cfg(feature = "http")]
        response.findings.extend(diagnostics.progress.stall_findings(&topics));
    }
    if let Some(program) = diagnostics.program.as_ref() {
        let found =
            clock::timeout(FILE_CHECK_TIMEOUT, diagnostics.check_files(service.monitor().reserve_bytes())).await;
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
        response.metrics = metrics::page(service, diagnostics).await.to_text();
    }
    // Read the clock last, so that the client can compare it with its own as accurately as possible.
    response.clock_ms = clock::wall_ms();
    Ok(response)
}

fn held_back_finding(HeldBack { what, advice, .. }: HeldBack) -> Finding {
    finding("SPACE_HELD_BACK", Certainty::Certain, what, &advice)
}

fn issuer_finding(IssuerOutage { why, key_age }: IssuerOutage) -> Finding {
    let effect = match key_age {
        Some(age) => format!("it uses keys that are {} s old, for at most 24 hours", age.as_secs()),
        None => "it has no keys, so no client can log in with a token".to_owned(),
    };
    let what = format!("the node cannot get the keys of the token issuer: {why}; {effect}");
    finding(
        "ISSUER_UNAVAILABLE",
        Certainty::Certain,
        what,
        "check the issuer, and oidc-issuer, oidc-keys and oidc-ca-file",
    )
}

fn near_limit_finding(LimitWarning { what, advice, .. }: LimitWarning) -> Finding {
    finding("NEAR_LIMIT", Certainty::Certain, what, &advice)
}
