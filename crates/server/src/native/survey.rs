//! `SurveyServers` in `log.v1.AdminService`, which collects what each member says of itself, and this node's own
//! reports to the others.

use super::clients::own_clients;
use super::servers::{known_servers, use_callers_addrs};
use crate::diagnostics::Diagnostics;
use crate::service::Service;
use prost::Message as _;
use seedlog_api::ApiError;
use seedlog_api::raft_v1::ReportSubject;
use seedlog_api::v1::{GetServersResponse, SurveyServersRequest, SurveyServersResponse};
use std::sync::Arc;

/// Lets the node answer the surveys of others. A report is written for a caller without an identity, so with access
/// control it names no topic, group or user that the caller of the survey might not be allowed to see.
pub(crate) fn serve_reports(service: &Service, diagnostics: Arc<Diagnostics>) {
    let current_service = service.weak();
    service.monitor().set_report_source(Box::new(move |subject| match subject {
        ReportSubject::Servers => Some(known_servers(&current_service()?, &diagnostics).encode_to_vec()),
        ReportSubject::Clients => Some(own_clients(&current_service()?).encode_to_vec()),
        ReportSubject::Unspecified => None,
    }));
}

/// # Errors
/// If the caller may do nothing with any topic.
pub async fn survey_servers(
    service: &Service,
    diagnostics: &Diagnostics,
    _: SurveyServersRequest,
) -> Result<SurveyServersResponse, ApiError> {
    let peer_reports = service.open_status()?.peer_reports::<GetServersResponse>(ReportSubject::Servers).await;
    let mut reports = vec![known_servers(service, diagnostics)];
    reports.extend(peer_reports.into_iter().filter_map(|(_, report)| report));
    reports.iter_mut().for_each(|report| use_callers_addrs(service, report));
    Ok(SurveyServersResponse { reports, ..SurveyServersResponse::default() })
}
