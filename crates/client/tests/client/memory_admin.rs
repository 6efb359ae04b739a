//! Describes the only topic of the log in memory. A producer needs no other call of this service.

use futures_util::stream::BoxStream;
use seedlog_api::v1::*;
use tonic::{Request, Response, Status, async_trait};

pub struct MemoryAdmin;

macro_rules! admin_without {
    ($($call:ident($request:ty) -> $answer:ty;)*) => {
        #[async_trait]
        impl admin_server::Admin for MemoryAdmin {
            type ScrubStream = BoxStream<'static, Result<ScrubResponse, Status>>;
            type VerifyTierStream = BoxStream<'static, Result<VerifyTierResponse, Status>>;
            type BackupStream = BoxStream<'static, Result<BackupResponse, Status>>;

            async fn describe_topic(
                &self,
                _: Request<DescribeTopicRequest>,
            ) -> Result<Response<DescribeTopicResponse>, Status> {
                let topic = Some(Topic { partitions: vec![Partition::default()], ..Topic::default() });
                Ok(Response::new(DescribeTopicResponse { topic, batch_bytes_max: 4 << 20, ..Default::default() }))
            }

            $(async fn $call(&self, _: Request<$request>) -> Result<Response<$answer>, Status> {
                Err(Status::unimplemented(stringify!($call)))
            })*
        }
    };
}

admin_without! {
    create_topic(CreateTopicRequest) -> CreateTopicResponse;
    list_topics(ListTopicsRequest) -> ListTopicsResponse;
    set_topic(SetTopicRequest) -> SetTopicResponse;
    delete_topic(DeleteTopicRequest) -> DeleteTopicResponse;
    trim(TrimRequest) -> TrimResponse;
    continue_at(ContinueAtRequest) -> ContinueAtResponse;
    list_transactions(ListTransactionsRequest) -> ListTransactionsResponse;
    abort_transaction(AbortTransactionRequest) -> AbortTransactionResponse;
    get_topic_defaults(GetTopicDefaultsRequest) -> GetTopicDefaultsResponse;
    set_topic_defaults(SetTopicDefaultsRequest) -> SetTopicDefaultsResponse;
    set_user(SetUserRequest) -> SetUserResponse;
    list_users(ListUsersRequest) -> ListUsersResponse;
    set_quota(SetQuotaRequest) -> SetQuotaResponse;
    list_clients(ListClientsRequest) -> ListClientsResponse;
    survey_servers(SurveyServersRequest) -> SurveyServersResponse;
    list_quotas(ListQuotasRequest) -> ListQuotasResponse;
    delete_user(DeleteUserRequest) -> DeleteUserResponse;
    create_acls(CreateAclsRequest) -> CreateAclsResponse;
    list_acls(ListAclsRequest) -> ListAclsResponse;
    delete_acls(DeleteAclsRequest) -> DeleteAclsResponse;
    check_access(CheckAccessRequest) -> CheckAccessResponse;
    remove_server(RemoveServerRequest) -> RemoveServerResponse;
    transfer_leader(TransferLeaderRequest) -> TransferLeaderResponse;
    replace_server(ReplaceServerRequest) -> ReplaceServerResponse;
    raise_feature_level(RaiseFeatureLevelRequest) -> RaiseFeatureLevelResponse;
    compact_deleted(CompactDeletedRequest) -> CompactDeletedResponse;
    erase_deleted(EraseDeletedRequest) -> EraseDeletedResponse;
    get_erasure(GetErasureRequest) -> GetErasureResponse;
    set_erasure_delay(SetErasureDelayRequest) -> SetErasureDelayResponse;
    report_backup(ReportBackupRequest) -> ReportBackupResponse;
    set_log_levels(SetLogLevelsRequest) -> SetLogLevelsResponse;
    diagnose(DiagnoseRequest) -> DiagnoseResponse;
    verify_tier(VerifyTierRequest) -> Self::VerifyTierStream;
    claim_tier(ClaimTierRequest) -> ClaimTierResponse;
    scrub(ScrubRequest) -> Self::ScrubStream;
    backup(BackupRequest) -> Self::BackupStream;
}
