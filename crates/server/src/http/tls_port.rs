//! HTTP/JSON on the TLS port, beside gRPC.

use super::hosts::Hosts;
use super::routes;
use crate::endpoints::Stage;
use axum::body::Body;
use futures_util::FutureExt as _;
use seedlog_runtime::rpc::Http;
use seedlog_runtime::watch;
use std::net::SocketAddr;
use std::sync::Arc;

/// Responds to the requests of a TLS port that are not gRPC. `names` are the names of this node, whose web pages may
/// use it.
pub fn on_tls_port(stage: watch::Receiver<Stage>, rpc_addr: SocketAddr, names: &[String]) -> Http {
    let hosts = Arc::new(Hosts::with_tls(rpc_addr, names));
    Arc::new(move |request| {
        let stage = stage.borrow().clone();
        let hosts = hosts.clone();
        async move {
            let response = routes::handle(stage, &hosts, request.map(Body::new)).await;
            response.map(tonic::body::Body::new)
        }
        .boxed()
    })
}
