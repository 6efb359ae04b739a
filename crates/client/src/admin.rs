//! Administrative calls for nodes and the cluster.

use crate::client::Client;
use crate::error::Error;
use futures_util::{Stream, StreamExt as _, TryStreamExt as _};
use seedlog_api::v1::{
    BackupRequest, BackupResponse, ClaimTierRequest, CompactDeletedRequest, CompactDeletedResponse, DiagnoseRequest,
    DiagnoseResponse, EraseDeletedRequest, GetErasureRequest, GetErasureResponse, RaiseFeatureLevelRequest,
    RemoveServerRequest, ReplaceServerRequest, ReportBackupRequest, ScrubRequest, ScrubResponse,
    SetErasureDelayRequest, SetLogLevelsRequest, SurveyServersRequest, SurveyServersResponse, TransferLeaderRequest,
    VerifyTierRequest, VerifyTierResponse,
};
use seedlog_runtime::rpc::{wire, wire_stream};
use tonic::Status;

impl Client {
    /// Has the node ask each member for its response to [`Client::members`].
    ///
    /// # Errors
    /// Any [`Error`]. The call changes nothing.
    pub async fn survey_servers(&self) -> Result<SurveyServersResponse, Error> {
        self.unary(SurveyServersRequest {}, |request| async { self.admin.clone().survey_servers(request).await }).await
    }

    /// Makes the node check its whole log and repair damage with entries from its peers. Calls `progress` from time
    /// to time and returns the final result. If the peers are down, the call waits for them.
    ///
    /// # Errors
    /// If the node cannot be reached or ends the call.
    pub async fn scrub(&self, progress: impl FnMut(&ScrubResponse)) -> Result<ScrubResponse, Error> {
        let request = self.request(wire(ScrubRequest::default())?)?;
        let responses = self.admin.clone().scrub(request).await.map_err(|status| self.error(status))?;
        self.final_response(responses.into_inner(), |response| response.done, progress).await
    }

    /// Has the node check that its bucket has all evicted records. With `read`, it also checks their checksums.
    /// `progress` gets each response before the final one.
    ///
    /// # Errors
    /// If the node cannot be reached, or cannot use the bucket.
    pub async fn verify_tier(
        &self,
        read: bool,
        progress: impl FnMut(&VerifyTierResponse),
    ) -> Result<VerifyTierResponse, Error> {
        let request = self.request(wire(VerifyTierRequest { read })?)?;
        let responses = self.admin.clone().verify_tier(request).await.map_err(|status| self.error(status))?;
        self.final_response(responses.into_inner(), |response| response.done, progress).await
    }

    /// Passes the responses before the final one to `progress`.
    async fn final_response<M: prost::Message + Default>(
        &self,
        responses: impl Stream<Item = Result<M, Status>>,
        is_final: fn(&M) -> bool,
        mut progress: impl FnMut(&M),
    ) -> Result<M, Error> {
        let mut responses = std::pin::pin!(wire_stream(responses));
        while let Some(response) = responses.next().await {
            let response = response.map_err(|status| self.error(status))?;
            if is_final(&response) {
                return Ok(response);
            }
            progress(&response);
        }
        Err(Error::StreamEnded)
    }

    /// Declares that no other cluster uses this one's folder in tiered storage, and that the folder is at the node's
    /// `tier`. Returns the folder's URL. Call [`Client::verify_tier`] first.
    ///
    /// # Errors
    /// If the node cannot use the bucket. It is safe to retry the call.
    pub async fn claim_tier(&self) -> Result<String, Error> {
        let call = |request| async { self.admin.clone().claim_tier(request).await };
        Ok(self.unary(ClaimTierRequest {}, call).await?.folder_url)
    }

    /// Streams the committed entries of the node's log, starting at `from_index`, as raw protobuf messages. The crate
    /// `seedlog-backup` interprets them.
    ///
    /// # Errors
    /// If the node cannot be reached or refuses the call. An error in the stream ends it.
    pub async fn backup(
        &self,
        from_index: u64,
    ) -> Result<impl Stream<Item = Result<BackupResponse, Error>> + Send + use<>, Error> {
        let request = self.request(wire(BackupRequest { from_index })?)?;
        let responses = self.admin.clone().backup(request).await.map_err(|status| self.error(status))?.into_inner();
        let client = self.clone();
        Ok(wire_stream(responses).map_err(move |status| client.error(status)))
    }

    /// Tells the node how a scheduled backup has ended, and how old the last successful one may become. The node shows
    /// both in its metrics.
    ///
    /// # Errors
    /// If the caller may not take backups. It is safe to retry the call.
    pub async fn report_backup(&self, has_succeeded: bool, age_ms_max: u64) -> Result<(), Error> {
        let call = |request| async { self.admin.clone().report_backup(request).await };
        self.unary(ReportBackupRequest { has_succeeded, age_ms_max, has_gap: false }, call).await.map(drop)
    }

    /// Tells the node that a scheduled backup has missed records.
    ///
    /// # Errors
    /// As [`Client::report_backup`].
    pub async fn report_backup_gap(&self) -> Result<(), Error> {
        let call = |request| async { self.admin.clone().report_backup(request).await };
        self.unary(ReportBackupRequest { has_gap: true, ..ReportBackupRequest::default() }, call).await.map(drop)
    }

    /// Removes the node with this id from the cluster. [`Client::servers`] lists the ids.
    ///
    /// # Errors
    /// [`ApiError::UnknownServer`](crate::ApiError::UnknownServer),
    /// [`ApiError::LastVoter`](crate::ApiError::LastVoter),
    /// [`ApiError::ChangeInProgress`](crate::ApiError::ChangeInProgress): the cluster is unchanged. If
    /// [`Error::outcome`] is unknown, the node may be removed.
    pub async fn remove_server(&self, id: &str) -> Result<(), Error> {
        let call = |request| async { self.admin.clone().remove_server(request).await };
        self.unary(RemoveServerRequest { id: id.to_owned() }, call).await.map(|_| ())
    }

    /// Makes the node `new_id` a voter and removes the voter `old_id` from the cluster, in one change.
    ///
    /// # Errors
    /// Those of [`Client::remove_server`], and [`ApiError::ChangeRefused`](crate::ApiError::ChangeRefused) with the
    /// reason.
    pub async fn replace_server(&self, old_id: &str, new_id: &str) -> Result<(), Error> {
        let call = |request| async { self.admin.clone().replace_server(request).await };
        let request = ReplaceServerRequest { old_id: old_id.to_owned(), new_id: new_id.to_owned() };
        self.unary(request, call).await.map(|_| ())
    }

    /// Raises the feature level of the cluster to the newest one that a member supports, and returns it. After that, no
    /// member can go back to an older version.
    ///
    /// # Errors
    /// [`ApiError::ChangeRefused`](crate::ApiError::ChangeRefused) with the members that do not support this level. If
    /// [`Error::outcome`] is unknown, the level may be raised. It is safe to retry the call.
    pub async fn raise_feature_level(&self) -> Result<u32, Error> {
        let call = |request| async { self.admin.clone().raise_feature_level(request).await };
        Ok(self.unary(RaiseFeatureLevelRequest {}, call).await?.feature_level)
    }

    /// Starts to erase all deleted records from the disks of all members. That is done when [`Client::erasure`] no
    /// longer reports the request.
    ///
    /// # Errors
    /// [`ApiError::ChangeRefused`](crate::ApiError::ChangeRefused) with the reason. It is safe to retry the call.
    pub async fn erase_deleted(&self) -> Result<(), Error> {
        let call = |request| async { self.admin.clone().erase_deleted(request).await };
        self.unary(EraseDeletedRequest {}, call).await.map(drop)
    }

    /// Makes the leader remove the values of deleted keys from the compacted topics, and tells how far it has come. Pass
    /// 0, and then the `end_index` of the response until it `is_done`. Then [`Client::erase_deleted`] covers them.
    ///
    /// # Errors
    /// [`ApiError::NoLeader`](crate::ApiError::NoLeader) at a follower. It is safe to retry the call.
    pub async fn compact_deleted(&self, end_index: u64) -> Result<CompactDeletedResponse, Error> {
        let call = |request| async { self.admin.clone().compact_deleted(request).await };
        self.unary(CompactDeletedRequest { end_index }, call).await
    }

    /// Tells whether deleted records may still be on a disk, and how far an erasure has come.
    ///
    /// # Errors
    /// [`ApiError::ChangeRefused`](crate::ApiError::ChangeRefused) below feature level 7. The call changes nothing.
    pub async fn erasure(&self) -> Result<GetErasureResponse, Error> {
        let call = |request| async { self.admin.clone().get_erasure(request).await };
        self.unary(GetErasureRequest {}, call).await
    }

    /// Sets how long deleted records wait for an automatic erasure. `None` turns automatic erasures off.
    ///
    /// # Errors
    /// If the delay is below a second, or the feature level below 7. It is safe to retry the call.
    pub async fn set_erasure_delay(&self, delay_ms: Option<u64>) -> Result<(), Error> {
        let request = SetErasureDelayRequest { delay_ms: delay_ms.unwrap_or(0), never: delay_ms.is_none() };
        let call = |request| async { self.admin.clone().set_erasure_delay(request).await };
        self.unary(request, call).await.map(drop)
    }

    /// Makes the node `id` the leader, or without an id the voter with the longest log. Returns the id of the new
    /// leader, if the asked node already knows it.
    ///
    /// # Errors
    /// [`ApiError::UnknownServer`](crate::ApiError::UnknownServer),
    /// [`ApiError::NotAVoter`](crate::ApiError::NotAVoter): the leader is unchanged. If [`Error::outcome`] is unknown,
    /// the node may lead.
    pub async fn transfer_leader(&self, id: Option<&str>) -> Result<Option<String>, Error> {
        let request = TransferLeaderRequest { id: id.unwrap_or_default().to_owned() };
        let call = |request| async { self.admin.clone().transfer_leader(request).await };
        let response = self.unary(request, call).await?;
        Ok(Some(response.id).filter(|id| !id.is_empty()))
    }

    /// Changes the levels of the node's log until it stops, and returns the levels in force. A level is `MODULE=LEVEL`,
    /// or `LEVEL` for all modules without a level of their own. Without levels, nothing changes.
    ///
    /// # Errors
    /// [`ApiError::Malformed`](crate::ApiError::Malformed) names the wrong level: nothing has changed.
    pub async fn set_log_levels(&self, levels: &[String]) -> Result<String, Error> {
        let call = |request| async { self.admin.clone().set_log_levels(request).await };
        Ok(self.unary(SetLogLevelsRequest { levels: levels.to_vec() }, call).await?.filter)
    }

    /// Returns the problems that the node finds in its settings, its files and its machine. With `with_details`, the
    /// response also has its newest log lines and its metrics.
    ///
    /// # Errors
    /// Any [`Error`]. The call changes nothing.
    pub async fn diagnose(&self, with_details: bool) -> Result<DiagnoseResponse, Error> {
        let call = |request| async { self.admin.clone().diagnose(request).await };
        self.unary(DiagnoseRequest { with_details }, call).await
    }
}
