//! [`Exporter`]: takes the spans from the tracer and gives them to a collector and to a file, in batches.

use crate::debug_files::{DebugFile, SpanLine};
use crate::otlp::{Collector, Endpoint};
use crate::span::Span;
use crate::tracer::Tracer;
use seedlog_runtime::{JoinHandle, clock, select, spawn};
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};

/// How long spans gather into one batch.
const GATHER: Duration = Duration::from_millis(200);
/// How many spans one message to the collector has at most: collectors accept 4 MiB by default.
const BATCH_MAX: usize = 2048;
/// How long a program that ends waits for its last spans.
const FINISH_MAX: Duration = Duration::from_secs(2);

/// Where the spans go.
pub struct Targets {
    pub collector: Option<Endpoint>,
    pub file: Option<DebugFile>,
    /// The name of this program among those of the same kind: the name of the node.
    pub instance: String,
}

pub struct Exporter {
    finish: oneshot::Sender<()>,
    task: JoinHandle<()>,
}

impl Exporter {
    /// `spans` is the receiver that came with the tracer.
    pub fn start(tracer: Tracer, spans: mpsc::Receiver<Vec<Span>>, targets: Targets) -> Exporter {
        let (finish, finished) = oneshot::channel();
        Exporter { finish, task: spawn(run(tracer, spans, targets, finished)) }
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

async fn run(
    tracer: Tracer,
    mut spans: mpsc::Receiver<Vec<Span>>,
    targets: Targets,
    mut finish: oneshot::Receiver<()>,
) {
    let Targets { collector, mut file, instance } = targets;
    let mut collector = collector.map(|endpoint| Collector::new(endpoint, &instance));

    let mut is_finishing = false;
    while !is_finishing {
        let mut batch = Vec::new();
        select! {
            _ = &mut finish => is_finishing = true,
            group = spans.recv() => match group {
                Some(group) => batch = group,
                None => return,
            },
        }
        if !is_finishing {
            select! {
                _ = &mut finish => is_finishing = true,
                () = clock::sleep(GATHER) => {}
            }
        }

        loop {
            while batch.len() < BATCH_MAX
                && let Ok(group) = spans.try_recv()
            {
                batch.extend(group);
            }
            if batch.is_empty() {
                break;
            }

            append_to_file(&mut file, &batch, &instance).await;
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
