//! The HTTP API through which a test steers the proxy of `seedlog dev`, and `seedlog dev advertise`, which calls it.
//! docs/guides/testing.md describes the routes.

use super::chaos::{Chaos, FaultKind};
use super::proxy::Proxy;
use crate::failure::{Exit, Failure};
use crate::process::http_server;
use axum::Router;
use axum::extract::{Path, Request, State};
use axum::http::{StatusCode, header};
use axum::middleware::{Next, from_fn};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post, put};
use clap::{Args, ValueEnum as _};
use seedlog_agent::ClientAddrs;
use seedlog_runtime::clock;
use seedlog_runtime::host_port::HostPort;
use serde::Deserialize;
use std::io;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

pub const DEFAULT_PORT: u16 = 8402;
const DEFAULT_ADDR: &str = "127.0.0.1:8402";
const ADVERTISE_PATH: &str = "/advertised-address";
/// The control port opens when the broker is ready, which takes a few seconds for a cluster.
const ADVERTISE_TIMEOUT: Duration = Duration::from_secs(60);
const RESPONSE_BYTES_MAX: u64 = 16 << 10;

/// A status, and the reason as text.
type Refusal = (StatusCode, String);

#[derive(Debug, Args)]
#[command(after_help = "\
Run this inside the container once you know where Docker has published the Kafka port. Neighbouring containers keep
the address to which they connect.

Examples:
  docker exec broker /seedlog dev advertise localhost:32768
  seedlog dev advertise node-1=ci:32768,node-2=ci:32769,node-3=ci:32770     for --nodes 3")]
pub struct AdvertiseArgs {
    /// Where clients outside reach the broker
    #[arg(value_name = "HOST:PORT")]
    address: ClientAddrs,

    /// The control port of `seedlog dev`
    #[arg(long, default_value = DEFAULT_ADDR, value_name = "HOST:PORT")]
    control_addr: HostPort,
}

/// The optional body of a request that triggers a fault.
#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct TriggerBody {
    client_id: Option<String>,
}

/// Serves until the future is dropped.
pub async fn serve(listener: TcpListener, proxy: Arc<Proxy>) {
    let router = Router::new()
        .route(ADVERTISE_PATH, put(set_advertised_address))
        .route("/faults", get(show_faults).delete(end_faults))
        .route("/faults/{kind}", post(trigger_fault))
        .fallback(async || {
            refusal(StatusCode::NOT_FOUND, format!("expected /faults, /faults/KIND or {ADVERTISE_PATH}"))
        })
        .layer(from_fn(check_request))
        .with_state(proxy);
    http_server::serve(listener, router, std::future::pending()).await;
}

async fn check_request(request: Request, next: Next) -> Result<Response, Refusal> {
    // A browser sends this header with every request that changes something.
    if request.headers().contains_key(header::ORIGIN) {
        return Err(refusal(StatusCode::FORBIDDEN, "web pages may not call this API"));
    }
    if request.uri().query().is_some() {
        return Err(refusal(
            StatusCode::BAD_REQUEST,
            "this API has no query parameters; client_id goes in a JSON body",
        ));
    }
    Ok(next.run(request).await)
}

fn refusal(status: StatusCode, why: impl std::fmt::Display) -> Refusal {
    (status, format!("{why}\n"))
}

async fn set_advertised_address(State(proxy): State<Arc<Proxy>>, body: String) -> Result<StatusCode, Refusal> {
    let given = body.trim();
    let invalid = |why: String| refusal(StatusCode::BAD_REQUEST, why);
    let addrs = given.parse().map_err(|bad| invalid(format!("the address is \"{given:.200}\", {bad}")))?;
    proxy.addresses.advertise(&addrs).map_err(invalid)?;
    Ok(StatusCode::NO_CONTENT)
}

fn chaos_of(proxy: &Proxy) -> Result<&Chaos, Refusal> {
    proxy.chaos.as_deref().ok_or_else(|| refusal(StatusCode::NOT_FOUND, "`seedlog dev` runs without --chaos"))
}

fn status_of(chaos: &Chaos) -> Response {
    ([(header::CONTENT_TYPE, "application/json")], format!("{}\n", chaos.status())).into_response()
}

async fn show_faults(State(proxy): State<Arc<Proxy>>) -> Result<Response, Refusal> {
    chaos_of(&proxy).map(status_of)
}

async fn end_faults(State(proxy): State<Arc<Proxy>>) -> Result<Response, Refusal> {
    let chaos = chaos_of(&proxy)?;
    chaos.end_faults("on request").await;
    Ok(status_of(chaos))
}

async fn trigger_fault(
    State(proxy): State<Arc<Proxy>>,
    Path(kind): Path<String>,
    body: String,
) -> Result<Response, Refusal> {
    let chaos = chaos_of(&proxy)?;
    let kind = FaultKind::from_str(&kind, false).map_err(|_| {
        let kinds: Vec<String> = FaultKind::all().map(|kind| kind.to_string()).collect();
        refusal(StatusCode::NOT_FOUND, format!("the fault is \"{kind:.64}\", expected one of {}", kinds.join(", ")))
    })?;
    let body = if body.trim().is_empty() { Ok(TriggerBody::default()) } else { serde_json::from_str(&body) };
    let body = body.map_err(|bad| refusal(StatusCode::BAD_REQUEST, format!("the body is invalid: {bad}")))?;

    chaos.trigger(kind, body.client_id).await.map_err(|why| refusal(StatusCode::CONFLICT, why))?;
    Ok(status_of(chaos))
}

pub async fn advertise(AdvertiseArgs { address, control_addr }: AdvertiseArgs) -> Exit {
    let response = clock::timeout(ADVERTISE_TIMEOUT, put_address(&control_addr, &address.to_string())).await;
    let response = response.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into())).map_err(|error| {
        Failure::new(format!(
            "cannot reach `seedlog dev` at {control_addr} (--control-addr): {error}; it has this port with --chaos, and when it listens \
             beyond loopback without TLS"
        ))
    })?;

    let (head, reason) = response.split_once("\r\n\r\n").unwrap_or_default();
    if head.starts_with("HTTP/1.1 204 ") {
        Ok(ExitCode::SUCCESS)
    } else {
        Err(Failure::new(format!("{control_addr} has refused the address: {}", reason.trim())))
    }
}

/// Returns the whole HTTP response.
async fn put_address(control_addr: &HostPort, address: &str) -> io::Result<String> {
    let mut socket = TcpStream::connect(control_addr.to_string()).await?;
    let headers = format!("Host: {control_addr}\r\nContent-Length: {}\r\nConnection: close\r\n", address.len());
    socket.write_all(format!("PUT {ADVERTISE_PATH} HTTP/1.1\r\n{headers}\r\n{address}").as_bytes()).await?;
    let mut response = String::new();
    socket.take(RESPONSE_BYTES_MAX).read_to_string(&mut response).await?;
    Ok(response)
}
