//! The gRPC transport of `log.v1`. It implements tonic's generated service traits by identifying the caller, starting a
//! [`Call`] for the metrics, and delegating to a handler, most of which are in `native/`.

pub(crate) mod admission;
#[cfg(not(madsim))]
mod health;
mod leader_hint;
#[cfg(not(madsim))]
mod message_limit;
#[cfg(not(madsim))]
mod quota_gate;
#[cfg(not(madsim))]
mod reflection;

use crate::access::{acls, users};
use crate::call::{Call, CallStream, Method};
use crate::diagnostics::Diagnostics;
use crate::diagnostics::backup_reports::report_backup;
use crate::limits::{MESSAGE_BYTES_MAX, SMALL_REQUEST_BYTES_MAX, group_request_bytes_max};
use crate::native::backup::backup;
use crate::native::consume::PartitionConsumer;
use crate::native::consume_stream::consume_stream;
use crate::native::produce_stream::run_produce_stream;
use crate::native::scrub::scrub;
use crate::native::{self, NativeState};
use crate::quotas;
use crate::service::Service;
use crate::stage::ServingNode;
use crate::topics::defaults;
use futures_util::stream::BoxStream;
use futures_util::{Stream, StreamExt as _, TryStreamExt as _};
use prost::Message;
use seedlog_api::ApiError;
use seedlog_api::v1::admin_server::{Admin, AdminServer};
use seedlog_api::v1::group_service_server::{GroupService, GroupServiceServer};
use seedlog_api::v1::log_server::{Log, LogServer};
use seedlog_api::v1::*;
use seedlog_runtime::buggify::Threshold;
use seedlog_runtime::rpc::{Services, is_undecodable, wire, wire_stream};
use seedlog_runtime::watch;
use std::sync::Arc;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::metadata::MetadataValue;
use tonic::{Request, Response, Status, Streaming};
use tracing::Instrument as _;

/// How many responses of a produce stream may wait for the transport.
const QUEUED_RESPONSES_MAX: Threshold = Threshold::new(16, "small_windows", 1);

/// Adds the services of `log.v1` to what a listener serves.
pub fn add_api_services(services: Services, node: ServingNode) -> Services {
    let ServingNode { service, native, diagnostics, .. } = node;
    let grpc = GrpcHandler { service: service.clone(), native, diagnostics };
    let log = LogServer::new(grpc.clone())
        .max_decoding_message_size(MESSAGE_BYTES_MAX)
        .max_encoding_message_size(MESSAGE_BYTES_MAX);
    #[cfg(not(madsim))]
    let log = message_limit::PerMethodSizeLimit(log);
    #[cfg(not(madsim))]
    let log = quota_gate::QuotaGate { inner: log, service: service.clone() };
    let undecodable = move |path: &str| {
        if let Some(method) = Method::from_path(path) {
            service.begin_call(method, |_| None).end(Some(&ApiError::Malformed { what: String::new() }));
        }
    };
    services
        .on_undecodable(Arc::new(undecodable))
        .add(log)
        .add(GroupServiceServer::new(grpc.clone()).max_decoding_message_size(group_request_bytes_max()))
        .add(AdminServer::new(grpc).max_decoding_message_size(SMALL_REQUEST_BYTES_MAX))
}

#[derive(Clone)]
struct GrpcHandler {
    service: Service,
    native: Arc<NativeState>,
    diagnostics: Arc<Diagnostics>,
}

impl GrpcHandler {
    fn called_by<M>(&self, request: &Request<M>) -> Service {
        let cluster = request.metadata().get(seedlog_api::CLUSTER).and_then(|id| id.to_str().ok());
        self.service.called_by(request.extensions().get()).expecting_cluster(cluster)
    }

    fn begin<M>(&self, method: Method, request: &Request<M>) -> (Service, Call) {
        let service = self.called_by(request);
        let call = service.begin_call(method, |name| request.metadata().get(name)?.to_str().ok());
        (service.in_call(&call), call)
    }

    /// Handles a call with one request and one response.
    async fn unary<Q: Message + Default, A: Message + Default>(
        &self,
        method: Method,
        request: Request<Q>,
        run: impl AsyncFnOnce(&Service, Q) -> Result<A, ApiError>,
    ) -> Reply<A> {
        let (service, call) = self.begin(method, &request);
        let response = run_call(&service, call, request, run).await?;
        Ok(Response::new(wire(response)?))
    }

    /// As [`GrpcHandler::unary`], with a hint for clients that look for the leader.
    async fn unary_with_hint<Q: Message + Default, A: Message + Default>(
        &self,
        method: Method,
        request: Request<Q>,
        run: impl AsyncFnOnce(&Service, Q) -> Result<A, ApiError>,
    ) -> Reply<A> {
        let (service, call) = self.begin(method, &request);
        let response = run_call(&service, call, request, run).await;
        leader_hint::reply_with_hint(&service, response)
    }

    /// Handles a call that has one request and a stream of responses.
    async fn stream<Q, A, S>(
        &self,
        method: Method,
        request: Request<Q>,
        run: impl AsyncFnOnce(Service, Q) -> Result<S, ApiError>,
    ) -> Reply<ResponseStream<A>>
    where
        Q: Message + Default,
        A: Message + Default + 'static,
        S: Stream<Item = Result<A, ApiError>> + Send + 'static,
    {
        let (service, call) = self.begin(method, &request);
        let responses = match decode_request(request) {
            Ok(request) => run(service, request).await,
            Err(malformed) => Err(malformed),
        };
        match responses {
            Ok(responses) => {
                let responses = CallStream::new(responses, Some(call)).map_err(Status::from);
                Ok(Response::new(wire_stream(responses).boxed()))
            }
            Err(refused) => {
                call.end(Some(&refused));
                Err(refused.into())
            }
        }
    }
}

/// Decodes the request, runs its handler, and ends the call with the outcome.
async fn run_call<Q: Message + Default, A>(
    service: &Service,
    call: Call,
    request: Request<Q>,
    run: impl AsyncFnOnce(&Service, Q) -> Result<A, ApiError>,
) -> Result<A, ApiError> {
    let response = match decode_request(request) {
        Ok(request) => run(service, request).instrument(call.log_span()).await,
        Err(malformed) => Err(malformed),
    };
    call.end(response.as_ref().err());
    response
}

type Reply<M> = Result<Response<M>, Status>;
type ResponseStream<M> = BoxStream<'static, Result<M, Status>>;

#[tonic::async_trait]
impl Log for GrpcHandler {
    type ConsumeStreamStream = ResponseStream<ConsumeResponse>;
    type ProduceStreamStream = ResponseStream<ProduceResponse>;

    async fn produce(&self, request: Request<ProduceRequest>) -> Reply<ProduceResponse> {
        // The simulated transport passes on whole messages, so it has no place for `quota_gate.rs`.
        #[cfg(madsim)]
        self.called_by(&request).wait_for_quota(seedlog_state::quotas::QuotaKind::Producer).await?;
        let handler = async |service: &Service, request| native::produce::produce(service, &self.native, request).await;
        self.unary_with_hint(Method::Produce, request, handler).await
    }

    async fn consume(&self, request: Request<ConsumeRequest>) -> Reply<ConsumeResponse> {
        let (service, mut call) = self.begin(Method::Consume, &request);
        if request.get_ref().wait_ms > 0 {
            call.mark_as_waiting();
        }
        let handler = async |service: &Service, request| native::consume::consume(service, &self.native, request).await;
        let response = run_call(&service, call, request, handler).await?;
        Ok(Response::new(wire(response)?))
    }

    async fn search(&self, request: Request<SearchRequest>) -> Reply<SearchResponse> {
        let handler = async |service: &Service, request| native::search::search(service, &self.native, request).await;
        self.unary(Method::Search, request, handler).await
    }

    async fn consume_stream(&self, request: Request<ConsumeRequest>) -> Reply<ResponseStream<ConsumeResponse>> {
        let tail = async |service, request| {
            consume_stream(PartitionConsumer::open(&service, &self.native, &request).await?, request).await
        };
        let mut response = self.stream(Method::ConsumeStream, request, tail).await?;
        if let Some(bookmark) = self.service.bookmark() {
            let value = bookmark.to_string().parse().expect("a bookmark is ASCII");
            response.metadata_mut().insert(seedlog_api::BOOKMARK, value);
        }
        Ok(response)
    }

    async fn produce_stream(
        &self,
        request: Request<Streaming<ProduceRequest>>,
    ) -> Reply<ResponseStream<ProduceResponse>> {
        let service = self.called_by(&request).in_stream();
        let requests = wire_stream(request.into_inner()).map_err(malformed_if_undecodable);
        let (sender, responses) = mpsc::channel(QUEUED_RESPONSES_MAX.get());
        seedlog_runtime::spawn(run_produce_stream(service.clone(), self.native.clone(), requests, sender));
        let responses = Response::new(wire_stream(ReceiverStream::new(responses)).boxed());
        Ok(leader_hint::with_hint(&service, responses))
    }

    async fn register_producer(&self, request: Request<RegisterProducerRequest>) -> Reply<RegisterProducerResponse> {
        self.unary_with_hint(Method::RegisterProducer, request, native::produce::register_producer).await
    }

    async fn get_servers(&self, request: Request<GetServersRequest>) -> Reply<GetServersResponse> {
        let handler = async |service: &Service, _| native::servers::get_servers(service, &self.diagnostics).await;
        let (service, call) = self.begin(Method::GetServers, &request);
        let response = run_call(&service, call, request, handler).await;
        let Err(ApiError::PermissionDenied { what }) = response else { return Ok(Response::new(wire(response?)?)) };
        // The client of *Distributed Services with Go* waits forever if its resolver gets an error here. Give it this
        // node's address instead, so that it makes its actual call and sees the refusal there.
        let mut response = Response::new(wire(native::servers::only_this_server(&service))?);
        response.metadata_mut().insert_bin(seedlog_api::REFUSAL, MetadataValue::from_bytes(what.as_bytes()));
        Ok(response)
    }
}

#[tonic::async_trait]
impl Admin for GrpcHandler {
    type ScrubStream = ResponseStream<ScrubResponse>;
    type VerifyTierStream = ResponseStream<VerifyTierResponse>;
    type BackupStream = ResponseStream<BackupResponse>;

    async fn trim(&self, request: Request<TrimRequest>) -> Reply<TrimResponse> {
        self.unary_with_hint(Method::Trim, request, native::topics::trim).await
    }

    async fn continue_at(&self, request: Request<ContinueAtRequest>) -> Reply<ContinueAtResponse> {
        self.unary_with_hint(Method::ContinueAt, request, native::topics::continue_at).await
    }

    async fn create_topic(&self, request: Request<CreateTopicRequest>) -> Reply<CreateTopicResponse> {
        self.unary_with_hint(Method::CreateTopic, request, native::topics::create_topic).await
    }

    async fn list_topics(&self, request: Request<ListTopicsRequest>) -> Reply<ListTopicsResponse> {
        self.unary_with_hint(Method::ListTopics, request, native::topics::list_topics).await
    }

    async fn describe_topic(&self, request: Request<DescribeTopicRequest>) -> Reply<DescribeTopicResponse> {
        self.unary_with_hint(Method::DescribeTopic, request, native::topics::describe_topic).await
    }

    async fn set_topic(&self, request: Request<SetTopicRequest>) -> Reply<SetTopicResponse> {
        self.unary_with_hint(Method::SetTopic, request, native::topics::set_topic).await
    }

    async fn get_topic_defaults(&self, request: Request<GetTopicDefaultsRequest>) -> Reply<GetTopicDefaultsResponse> {
        self.unary_with_hint(Method::GetTopicDefaults, request, defaults::get_topic_defaults).await
    }

    async fn set_topic_defaults(&self, request: Request<SetTopicDefaultsRequest>) -> Reply<SetTopicDefaultsResponse> {
        self.unary_with_hint(Method::SetTopicDefaults, request, defaults::set_topic_defaults).await
    }

    async fn delete_topic(&self, request: Request<DeleteTopicRequest>) -> Reply<DeleteTopicResponse> {
        self.unary_with_hint(Method::DeleteTopic, request, native::topics::delete_topic).await
    }

    async fn list_transactions(&self, request: Request<ListTransactionsRequest>) -> Reply<ListTransactionsResponse> {
        self.unary_with_hint(Method::ListTransactions, request, native::transactions::list_transactions).await
    }

    async fn abort_transaction(&self, request: Request<AbortTransactionRequest>) -> Reply<AbortTransactionResponse> {
        self.unary_with_hint(Method::AbortTransaction, request, native::transactions::abort_transaction).await
    }

    async fn set_user(&self, request: Request<SetUserRequest>) -> Reply<SetUserResponse> {
        self.unary_with_hint(Method::SetUser, request, users::set_user).await
    }

    async fn list_users(&self, request: Request<ListUsersRequest>) -> Reply<ListUsersResponse> {
        self.unary_with_hint(Method::ListUsers, request, users::list_users).await
    }

    async fn delete_user(&self, request: Request<DeleteUserRequest>) -> Reply<DeleteUserResponse> {
        self.unary_with_hint(Method::DeleteUser, request, users::delete_user).await
    }

    async fn set_quota(&self, request: Request<SetQuotaRequest>) -> Reply<SetQuotaResponse> {
        self.unary_with_hint(Method::SetQuota, request, quotas::set_quota).await
    }

    async fn list_quotas(&self, request: Request<ListQuotasRequest>) -> Reply<ListQuotasResponse> {
        self.unary_with_hint(Method::ListQuotas, request, quotas::list_quotas).await
    }

    async fn list_clients(&self, request: Request<ListClientsRequest>) -> Reply<ListClientsResponse> {
        self.unary_with_hint(Method::ListClients, request, native::clients::list_clients).await
    }

    async fn survey_servers(&self, request: Request<SurveyServersRequest>) -> Reply<SurveyServersResponse> {
        let handler = async |service: &Service, request| {
            native::survey::survey_servers(service, &self.diagnostics, request).await
        };
        self.unary_with_hint(Method::SurveyServers, request, handler).await
    }

    async fn create_acls(&self, request: Request<CreateAclsRequest>) -> Reply<CreateAclsResponse> {
        self.unary_with_hint(Method::CreateAcls, request, acls::create_acls).await
    }

    async fn list_acls(&self, request: Request<ListAclsRequest>) -> Reply<ListAclsResponse> {
        self.unary_with_hint(Method::ListAcls, request, acls::list_acls).await
    }

    async fn delete_acls(&self, request: Request<DeleteAclsRequest>) -> Reply<DeleteAclsResponse> {
        self.unary_with_hint(Method::DeleteAcls, request, acls::delete_acls).await
    }

    async fn check_access(&self, request: Request<CheckAccessRequest>) -> Reply<CheckAccessResponse> {
        self.unary_with_hint(Method::CheckAccess, request, acls::check_access).await
    }

    async fn remove_server(&self, request: Request<RemoveServerRequest>) -> Reply<RemoveServerResponse> {
        self.unary_with_hint(Method::RemoveServer, request, native::admin::remove_server).await
    }

    async fn replace_server(&self, request: Request<ReplaceServerRequest>) -> Reply<ReplaceServerResponse> {
        self.unary_with_hint(Method::ReplaceServer, request, native::admin::replace_server).await
    }

    async fn transfer_leader(&self, request: Request<TransferLeaderRequest>) -> Reply<TransferLeaderResponse> {
        self.unary_with_hint(Method::TransferLeader, request, native::admin::transfer_leader).await
    }

    async fn raise_feature_level(
        &self,
        request: Request<RaiseFeatureLevelRequest>,
    ) -> Reply<RaiseFeatureLevelResponse> {
        self.unary_with_hint(Method::RaiseFeatureLevel, request, native::admin::raise_feature_level).await
    }

    async fn compact_deleted(&self, request: Request<CompactDeletedRequest>) -> Reply<CompactDeletedResponse> {
        self.unary_with_hint(Method::CompactDeleted, request, native::erasure::compact_deleted).await
    }

    async fn erase_deleted(&self, request: Request<EraseDeletedRequest>) -> Reply<EraseDeletedResponse> {
        self.unary_with_hint(Method::EraseDeleted, request, native::erasure::erase_deleted).await
    }

    async fn get_erasure(&self, request: Request<GetErasureRequest>) -> Reply<GetErasureResponse> {
        self.unary_with_hint(Method::GetErasure, request, native::erasure::get_erasure).await
    }

    async fn set_erasure_delay(&self, request: Request<SetErasureDelayRequest>) -> Reply<SetErasureDelayResponse> {
        self.unary_with_hint(Method::SetErasureDelay, request, native::erasure::set_erasure_delay).await
    }

    async fn report_backup(&self, request: Request<ReportBackupRequest>) -> Reply<ReportBackupResponse> {
        let report = async |service: &Service, request| report_backup(service, &self.diagnostics, request);
        self.unary(Method::ReportBackup, request, report).await
    }

    async fn set_log_levels(&self, request: Request<SetLogLevelsRequest>) -> Reply<SetLogLevelsResponse> {
        let set =
            async |service: &Service, request| native::diagnose::set_log_levels(service, &self.diagnostics, request);
        self.unary(Method::SetLogLevels, request, set).await
    }

    async fn diagnose(&self, request: Request<DiagnoseRequest>) -> Reply<DiagnoseResponse> {
        let handler =
            async |service: &Service, request| native::diagnose::diagnose(service, &self.diagnostics, request).await;
        self.unary(Method::Diagnose, request, handler).await
    }

    async fn verify_tier(&self, request: Request<VerifyTierRequest>) -> Reply<Self::VerifyTierStream> {
        self.stream(Method::VerifyTier, request, native::tier::verify_tier).await
    }

    async fn claim_tier(&self, request: Request<ClaimTierRequest>) -> Reply<ClaimTierResponse> {
        self.unary_with_hint(Method::ClaimTier, request, native::tier::claim_tier).await
    }

    async fn scrub(&self, request: Request<ScrubRequest>) -> Reply<Self::ScrubStream> {
        self.stream(Method::Scrub, request, async |service, request| scrub(service, self.diagnostics.clone(), request))
            .await
    }

    async fn backup(&self, request: Request<BackupRequest>) -> Reply<Self::BackupStream> {
        self.stream(Method::Backup, request, async |service, request| backup(service, request)).await
    }
}

#[tonic::async_trait]
impl GroupService for GrpcHandler {
    async fn get_offsets(&self, request: Request<GetOffsetsRequest>) -> Reply<GetOffsetsResponse> {
        self.unary_with_hint(Method::GetOffsets, request, native::groups::get_offsets).await
    }

    async fn commit_offsets(&self, request: Request<CommitOffsetsRequest>) -> Reply<CommitOffsetsResponse> {
        self.unary_with_hint(Method::CommitOffsets, request, native::groups::commit_offsets).await
    }

    async fn list_groups(&self, request: Request<ListGroupsRequest>) -> Reply<ListGroupsResponse> {
        let handler =
            async |service: &Service, request| native::groups::list_groups(service, &self.diagnostics, request).await;
        self.unary_with_hint(Method::ListGroups, request, handler).await
    }

    async fn describe_group(&self, request: Request<DescribeGroupRequest>) -> Reply<DescribeGroupResponse> {
        let handler = async |service: &Service, request| {
            native::groups::describe_group(service, &self.diagnostics, request).await
        };
        self.unary_with_hint(Method::DescribeGroup, request, handler).await
    }

    async fn delete_group(&self, request: Request<DeleteGroupRequest>) -> Reply<DeleteGroupResponse> {
        self.unary_with_hint(Method::DeleteGroup, request, native::groups::delete_group).await
    }

    async fn set_share_group(&self, request: Request<SetShareGroupRequest>) -> Reply<SetShareGroupResponse> {
        self.unary_with_hint(Method::SetShareGroup, request, native::groups::set_share_group).await
    }
}

/// Extracts the message of a request. `wire` stands in for the encoding step in the simulation.
fn decode_request<M: Message + Default>(request: Request<M>) -> Result<M, ApiError> {
    wire(request.into_inner()).map_err(|status| ApiError::Malformed { what: status.message().to_owned() })
}

/// Reports an undecodable request as the client's error, and leaves any other status unchanged.
fn malformed_if_undecodable(status: Status) -> Status {
    if is_undecodable(&status) { ApiError::Malformed { what: status.message().to_owned() }.into() } else { status }
}

/// Adds the standard services of a gRPC server: health and reflection. The simulation has neither.
pub(crate) fn add_standard_services(
    services: Services,
    service: Option<&Service>,
    healthy: watch::Receiver<bool>,
) -> Services {
    #[cfg(not(madsim))]
    let services = reflection::add_reflection(health::add_health(services, service, healthy.clone()));
    drop((service, healthy));
    services
}

/// Reports the node's health to those who watch it, until the node stops.
pub(crate) fn spawn_health_reporter(service: Service, healthy: watch::Sender<bool>) {
    #[cfg(not(madsim))]
    seedlog_runtime::supervisor::spawn_restarting("gRPC health", move || health::run(service.clone(), healthy.clone()));
    #[cfg(madsim)]
    drop((service, healthy));
}
