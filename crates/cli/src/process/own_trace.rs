//! OpenTelemetry tracing for `produce` and `consume`. The command exports one span for its whole run, and passes its
//! context to the nodes, which add child spans.

use crate::failure::Exit;
use clap::Args;
use seedlog_runtime::clock;
use seedlog_trace::{Call, Context, Endpoint, ExportTargets, Exporter, Ratio, Sampling, SpanKind, Tracer};
use std::time::Duration;

/// The variable that all programs with OpenTelemetry read.
const ENDPOINT_VARIABLE: &str = "OTEL_EXPORTER_OTLP_ENDPOINT";

#[derive(Debug, Args)]
pub struct OwnTrace {
    /// Send a trace of this command to an OpenTelemetry collector, such as http://127.0.0.1:4317
    /// [env: OTEL_EXPORTER_OTLP_ENDPOINT]
    #[arg(long, value_name = "URL", help_heading = "Traces")]
    pub otlp_endpoint: Option<Endpoint>,
}

impl OwnTrace {
    /// Runs the command within its span.
    pub async fn run_in_span(&self, name: &'static str, command: impl AsyncFnOnce(Option<Context>) -> Exit) -> Exit {
        let Some((tracer, exporter, call)) = self.begin() else { return command(None).await };
        let done = command(Some(call.context.clone())).await;
        if let Some(kept) = tracer.end(&call, clock::now()) {
            // An error's text may quote a record, so the trace does not get it.
            let error = done.as_ref().err().map(|failure| format!("exit code {}", failure.exit_code()));
            tracer.export(vec![kept.span(name, SpanKind::Client, vec![], error)]);
        }
        exporter.finish().await;
        done
    }

    /// Returns `None` if no endpoint is set. The environment variables TRACEPARENT and TRACESTATE name the span to
    /// which the command belongs.
    fn begin(&self) -> Option<(Tracer, Exporter, Call)> {
        let variable = |name| std::env::var(name).unwrap_or_default();
        let endpoint = match (&self.otlp_endpoint, variable(ENDPOINT_VARIABLE)) {
            (Some(endpoint), _) => endpoint.clone(),
            (None, unset) if unset.is_empty() => return None,
            // The variable may be meant for programs with other protocols.
            (None, given) => {
                let warn = |error: &_| tracing::warn!("this command has no trace: {ENDPOINT_VARIABLE}: {error}");
                given.parse::<Endpoint>().inspect_err(warn).ok()?
            }
        };

        let (tracer, spans) = Tracer::new(Sampling { ratio: Ratio::ALL, slow: Duration::MAX });
        let parent = Context::parse(&variable("TRACEPARENT"), &variable("TRACESTATE"));
        let call = tracer.begin(parent, clock::now())?;
        let targets = ExportTargets { collector: Some(endpoint), file: None, instance: "client".to_owned() };
        let exporter = Exporter::start(tracer.clone(), spans, targets);
        Some((tracer, exporter, call))
    }
}
