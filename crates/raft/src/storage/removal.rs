//! Removes the files of purged segments outside the writer's queue. A file system can need seconds for many files, and
//! votes and appends must not wait for that.

use super::shared::SharedLog;
use crate::stop::StopSignal;
use seedlog_log::PurgedFiles;
use seedlog_runtime::{JoinHandle, blocking, spawn};
use std::sync::Arc;
use tokio::sync::mpsc;

/// The task that removes files, one purge after the other.
pub struct FileRemover {
    queue: mpsc::UnboundedSender<RemovalRequest>,
    task: JoinHandle<()>,
}

struct RemovalRequest {
    files: PurgedFiles,
    /// The index of the log's first entry after this purge.
    first_index: u64,
}

impl FileRemover {
    pub fn start(shared: Arc<SharedLog>, stop: StopSignal) -> FileRemover {
        let (queue, mut purged) = mpsc::unbounded_channel::<RemovalRequest>();
        let task = spawn(async move {
            while let Some(RemovalRequest { files, first_index }) = purged.recv().await {
                let watching = shared.clone();
                match blocking(move || files.remove_watched(|| watching.begin_background_io())).await {
                    Ok(()) => shared.set_first_on_disk(first_index),
                    Err(error) => stop.fail(error.to_string()),
                }
            }
        });
        FileRemover { queue, task }
    }

    pub fn add(&self, files: PurgedFiles, first_index: u64) {
        // The task ends only after this sender, or with the process.
        let _ = self.queue.send(RemovalRequest { files, first_index });
    }

    /// Waits until all files are removed.
    pub async fn finish(self) {
        drop(self.queue);
        // The task does not panic. If the node was killed in the simulation, no code waits.
        let _ = self.task.await;
    }
}
