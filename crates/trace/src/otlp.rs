//! Sends spans to an OpenTelemetry collector with OTLP over gRPC. A batch that fails is dropped, not retried.

use crate::span::{AttributeValue, Span, SpanKind};
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::collector::trace::v1::trace_service_client::TraceServiceClient;
use opentelemetry_proto::tonic::common::v1::{AnyValue, KeyValue, any_value};
use opentelemetry_proto::tonic::resource::v1::Resource;
use opentelemetry_proto::tonic::trace::v1::{self as otlp, span::SpanKind as OtlpSpanKind, status::StatusCode};
use seedlog_runtime::clock;
use std::fmt;
use std::str::FromStr;
use std::time::Duration;
use tonic::Status;
use tonic::transport::{self, Channel};

/// How long the collector may take for a batch.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);

/// The address of a collector, such as `http://127.0.0.1:4317`.
#[derive(Debug, Clone)]
pub struct Endpoint {
    endpoint: transport::Endpoint,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{given:?} is not a collector address: expected {}", Endpoint::EXPECTED)]
pub struct BadEndpoint {
    given: String,
}

impl Endpoint {
    pub const EXPECTED: &'static str =
        "http://host:port, such as http://127.0.0.1:4317, for OTLP over gRPC without TLS";
}

impl FromStr for Endpoint {
    type Err = BadEndpoint;

    fn from_str(given: &str) -> Result<Endpoint, BadEndpoint> {
        let bad = || BadEndpoint { given: given.to_owned() };
        let endpoint = transport::Endpoint::from_shared(given.to_owned()).map_err(|_| bad())?;
        let uri = endpoint.uri();
        let is_bare = uri.path_and_query().is_none_or(|path| path == "/") && !given.contains(['@', '#']);
        if uri.scheme_str() != Some("http")
            || uri.port_u16().is_none()
            || uri.host().is_none_or(str::is_empty)
            || !is_bare
        {
            return Err(bad());
        }
        Ok(Endpoint { endpoint: endpoint.connect_timeout(RESPONSE_TIMEOUT) })
    }
}

impl fmt::Display for Endpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "http://{}", self.endpoint.uri().authority().map_or("", |authority| authority.as_str()))
    }
}

pub struct Collector {
    endpoint: Endpoint,
    client: TraceServiceClient<Channel>,
    resource: Resource,
    /// Whether the last batch failed.
    is_failing: bool,
}

impl Collector {
    pub fn new(endpoint: Endpoint, instance: &str) -> Collector {
        let attributes = vec![
            attribute("service.name", "seedlog".into()),
            attribute("service.instance.id", instance.into()),
            attribute("service.version", env!("CARGO_PKG_VERSION").into()),
        ];
        let client = TraceServiceClient::new(endpoint.endpoint.connect_lazy());
        Collector { endpoint, client, resource: Resource { attributes, ..Resource::default() }, is_failing: false }
    }

    /// Returns how many spans the collector did not take.
    pub async fn send(&mut self, spans: Vec<Span>) -> usize {
        let count = spans.len();
        let sent = clock::timeout(RESPONSE_TIMEOUT, self.export(spans)).await;
        let sent = sent.unwrap_or_else(|late| Err(Status::deadline_exceeded(late.to_string())));
        let is_failing = sent.is_err();
        let was_failing = std::mem::replace(&mut self.is_failing, is_failing);

        let endpoint = &self.endpoint;
        match sent {
            Ok(refused) => {
                if was_failing {
                    tracing::info!("the collector at {endpoint} accepts traces again");
                }
                refused
            }
            Err(status) => {
                if !was_failing {
                    let why = root_cause(&status);
                    tracing::warn!("the collector at {endpoint} does not accept traces, so they are dropped: {why}");
                }
                count
            }
        }
    }

    async fn export(&mut self, spans: Vec<Span>) -> Result<usize, Status> {
        let spans = otlp::ScopeSpans { spans: spans.into_iter().map(to_otlp).collect(), ..Default::default() };
        let resource = Some(self.resource.clone());
        let spans = otlp::ResourceSpans { resource, scope_spans: vec![spans], ..Default::default() };

        let response = self.client.export(ExportTraceServiceRequest { resource_spans: vec![spans] }).await?;
        let refused = response.into_inner().partial_success.map_or(0, |partial| partial.rejected_spans);
        Ok(usize::try_from(refused).unwrap_or(0))
    }
}

/// The innermost error, which names the cause, such as a refused connection.
fn root_cause(error: &dyn std::error::Error) -> String {
    let mut innermost = error;
    while let Some(source) = innermost.source() {
        innermost = source;
    }
    innermost.to_string()
}

fn attribute(key: &str, value: AttributeValue) -> KeyValue {
    let value = match value {
        AttributeValue::Text(text) => any_value::Value::StringValue(text.to_string()),
        AttributeValue::Number(number) => any_value::Value::IntValue(number as i64),
    };
    KeyValue { key: key.to_owned(), value: Some(AnyValue { value: Some(value) }), ..KeyValue::default() }
}

fn to_otlp(span: Span) -> otlp::Span {
    let kind = match span.kind {
        SpanKind::Internal => OtlpSpanKind::Internal,
        SpanKind::Server => OtlpSpanKind::Server,
        SpanKind::Client => OtlpSpanKind::Client,
    };
    let parent = span.parent_id;
    otlp::Span {
        trace_id: span.trace_id.to_be_bytes().to_vec(),
        span_id: span.span_id.to_be_bytes().to_vec(),
        parent_span_id: if parent == 0 { Vec::new() } else { parent.to_be_bytes().to_vec() },
        trace_state: span.state.as_deref().unwrap_or_default().to_owned(),
        name: span.name.to_owned(),
        kind: kind.into(),
        start_time_unix_nano: span.start_ns,
        end_time_unix_nano: span.end_ns,
        attributes: span.attributes.into_iter().map(|(key, value)| attribute(key, value)).collect(),
        status: span.error.map(|message| otlp::Status { message, code: StatusCode::Error.into() }),
        ..otlp::Span::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_endpoint_is_a_plain_address_of_http() {
        for (given, shown) in [
            ("http://127.0.0.1:4317", "http://127.0.0.1:4317"),
            ("http://collector.example:4317/", "http://collector.example:4317"),
            ("http://[::1]:4317", "http://[::1]:4317"),
        ] {
            assert_eq!(given.parse::<Endpoint>().unwrap().to_string(), shown);
        }
        for bad in [
            "",
            "localhost:4317",
            "127.0.0.1:4317",
            "http://localhost",
            "https://localhost:4317",
            "http://localhost:4318/v1/traces",
            "http://user@localhost:4317",
            "http://:4317",
            "http://a b:4317",
        ] {
            let error = bad.parse::<Endpoint>().unwrap_err().to_string();
            assert!(error.contains(&format!("{bad:?}")) && error.contains("http://127.0.0.1:4317"), "{error}");
        }
    }

    #[test]
    fn ids_are_big_endian_and_a_root_has_no_parent() {
        let span = Span {
            trace_id: 1,
            span_id: 2,
            parent_id: 3,
            state: Some("a=1".into()),
            name: "sync",
            kind: SpanKind::Client,
            start_ns: 4,
            end_ns: 5,
            attributes: vec![("index", 6.into())],
            error: Some("no".into()),
        };
        let root = Span { parent_id: 0, ..span.clone() };
        assert!(to_otlp(root).parent_span_id.is_empty());
        let sent = to_otlp(span);
        assert_eq!((sent.trace_id[15], sent.span_id[7], sent.parent_span_id[7]), (1, 2, 3));
        assert_eq!((sent.kind(), sent.status.map(|it| it.code())), (OtlpSpanKind::Client, Some(StatusCode::Error)));
    }
}
