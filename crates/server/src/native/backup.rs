//! `log.v1.AdminService.Backup`: streams the committed entries of the log to a backup client.
//!
//! The first response announces the index at which the backup ends. If requested entries have been purged, the stream
//! sends a checkpoint in their place and continues after it.

use crate::service::Service;
use bytes::BytesMut;
use futures_util::Stream;
use seedlog_api::ApiError;
use seedlog_api::v1::{BackupRequest, BackupResponse};
use seedlog_auth::Permission;
use seedlog_log::put_frame;
use seedlog_raft::{BackupPart, Node};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

/// Starts a task that reads the log from `request.from_index` on, and returns the stream of its responses.
///
/// The stream ends after the last entry, when the node stops or its disk hangs, or when the client no longer listens.
///
/// # Errors
/// If the policy file does not make the caller an administrator of the cluster.
pub fn backup(
    service: Service,
    request: BackupRequest,
) -> Result<impl Stream<Item = Result<BackupResponse, ApiError>>, ApiError> {
    let node = service.open_cluster_for(Permission::BACKUP)?.node().clone();
    let (responses, receiver) = mpsc::channel(1);
    drop(seedlog_runtime::spawn(async move {
        // Account for two responses: one in the channel and one waiting to enter it.
        let _charge = service.caller().account.charge(2 * service.limits().batch_bytes_max);
        let done = seedlog_runtime::select! {
            () = responses.closed() => return,
            () = service.stopping().wait() => Err(ApiError::ShuttingDown),
            revoked = service.revoked() => Err(revoked),
            sent = send(&service, &node, request.from_index, &responses) => sent,
        };
        if let Err(error) = done {
            // The client may be gone.
            let _ = responses.send(Err(error)).await;
        }
    }));
    Ok(ReceiverStream::new(receiver))
}

async fn send(
    service: &Service,
    node: &Node,
    from_index: u64,
    responses: &mpsc::Sender<Result<BackupResponse, ApiError>>,
) -> Result<(), ApiError> {
    let (mut end_index, confirmed) = node.backup_end().await.map_err(|error| service.read_error(error, ""))?;
    let cluster_id = service.cluster_id().to_string();
    let mut response = BackupResponse { cluster_id, end_index, confirmed, ..BackupResponse::default() };
    let mut next = from_index;
    // A send fails only if the client has disconnected, which needs no error.
    while responses.send(Ok(response)).await.is_ok() && next < end_index {
        // An incremental backup already has the first entry, and compares it with its own copy.
        let reading = node.backup_part(next, end_index, next == from_index);
        let part = seedlog_runtime::select! {
            part = reading => part.map_err(|what| ApiError::Internal { what }),
            why = service.monitor().disk_stalled() => Err(ApiError::NotReady { what: why.to_string() }),
        }?;
        response = BackupResponse::default();
        match part {
            BackupPart::Start { next_index, checkpoint } => {
                next = next_index;
                // Extend the backup: live records of the purged segments may have been relocated past its end.
                (end_index, response.confirmed) =
                    node.backup_end().await.map_err(|error| service.read_error(error, ""))?;
                response.end_index = end_index;
                for piece in checkpoint.iter() {
                    // The outer loop sends the last piece.
                    if !response.checkpoint.is_empty() && responses.send(Ok(response.clone())).await.is_err() {
                        return Ok(());
                    }
                    response.checkpoint_crc = piece.crc();
                    response.checkpoint = piece.into_bytes();
                }
            }
            BackupPart::Entries(entries) => {
                next += entries.len() as u64;
                let mut frames = BytesMut::new();
                for entry in &entries {
                    put_frame(&mut frames, entry);
                }
                response.frames = frames.freeze();
            }
        }
    }
    Ok(())
}
