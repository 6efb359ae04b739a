//! Removes the files of purged segments outside the writer's queue. A file system can need seconds for many files, and
//! votes and appends must not wait for that.

use super::disk_space::DiskSpace;
use super::shared::SharedLog;
use super::unfreed_files::{STEP_PAUSE, UnfreedFiles};
use crate::stop::StopSignal;
use seedlog_log::PurgedFiles;
use seedlog_runtime::{JoinHandle, blocking, clock};
use std::sync::Arc;
use tokio::sync::mpsc;

/// Space is freed gradually only while the disk has this much beyond its reserve, so that no write lacks it.
const SPARE_BYTES_MIN: u64 = 1 << 30;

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
    pub fn start(shared: Arc<SharedLog>, disk_space: Arc<DiskSpace>, stop: StopSignal) -> FileRemover {
        let (queue, requests) = mpsc::unbounded_channel();
        let task = RemovalTask { shared, disk_space, stop: stop.clone(), unfreed: UnfreedFiles::default() };
        FileRemover { queue, task: stop.spawn_essential("file removal", task.run(requests)) }
    }

    pub fn add(&self, files: PurgedFiles, first_index: u64) {
        // The task ends only after this sender, or with the process.
        let _ = self.queue.send(RemovalRequest { files, first_index });
    }

    /// Waits until all files are removed.
    pub async fn finish(self) {
        drop(self.queue);
        // A panic has stopped the node. If the node was killed in the simulation, no code waits.
        let _ = self.task.await;
    }
}

struct RemovalTask {
    shared: Arc<SharedLog>,
    disk_space: Arc<DiskSpace>,
    stop: StopSignal,
    unfreed: UnfreedFiles,
}

impl RemovalTask {
    async fn run(mut self, mut requests: mpsc::UnboundedReceiver<RemovalRequest>) {
        while let Some(request) = requests.recv().await {
            self.remove(request).await;
            while !self.unfreed.is_empty() && requests.is_empty() {
                if has_spare_space(&self.disk_space) && !requests.is_closed() {
                    self.free(UnfreedFiles::free_step).await;
                    clock::sleep(STEP_PAUSE).await;
                } else {
                    self.free(UnfreedFiles::free_oldest).await;
                }
            }
        }
    }

    async fn remove(&mut self, RemovalRequest { files, first_index }: RemovalRequest) {
        let shared = self.shared.clone();
        let disk_space = self.disk_space.clone();
        let mut unfreed = std::mem::take(&mut self.unfreed);
        let remove = move || {
            let free = |file| {
                if has_spare_space(&disk_space) {
                    unfreed.add(file);
                }
            };
            (files.remove_watched(|| shared.begin_background_io(), free), unfreed)
        };

        let removed;
        (removed, self.unfreed) = blocking(remove).await;
        match removed {
            Ok(()) => self.shared.set_first_on_disk(first_index),
            Err(error) => self.stop.fail(error.to_string()),
        }
    }

    async fn free(&mut self, step: fn(&mut UnfreedFiles)) {
        let call = self.shared.begin_background_io();
        let mut unfreed = std::mem::take(&mut self.unfreed);
        self.unfreed = blocking(move || {
            call.run(|| step(&mut unfreed));
            unfreed
        })
        .await;
    }
}

fn has_spare_space(disk_space: &DiskSpace) -> bool {
    let needed_bytes = disk_space.reserve_bytes().saturating_add(SPARE_BYTES_MIN);
    disk_space.recent_free_bytes().is_some_and(|free_bytes| free_bytes >= needed_bytes)
}
