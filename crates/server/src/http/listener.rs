//! Accepts HTTP connections, serves them, and drains them when the node stops.
//!
//! This is a loop over hyper instead of axum's, which has no deadline for the head of a request and waits at shutdown
//! for partly sent requests. The listener also speaks HTTP/2 without TLS, so that a gRPC client that uses the wrong
//! port gets a helpful error.

use super::hosts::AllowedHosts;
use super::routes;
use crate::stage::NodeStage;
use crate::stopping::StopSignal;
use axum::body::Body;
use axum::extract::Request;
use futures_util::future::BoxFuture;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto;
use seedlog_runtime::accept::{FIRST_REQUEST_DEADLINE, HTTP_CONNECTION_BYTES, OpenConnection, accept, listen};
use seedlog_runtime::memory::{self, ChargedSocket, ResponseBody, call_bytes};
use seedlog_runtime::rpc::Caller;
use seedlog_runtime::supervisor::supervised;
use seedlog_runtime::{clock, watch};
use std::future::{pending, poll_fn};
use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::ready;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

/// An idle HTTP/2 connection is not closed but pinged.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(20);
const KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(10);
const STREAMS_PER_CONNECTION_MAX: u32 = 64;
/// How long a stopping node keeps a connection without an open request: long enough to send the rest of a response, but
/// not to receive the rest of a request.
const SHUTDOWN_IDLE_TIMEOUT: Duration = Duration::from_millis(500);
/// The buffers of one connection: limits the head of a request, and the response bytes that the socket has not taken.
const CONNECTION_BYTES_MAX: usize = 16 << 10;
/// How many bytes of a request HTTP/2 may buffer.
const WINDOW_BYTES: u32 = 64 << 10;

/// A bound listener that does not serve yet.
pub struct HttpListener {
    listener: TcpListener,
    local_addr: SocketAddr,
    hosts: Arc<AllowedHosts>,
}

impl HttpListener {
    /// `names` are the names by which clients reach this listener, besides `localhost`.
    ///
    /// # Errors
    /// The error of the operating system, for example that the address is in use.
    pub async fn bind(addr: SocketAddr, names: &[String]) -> io::Result<HttpListener> {
        let listener = listen(addr).await?;
        let local_addr = listener.local_addr()?;
        Ok(HttpListener { listener, local_addr, hosts: Arc::new(AllowedHosts::new(local_addr, names)) })
    }

    pub fn local_addr(&self) -> SocketAddr {
        self.local_addr
    }

    /// Serves until `stopping` is set and every open request has completed. Dropping the future closes the connections.
    /// Each request sees the current stage, also on a connection that began in an earlier one.
    pub fn serve(self, stage: watch::Receiver<NodeStage>, stopping: StopSignal) -> BoxFuture<'static, ()> {
        Box::pin(self.accept_connections(stage, stopping))
    }

    async fn accept_connections(self, stage: watch::Receiver<NodeStage>, stopping: StopSignal) {
        let mut connections = JoinSet::new();
        loop {
            let (socket, connection) = seedlog_runtime::select! {
                () = stopping.wait() => break,
                accepted = accept(&self.listener) => accepted,
            };
            while connections.try_join_next().is_some() {}
            connections.spawn(supervised(serve_connection(
                socket,
                connection,
                stage.clone(),
                self.hosts.clone(),
                stopping.clone(),
            )));
        }

        drop(self.listener);
        while connections.join_next().await.is_some() {}
    }
}

async fn serve_connection(
    socket: TcpStream,
    mut connection: OpenConnection,
    stage: watch::Receiver<NodeStage>,
    hosts: Arc<AllowedHosts>,
    stopping: StopSignal,
) {
    connection.charge_idle_bytes(HTTP_CONNECTION_BYTES);
    let requests = Arc::new(RequestCounters::default());
    let counters = requests.clone();
    let account = connection.account().clone();
    let caller = Caller { address: socket.peer_addr().ok(), account, ..Caller::default() };
    memory::socket::limit_unread_bytes(&socket);
    let socket = ChargedSocket::new(socket, connection.account());
    let transport = socket.transport().clone();

    let handler = service_fn(move |mut request: Request<hyper::body::Incoming>| {
        transport.record_call_start();
        let charge = caller.account.charge(call_bytes(&request));
        request.extensions_mut().insert(Caller { received_at: Some(clock::now()), ..caller.clone() });
        let request = request.map(|body| memory::RequestBody::new(tonic::body::Body::new(body), transport.clone()));
        let request = if caller.account.is_closed() { None } else { Some(request) };
        let stage = stage.borrow().clone();
        let hosts = hosts.clone();
        let in_flight = InFlightGuard::new(counters.clone());

        async move {
            let closing = "the node is closing this connection";
            let request = request.ok_or(closing)?.map(Body::new);
            let handler = routes::handle(stage, &hosts, request);
            let mut response = charge.account().while_open(handler).await.ok_or(closing)?;
            drop(in_flight);
            memory::charge_headers(response.headers_mut(), charge.account());
            Ok::<_, &str>(response.map(|body| ResponseBody::new(body, charge, false)))
        }
    });

    let builder = builder();
    let mut served = pin!(builder.serve_connection(TokioIo::new(socket), handler));
    // Poll the connection only when its memory account allows it to proceed.
    let throttled = poll_fn(|context| {
        ready!(connection.account().poll_memory_available(context));
        served.as_mut().poll(context)
    });
    seedlog_runtime::select! {
        () = connection.account().closed() => return,
        ended = throttled => {
            if let Err(error) = ended {
                // The code with which HTTP/2 closes the connection of a client that floods it.
                if format!("{error:?}").contains("ENHANCE_YOUR_CALM") {
                    connection.count_as_flooding();
                }
                tracing::debug!(error, "an HTTP connection failed");
            }
            return;
        }
        () = stopping.wait() => {}
        () = requests.first_request_timeout() => return connection.count_as_silent(),
    }

    served.as_mut().graceful_shutdown();
    while clock::timeout(SHUTDOWN_IDLE_TIMEOUT, served.as_mut()).await.is_err() {
        if requests.in_flight.load(Ordering::Relaxed) == 0 {
            tracing::debug!("dropped a half-sent HTTP request, because the node is stopping");
            return;
        }
    }
}

fn builder() -> auto::Builder<TokioExecutor> {
    let mut builder = auto::Builder::new(TokioExecutor::new());
    builder
        .http1()
        .timer(TokioTimer::new())
        .header_read_timeout(FIRST_REQUEST_DEADLINE)
        .max_buf_size(CONNECTION_BYTES_MAX)
        // A client that closes its side after the last request still gets the responses.
        .half_close(true)
        .http2()
        .timer(TokioTimer::new())
        .keep_alive_interval(KEEPALIVE_INTERVAL)
        .keep_alive_timeout(KEEPALIVE_TIMEOUT)
        .max_concurrent_streams(STREAMS_PER_CONNECTION_MAX)
        .initial_stream_window_size(WINDOW_BYTES)
        .initial_connection_window_size(WINDOW_BYTES * STREAMS_PER_CONNECTION_MAX)
        .max_send_buf_size(CONNECTION_BYTES_MAX);
    builder
}

/// The requests of one connection.
#[derive(Default)]
struct RequestCounters {
    received: AtomicUsize,
    in_flight: AtomicUsize,
}

impl RequestCounters {
    /// Completes only if the first request does not arrive in time. hyper applies no timeout of its own until it has
    /// detected the HTTP version.
    async fn first_request_timeout(&self) {
        clock::sleep(FIRST_REQUEST_DEADLINE).await;
        if self.received.load(Ordering::Relaxed) > 0 {
            pending().await
        }
    }
}

/// Counts a request as open until it is dropped.
struct InFlightGuard(Arc<RequestCounters>);

impl InFlightGuard {
    fn new(requests: Arc<RequestCounters>) -> InFlightGuard {
        requests.received.fetch_add(1, Ordering::Relaxed);
        requests.in_flight.fetch_add(1, Ordering::Relaxed);
        InFlightGuard(requests)
    }
}

impl Drop for InFlightGuard {
    fn drop(&mut self) {
        self.0.in_flight.fetch_sub(1, Ordering::Relaxed);
    }
}
