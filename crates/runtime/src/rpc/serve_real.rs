//! Serves gRPC with tonic, in production. `serve_simulated.rs` is its counterpart in the simulation.
//!
//! Each call is charged to its connection's memory account, authenticated if it carries a password, checked by the
//! guard, and then routed to its service. Other HTTP requests and Kafka connections on the same port go to their own
//! handlers.

use super::caller::{Authenticator, Caller, Guard, PortRole};
use super::multiplexer::Multiplexer;
use super::undecodable::DecodeErrorMapper;
use super::{DRAIN_MAX, FRAME_BYTES_MAX, KafkaHandler, OnUndecodable, UnknownServiceStatus};
use crate::memory::{
    self, Account, Budget, CallerRank, Charge, NoMemory, ResponseBody, TransportMemory, call_bytes, charge_headers,
};
use crate::tls::ServerTls;
use crate::{clock, watch};
use futures_util::future::BoxFuture;
use futures_util::{FutureExt as _, stream};
use std::collections::BTreeSet;
use std::convert::Infallible;
use std::fmt;
use std::future::{Future, ready};
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::net::{TcpListener, ToSocketAddrs};
use tokio::sync::Notify;
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::Service;
use tonic::codegen::http::header::{AUTHORIZATION, CONTENT_TYPE};
use tonic::codegen::http::{Request, Response};
use tonic::server::NamedService;
use tonic::service::Routes;
use tonic::transport::Server;

/// A client that is silent for this long is pinged.
const KEEPALIVE_EVERY: Duration = Duration::from_secs(20);
const KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(10);
const STREAMS_PER_CONNECTION_MAX: u32 = 1024;
/// How many invalid streams a client may send before the server closes the connection. tonic's default has no limit.
const INVALID_STREAMS_MAX: usize = 1024;

/// Handles requests that are not gRPC.
pub type HttpHandler = Arc<dyn Fn(Request<Body>) -> BoxFuture<'static, Response<Body>> + Send + Sync>;

/// A bound port. Connections queue up until it is served.
pub struct Listener {
    listener: TcpListener,
    local_addr: SocketAddr,
    role: PortRole,
    tls: Option<Arc<ServerTls>>,
    http: Option<HttpHandler>,
}

/// The services that a listener serves.
#[derive(Clone, Default)]
pub struct Services {
    routes: Routes,
    names: BTreeSet<&'static str>,
    unknown_service_status: Option<UnknownServiceStatus>,
    authenticator: Option<Authenticator>,
    guard: Option<Guard>,
    kafka: Option<KafkaHandler>,
    no_memory_status: Option<fn(NoMemory) -> Status>,
    on_undecodable: Option<OnUndecodable>,
    has_one_request: Option<fn(&str) -> bool>,
}

impl fmt::Debug for Services {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(&self.names).finish()
    }
}

impl Services {
    pub fn new() -> Services {
        Services::default()
    }

    /// Calls of other services get the response of `refusal`. Without it they get UNIMPLEMENTED.
    #[must_use]
    pub fn refuse_others(self, refusal: UnknownServiceStatus) -> Services {
        Services { unknown_service_status: Some(refusal), ..self }
    }

    /// Without `kafka`, the listener closes the connections of Kafka clients.
    #[must_use]
    pub fn with_kafka(self, kafka: KafkaHandler) -> Services {
        Services { kafka: Some(kafka), ..self }
    }

    /// Without an `authenticator`, the listener ignores the `authorization` header.
    #[must_use]
    pub fn authenticated_by(self, authenticator: Option<Authenticator>) -> Services {
        Services { authenticator, ..self }
    }

    /// Asks `guard` before each call.
    #[must_use]
    pub fn guarded_by(self, guard: Guard) -> Services {
        Services { guard: Some(guard), ..self }
    }

    /// A request for which there is no memory gets the status of `refuse`. Without it, the status is UNAVAILABLE.
    #[must_use]
    pub fn on_no_memory(self, refuse: fn(NoMemory) -> Status) -> Services {
        Services { no_memory_status: Some(refuse), ..self }
    }

    /// `has_one_request` tells by its path whether a method takes one message. The server decodes this message only at
    /// the end of the request, and refuses a call with a second message.
    #[must_use]
    pub fn with_single_requests(self, has_one_request: fn(&str) -> bool) -> Services {
        Services { has_one_request: Some(has_one_request), ..self }
    }

    /// Tells `on_undecodable` about the services that are added from now on.
    #[must_use]
    pub fn on_undecodable(self, on_undecodable: OnUndecodable) -> Services {
        Services { on_undecodable: Some(on_undecodable), ..self }
    }

    /// Adds a generated server, such as `LogServer::new(..)`.
    #[allow(clippy::should_implement_trait)]
    pub fn add<S>(mut self, service: S) -> Services
    where
        S: Service<Request<Body>, Response = Response<Body>, Error = Infallible>
            + NamedService
            + Clone
            + Send
            + Sync
            + 'static,
        S::Future: Send + 'static,
    {
        self.names.insert(S::NAME);
        let service = DecodeErrorMapper { service, on_undecodable: self.on_undecodable.clone() };
        Services { routes: self.routes.add_service(service), ..self }
    }

    /// Asks the guard, and refuses an unknown service. Without a guard, every caller is a client.
    fn check_call(&self, path: &str, caller: &Caller) -> Result<CallerRank, Status> {
        let rank = match &self.guard {
            Some(guard) => caller.check_port_admits(guard(path, caller)?)?,
            None => CallerRank::Client,
        };

        let name = path.split('/').nth(1).unwrap_or_default();
        if let Some(unknown_service_status) = &self.unknown_service_status
            && !self.names.contains(name)
        {
            return Err(unknown_service_status());
        }
        Ok(rank)
    }
}

/// Passes each call to the current services, also on a connection that began earlier.
#[derive(Clone)]
struct CallDispatcher {
    services: watch::Receiver<Services>,
    http: Option<HttpHandler>,
}

type ResponseFuture = BoxFuture<'static, Result<Response<Body>, Infallible>>;

impl Service<Request<Body>> for CallDispatcher {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = ResponseFuture;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, mut request: Request<Body>) -> Self::Future {
        let (caller, transport) = request.extensions_mut().remove::<(Caller, TransportMemory)>().unwrap_or_default();
        let caller = Caller { received_at: Some(clock::now()), ..caller };
        let account = caller.account.clone();
        transport.record_call_start();
        let call_charge = account.charge(call_bytes(&request));
        if account.is_closed() {
            return ready(Ok(closing_response())).boxed();
        }

        let header = request.headers().get(AUTHORIZATION).filter(|_| is_grpc(&request));
        let authenticator = header.and_then(|_| self.services.borrow().authenticator.clone());
        let (Some(header), Some(authenticate)) = (header, authenticator) else {
            return self.dispatch(request, caller, transport, call_charge);
        };
        let login = authenticate(header.as_bytes(), caller);
        let dispatcher = self.clone();
        async move {
            match account.while_open(login).await {
                Some(Ok(caller)) => dispatcher.dispatch(request, caller, transport, call_charge).await,
                Some(Err(status)) => Ok(error_response(status, &account)),
                None => Ok(closing_response()),
            }
        }
        .boxed()
    }
}

impl CallDispatcher {
    /// Asks the guard, and passes the request to its service.
    fn dispatch(
        &self,
        mut request: Request<Body>,
        caller: Caller,
        transport: TransportMemory,
        call_charge: Charge,
    ) -> ResponseFuture {
        let account = caller.account.clone();
        let is_grpc = is_grpc(&request);
        let services = self.services.borrow();
        let http = if is_grpc { None } else { self.http.as_ref() };
        // The HTTP handler checks its callers itself.
        let checked = if http.is_some() {
            Ok(CallerRank::Unauthenticated)
        } else {
            services.check_call(request.uri().path(), &caller)
        };
        let rank = match checked {
            Ok(rank) => rank,
            Err(status) => return ready(Ok(error_response(status, &account))).boxed(),
        };
        update_connection_rank(&account, rank);

        let owner = caller.owner();
        let caller = Caller { host: request.uri().host().map(Arc::from), ..caller };
        request.extensions_mut().insert(caller);

        let first_reservation = Arc::default();
        let counted = |body| memory::RequestBody::new(body, transport.clone());
        let handler = match http {
            Some(http) => http(request.map(counted).map(Body::new)).map(Ok).boxed(),
            // The calls of other nodes are exempt from the memory limits.
            None if rank == CallerRank::Node => return services.routes.clone().call(request).boxed(),
            None => {
                let refuse = services.no_memory_status.unwrap_or(|error| Status::unavailable(error.to_string()));
                let is_single = services.has_one_request.is_some_and(|has_one| has_one(request.uri().path()));
                let gated =
                    |body| counted(body).with_grpc_messages(&account, owner, &first_reservation, refuse, is_single);
                services.routes.clone().call(request.map(gated).map(Body::new)).boxed()
            }
        };

        async move {
            let Some(Ok(mut response)) = account.while_open(handler).await else { return Ok(closing_response()) };
            drop(first_reservation);
            charge_headers(response.headers_mut(), &account);
            Ok(response.map(|body| Body::new(ResponseBody::new(body, call_charge, is_grpc))))
        }
        .boxed()
    }
}

/// Raises the rank of a connection to that of a call that it has made.
fn update_connection_rank(account: &Account, call_rank: CallerRank) {
    match call_rank {
        CallerRank::Node => account.admit_node(),
        // A connection from a node loses its exemption from the memory limits once it makes any other kind of call.
        CallerRank::Unauthenticated if account.rank() == CallerRank::Node => account.promote(CallerRank::Client),
        // If the caller is a client, the guard has admitted its connection.
        CallerRank::Unauthenticated | CallerRank::Client => account.promote(call_rank),
    }
}

fn is_grpc(request: &Request<Body>) -> bool {
    let content_type = request.headers().get(CONTENT_TYPE);
    content_type.is_some_and(|value| value.as_bytes().starts_with(b"application/grpc"))
}

fn error_response(status: Status, account: &Account) -> Response<Body> {
    let mut response = status.into_http();
    charge_headers(response.headers_mut(), account);
    response
}

fn closing_response() -> Response<Body> {
    Status::unavailable("the node is closing this connection").into_http()
}

impl Listener {
    pub async fn bind(address: impl ToSocketAddrs) -> io::Result<Listener> {
        let listener = crate::accept::listen(address).await?;
        Ok(Listener { local_addr: listener.local_addr()?, listener, role: PortRole::Shared, tls: None, http: None })
    }

    /// Clients must speak TLS.
    #[must_use]
    pub fn with_tls(self, tls: Arc<ServerTls>) -> Listener {
        Listener { tls: Some(tls), ..self }
    }

    /// `http` handles the requests that are not gRPC.
    #[must_use]
    pub fn with_http(self, http: HttpHandler) -> Listener {
        Listener { http: Some(http), ..self }
    }

    /// The callers get this role as their [`Caller::port_role`].
    #[must_use]
    pub fn with_role(self, role: PortRole) -> Listener {
        Listener { role, ..self }
    }

    /// The address, with the port that the system chose if it was 0.
    pub fn local_addr(&self) -> SocketAddr {
        self.local_addr
    }

    /// Serves until `shutdown`. Then accepts no more connections, finishes open calls within [`DRAIN_MAX`], and
    /// returns.
    pub async fn serve(self, services: Services, shutdown: impl Future<Output = ()> + Send) -> io::Result<()> {
        self.serve_current(watch::channel(services).1, shutdown.boxed()).await
    }

    /// Like [`Listener::serve`], but the services may be replaced. A call gets those that are current when it arrives.
    pub fn serve_current(
        self,
        services: watch::Receiver<Services>,
        shutdown: BoxFuture<'_, ()>,
    ) -> BoxFuture<'_, io::Result<()>> {
        self.run_server(services, shutdown).boxed()
    }

    async fn run_server(self, services: watch::Receiver<Services>, shutdown: BoxFuture<'_, ()>) -> io::Result<()> {
        let stopping = Notify::new();
        let stop = async {
            shutdown.await;
            stopping.notify_one();
        };

        let incoming = (Multiplexer::new(self.listener, self.tls, self.role), services.clone());
        let next = async |(mut port, services): (Multiplexer, watch::Receiver<Services>)| {
            let accepted = port.next(|| services.borrow().kafka.clone()).await;
            Some((Ok::<_, io::Error>(accepted), (port, services)))
        };

        let window_bytes = Budget::current().window_bytes() as u32;
        let serve = Server::builder()
            .initial_stream_window_size(window_bytes)
            // Calls that wait for memory must not fill the window of a call that has it.
            .initial_connection_window_size(window_bytes * STREAMS_PER_CONNECTION_MAX)
            .max_frame_size(FRAME_BYTES_MAX)
            .max_concurrent_streams(STREAMS_PER_CONNECTION_MAX)
            .http2_max_local_error_reset_streams(Some(INVALID_STREAMS_MAX))
            .http2_keepalive_interval(Some(KEEPALIVE_EVERY))
            .http2_keepalive_timeout(Some(KEEPALIVE_TIMEOUT))
            .accept_http1(self.http.is_some())
            .serve_with_incoming_shutdown(
                CallDispatcher { services, http: self.http },
                stream::unfold(incoming, next),
                stop,
            );

        let drain_timeout = async {
            stopping.notified().await;
            clock::sleep(DRAIN_MAX).await;
        };
        crate::select! {
            served = serve => served.map_err(io::Error::other),
            () = drain_timeout => {
                tracing::warn!(after = ?DRAIN_MAX, "aborted the calls that were still open at shutdown");
                Ok(())
            }
        }
    }
}
