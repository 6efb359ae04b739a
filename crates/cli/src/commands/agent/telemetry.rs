//! The traces of a node, and the files of `--debug-dir`.

use super::error::BadSetting;
use super::layers::Set;
use super::settings::SLOW_MS;
use super::source::Source;
use seedlog_agent::{Agent, Config};
use seedlog_runtime::clock;
use seedlog_runtime::disk::RealDisk;
use seedlog_trace::{DebugFile, Endpoint, Exporter, Ratio, Sampling, Targets, Tracer, new_debug_files};
use std::convert::Infallible;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// The flags of `seedlog dev`.
#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Traces")]
pub struct Flags {
    /// Send request traces to an OpenTelemetry collector, such as http://127.0.0.1:4317
    #[arg(long, value_name = "URL")]
    otlp_endpoint: Option<Endpoint>,

    /// Write metrics and all request traces to files in this directory; see `seedlog debug trace`
    #[arg(long, value_name = "DIR", value_hint = clap::ValueHint::DirPath)]
    debug_dir: Option<PathBuf>,
}

/// How often the metrics are written to their file.
const METRICS_EVERY: Duration = Duration::from_secs(5);

pub struct Settings {
    collector: Option<Endpoint>,
    sampling: Sampling,
    pub debug_dir: Option<Set<PathBuf>>,
}

/// The exports of a running node.
pub struct Telemetry {
    exporter: Option<Exporter>,
    metrics: Option<DebugFile>,
}

impl Flags {
    /// The same flags for `seedlog agent`.
    pub fn arguments(&self) -> Vec<String> {
        let endpoint = self.otlp_endpoint.iter().flat_map(|it| ["--otlp-endpoint".to_owned(), it.to_string()]);
        let dir = self.debug_dir.iter().flat_map(|it| ["--debug-dir".to_owned(), it.display().to_string()]);
        endpoint.chain(dir).collect()
    }

    /// The settings of a node that has these flags and otherwise the defaults.
    pub fn settings(self) -> Settings {
        let sampling = Sampling { ratio: Ratio::DEFAULT, slow: Duration::from_millis(SLOW_MS) };
        let debug_dir = self.debug_dir.map(|value| Set { value, from: Source::Flag("debug-dir") });
        Settings { collector: self.otlp_endpoint, sampling, debug_dir }
    }
}

impl super::Settings {
    pub fn telemetry(&self) -> Settings {
        let collector = self.otlp_endpoint.as_ref().map(|endpoint| endpoint.value.clone());
        let sampling =
            Sampling { ratio: self.trace_ratio.value, slow: Duration::from_millis(self.trace_slow_ms.value) };
        Settings { collector, sampling, debug_dir: self.debug_dir.clone() }
    }
}

impl Settings {
    /// Gives the node a tracer, and starts the export.
    ///
    /// # Errors
    /// If the files of `--debug-dir` cannot be created.
    pub async fn start(self, config: &mut Config) -> Result<Telemetry, BadSetting> {
        let Settings { collector, sampling, debug_dir } = self;
        let files = match &debug_dir {
            Some(dir) => Some(create(dir).await?),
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
        let targets = Targets { collector, file: traces, instance: config.node_name.clone() };
        Ok(Telemetry { exporter: Some(Exporter::start(tracer, spans, targets)), metrics })
    }
}

async fn create(Set { value: dir, from }: &Set<PathBuf>) -> Result<(DebugFile, DebugFile), BadSetting> {
    let dir = std::path::absolute(dir).map_err(BadSetting::Dir)?;
    let files = new_debug_files(Arc::new(RealDisk::new()), dir.clone()).await;
    files.map_err(|error| BadSetting::DebugDir { dir, from: from.clone(), error })
}

impl Telemetry {
    /// Exports until the node has stopped and everything is exported. `running` runs the node.
    pub async fn during<T>(mut self, agent: &Agent, running: impl Future<Output = T>) -> T {
        let ended = seedlog_runtime::select! {
            ended = running => ended,
            never = self.write_metrics(agent) => match never {},
        };
        self.write_once(agent).await;
        if let Some(exporter) = self.exporter {
            exporter.finish().await;
        }
        ended
    }

    /// Writes the metrics to their file repeatedly.
    async fn write_metrics(&mut self, agent: &Agent) -> Infallible {
        while self.metrics.is_some() {
            self.write_once(agent).await;
            clock::sleep(METRICS_EVERY).await;
        }
        std::future::pending().await
    }

    async fn write_once(&mut self, agent: &Agent) {
        let Some(file) = &mut self.metrics else { return };
        let page = format!("# time_ms {}\n{}\n", clock::wall_ms(), agent.metrics_page().await);
        if let Err(error) = file.append(page).await {
            tracing::error!("stopped writing metrics to {}: {error}", file.path().display());
            self.metrics = None;
        }
    }
}
