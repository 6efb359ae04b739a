//! A small HTTP server for `seedlog mirror` and `seedlog k8s-hook`. Unlike `axum::serve`, it limits the number of
//! connections, their buffer size and their lifetime.

use axum::Router;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use seedlog_runtime::clock;
use std::collections::VecDeque;
use std::pin::pin;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{AbortHandle, JoinSet};
use tonic::codegen::Service as _;

/// Each connection can hold an unread response of about 1 MiB. A further connection closes the oldest one, so that idle
/// connections never delay a health check.
const CONNECTIONS_MAX: usize = 16;
const HEAD_BYTES_MAX: usize = 16 << 10;
/// A connection has this long for its only request and the response.
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a stopping server waits for its connections.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);
const PAUSE_AFTER_ERROR: Duration = Duration::from_millis(100);

/// Serves until `stop` returns.
pub async fn serve(listener: TcpListener, router: Router, stop: impl Future<Output = ()>) {
    let mut tasks = JoinSet::new();
    let mut oldest_first = VecDeque::<AbortHandle>::new();
    let mut stop = pin!(stop);
    loop {
        let accepted = seedlog_runtime::select! {
            () = &mut stop => break,
            accepted = listener.accept() => accepted,
        };
        let Ok((socket, _)) = accepted.inspect_err(|error| tracing::warn!("cannot accept a connection: {error}"))
        else {
            clock::sleep(PAUSE_AFTER_ERROR).await;
            continue;
        };
        while tasks.try_join_next().is_some() {}
        oldest_first.retain(|task| !task.is_finished());
        if oldest_first.len() >= CONNECTIONS_MAX
            && let Some(oldest) = oldest_first.pop_front()
        {
            oldest.abort();
            tasks.join_next().await;
        }
        oldest_first.push_back(tasks.spawn(serve_one(socket, router.clone())));
    }

    drop(listener);
    let _ = clock::timeout(DRAIN_TIMEOUT, async { while tasks.join_next().await.is_some() {} }).await;
}

async fn serve_one(socket: TcpStream, router: Router) {
    let handler = service_fn(move |request: hyper::Request<hyper::body::Incoming>| router.clone().call(request));
    let mut builder = http1::Builder::new();
    builder.keep_alive(false).max_buf_size(HEAD_BYTES_MAX);
    let ended = clock::timeout(CONNECTION_TIMEOUT, builder.serve_connection(TokioIo::new(socket), handler)).await;
    tracing::debug!(?ended, "a connection has ended");
}
