//! [`Span`]: one timed step of a traced call, as in OpenTelemetry.

use std::sync::Arc;

/// Which side of a call a span describes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SpanKind {
    Internal,
    Server,
    Client,
}

/// An attribute value. It may identify a record by its position, but never contains record data.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AttributeValue {
    Text(Arc<str>),
    Number(u64),
}

impl From<&str> for AttributeValue {
    fn from(text: &str) -> AttributeValue {
        AttributeValue::Text(text.into())
    }
}

impl From<u64> for AttributeValue {
    fn from(number: u64) -> AttributeValue {
        AttributeValue::Number(number)
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Span {
    pub trace_id: u128,
    pub span_id: u64,
    /// 0 if the trace begins here.
    pub parent_id: u64,
    /// The `tracestate` of the trace.
    pub state: Option<Arc<str>>,
    pub name: &'static str,
    pub kind: SpanKind,
    /// Nanoseconds since 1970.
    pub start_ns: u64,
    pub end_ns: u64,
    pub attributes: Vec<(&'static str, AttributeValue)>,
    /// Why the step failed.
    pub error: Option<String>,
}
