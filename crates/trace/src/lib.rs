//! Traces of calls, for OpenTelemetry.
//!
//! A call costs a few instructions until it ends: an id, and the time at which it began. Only then does the [`Tracer`]
//! decide whether it keeps the call, and only a kept call gets [`Span`]s. `context.rs` reads and writes the headers
//! with which a trace goes from one program to the next.
//!
//! With the feature `export`, [`Exporter`] sends the spans to a collector (`otlp.rs`) and writes them to files
//! (`debug_files.rs`). Neither ever delays a call: if they are slow, the tracer drops spans and counts them.

mod context;
#[cfg(feature = "export")]
mod debug_files;
#[cfg(feature = "export")]
mod export;
mod ids;
#[cfg(feature = "export")]
mod otlp;
mod span;
mod tracer;

pub use context::{Context, TRACEPARENT, TRACESTATE};
#[cfg(feature = "export")]
pub use debug_files::{DebugFile, SpanLine, new_debug_files};
#[cfg(feature = "export")]
pub use export::{ExportTargets, Exporter};
#[cfg(feature = "export")]
pub use otlp::{BadEndpoint, Endpoint};
pub use span::{AttributeValue, Span, SpanKind};
pub use tracer::{BadRatio, Call, KeptCall, Ratio, Sampling, Tracer};
