//! A stand-in for an OpenTelemetry collector. It keeps the spans that it gets.

use opentelemetry_proto::tonic::collector::trace::v1::trace_service_server::{TraceService, TraceServiceServer};
use opentelemetry_proto::tonic::collector::trace::v1::{ExportTraceServiceRequest, ExportTraceServiceResponse};
use opentelemetry_proto::tonic::common::v1::{KeyValue, any_value::Value};
use opentelemetry_proto::tonic::trace::v1::{Span, status::StatusCode};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Instant;
use tonic::transport::Server;
use tonic::transport::server::TcpIncoming;
use tonic::{Request, Response, Status};

/// A span, and the program that sent it.
#[derive(Debug, Clone)]
pub struct Received {
    pub from: String,
    pub span: Span,
}

impl Received {
    pub fn name(&self) -> &str {
        &self.span.name
    }

    pub fn attribute(&self, key: &str) -> Option<String> {
        attributes(&self.span.attributes).remove(key)
    }

    pub fn failed(&self) -> bool {
        self.span.status.as_ref().is_some_and(|status| status.code == StatusCode::Error as i32)
    }
}

fn attributes(all: &[KeyValue]) -> BTreeMap<String, String> {
    let shown = |one: &KeyValue| match one.value.clone()?.value? {
        Value::StringValue(text) => Some((one.key.clone(), text)),
        Value::IntValue(number) => Some((one.key.clone(), number.to_string())),
        _ => None,
    };
    all.iter().filter_map(shown).collect()
}

#[derive(Clone, Default)]
pub struct Collector {
    spans: Arc<Mutex<Vec<Received>>>,
}

impl Collector {
    /// Starts a collector, and returns also its address for `--otlp-endpoint`.
    pub async fn start() -> (Collector, String) {
        let collector = Collector::default();
        let incoming = TcpIncoming::bind(([127, 0, 0, 1], 0).into()).unwrap();
        let endpoint = format!("http://{}", incoming.local_addr().unwrap());
        tokio::spawn(
            Server::builder().add_service(TraceServiceServer::new(collector.clone())).serve_with_incoming(incoming),
        );
        (collector, endpoint)
    }

    /// Waits until the spans of the trace satisfy `is_complete`, and returns them.
    pub async fn trace(&self, trace_id: u128, is_complete: impl Fn(&[Received]) -> bool) -> Vec<Received> {
        let started = Instant::now();
        loop {
            let mut spans = self.spans.lock().unwrap().clone();
            spans.retain(|received| received.span.trace_id == trace_id.to_be_bytes());
            if is_complete(&spans) {
                return spans;
            }
            assert!(started.elapsed() < crate::node::SOON, "the trace is incomplete: {spans:#?}");
            tokio::task::yield_now().await;
        }
    }

    /// The trace ids of all spans with this name.
    pub fn traces_with(&self, name: &str) -> Vec<u128> {
        let spans = self.spans.lock().unwrap();
        let with = spans.iter().filter(|received| received.name() == name);
        with.map(|received| u128::from_be_bytes(received.span.trace_id.clone().try_into().unwrap())).collect()
    }
}

#[tonic::async_trait]
impl TraceService for Collector {
    async fn export(
        &self,
        request: Request<ExportTraceServiceRequest>,
    ) -> Result<Response<ExportTraceServiceResponse>, Status> {
        let mut received = self.spans.lock().unwrap();
        for of_program in request.into_inner().resource_spans {
            let mut resource = attributes(&of_program.resource.unwrap().attributes);
            assert_eq!(resource["service.name"], "seedlog");
            let from = resource.remove("service.instance.id").unwrap();
            let spans = of_program.scope_spans.into_iter().flat_map(|scope| scope.spans);
            received.extend(spans.map(|span| Received { from: from.clone(), span }));
        }
        Ok(Response::new(ExportTraceServiceResponse::default()))
    }
}
