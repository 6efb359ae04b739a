//! Serves gRPC in the simulation: accepts connections, and routes their calls to the services. It has the methods of
//! `serve_real.rs`. Each connection runs in `connection_simulated.rs`.

use super::caller::{Authenticator, Caller, Guard, PortRole};
use super::connection_simulated::{Connection, ServerPhase};
use super::{DRAIN_MAX, KafkaHandler, OnUndecodable, UnknownServiceStatus};
use crate::tls::ServerTls;
use crate::{clock, watch};
use madsim::net::{Endpoint, ToSocketAddrs};
use std::collections::HashMap;
use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};
use tokio::sync::mpsc;
use tonic::codegen::http::uri::PathAndQuery;
use tonic::codegen::{BoxFuture, BoxMessageStream, Service};
use tonic::transport::NamedService;
use tonic::{Code, Request, Response, Status};

/// A bound port. Connections queue up until it is served.
pub struct Listener {
    endpoint: Endpoint,
    local_addr: SocketAddr,
    role: PortRole,
}

type Call = (PathAndQuery, Request<BoxMessageStream>);
pub(super) type CallResponse = Response<BoxMessageStream>;
type AnyService =
    dyn Service<Call, Response = CallResponse, Error = Status, Future = BoxFuture<CallResponse, Status>> + Send;

/// The services that a listener serves.
#[derive(Clone, Default)]
pub struct Services {
    by_name: HashMap<&'static str, Arc<Mutex<AnyService>>>,
    unknown_service_status: Option<UnknownServiceStatus>,
    authenticator: Option<Authenticator>,
    guard: Option<Guard>,
    pub(super) kafka: Option<KafkaHandler>,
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

    /// Logs the caller in if it has sent a password, and dispatches the call.
    pub(super) fn call(
        &self,
        path: PathAndQuery,
        mut request: Request<BoxMessageStream>,
    ) -> BoxFuture<CallResponse, Status> {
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

    /// Asks the guard, and passes the request to its service.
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
            let refused =
                self.unknown_service_status.as_ref().map_or_else(|| Status::unimplemented(""), |status| status());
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
                let error: io::Result<!> = failed;
                return error.map(|never| never);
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
