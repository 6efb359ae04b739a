//! The gRPC services of `log.v1`. Each call ends at a method of [`Service`].

#[cfg(not(madsim))]
pub(crate) mod health;
pub(crate) mod leader_hint;
#[cfg(not(madsim))]
pub(crate) mod message_limit;
#[cfg(not(madsim))]
pub(crate) mod reflection;

use crate::call::{self, Call, Method};
use crate::limits::{MESSAGE_BYTES_MAX, SMALL_REQUEST_BYTES_MAX};
use crate::native::backup::backup;
use crate::native::consume_stream::consume_stream;
use crate::native::produce_stream::pump;
use crate::native::scrub::scrub;
use crate::read::Reader;
use crate::service::Service;
use futures_util::stream::BoxStream;
use futures_util::{Stream, StreamExt as _, TryStreamExt as _};
use prost::Message;
use seedlog_api::ApiError;
use seedlog_api::v1::admin_server::{Admin, AdminServer};
use seedlog_api::v1::group_service_server::{GroupService, GroupServiceServer};
use seedlog_api::v1::log_server::{Log, LogServer};
use seedlog_api::v1::*;
use seedlog_runtime::rpc::{Services, is_undecodable, wire, wire_stream};
use seedlog_runtime::watch;
use std::sync::Arc;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::metadata::MetadataValue;
use tonic::{Request, Response, Status, Streaming};
use tracing::Instrument as _;

/// How many responses of a produce stream may wait for the transport.
const RESPONSES_AHEAD: usize = 16;

/// Adds the services of `log.v1` to what a listener serves.
pub fn add_log(services: Services, service: Service) -> Services {
    let grpc = Grpc { service: service.clone() };
    let log = LogServer::new(grpc.clone())
        .max_decoding_message_size(MESSAGE_BYTES_MAX)
        .max_encoding_message_size(MESSAGE_BYTES_MAX);
    #[cfg(not(madsim))]
    let log = crate::grpc::message_limit::OnlyWritesLarge(log);
    let undecodable = move |path: &str| {
        if let Some(method) = Method::at(path) {
            service.begin_call(method, |_| None).end(Some(&ApiError::Malformed { what: String::new() }));
        }
    };
    services
        .on_undecodable(Arc::new(undecodable))
        .add(log)
        .add(GroupServiceServer::new(grpc.clone()).max_decoding_message_size(crate::limits::group_request_bytes_max()))
        .add(AdminServer::new(grpc).max_decoding_message_size(SMALL_REQUEST_BYTES_MAX))
}

#[derive(Clone)]
struct Grpc {
    service: Service,
}

impl Grpc {
    fn called_by<M>(&self, request: &Request<M>) -> Service {
        let cluster = request.metadata().get(seedlog_api::CLUSTER).and_then(|id| id.to_str().ok());
        self.service.called_by(request.extensions().get()).expecting(cluster)
    }

    fn begin<M>(&self, method: Method, request: &Request<M>) -> (Service, Call) {
        let service = self.called_by(request);
        let call = service.begin_call(method, |name| request.metadata().get(name)?.to_str().ok());
        (service.in_call(&call), call)
    }

    /// Handles a call that has one request and one response. `waits`: the request asks the node to wait.
    async fn unary<Q: Message + Default, A>(
        &self,
        method: Method,
        waits: bool,
        request: Request<Q>,
        run: impl AsyncFnOnce(&Service, Q) -> Result<A, ApiError>,
    ) -> (Service, Result<A, ApiError>) {
        let (service, mut call) = self.begin(method, &request);
        if waits {
            call.waits();
        }
        let response = match received(request) {
            Ok(request) => run(&service, request).instrument(call.log_span()).await,
            Err(malformed) => Err(malformed),
        };
        call.end(response.as_ref().err());
        (service, response)
    }

    /// As [`Grpc::unary`], with a hint for clients that look for the leader.
    async fn hinted<Q: Message + Default, A: Message + Default>(
        &self,
        method: Method,
        request: Request<Q>,
        run: impl AsyncFnOnce(&Service, Q) -> Result<A, ApiError>,
    ) -> Reply<A> {
        let (service, response) = self.unary(method, false, request, run).await;
        leader_hint::hinted(&service, response)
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
        let responses = match received(request) {
            Ok(request) => run(service, request).await,
            Err(malformed) => Err(malformed),
        };
        match responses {
            Ok(responses) => Ok(Response::new(
                wire_stream(call::CallStream::new(responses, Some(call)).map_err(Status::from)).boxed(),
            )),
            Err(refused) => {
                call.end(Some(&refused));
                Err(refused.into())
            }
        }
    }
}

type Reply<M> = Result<Response<M>, Status>;
type ResponseStream<M> = BoxStream<'static, Result<M, Status>>;

#[tonic::async_trait]
impl Log for Grpc {
    type ConsumeStreamStream = ResponseStream<ConsumeResponse>;
    type ProduceStreamStream = ResponseStream<ProduceResponse>;

    async fn produce(&self, request: Request<ProduceRequest>) -> Reply<ProduceResponse> {
        self.hinted(Method::Produce, request, Service::produce).await
    }

    async fn consume(&self, request: Request<ConsumeRequest>) -> Reply<ConsumeResponse> {
        let waits = request.get_ref().wait_ms > 0;
        let (_, response) = self.unary(Method::Consume, waits, request, Service::consume).await;
        Ok(Response::new(wire(response?)?))
    }

    async fn search(&self, request: Request<SearchRequest>) -> Reply<SearchResponse> {
        let (_, response) = self.unary(Method::Search, false, request, Service::search).await;
        Ok(Response::new(wire(response?)?))
    }

    async fn consume_stream(&self, request: Request<ConsumeRequest>) -> Reply<ResponseStream<ConsumeResponse>> {
        let tail = async |service, request| consume_stream(Reader::open(&service, &request).await?, request).await;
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
        let service = self.called_by(&request);
        let requests = wire_stream(request.into_inner()).map_err(blame);
        let (sender, responses) = mpsc::channel(RESPONSES_AHEAD);
        seedlog_runtime::spawn(pump(service.clone(), requests, sender));
        let responses = Response::new(wire_stream(ReceiverStream::new(responses)).boxed());
        Ok(leader_hint::with_hint(&service, responses))
    }

    async fn register_producer(&self, request: Request<RegisterProducerRequest>) -> Reply<RegisterProducerResponse> {
        self.hinted(Method::RegisterProducer, request, Service::register_producer).await
    }

    async fn get_servers(&self, request: Request<GetServersRequest>) -> Reply<GetServersResponse> {
        let (service, response) =
            self.unary(Method::GetServers, false, request, async |service, _| service.get_servers().await).await;
        let Err(ApiError::PermissionDenied { what }) = response else { return Ok(Response::new(wire(response?)?)) };
        // After an error, the book's resolver has no address, and its client waits forever. With this response, the
        // client makes its call and gets the refusal.
        let mut response = Response::new(wire(service.only_this_server())?);
        response.metadata_mut().insert_bin(seedlog_api::REFUSAL, MetadataValue::from_bytes(what.as_bytes()));
        Ok(response)
    }
}

#[tonic::async_trait]
impl Admin for Grpc {
    type ScrubStream = ResponseStream<ScrubResponse>;
    type BackupStream = ResponseStream<BackupResponse>;

    async fn trim(&self, request: Request<TrimRequest>) -> Reply<TrimResponse> {
        self.hinted(Method::Trim, request, Service::trim).await
    }

    async fn continue_at(&self, request: Request<ContinueAtRequest>) -> Reply<ContinueAtResponse> {
        self.hinted(Method::ContinueAt, request, Service::continue_at).await
    }

    async fn create_topic(&self, request: Request<CreateTopicRequest>) -> Reply<CreateTopicResponse> {
        self.hinted(Method::CreateTopic, request, Service::create_topic).await
    }

    async fn list_topics(&self, request: Request<ListTopicsRequest>) -> Reply<ListTopicsResponse> {
        self.hinted(Method::ListTopics, request, Service::list_topics).await
    }

    async fn describe_topic(&self, request: Request<DescribeTopicRequest>) -> Reply<DescribeTopicResponse> {
        self.hinted(Method::DescribeTopic, request, Service::describe_topic).await
    }

    async fn set_topic(&self, request: Request<SetTopicRequest>) -> Reply<SetTopicResponse> {
        self.hinted(Method::SetTopic, request, Service::set_topic).await
    }

    async fn delete_topic(&self, request: Request<DeleteTopicRequest>) -> Reply<DeleteTopicResponse> {
        self.hinted(Method::DeleteTopic, request, Service::delete_topic).await
    }

    async fn list_transactions(&self, request: Request<ListTransactionsRequest>) -> Reply<ListTransactionsResponse> {
        self.hinted(Method::ListTransactions, request, Service::list_transactions).await
    }

    async fn abort_transaction(&self, request: Request<AbortTransactionRequest>) -> Reply<AbortTransactionResponse> {
        self.hinted(Method::AbortTransaction, request, Service::abort_transaction).await
    }

    async fn set_user(&self, request: Request<SetUserRequest>) -> Reply<SetUserResponse> {
        self.hinted(Method::SetUser, request, Service::set_user).await
    }

    async fn list_users(&self, request: Request<ListUsersRequest>) -> Reply<ListUsersResponse> {
        self.hinted(Method::ListUsers, request, Service::list_users).await
    }

    async fn delete_user(&self, request: Request<DeleteUserRequest>) -> Reply<DeleteUserResponse> {
        self.hinted(Method::DeleteUser, request, Service::delete_user).await
    }

    async fn create_acls(&self, request: Request<CreateAclsRequest>) -> Reply<CreateAclsResponse> {
        self.hinted(Method::CreateAcls, request, Service::create_acls).await
    }

    async fn list_acls(&self, request: Request<ListAclsRequest>) -> Reply<ListAclsResponse> {
        self.hinted(Method::ListAcls, request, Service::list_acls).await
    }

    async fn delete_acls(&self, request: Request<DeleteAclsRequest>) -> Reply<DeleteAclsResponse> {
        self.hinted(Method::DeleteAcls, request, Service::delete_acls).await
    }

    async fn check_access(&self, request: Request<CheckAccessRequest>) -> Reply<CheckAccessResponse> {
        self.hinted(Method::CheckAccess, request, Service::check_access).await
    }

    async fn remove_server(&self, request: Request<RemoveServerRequest>) -> Reply<RemoveServerResponse> {
        self.hinted(Method::RemoveServer, request, Service::remove_server).await
    }

    async fn replace_server(&self, request: Request<ReplaceServerRequest>) -> Reply<ReplaceServerResponse> {
        self.hinted(Method::ReplaceServer, request, Service::replace_server).await
    }

    async fn transfer_leader(&self, request: Request<TransferLeaderRequest>) -> Reply<TransferLeaderResponse> {
        self.hinted(Method::TransferLeader, request, Service::transfer_leader).await
    }

    async fn raise_feature_level(
        &self,
        request: Request<RaiseFeatureLevelRequest>,
    ) -> Reply<RaiseFeatureLevelResponse> {
        self.hinted(Method::RaiseFeatureLevel, request, Service::raise_feature_level).await
    }

    async fn set_log_levels(&self, request: Request<SetLogLevelsRequest>) -> Reply<SetLogLevelsResponse> {
        let set = async |service: &Service, request| service.set_log_levels(request);
        let (_, response) = self.unary(Method::SetLogLevels, false, request, set).await;
        Ok(Response::new(wire(response?)?))
    }

    async fn diagnose(&self, request: Request<DiagnoseRequest>) -> Reply<DiagnoseResponse> {
        let (_, response) = self.unary(Method::Diagnose, false, request, Service::diagnose).await;
        Ok(Response::new(wire(response?)?))
    }

    async fn scrub(&self, request: Request<ScrubRequest>) -> Reply<Self::ScrubStream> {
        self.stream(Method::Scrub, request, async |service, request| scrub(service, request)).await
    }

    async fn backup(&self, request: Request<BackupRequest>) -> Reply<Self::BackupStream> {
        self.stream(Method::Backup, request, async |service, request| backup(service, request)).await
    }
}

#[tonic::async_trait]
impl GroupService for Grpc {
    async fn get_offsets(&self, request: Request<GetOffsetsRequest>) -> Reply<GetOffsetsResponse> {
        self.hinted(Method::GetOffsets, request, Service::get_offsets).await
    }

    async fn commit_offsets(&self, request: Request<CommitOffsetsRequest>) -> Reply<CommitOffsetsResponse> {
        self.hinted(Method::CommitOffsets, request, Service::commit_offsets).await
    }

    async fn list_groups(&self, request: Request<ListGroupsRequest>) -> Reply<ListGroupsResponse> {
        self.hinted(Method::ListGroups, request, Service::list_groups).await
    }

    async fn describe_group(&self, request: Request<DescribeGroupRequest>) -> Reply<DescribeGroupResponse> {
        self.hinted(Method::DescribeGroup, request, Service::describe_group).await
    }

    async fn delete_group(&self, request: Request<DeleteGroupRequest>) -> Reply<DeleteGroupResponse> {
        self.hinted(Method::DeleteGroup, request, Service::delete_group).await
    }
}

/// Decodes the request.
fn received<M: Message + Default>(request: Request<M>) -> Result<M, ApiError> {
    wire(request.into_inner()).map_err(|status| ApiError::Malformed { what: status.message().to_owned() })
}

/// A request that does not decode is the client's error.
fn blame(status: Status) -> Status {
    if is_undecodable(&status) { ApiError::Malformed { what: status.message().to_owned() }.into() } else { status }
}

/// Adds the standard services of a gRPC server: health and reflection. The simulation has neither.
pub(crate) fn add_standard(services: Services, service: Option<&Service>, healthy: watch::Receiver<bool>) -> Services {
    #[cfg(not(madsim))]
    let services = reflection::add_reflection(health::add_health(services, service, healthy.clone()));
    drop((service, healthy));
    services
}

/// Reports the node's health to those who watch it, until the node stops.
pub(crate) fn spawn_health(service: Service, healthy: watch::Sender<bool>) {
    #[cfg(not(madsim))]
    drop(seedlog_runtime::spawn(health::run(service, healthy)));
    #[cfg(madsim)]
    drop((service, healthy));
}
