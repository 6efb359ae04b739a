//! The calls of `log.v1.AdminService` that verify and claim tiered storage.

use crate::service::Service;
use futures_util::Stream;
use seedlog_api::ApiError;
use seedlog_api::v1::{ClaimTierRequest, ClaimTierResponse, LostOffsets, VerifyTierRequest, VerifyTierResponse};
use seedlog_auth::Permission;
use seedlog_broker::{Verification, VerifyDepth};
use seedlog_state::topics::{PartitionId, Topics};
use std::ops::Range;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

const LISTED_RANGES_MAX: usize = 1000;

/// Starts the check in a new task, and returns the stream of its progress reports.
///
/// # Errors
/// If the caller may not administer the cluster, or if there is no leader.
pub async fn verify_tier(
    service: Service,
    request: VerifyTierRequest,
) -> Result<impl Stream<Item = Result<VerifyTierResponse, ApiError>>, ApiError> {
    let broker = service.open_cluster_for(Permission::ALTER)?.clone();
    service.confirm().await?;
    let topics = service.monitor().state().topics;
    let depth = if request.read { VerifyDepth::Content } else { VerifyDepth::Listing };

    let (responses, receiver) = mpsc::channel(1);
    drop(seedlog_runtime::spawn(async move {
        // A client that reads slowly misses a message and gets a later one.
        let report = |so_far: &Verification| drop(responses.try_send(Ok(progress_response(so_far))));
        let tier = broker.tier();
        let done = seedlog_runtime::select! {
            () = responses.closed() => return,
            () = service.stopping().wait() => Err(ApiError::ShuttingDown),
            revoked = service.revoked() => Err(revoked),
            verified = tier.verify(&topics, depth, report) => match verified {
                Ok(verified) => Ok(final_response(&verified, &service.monitor().state().topics)),
                Err(error) => Err(ApiError::TierUnavailable { what: error.to_string() }),
            },
        };
        // The client may be gone.
        let _ = responses.send(done).await;
    }));
    Ok(ReceiverStream::new(receiver))
}

fn progress_response(so_far: &Verification) -> VerifyTierResponse {
    VerifyTierResponse { objects: so_far.objects, bytes: so_far.bytes, ..VerifyTierResponse::default() }
}

/// Leaves out the offsets that `topics` has trimmed since the check began, because their objects may be deleted.
fn final_response(verified: &Verification, topics: &Topics) -> VerifyTierResponse {
    let describe = |(id, offsets): &(PartitionId, Range<u64>)| {
        let place = topics.topic_partition(*id)?;
        let first_offset = offsets.start.max(topics.partition(*id)?.first_offset);
        let topic = topics.get(place.topic)?.name.to_string();
        (first_offset < offsets.end).then_some(LostOffsets {
            topic,
            partition: place.number,
            first_offset,
            next_offset: offsets.end,
        })
    };
    let lost = verified.lost.iter().filter_map(describe);
    VerifyTierResponse {
        done: true,
        lost_offset_count: lost.clone().map(|it| it.next_offset - it.first_offset).sum(),
        lost: lost.take(LISTED_RANGES_MAX).collect(),
        ..progress_response(verified)
    }
}

pub async fn claim_tier(service: &Service, _: ClaimTierRequest) -> Result<ClaimTierResponse, ApiError> {
    let claimed = service.open_cluster_for(Permission::ALTER)?.tier().claim().await;
    let refuse = |what| ApiError::ChangeRefused { what };
    Ok(ClaimTierResponse { folder_url: claimed.map_err(|failure| service.tier_error(failure, refuse))? })
}
