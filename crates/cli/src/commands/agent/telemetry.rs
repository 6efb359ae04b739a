//! Exports a node's traces to an OpenTelemetry collector, and writes its traces and metrics to files in `--debug-dir`.
//! Both `seedlog agent` and `seedlog dev` use this module.

use super::error::SettingError;
use super::layers::Setting;
use super::settings::DEFAULT_TRACE_SLOW_MS;
use super::source::SettingSource;
use seedlog_agent::{Agent, Config};
use seedlog_runtime::clock;
use seedlog_runtime::disk::RealDisk;
use seedlog_trace::{DebugFile, Endpoint, ExportTargets, Exporter, Ratio, Sampling, Tracer, new_debug_files};
use std::convert::Infallible;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// The flags of `seedlog dev`.
#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Traces")]
pub struct TelemetryFlags {
    /// Send request traces to an OpenTelemetry collector, such as http://127.0.0.1:4317
    #[arg(long, value_name = "URL")]
    otlp_endpoint: Option<Endpoint>,

    /// Write metrics and all request traces to files in this directory; see `seedlog debug trace`
    #[arg(long, value_name = "DIR", value_hint = clap::ValueHint::DirPath)]
    debug_dir: Option<PathBuf>,
}

/// How often the metrics are written to their file.
const METRICS_WRITE_INTERVAL: Duration = Duration::from_secs(5);

pub struct TelemetrySettings {
    collector: Option<Endpoint>,
    sampling: Sampling,
    pub debug_dir: Option<Setting<PathBuf>>,
}

/// The exports of a running node.
pub struct Telemetry {
    exporter: Option<Exporter>,
    metrics: Option<DebugFile>,
}

impl TelemetryFlags {
    /// Converts the flags back into arguments for a `seedlog agent` child process.
    pub fn arguments(&self) -> Vec<String> {
        let endpoint = self.otlp_endpoint.iter().flat_map(|it| ["--otlp-endpoint".to_owned(), it.to_string()]);
        let dir = self.debug_dir.iter().flat_map(|it| ["--debug-dir".to_owned(), it.display().to_string()]);
        endpoint.chain(dir).collect()
    }

    /// The settings of a node that has these flags and otherwise the defaults.
    pub fn settings(self) -> TelemetrySettings {
        let sampling = Sampling { ratio: Ratio::DEFAULT, slow: Duration::from_millis(DEFAULT_TRACE_SLOW_MS) };
        let debug_dir = self.debug_dir.map(|value| Setting { value, from: SettingSource::Flag("debug-dir") });
        TelemetrySettings { collector: self.otlp_endpoint, sampling, debug_dir }
    }
}

impl super::Settings {
    pub fn telemetry(&self) -> TelemetrySettings {
        let collector = self.otlp_endpoint.as_ref().map(|endpoint| endpoint.value.clone());
        let sampling =
            Sampling { ratio: self.trace_ratio.value, slow: Duration::from_millis(self.trace_slow_ms.value) };
        TelemetrySettings { collector, sampling, debug_dir: self.debug_dir.clone() }
    }
}

impl TelemetrySettings {
    /// Gives the node a tracer, and starts the export.
    ///
    /// # Errors
    /// If the files of `--debug-dir` cannot be created.
    pub async fn start(self, config: &mut Config) -> Result<Telemetry, SettingError> {
        let TelemetrySettings { collector, sampling, debug_dir } = self;
        let files = match &debug_dir {
            Some(dir) => Some(create_debug_files(dir).await?),
            None => None,
        };

        let (traces, metrics) = files.unzip();
        if collector.is_none() && traces.is_none() {
            return Ok(Telemetry { exporter: None, metrics });
        }

        // The files have every call, even if its client asks for no trace.
        let all = Sampling { ratio: Ratio::ALL, slow: Duration::ZERO };
        let (tracer, spans) = Tracer::new(if traces.is_some() { all } else { sampling });
        config.tracer = tracer.clone();
        let targets = ExportTargets { collector, file: traces, instance: config.node_name.clone() };
        Ok(Telemetry { exporter: Some(Exporter::start(tracer, spans, targets)), metrics })
    }
}

async fn create_debug_files(
    Setting { value: dir, from }: &Setting<PathBuf>,
) -> Result<(DebugFile, DebugFile), SettingError> {
    let dir = std::path::absolute(dir).map_err(SettingError::Dir)?;
    let files = new_debug_files(Arc::new(RealDisk::new()), dir.clone()).await;
    files.map_err(|error| SettingError::DebugDir { dir, from: from.clone(), error })
}

impl Telemetry {
    /// Exports telemetry while awaiting `running`, the future that runs the node, and then flushes the remainder.
    pub async fn export_during<T>(mut self, agent: &Agent, running: impl Future<Output = T>) -> T {
        let ended = seedlog_runtime::select! {
            ended = running => ended,
            never = self.write_metrics(agent) => match never {},
        };
        self.write_metrics_once(agent).await;
        if let Some(exporter) = self.exporter {
            exporter.finish().await;
        }
        ended
    }

    /// Writes the metrics to their file repeatedly.
    async fn write_metrics(&mut self, agent: &Agent) -> Infallible {
        while self.metrics.is_some() {
            self.write_metrics_once(agent).await;
            clock::sleep(METRICS_WRITE_INTERVAL).await;
        }
        std::future::pending().await
    }

    async fn write_metrics_once(&mut self, agent: &Agent) {
        let Some(file) = &mut self.metrics else { return };
        let page = format!("# time_ms {}\n{}\n", clock::wall_ms(), agent.metrics_page().await);
        if let Err(error) = file.append(page).await {
            tracing::error!("stopped writing metrics to {}: {error}", file.path().display());
            self.metrics = None;
        }
    }
}
