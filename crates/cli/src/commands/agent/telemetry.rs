//! Exports a node's traces to an OpenTelemetry collector, and writes its traces and metrics to files in `--debug-dir`.

use super::error::SettingError;
use super::layers::Setting;
use super::settings::Settings;
use seedlog_agent::{Agent, Config};
use seedlog_runtime::clock;
use seedlog_runtime::disk::RealDisk;
use seedlog_trace::{DebugFile, Endpoint, ExportTargets, Exporter, Ratio, Sampling, Tracer, new_debug_files};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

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

impl Settings {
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
            never = self.write_metrics(agent) => never,
        };
        self.write_metrics_once(agent).await;
        if let Some(exporter) = self.exporter {
            exporter.finish().await;
        }
        ended
    }

    /// Writes the metrics to their file repeatedly.
    async fn write_metrics(&mut self, agent: &Agent) -> ! {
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
