//! The table of all paths and methods, and the dispatch of a request to its endpoint.

use super::body::{self, NO_BODY};
use super::failure::HttpError;
use super::hosts::AllowedHosts;
use super::query::Query;
use super::{
    access, activity, admin, chapter_1, clients, diagnose, events, groups, health, large_body, login, openapi,
    producers, records, response, schemas, search, servers, topics, transactions, web_ui,
};
use crate::call::{self, Call};
use crate::metrics;
use crate::service::Service;
use crate::stage::{NodeStage, ServingNode};
use axum::body::{Body, HttpBody as _};
use axum::extract::Request;
use axum::http::request::Parts;
use axum::http::{HeaderValue, Method, Version, header};
use axum::response::Response;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use seedlog_api::ApiError;
use seedlog_raft::RepairCounters;
use seedlog_runtime::clock;
use seedlog_runtime::rpc::Caller;
use seedlog_state::quotas::QuotaKind;
use std::time::Duration;
use tracing::Instrument as _;

/// A request must complete within this time after its body has arrived. Its own `wait_ms` is added.
pub const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Endpoint {
    /// `POST /`; see `chapter_1.rs`.
    ProduceOne,
    /// `GET /`; see `chapter_1.rs`.
    ConsumeOne,
    Produce,
    Consume,
    Tail,
    Search,
    RecordSchema,
    Servers,
    Health,
    RegisterProducer,
    ListTopics,
    TopicDefaults,
    CreateTopic,
    DescribeTopic,
    SetTopic,
    DeleteTopic,
    Trim,
    ListGroups,
    DescribeGroup,
    DeleteGroup,
    GetOffsets,
    CommitOffsets,
    ListTransactions,
    Caller,
    ListUsers,
    ListAcls,
    ListClients,
    RemoveServer,
    ReplaceServer,
    TransferLeader,
    RaiseLevel,
    Diagnose,
    Activity,
    TopicActivity,
    GroupActivity,
    LogLevels,
    SetLogLevels,
    OpenApi,
    Live,
    Ready,
    Metrics,
}

pub static ROUTES: &[(&str, Method, Endpoint)] = &[
    ("/", Method::GET, Endpoint::ConsumeOne),
    ("/", Method::POST, Endpoint::ProduceOne),
    ("/v1/topics", Method::GET, Endpoint::ListTopics),
    ("/v1/topics/{topic}", Method::GET, Endpoint::DescribeTopic),
    ("/v1/topics/{topic}", Method::PUT, Endpoint::CreateTopic),
    ("/v1/topics/{topic}", Method::PATCH, Endpoint::SetTopic),
    ("/v1/topics/{topic}", Method::DELETE, Endpoint::DeleteTopic),
    ("/v1/topics/{topic}/records", Method::GET, Endpoint::Consume),
    ("/v1/topics/{topic}/records", Method::POST, Endpoint::Produce),
    ("/v1/topics/{topic}/tail", Method::GET, Endpoint::Tail),
    ("/v1/topics/{topic}/search", Method::POST, Endpoint::Search),
    ("/v1/topics/{topic}/schema", Method::GET, Endpoint::RecordSchema),
    ("/v1/topics/{topic}/activity", Method::GET, Endpoint::TopicActivity),
    ("/v1/topics/{topic}/trim", Method::POST, Endpoint::Trim),
    ("/v1/topic-defaults", Method::GET, Endpoint::TopicDefaults),
    ("/v1/groups", Method::GET, Endpoint::ListGroups),
    ("/v1/groups/{group}", Method::GET, Endpoint::DescribeGroup),
    ("/v1/groups/{group}", Method::DELETE, Endpoint::DeleteGroup),
    ("/v1/groups/{group}/offsets", Method::GET, Endpoint::GetOffsets),
    ("/v1/groups/{group}/offsets", Method::PUT, Endpoint::CommitOffsets),
    ("/v1/groups/{group}/activity", Method::GET, Endpoint::GroupActivity),
    ("/v1/transactions", Method::GET, Endpoint::ListTransactions),
    ("/v1/caller", Method::GET, Endpoint::Caller),
    ("/v1/users", Method::GET, Endpoint::ListUsers),
    ("/v1/acls", Method::GET, Endpoint::ListAcls),
    ("/v1/clients", Method::GET, Endpoint::ListClients),
    ("/v1/producers", Method::POST, Endpoint::RegisterProducer),
    ("/v1/servers", Method::GET, Endpoint::Servers),
    ("/v1/health", Method::GET, Endpoint::Health),
    ("/v1/remove-server", Method::POST, Endpoint::RemoveServer),
    ("/v1/replace-server", Method::POST, Endpoint::ReplaceServer),
    ("/v1/transfer-leader", Method::POST, Endpoint::TransferLeader),
    ("/v1/raise-level", Method::POST, Endpoint::RaiseLevel),
    ("/v1/doctor", Method::GET, Endpoint::Diagnose),
    ("/v1/activity", Method::GET, Endpoint::Activity),
    ("/v1/log-level", Method::GET, Endpoint::LogLevels),
    ("/v1/log-level", Method::PUT, Endpoint::SetLogLevels),
    ("/v1/openapi.json", Method::GET, Endpoint::OpenApi),
    ("/livez", Method::GET, Endpoint::Live),
    ("/readyz", Method::GET, Endpoint::Ready),
    ("/metrics", Method::GET, Endpoint::Metrics),
];

impl Endpoint {
    /// The names of the endpoint's query parameters.
    pub(super) fn parameters(self) -> &'static [&'static str] {
        match self {
            Endpoint::Consume => records::PARAMETERS,
            Endpoint::Tail => events::PARAMETERS,
            Endpoint::Search => &["topic_id", "values", "decode"],
            Endpoint::RecordSchema => schemas::PARAMETERS,
            Endpoint::TopicActivity => &["topic_id"],
            Endpoint::DescribeTopic => &["topic_id", "producer_id"],
            Endpoint::Produce | Endpoint::SetTopic | Endpoint::DeleteTopic | Endpoint::Trim => &["topic_id"],
            Endpoint::Metrics | Endpoint::GetOffsets => &["topic"],
            Endpoint::ListTopics | Endpoint::ListTransactions => &["after"],
            Endpoint::ListGroups => &["after", "topic"],
            Endpoint::ListAcls => &["principal"],
            Endpoint::ListClients => &["all_nodes"],
            _ => &[],
        }
    }

    /// The method of `log.v1` that does the same.
    fn method(self) -> Option<call::Method> {
        Some(match self {
            Endpoint::ProduceOne | Endpoint::Produce => call::Method::Produce,
            Endpoint::ConsumeOne | Endpoint::Consume | Endpoint::RecordSchema => call::Method::Consume,
            Endpoint::Tail => call::Method::ConsumeStream,
            Endpoint::Search => call::Method::Search,
            Endpoint::Servers => call::Method::GetServers,
            Endpoint::Health => call::Method::SurveyServers,
            Endpoint::TopicDefaults => call::Method::GetTopicDefaults,
            Endpoint::RegisterProducer => call::Method::RegisterProducer,
            Endpoint::ListTopics => call::Method::ListTopics,
            Endpoint::CreateTopic => call::Method::CreateTopic,
            Endpoint::DescribeTopic => call::Method::DescribeTopic,
            Endpoint::SetTopic => call::Method::SetTopic,
            Endpoint::DeleteTopic => call::Method::DeleteTopic,
            Endpoint::Trim => call::Method::Trim,
            Endpoint::ListGroups => call::Method::ListGroups,
            Endpoint::DescribeGroup => call::Method::DescribeGroup,
            Endpoint::DeleteGroup => call::Method::DeleteGroup,
            Endpoint::GetOffsets => call::Method::GetOffsets,
            Endpoint::CommitOffsets => call::Method::CommitOffsets,
            Endpoint::ListTransactions => call::Method::ListTransactions,
            Endpoint::ListUsers => call::Method::ListUsers,
            Endpoint::ListAcls => call::Method::ListAcls,
            Endpoint::ListClients => call::Method::ListClients,
            Endpoint::RemoveServer => call::Method::RemoveServer,
            Endpoint::ReplaceServer => call::Method::ReplaceServer,
            Endpoint::TransferLeader => call::Method::TransferLeader,
            Endpoint::RaiseLevel => call::Method::RaiseFeatureLevel,
            Endpoint::Diagnose => call::Method::Diagnose,
            Endpoint::LogLevels | Endpoint::SetLogLevels => call::Method::SetLogLevels,
            Endpoint::Activity | Endpoint::TopicActivity | Endpoint::GroupActivity | Endpoint::Caller => return None,
            Endpoint::OpenApi | Endpoint::Live | Endpoint::Ready | Endpoint::Metrics => return None,
        })
    }

    fn takes_body(self) -> bool {
        use Endpoint::{CommitOffsets, RemoveServer, ReplaceServer, SetLogLevels, TransferLeader};
        use Endpoint::{ConsumeOne, CreateTopic, Produce, ProduceOne, Search, SetTopic, Trim};
        matches!(self, ConsumeOne | CreateTopic | Produce | ProduceOne | Search | SetTopic | Trim)
            || matches!(self, CommitOffsets | RemoveServer | ReplaceServer | SetLogLevels | TransferLeader)
    }

    /// The port without TLS serves these to everyone.
    fn is_for_monitoring(self) -> bool {
        matches!(self, Endpoint::Live | Endpoint::Ready | Endpoint::Metrics)
    }

    /// Whether the endpoint changes anything, so that its outcome is unknown after a timeout.
    fn writes(self) -> bool {
        match self {
            Endpoint::ConsumeOne | Endpoint::Search => false,
            Endpoint::RaiseLevel | Endpoint::DeleteTopic | Endpoint::DeleteGroup | Endpoint::RegisterProducer => true,
            _ => self.takes_body(),
        }
    }
}

/// Handles one HTTP request, from either port. A HEAD request gets the response to GET without its body.
pub fn handle(stage: NodeStage, hosts: &AllowedHosts, mut request: Request) -> BoxFuture<'_, Response> {
    Box::pin(async move {
        let is_head = request.method() == Method::HEAD;
        if is_head {
            *request.method_mut() = Method::GET;
        }

        let may_be_pipelined = request.version() < Version::HTTP_2;
        let received_at = request.extensions().get::<Caller>().and_then(|caller| caller.received_at);
        let mut response = route(&stage, hosts, request).await.unwrap_or_else(HttpError::into_response);

        // If the process was paused, this request may be stale. So may those pipelined behind it, but they would get a
        // fresh arrival time. Closing the connection discards them.
        if may_be_pipelined
            && let NodeStage::Serving(node) = &stage
            && received_at.is_some_and(|at| node.service.monitor().may_be_stale(at))
        {
            response.headers_mut().insert(header::CONNECTION, HeaderValue::from_static("close"));
        }

        if is_head {
            let body = std::mem::take(response.body_mut());
            if let Some(bytes) = body.size_hint().exact() {
                response.headers_mut().insert(header::CONTENT_LENGTH, bytes.into());
            }
        }
        response
    })
}

/// Checks the host and the login, finds the endpoint, and serves the request as a [`Call`].
async fn route(stage: &NodeStage, hosts: &AllowedHosts, request: Request) -> Result<Response, HttpError> {
    let (mut parts, body) = request.into_parts();
    let content_type = parts.headers.get(header::CONTENT_TYPE).map_or(&b""[..], HeaderValue::as_bytes);
    if content_type.starts_with(b"application/grpc") {
        return Ok(response::not_grpc(stage.rpc_addr()));
    }

    // Orchestrators call the health checks under names that the node does not know, such as that of a service.
    if !matches!(parts.uri.path(), "/livez" | "/readyz") {
        hosts.check(&parts)?;
    }
    if hosts.has_tls() {
        login::authenticate(stage, &mut parts).await?;
    }
    if let Some(file) = web_ui::requested_file(&parts, &body) {
        return Ok(file.response());
    }

    let endpoint = find_endpoint(parts.uri.path(), &parts.method)?;
    let node = match stage {
        NodeStage::Serving(node) => node,
        NodeStage::Starting { reason, counters, .. } => {
            return respond_while_starting(endpoint, reason.clone(), counters, &parts);
        }
    };

    let mut service = node.service.called_by(parts.extensions.get());
    let header = |name| parts.headers.get(name)?.to_str().ok();
    let mut call = endpoint.method().map(|method| service.begin_call(method, header));
    if let Some(call) = &call {
        service = service.in_call(call);
    }
    let service = service.expecting_cluster(header(seedlog_api::CLUSTER));

    let span = call.as_ref().map_or_else(tracing::Span::none, Call::log_span);
    let response = serve(endpoint, node, service, &parts, body, &mut call).instrument(span).await;
    if let Some(call) = call {
        call.end(response.as_ref().err());
    }
    response
}

/// Parses the query, reads the body, and runs the endpoint with a timeout. A tail takes `call` out of its option,
/// because that call ends only with the event stream.
async fn serve(
    endpoint: Endpoint,
    node: &ServingNode,
    service: Service,
    parts: &Parts,
    body: Body,
    call: &mut Option<Call>,
) -> Result<Response, HttpError> {
    if service.needs_login() && !endpoint.is_for_monitoring() {
        return Err(HttpError::OnlyWithTls { rpc_addr: service.rpc_addr().to_owned() });
    }

    let query = Query::parse(parts.uri.query(), endpoint.parameters())?;
    let body = read_body(endpoint, &service, parts, body).await?;

    let wait = records::wait_time(&query, service.limits());
    if !wait.is_zero()
        && let Some(call) = call
    {
        call.mark_as_waiting();
    }

    let timeout = RESPONSE_TIMEOUT + wait;
    match clock::timeout(timeout, dispatch(endpoint, node, service, parts, &query, body, call)).await {
        Ok(response) => response,
        Err(_) => Err(HttpError::ResponseTimeout { after: timeout, writes: endpoint.writes() }),
    }
}

async fn read_body(endpoint: Endpoint, service: &Service, parts: &Parts, body: Body) -> Result<Bytes, HttpError> {
    if !endpoint.takes_body() {
        if !body::is_empty(&body) {
            return Err(HttpError::UnexpectedBody { path: parts.uri.path().to_owned() });
        }
        return Ok(NO_BODY);
    }

    // A caller without any permission is refused before its body takes memory.
    service.open_status()?;
    if matches!(endpoint, Endpoint::Produce | Endpoint::ProduceOne) {
        let waited = clock::timeout(RESPONSE_TIMEOUT, service.wait_for_quota(QuotaKind::Producer)).await;
        waited.map_err(|_| HttpError::ResponseTimeout { after: RESPONSE_TIMEOUT, writes: false })??;
    }
    let body = body::read(body, &parts.headers, service).await?;

    let has_long_list =
        matches!(endpoint, Endpoint::Produce | Endpoint::ProduceOne | Endpoint::Search | Endpoint::CommitOffsets);
    large_body::check(&body, has_long_list).map_err(|what| ApiError::Malformed { what })?;
    Ok(body)
}

/// Responds to a request while the log is not open yet.
fn respond_while_starting(
    endpoint: Endpoint,
    reason: String,
    counters: &RepairCounters,
    parts: &Parts,
) -> Result<Response, HttpError> {
    match endpoint {
        Endpoint::Live => Ok(health::live_while_starting()),
        Endpoint::Ready => Err(health::ready_while_starting(reason)),
        Endpoint::OpenApi => Ok(openapi::document()),
        Endpoint::Metrics => Ok(metrics::while_starting(counters).response(&parts.headers)),
        _ => Err(ApiError::Starting { what: reason }.into()),
    }
}

async fn dispatch(
    endpoint: Endpoint,
    node: &ServingNode,
    service: Service,
    parts: &Parts,
    query: &Query,
    body: Bytes,
    call: &mut Option<Call>,
) -> Result<Response, HttpError> {
    let ServingNode { native, diagnostics, .. } = node;
    let name = split_at_name(parts.uri.path()).name;
    let topic = name.to_owned();
    match endpoint {
        Endpoint::ProduceOne => chapter_1::produce(&service, native, &body).await,
        Endpoint::ConsumeOne => chapter_1::consume(&service, native, &body).await,
        Endpoint::Produce => records::produce(&service, native, topic, query, &body).await,
        Endpoint::Consume => records::consume(&service, native, topic, query).await,
        Endpoint::Tail => events::tail(service, native, topic, query, &parts.headers, call).await,
        Endpoint::Search => search::search(&service, native, topic, query, &body).await,
        Endpoint::RecordSchema => schemas::schema(&service, native, topic, query).await,
        Endpoint::Servers => servers::servers(&service, diagnostics).await,
        Endpoint::Health => servers::health(&service, diagnostics).await,
        Endpoint::TopicDefaults => topics::defaults(&service).await,
        Endpoint::RegisterProducer => producers::register(&service).await,
        Endpoint::ListTopics => topics::list(&service, query).await,
        Endpoint::CreateTopic => topics::create(&service, topic, &body).await,
        Endpoint::DescribeTopic => topics::describe(&service, topic, query).await,
        Endpoint::SetTopic => topics::set(&service, topic, query, &body).await,
        Endpoint::DeleteTopic => topics::delete(&service, topic, query).await,
        Endpoint::Trim => topics::trim(&service, topic, query, &body).await,
        Endpoint::ListGroups => groups::list(&service, diagnostics, query).await,
        Endpoint::DescribeGroup => groups::describe(&service, diagnostics, name).await,
        Endpoint::DeleteGroup => groups::delete(&service, name).await,
        Endpoint::GetOffsets => groups::offsets(&service, name, query).await,
        Endpoint::CommitOffsets => groups::commit(&service, name, &body).await,
        Endpoint::ListTransactions => transactions::list(&service, query).await,
        Endpoint::Caller => Ok(access::caller(&service)),
        Endpoint::ListUsers => access::users(&service).await,
        Endpoint::ListAcls => access::acls(&service, query).await,
        Endpoint::ListClients => clients::list(&service, query).await,
        Endpoint::RemoveServer => admin::remove_server(&service, &body).await,
        Endpoint::ReplaceServer => admin::replace_server(&service, &body).await,
        Endpoint::TransferLeader => admin::transfer_leader(&service, &body).await,
        Endpoint::RaiseLevel => admin::raise_level(&service).await,
        Endpoint::Diagnose => diagnose::diagnose(&service, diagnostics).await,
        Endpoint::Activity => activity::of_cluster(&service, diagnostics),
        Endpoint::TopicActivity => activity::of_topic(&service, diagnostics, name, query).await,
        Endpoint::GroupActivity => activity::of_group(&service, diagnostics, &groups::decode_name(name)?),
        Endpoint::LogLevels => diagnose::log_levels(&service, diagnostics),
        Endpoint::SetLogLevels => diagnose::set_log_levels(&service, diagnostics, &body),
        Endpoint::OpenApi => Ok(openapi::document()),
        Endpoint::Live => health::live(&service),
        Endpoint::Ready => health::ready(&service, diagnostics),
        Endpoint::Metrics => match query.text("topic") {
            Some(topic) => Ok(metrics::of_partitions(&service, topic)?.response(&parts.headers)),
            None => Ok(metrics::page(&service, diagnostics).await.response(&parts.headers)),
        },
    }
}

/// A path, split at the name of its topic or group. Without a name, the whole path is in `rest`.
struct SplitPath<'a> {
    /// The path up to the end of the name, as [`ROUTES`] spells it.
    pattern: &'static str,
    name: &'a str,
    rest: &'a str,
}

fn split_at_name(path: &str) -> SplitPath<'_> {
    for (prefix, pattern) in [("/v1/topics/", "/v1/topics/{topic}"), ("/v1/groups/", "/v1/groups/{group}")] {
        let Some(after_prefix) = path.strip_prefix(prefix) else { continue };
        let name_end = after_prefix.find('/').unwrap_or(after_prefix.len());
        let (name, rest) = after_prefix.split_at(name_end);
        if !name.is_empty() {
            return SplitPath { pattern, name, rest };
        }
    }
    SplitPath { pattern: "", name: "", rest: path }
}

fn find_endpoint(path: &str, method: &Method) -> Result<Endpoint, HttpError> {
    let SplitPath { pattern, rest, .. } = split_at_name(path);
    let mut allowed = Vec::new();
    for (route_path, route_method, endpoint) in ROUTES {
        if route_path.strip_prefix(pattern) != Some(rest) {
            continue;
        }
        if route_method == method {
            return Ok(*endpoint);
        }
        allowed.push(if route_method == Method::GET { "GET, HEAD" } else { route_method.as_str() });
    }

    if allowed.is_empty() {
        let mut known: Vec<&str> = ROUTES.iter().map(|(route_path, _, _)| *route_path).collect();
        known.dedup();
        return Err(HttpError::NoSuchPath { path: path.to_owned(), known: known.join(", ") });
    }
    Err(HttpError::NoSuchMethod { method: method.to_string(), path: path.to_owned(), allow: allowed.join(", ") })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_paths_in_the_table_are_found() {
        for (path, method, endpoint) in ROUTES {
            assert_eq!(find_endpoint(path, method).ok(), Some(*endpoint), "{method} {path}");
        }
        for path in
            ["", "//", "/v1", "/v1/", "/v1/topics/", "/V1/topics", "/v1/topics//tail", "/v1/topics/a/", "/v1%2Ftopics"]
        {
            let message = find_endpoint(path, &Method::GET).unwrap_err().to_string();
            assert!(message.contains(&format!("{path:?}")) && message.contains("/v1/topics, /v1/topics/"), "{message}");
        }
    }

    #[test]
    fn an_unsupported_method_gets_the_list_of_allowed_ones() {
        let allowed = |path: &str| match find_endpoint(path, &Method::TRACE) {
            Err(HttpError::NoSuchMethod { allow, .. }) => allow,
            other => panic!("{path}: {other:?}"),
        };
        assert_eq!(allowed("/"), "GET, HEAD, POST");
        assert_eq!(allowed("/v1/topics/orders"), "GET, HEAD, PUT, PATCH, DELETE");
        assert_eq!(allowed("/livez"), "GET, HEAD");
    }
}
