//! HTTP/JSON on the TLS port, beside gRPC.

use super::hosts::AllowedHosts;
use super::routes;
use crate::stage::NodeStage;
use axum::body::Body;
use futures_util::FutureExt as _;
use seedlog_runtime::rpc::HttpHandler;
use seedlog_runtime::watch;
use std::sync::Arc;

/// Responds to the requests of a TLS port that are not gRPC.
pub fn on_tls_port(stage: watch::Receiver<NodeStage>) -> HttpHandler {
    Arc::new(move |request| {
        let stage = stage.borrow().clone();
        async move {
            let response = routes::handle(stage, &AllowedHosts::with_tls(), request.map(Body::new)).await;
            response.map(tonic::body::Body::new)
        }
        .boxed()
    })
}
