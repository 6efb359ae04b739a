//! Serves gRPC in the simulation, and applies the faults of `sim/calls.rs` to each call.
//!
//! Messages travel as boxed values instead of bytes. The generated clients of madsim-tonic send and expect these:
//!
//! |          | single                                   | stream                                          |
//! |----------|------------------------------------------|-------------------------------------------------|
//! | request  | `(PathAndQuery, bool, Request<Box<M>>)`  | `(PathAndQuery, bool, Request<Box<()>>)`, `M`.. |
//! | response | `Result<Response<Box<M>>>`               | `Result<Response<()>>`, `Result<Box<M>>`.., `()`|
//!
//! The `bool` says whether the client expects a stream. Each connection carries one call.

use super::caller::{Authenticator, Caller, Guard, PortRole};
use super::stream::{ByteStreamPreface, split};
use super::{DRAIN_MAX, KafkaHandler, OnUndecodable, UnknownServiceStatus};
use crate::sim::CrashTiming;
use crate::tls::ServerTls;
use crate::{clock, sim, watch};
use futures_util::stream::{self, StreamExt};
use madsim::net::{Endpoint, Receiver, Sender, ToSocketAddrs};
use std::any::Any;
use std::collections::HashMap;
use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::mpsc;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::codegen::{BoxFuture, BoxMessage, BoxMessageStream, RequestExt, Service};
use tonic::transport::NamedService;
use tonic::{Code, Request, Response, Status};

/// A bound port. Connections queue up until it is served.
pub struct Listener {
    endpoint: Endpoint,
    local_addr: SocketAddr,
    role: PortRole,
}

type Call = (PathAndQuery, Request<BoxMessageStream>);
type CallResponse = Response<BoxMessageStream>;
type AnyService =
    dyn Service<Call, Response = CallResponse, Error = Status, Future = BoxFuture<CallResponse, Status>> + Send;

/// The services that a listener serves.
#[derive(Clone, Default)]
pub struct Services {
    by_name: HashMap<&'static str, Arc<Mutex<AnyService>>>,
    refusal: Option<UnknownServiceStatus>,
    authenticator: Option<Authenticator>,
    guard: Option<Guard>,
    kafka: Option<KafkaHandler>,
}

impl Services {
    pub fn new() -> Services {
        Services::default()
    }

    /// Calls of other services get the response of `refusal`. Without it they get UNIMPLEMENTED.
    #[must_use]
    pub fn refuse_others(self, refusal: UnknownServiceStatus) -> Services {
        Services { refusal: Some(refusal), ..self }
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

    /// Here, the handlers decode the requests.
    #[must_use]
    pub fn on_undecodable(self, _: OnUndecodable) -> Services {
        self
    }

    /// The simulation counts no memory.
    #[must_use]
    pub fn on_no_memory(self, _: fn(crate::memory::NoMemory) -> tonic::Status) -> Services {
        self
    }

    /// The simulation passes whole requests.
    #[must_use]
    pub fn with_single_requests(self, _: fn(&str) -> bool) -> Services {
        self
    }

    /// Adds a generated server, such as `LogServer::new(..)`.
    #[allow(clippy::should_implement_trait)]
    pub fn add<S>(mut self, service: S) -> Services
    where
        S: Service<Call, Response = CallResponse, Error = Status, Future = BoxFuture<CallResponse, Status>>
            + NamedService
            + Clone
            + Send
            + Sync
            + 'static,
    {
        self.by_name.insert(S::NAME, Arc::new(Mutex::new(service)));
        self
    }

    fn call(&self, path: PathAndQuery, mut request: Request<BoxMessageStream>) -> BoxFuture<CallResponse, Status> {
        let (Some(authenticate), Some(header)) = (&self.authenticator, request.metadata().get("authorization")) else {
            return self.dispatch(path, request);
        };
        let login = authenticate(header.as_bytes(), request.extensions().get().cloned().unwrap_or_default());
        let services = self.clone();
        Box::pin(async move {
            let caller = login.await?;
            request.extensions_mut().insert(caller);
            services.dispatch(path, request).await
        })
    }

    fn dispatch(&self, path: PathAndQuery, request: Request<BoxMessageStream>) -> BoxFuture<CallResponse, Status> {
        let name = path.path().split('/').nth(1).unwrap_or_default();
        if let Some(guard) = &self.guard {
            let anonymous = Caller::default();
            let caller: &Caller = request.extensions().get().unwrap_or(&anonymous);
            if let Err(refused) = guard(path.path(), caller).and_then(|rank| caller.check_port_admits(rank)) {
                return Box::pin(async { Err(refused) });
            }
        }
        let Some(service) = self.by_name.get(name) else {
            let refused = self.refusal.as_ref().map_or_else(|| Status::unimplemented(""), |refusal| refusal());
            return Box::pin(async { Err(refused) });
        };
        let no_method = format!("no path: {path}");
        let response = service.lock().expect("a generated server does not panic").call((path, request));
        Box::pin(async move {
            match response.await {
                // This is how madsim-tonic reports an unknown method. Convert it to the status that production returns.
                Err(status) if status.code() == Code::InvalidArgument && status.message() == no_method => {
                    Err(Status::unimplemented(""))
                }
                response => response,
            }
        })
    }
}

/// The state of the server.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum ServerPhase {
    Serving,
    /// Open calls may finish, but no new ones begin.
    Draining,
    /// Open calls are cut off, because they took too long.
    Aborting,
}

impl Listener {
    pub async fn bind(address: impl ToSocketAddrs) -> io::Result<Listener> {
        let endpoint = Endpoint::bind(address).await?;
        Ok(Listener { local_addr: endpoint.local_addr()?, endpoint, role: PortRole::Shared })
    }

    /// The simulation has no TLS.
    #[must_use]
    pub fn with_tls(self, tls: Arc<ServerTls>) -> Listener {
        match *tls {}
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
    pub async fn serve(self, services: Services, shutdown: impl Future<Output = ()>) -> io::Result<()> {
        self.serve_current(watch::channel(services).1, shutdown).await
    }

    /// Like [`Listener::serve`], but the services may be replaced. A call gets those that are current when it arrives.
    pub async fn serve_current(
        self,
        services: watch::Receiver<Services>,
        shutdown: impl Future<Output = ()>,
    ) -> io::Result<()> {
        let (phase, phase_receiver) = watch::channel(ServerPhase::Serving);
        // Each connection holds a sender, so the channel closes when the last connection ends.
        let (connection_guard, mut all_done) = mpsc::channel::<()>(1);
        let accept = async {
            loop {
                let (tx, rx, peer_addr) = self.endpoint.accept1().await?;
                let connection = Connection {
                    services: services.clone(),
                    tx: Arc::new(tx),
                    local_addr: self.local_addr,
                    peer_addr,
                    role: self.role,
                    phase: phase_receiver.clone(),
                };
                let connection_guard = connection_guard.clone();
                crate::spawn(async move {
                    connection.run(rx).await;
                    drop(connection_guard);
                });
            }
        };
        crate::select! {
            () = shutdown => {}
            failed = accept => {
                let error: io::Result<std::convert::Infallible> = failed;
                return error.map(|never| match never {});
            }
        }
        drop(self.endpoint);
        drop(connection_guard);
        phase.send(ServerPhase::Draining);
        if clock::timeout(DRAIN_MAX, all_done.recv()).await.is_err() {
            tracing::warn!(after = ?DRAIN_MAX, "aborted the calls that were still open at shutdown");
            phase.send(ServerPhase::Aborting);
        }
        Ok(())
    }
}

struct Connection {
    services: watch::Receiver<Services>,
    tx: Arc<Sender>,
    local_addr: SocketAddr,
    peer_addr: SocketAddr,
    role: PortRole,
    phase: watch::Receiver<ServerPhase>,
}

impl Connection {
    /// Serves one call. It ends early if the client or the connection is gone.
    async fn run(self, rx: Receiver) {
        let breaker = sim::BreakableConnection::new(self.peer_addr, self.local_addr);
        crate::select! {
            () = breaker.broken() => {}
            () = self.serve(rx) => {}
        }
    }

    async fn serve(self, mut rx: Receiver) {
        // The simulation may serve a call whose client is gone: its message was already on the way.
        let serves_late = sim::is_served_late();
        let tx = self.tx.clone();
        let client_gone = async move { if serves_late { std::future::pending().await } else { tx.closed().await } };
        let mut client_gone = std::pin::pin!(client_gone);

        let mut draining = self.phase.clone();
        let mut aborting = self.phase.clone();
        let first = crate::select! {
            () = &mut client_gone => return,
            _ = draining.wait_for(|phase| *phase >= ServerPhase::Draining) => return,
            first = rx.recv() => first,
        };
        // No message: the client only checked whether the port is open.
        let Ok(first) = first else { return };

        if first.is::<ByteStreamPreface>() {
            let Some(kafka) = self.services.borrow().kafka.clone() else { return };
            let (reader, writer) = split(self.tx.clone(), rx, Some((self.peer_addr, self.local_addr)));
            return crate::select! {
                () = &mut client_gone => {}
                _ = aborting.wait_for(|phase| *phase == ServerPhase::Aborting) => {}
                _ = kafka(caller_at(self.role, self.peer_addr), reader, writer) => {}
            };
        }

        if self.tx.is_closed() {
            // The message may have been in transit for many seconds.
            if !sim::may_serve_late() {
                return;
            }
            sim::count_served_late();
        }

        sim::delay_on_slow_link(self.peer_addr, self.local_addr).await;
        let first = first.downcast::<(PathAndQuery, bool, Request<BoxMessage>)>().expect("a call of madsim-tonic's");
        crate::select! {
            () = &mut client_gone => {}
            _ = aborting.wait_for(|phase| *phase == ServerPhase::Aborting) => {}
            // An error means that the client went away during the response. The box keeps this large future from being
            // copied with each future around it.
            _ = Box::pin(self.handle_call(*first, rx)) => {}
        }
    }

    async fn handle_call(&self, call: (PathAndQuery, bool, Request<BoxMessage>), rx: Receiver) -> io::Result<()> {
        let (path, wants_stream, mut request) = call;
        request.extensions_mut().insert(caller_at(self.role, self.peer_addr));
        let deadline = request.timeout();
        let tx = self.tx.clone();
        let interceptor = CallInterceptor { path: path.clone(), client: self.peer_addr, server: self.local_addr };
        if !sim::both_support_method(interceptor.call()) {
            return self.fail(&interceptor, Status::unimplemented(""), wants_stream).await;
        }

        let request_reporter = interceptor.clone();
        let request_filter = interceptor.clone();
        let peer_addr = self.peer_addr;
        let local_addr = self.local_addr;
        let duplicator =
            CallDuplicator { services: self.services.clone(), path: path.clone(), peer_addr, role: self.role };
        let request = request.map(|message| {
            if message.is::<()>() {
                let mut duplicator = Some(duplicator);
                let delay = move |message: Result<BoxMessage, Status>| async move {
                    sim::delay_on_slow_link(peer_addr, local_addr).await;
                    if let Some(time) = message.as_ref().ok().and_then(|it| sim::transfer_time(local_addr.ip(), &**it))
                    {
                        sim::sleep_world(time).await;
                    }
                    message
                };
                let requests =
                    request_stream(rx, tx).then(delay).map(move |message| request_filter.filter_request(message?));
                let report_request = move |message: &Result<BoxMessage, Status>| {
                    if let Some(duplicator) = duplicator.take() {
                        duplicator.maybe_serve_again(message);
                    }
                    request_reporter.report_request(message);
                };
                return requests.inspect(report_request).boxed();
            }
            let message = request_filter.filter_request(message);
            duplicator.maybe_serve_again(&message);
            request_reporter.report_request(&message);
            stream::once(async { message }).boxed()
        });

        let response = self.services.borrow().call(path, request);
        let response = match deadline {
            None => response.await,
            Some(deadline) => match clock::timeout(deadline, response).await {
                Ok(response) => response,
                Err(_) => Err(Status::cancelled("Timeout expired")),
            },
        };

        match response {
            Err(status) => self.fail(&interceptor, status, wants_stream).await,
            Ok(response) => {
                let (metadata, mut messages, extensions) = response.into_parts();
                if !wants_stream {
                    let message = messages.next().await.expect("a unary call has one response");
                    let message = message.and_then(|message| interceptor.filter_response(message));
                    interceptor.report_response(message.as_ref().map(|message| &**message as _));
                    let message = message.map(|m| Response::from_parts(metadata, m, extensions));
                    return self.send_response(&interceptor, message.is_ok(), message).await;
                }
                self.send(Ok::<_, Status>(Response::from_parts(metadata, (), extensions))).await?;
                while let Some(message) = messages.next().await {
                    let message = message.and_then(|message| interceptor.filter_response(message));
                    let last = message.is_err();
                    interceptor.report_response(message.as_ref().map(|message| &**message as _));
                    self.send_response(&interceptor, !last, message).await?;
                    if last {
                        return Ok(());
                    }
                }
                self.send(()).await
            }
        }
    }

    async fn fail(&self, interceptor: &CallInterceptor, status: Status, wants_stream: bool) -> io::Result<()> {
        interceptor.report_response(Err(&status));
        if wants_stream {
            self.send::<Result<Response<()>, Status>>(Err(status)).await
        } else {
            self.send::<Result<Response<BoxMessage>, Status>>(Err(status)).await
        }
    }

    /// Sends a response. Around one that is not an error, the simulation may crash the machine.
    async fn send_response<T: Send + Sync + 'static>(
        &self,
        interceptor: &CallInterceptor,
        is_ok: bool,
        message: T,
    ) -> io::Result<()> {
        if is_ok {
            sim::response_crash_point(interceptor.path.path(), CrashTiming::Before).await;
        }
        self.send(message).await?;
        if is_ok {
            sim::response_crash_point(interceptor.path.path(), CrashTiming::After).await;
        }
        Ok(())
    }

    async fn send<T: Send + Sync + 'static>(&self, message: T) -> io::Result<()> {
        sim::delay_on_slow_link(self.local_addr, self.peer_addr).await;
        self.tx.send(Box::new(message)).await
    }
}

fn caller_at(port_role: PortRole, address: SocketAddr) -> Caller {
    Caller { port_role, ..sim::caller(address) }
}

/// What is needed to serve a call a second time.
struct CallDuplicator {
    services: watch::Receiver<Services>,
    path: PathAndQuery,
    peer_addr: SocketAddr,
    role: PortRole,
}

impl CallDuplicator {
    /// If the simulation decides so, serves `message` a second time later, and drops the response.
    fn maybe_serve_again(self, message: &Result<BoxMessage, Status>) {
        let duplicate = message.as_ref().ok().and_then(|message| sim::maybe_duplicate(&**message));
        let Some((message, delay)) = duplicate else { return };
        drop(crate::spawn(async move {
            sim::sleep_world(delay).await;
            let mut request = Request::new(stream::once(async { Ok(message) }).boxed());
            request.extensions_mut().insert(caller_at(self.role, self.peer_addr));
            let response = self.services.borrow().call(self.path, request);
            if let Ok(response) = response.await {
                response.into_inner().for_each(|_| async {}).await;
            }
        }));
    }
}

/// Passes the messages of a call through the simulation, which may remove fields that one end's version does not know
/// or flip a bit, and reports them to its observer.
#[derive(Clone)]
struct CallInterceptor {
    path: PathAndQuery,
    client: SocketAddr,
    server: SocketAddr,
}

impl CallInterceptor {
    fn call(&self) -> sim::Call<'_> {
        sim::Call { path: self.path.path(), client: self.client, server: self.server }
    }

    fn filter_request(&self, message: BoxMessage) -> Result<BoxMessage, Status> {
        sim::keep_common_fields(self.call(), false, message).map(sim::maybe_flip_bit)
    }

    fn filter_response(&self, message: BoxMessage) -> Result<BoxMessage, Status> {
        sim::keep_common_fields(self.call(), true, message).map(sim::maybe_flip_bit)
    }

    fn report_request(&self, message: &Result<BoxMessage, Status>) {
        if let Ok(message) = message {
            self.report(self.client, self.server, false, Ok(&**message));
        }
    }

    fn report_response(&self, message: Result<&dyn Any, &Status>) {
        self.report(self.server, self.client, true, message);
    }

    fn report(&self, from: SocketAddr, to: SocketAddr, is_answer: bool, body: Result<&dyn Any, &Status>) {
        sim::report_message(&sim::Message { path: self.path.path(), from, to, is_answer, body });
    }
}

/// The request stream. It ends cleanly only if the client still listens, since a client that was killed or cut off must
/// not look like one that has sent everything.
fn request_stream(rx: Receiver, tx: Arc<Sender>) -> BoxMessageStream {
    stream::unfold(Some((rx, tx)), |open| async move {
        let (mut rx, tx) = open?;
        if let Ok(message) = rx.recv().await
            && (sim::may_serve_late() || !tx.is_closed())
        {
            return Some((Ok(message), Some((rx, tx))));
        }
        // The tasks of a killed client are dropped one by one. Wait until the listening one is dropped, too.
        sim::sleep_world(Duration::from_millis(1)).await;
        tx.is_closed().then(|| (Err(Status::cancelled("the client went away")), None))
    })
    .boxed()
}
