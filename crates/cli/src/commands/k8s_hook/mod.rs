//! `seedlog k8s-hook`: a webhook that gives each pod of a StatefulSet its own Kubernetes Service. Metacontroller, a
//! Kubernetes add-on, posts the StatefulSet to this HTTP server and creates the Services listed in the response.

mod services;

use crate::failure::{Exit, Failure};
use crate::process::http_server;
use crate::process::signals::Signals;
use axum::Router;
use axum::body::Body;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use clap::Args;
use futures_util::StreamExt as _;
use seedlog_runtime::clock;
use serde_json::Value;
use std::process::ExitCode;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::sync::Mutex;

/// Kubernetes itself limits an object to 1.5 MiB. A request has the StatefulSet and its services.
const BODY_BYTES_MAX: usize = 8 << 20;
const READ_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Debug, Args)]
#[command(after_help = "\
The chart deploy/metacontroller runs this command. Metacontroller's DecoratorController sends it each StatefulSet that
has the annotation seedlog/service-per-pod, and creates, changes and deletes the services in the response. The
annotation is a service as JSON, in which {pod} stands for the name of a pod.

  POST /sync      the services of all pods
  POST /finalize  no service, because the StatefulSet is deleted or has lost the annotation
  GET /livez      200

Examples:
  seedlog k8s-hook --listen 0.0.0.0:8080
  curl -d @request.json http://127.0.0.1:8080/sync      what Metacontroller would get")]
pub struct HookArgs {
    /// Address to listen on; 0.0.0.0 includes IPv6
    #[arg(long, default_value = "127.0.0.1:8080", value_name = "HOST:PORT")]
    pub listen: String,
}

pub async fn run(args: HookArgs) -> Exit {
    let mut signals = Signals::install()?;
    let cannot_listen = |error| Failure::new(format!("cannot listen on {}: {error}", args.listen));
    // A pod may have only an IPv6 address, and a machine may lack IPv6.
    let with_ipv6 = args.listen.strip_prefix("0.0.0.0:").map(|port| format!("[::]:{port}"));
    let listener = match TcpListener::bind(with_ipv6.as_ref().unwrap_or(&args.listen)).await {
        Err(_) if with_ipv6.is_some() => TcpListener::bind(&args.listen).await,
        bound => bound,
    };
    let listener = listener.map_err(cannot_listen)?;
    let addr = listener.local_addr().map_err(cannot_listen)?;
    tracing::info!("serving Metacontroller hooks on {addr}");
    let router = Router::new()
        .route("/sync", post(|body| serve(body, services::sync)))
        .route("/finalize", post(|body| serve(body, services::finalize)))
        .route("/livez", get(|| async { "ok\n" }));
    http_server::serve(listener, router, signals.next()).await;
    Ok(ExitCode::SUCCESS)
}

type Handler = fn(&Value) -> Result<Value, services::BadRequest>;

/// Handles a request. Only one is read and processed at a time, which bounds the memory use.
async fn serve(body: Body, hook: Handler) -> Response {
    static REQUEST_LOCK: Mutex<()> = Mutex::const_new(());
    let read = async {
        let guard = REQUEST_LOCK.lock().await;
        let body = read_body(body).await;
        (guard, body)
    };
    match clock::timeout(READ_TIMEOUT, read).await {
        Ok((_guard, body)) => body.map(|body| respond(&body, hook)).into_response(),
        Err(_) => (StatusCode::SERVICE_UNAVAILABLE, format!("no body within {READ_TIMEOUT:?}\n")).into_response(),
    }
}

/// Copies the body into one buffer. axum's extractors would retain every chunk instead, and even a one-byte chunk can
/// keep a whole read buffer allocated.
async fn read_body(body: Body) -> Result<Vec<u8>, (StatusCode, String)> {
    let mut chunks = body.into_data_stream();
    let mut whole = Vec::new();
    while let Some(chunk) = chunks.next().await {
        let chunk = chunk.map_err(|error| (StatusCode::BAD_REQUEST, format!("cannot read the body: {error}\n")))?;
        if whole.len() + chunk.len() > BODY_BYTES_MAX {
            return Err((StatusCode::PAYLOAD_TOO_LARGE, format!("the body has more than {BODY_BYTES_MAX} bytes\n")));
        }
        whole.extend_from_slice(&chunk);
    }
    Ok(whole)
}

/// Metacontroller reports the text of a refusal as an event of the StatefulSet.
fn respond(body: &[u8], hook: Handler) -> Response {
    let response = services::check_value_count(body, 1).and_then(|()| hook(&serde_json::from_slice(body)?));
    match response {
        Ok(response) => ([(header::CONTENT_TYPE, "application/json")], response.to_string()).into_response(),
        Err(refused) => {
            tracing::warn!("refused a request: {refused}");
            (StatusCode::BAD_REQUEST, format!("{refused}\n")).into_response()
        }
    }
}
