//! `log.v1.AdminService.Scrub`: checks the whole log now, and reports the progress to the client.

use crate::diagnostics::Diagnostics;
use crate::diagnostics::program::FILE_DAMAGED;
use crate::error;
use crate::service::Service;
use futures_util::Stream;
use seedlog_api::ApiError;
use seedlog_api::v1::{ScrubRequest, ScrubResponse};
use seedlog_raft::ScrubProgress;
use std::sync::Arc;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

/// Starts a scrub in a new task, and returns the stream of its progress reports.
///
/// The stream ends when the scrub is done, when the node stops or its disk hangs, or when the client no longer listens.
///
/// # Errors
/// If the caller may not administer the cluster.
pub fn scrub(
    service: Service,
    diagnostics: Arc<Diagnostics>,
    ScrubRequest {}: ScrubRequest,
) -> Result<impl Stream<Item = Result<ScrubResponse, ApiError>>, ApiError> {
    let node = service.open_cluster()?.clone();
    let (responses, receiver) = mpsc::channel(1);
    drop(seedlog_runtime::spawn(async move {
        let report = |progress| {
            // A client that reads slowly misses this message and gets a later one.
            let _ = responses.try_send(Ok(progress_response(progress)));
        };
        let done = seedlog_runtime::select! {
            () = responses.closed() => return,
            () = service.stopping().wait() => Err(ApiError::ShuttingDown),
            revoked = service.revoked() => Err(revoked),
            scrubbed = node.scrub(report) => match scrubbed {
                Ok((progress, mut lost)) => {
                    lost.extend(damaged_files(&service, &diagnostics).await);
                    Ok(ScrubResponse { lost, done: true, ..progress_response(progress) })
                }
                Err(reason) => Err(error::stopped(reason)),
            },
            why = service.monitor().disk_stalled() => Err(ApiError::NotReady { what: why.to_string() }),
        };
        // The client may be gone.
        let _ = responses.send(done).await;
    }));
    Ok(ReceiverStream::new(receiver))
}

/// Describes damage to the other files that the node needs at startup.
async fn damaged_files(service: &Service, diagnostics: &Diagnostics) -> Vec<String> {
    let found = diagnostics.check_files(service.monitor().reserve_bytes()).await;
    found.into_iter().filter(|it| it.reason == FILE_DAMAGED).map(|it| it.what).collect()
}

fn progress_response(ScrubProgress { bytes, damaged, repaired }: ScrubProgress) -> ScrubResponse {
    ScrubResponse { bytes, damaged_segments: damaged, repaired_segments: repaired, ..ScrubResponse::default() }
}
