//! `log.v1.AdminService.Backup`: sends the committed entries of the log.

use crate::servers::shown_cluster_id;
use crate::service::Service;
use bytes::BytesMut;
use futures_util::Stream;
use seedlog_api::ApiError;
use seedlog_api::v1::{BackupRequest, BackupResponse};
use seedlog_log::put_frame;
use seedlog_raft::{BackupPart, Node};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

/// The stream ends after the last entry, when the node stops or its disk hangs, or when the client no longer listens.
///
/// # Errors
/// If the caller may not administrate the cluster.
pub fn backup(
    service: Service,
    request: BackupRequest,
) -> Result<impl Stream<Item = Result<BackupResponse, ApiError>>, ApiError> {
    let node = service.open_cluster()?.clone();
    let (answers, receiver) = mpsc::channel(1);
    drop(seedlog_runtime::spawn(async move {
        // One answer is in the channel, and the next one waits for it.
        let _charge = service.caller().account.charge(2 * service.limits().batch_bytes_max);
        let done = seedlog_runtime::select! {
            () = answers.closed() => return,
            () = service.stopping().wait() => Err(ApiError::ShuttingDown),
            sent = send(&service, &node, request.from_index, &answers) => sent,
        };
        if let Err(error) = done {
            // The client may be gone.
            let _ = answers.send(Err(error)).await;
        }
    }));
    Ok(ReceiverStream::new(receiver))
}

async fn send(
    service: &Service,
    node: &Node,
    from_index: u64,
    answers: &mpsc::Sender<Result<BackupResponse, ApiError>>,
) -> Result<(), ApiError> {
    let (mut end_index, confirmed) = node.backup_end().await.map_err(|error| service.read_error(error, ""))?;
    let cluster_id = shown_cluster_id(service.cluster_id());
    let mut answer = BackupResponse { cluster_id, end_index, confirmed, ..BackupResponse::default() };
    let mut next = from_index;
    // If the client is gone, the caller notices it.
    while answers.send(Ok(answer)).await.is_ok() && next < end_index {
        // The caller has the first entry already, and compares it.
        let reading = node.backup_part(next, end_index, next == from_index);
        let part = seedlog_runtime::select! {
            part = reading => part.map_err(|what| ApiError::Internal { what }),
            why = service.monitor().disk_stalled() => Err(ApiError::NotReady { what: why.to_string() }),
        }?;
        answer = BackupResponse::default();
        match part {
            BackupPart::Start { next_index, checkpoint } => {
                next = next_index;
                // The purge relied on relocations, which may come after the end so far.
                (end_index, answer.confirmed) =
                    node.backup_end().await.map_err(|error| service.read_error(error, ""))?;
                answer.end_index = end_index;
                for piece in checkpoint.iter() {
                    // The outer loop sends the last piece.
                    if !answer.checkpoint.is_empty() && answers.send(Ok(answer.clone())).await.is_err() {
                        return Ok(());
                    }
                    answer.checkpoint_crc = piece.crc();
                    answer.checkpoint = piece.into_bytes();
                }
            }
            BackupPart::Entries(entries) => {
                next += entries.len() as u64;
                let mut frames = BytesMut::new();
                entries.iter().for_each(|entry| put_frame(&mut frames, entry));
                answer.frames = frames.freeze();
            }
        }
    }
    Ok(())
}
