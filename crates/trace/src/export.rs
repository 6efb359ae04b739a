//! [`Exporter`]: takes the spans from the tracer and gives them to a collector and to a file, in batches.

use crate::debug_files::{DebugFile, SpanLine};
use crate::otlp::{Collector, Endpoint};
use crate::span::Span;
use crate::tracer::Tracer;
use seedlog_runtime::supervisor::{KeptState, spawn_restarting_with};
use seedlog_runtime::{JoinHandle, clock, select};
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};

/// How long the exporter waits for more spans before it sends a batch.
const BATCH_DELAY: Duration = Duration::from_millis(200);
/// The number of spans at which a batch is full. Collectors accept messages of up to 4 MiB by default.
const BATCH_SPANS_MAX: usize = 2048;
/// How long a program waits at exit for its last spans to be exported.
const FINISH_MAX: Duration = Duration::from_secs(2);

/// Where the spans go.
pub struct ExportTargets {
    pub collector: Option<Endpoint>,
    pub file: Option<DebugFile>,
    /// The `service.instance.id` of the spans, such as the name of the node.
    pub instance: String,
}

pub struct Exporter {
    finish: oneshot::Sender<()>,
    task: JoinHandle<()>,
}

impl Exporter {
    /// `spans` is the receiver that came with the tracer.
    pub fn start(tracer: Tracer, spans: mpsc::Receiver<Vec<Span>>, targets: ExportTargets) -> Exporter {
        let (finish, finished) = oneshot::channel();
        let export = Export { tracer, spans, targets, finish: finished };
        Exporter { finish, task: spawn_restarting_with("trace export", export, run) }
    }

    /// Exports the spans that are waiting, and ends. Gives up after two seconds.
    pub async fn finish(self) {
        let Exporter { finish, task } = self;
        // The task may have ended.
        let _ = finish.send(());
        let abort = task.abort_handle();
        if clock::timeout(FINISH_MAX, task).await.is_err() {
            abort.abort();
            tracing::warn!("the last spans did not reach the collector within {FINISH_MAX:?}");
        }
    }
}

/// The state of the task, which survives a panic.
struct Export {
    tracer: Tracer,
    spans: mpsc::Receiver<Vec<Span>>,
    targets: ExportTargets,
    finish: oneshot::Receiver<()>,
}

async fn run(mut export: KeptState<Export>) {
    let Export { tracer, spans, targets: ExportTargets { collector, file, instance }, finish } = &mut *export;
    let mut collector = collector.clone().map(|endpoint| Collector::new(endpoint, instance));

    let mut is_finishing = false;
    while !is_finishing {
        let mut batch = Vec::new();
        select! {
            _ = &mut *finish => is_finishing = true,
            group = spans.recv() => match group {
                Some(group) => batch = group,
                None => return,
            },
        }
        if !is_finishing {
            select! {
                _ = &mut *finish => is_finishing = true,
                () = clock::sleep(BATCH_DELAY) => {}
            }
        }

        loop {
            while batch.len() < BATCH_SPANS_MAX
                && let Ok(group) = spans.try_recv()
            {
                batch.extend(group);
            }
            if batch.is_empty() {
                break;
            }

            append_to_file(file, &batch, instance).await;
            if let Some(collector) = &mut collector {
                let count = batch.len();
                let refused = collector.send(std::mem::take(&mut batch)).await;
                tracer.count_dropped(refused.min(count));
            }
            batch.clear();
        }
    }
}

/// Closes the file after the first error.
async fn append_to_file(file: &mut Option<DebugFile>, spans: &[Span], instance: &str) {
    let Some(open) = file else { return };
    let lines: String = spans.iter().map(|span| SpanLine::of(span, instance).to_string()).collect();
    if let Err(error) = open.append(lines).await {
        tracing::error!("stopped writing traces to {}: {error}", open.path().display());
        *file = None;
    }
}
