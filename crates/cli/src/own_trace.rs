//! The trace of a command that uses a cluster: the command's own span, to which the nodes add theirs.

use crate::failure::Failure;
use clap::Args;
use seedlog_runtime::clock;
use seedlog_trace::{Call, Context, Endpoint, Exporter, Kind, Ratio, Sampling, Targets, Tracer};
use std::time::Duration;

/// The variable that all programs with OpenTelemetry read.
const ENDPOINT: &str = "OTEL_EXPORTER_OTLP_ENDPOINT";

#[derive(Debug, Args)]
pub struct OwnTrace {
    /// Send a trace of this command to an OpenTelemetry collector, such as http://127.0.0.1:4317
    /// [env: OTEL_EXPORTER_OTLP_ENDPOINT]
    #[arg(long, value_name = "URL", help_heading = "Traces")]
    pub otlp_endpoint: Option<Endpoint>,
}

/// A trace that has begun.
struct Begun {
    tracer: Tracer,
    exporter: Exporter,
    call: Call,
}

impl OwnTrace {
    /// Runs the command within its span.
    pub async fn around<T, F>(
        &self,
        name: &'static str,
        command: impl FnOnce(Option<Context>) -> F,
    ) -> Result<T, Failure>
    where
        F: Future<Output = Result<T, Failure>>,
    {
        let begun = self.begin();
        let done = command(begun.as_ref().map(|begun| begun.call.context.clone())).await;
        if let Some(begun) = begun {
            begun.end(name, &done).await;
        }
        done
    }

    /// Returns `None` if no endpoint is set. The environment variables TRACEPARENT and TRACESTATE name the span to which
    /// the command belongs.
    fn begin(&self) -> Option<Begun> {
        let variable = |name| std::env::var(name).unwrap_or_default();
        let endpoint = match (&self.otlp_endpoint, variable(ENDPOINT)) {
            (Some(endpoint), _) => endpoint.clone(),
            (None, unset) if unset.is_empty() => return None,
            // The variable may be meant for programs with other protocols.
            (None, given) => match given.parse() {
                Ok(endpoint) => endpoint,
                Err(error) => {
                    tracing::warn!("this command has no trace: {ENDPOINT}: {error}");
                    return None;
                }
            },
        };
        let (tracer, spans) = Tracer::new(Sampling { ratio: Ratio::ALL, slow: Duration::MAX });
        let parent = Context::parse(&variable("TRACEPARENT"), &variable("TRACESTATE"));
        let call = tracer.begin(parent, clock::now())?;
        let targets = Targets { collector: Some(endpoint), file: None, instance: "client".to_owned() };
        let exporter = Exporter::start(tracer.clone(), spans, targets);
        Some(Begun { tracer, exporter, call })
    }
}

impl Begun {
    /// Ends the command's span and sends it. An error's text may quote a record, so the trace does not get it.
    async fn end<T>(self, name: &'static str, done: &Result<T, Failure>) {
        let Begun { tracer, exporter, call } = self;
        if let Some(kept) = tracer.end(&call, clock::now()) {
            let error = done.as_ref().err().map(|failure| format!("exit code {}", failure.exit_code()));
            tracer.export(vec![kept.span(name, Kind::Client, vec![], error)]);
        }
        exporter.finish().await;
    }
}
