//! The requests that other tasks send to the writer task, and the queue that carries them. The writer handles them in
//! order.

use crate::storage::entry_reservation::EntryReservation;
use crate::storage::shared::SharedLog;
use crate::types::{TypeConfig, Vote};
use openraft::storage::IOFlushed;
use seedlog_log::RepairedSegment;
use seedlog_state::checkpoint::Checkpoint;
use seedlog_state::entry::Entry;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tokio::sync::{mpsc, oneshot};

pub type ReplySender = oneshot::Sender<io::Result<()>>;

pub enum WriterRequest {
    Append {
        entries: Vec<Entry>,
        /// What is reserved for the entries, until all of them are durable.
        reserved: Vec<EntryReservation>,
        /// The epoch of the [`RecentEntries`](crate::storage::recent_entries::RecentEntries) when the entries were
        /// appended.
        epoch: u64,
        flushed: IOFlushed<TypeConfig>,
    },
    /// Records that the entries up to `index` are committed.
    Committed {
        index: u64,
    },
    /// Removes the entries from index `from` on.
    Truncate {
        from: u64,
    },
    /// Removes the segments that contain only entries up to index `upto`.
    Purge {
        upto: u64,
    },
    Vote {
        vote: Vote,
        done: ReplySender,
    },
    /// Installs a snapshot from the leader, so that the log starts after `checkpoint`.
    Install {
        checkpoint: Box<Checkpoint>,
        done: ReplySender,
    },
    /// Closes the segment that contains this entry. Later entries go into a new segment.
    Close {
        index: u64,
        done: ReplySender,
    },
    /// Replaces a segment by its repaired copy. The response is `false` if the segment has changed or is gone.
    Adopt {
        repaired: Box<RepairedSegment>,
        done: oneshot::Sender<io::Result<bool>>,
    },
    /// Seals the last write batch if the log has been idle. The writer sends this to itself.
    Tick,
    /// Finish the queued requests, seal the log, and end.
    Shutdown {
        done: oneshot::Sender<()>,
    },
}

#[derive(Clone)]
pub struct WriterQueue {
    pub(super) requests: mpsc::UnboundedSender<WriterRequest>,
    pub(super) shared: Arc<SharedLog>,
}

impl WriterQueue {
    /// # Errors
    /// If the writer has ended.
    pub fn send(&self, request: WriterRequest) -> io::Result<()> {
        self.shared.write_metrics.queued.fetch_add(1, Ordering::Relaxed);
        self.requests.send(request).map_err(|_| ended())
    }

    /// Sends the request and waits for its response.
    ///
    /// # Errors
    /// If the writer has failed or ended.
    pub async fn ask<T>(&self, request: impl FnOnce(oneshot::Sender<io::Result<T>>) -> WriterRequest) -> io::Result<T> {
        let (done, response) = oneshot::channel();
        self.send(request(done))?;
        response.await.map_err(|_| ended())?
    }
}

fn ended() -> io::Error {
    io::Error::other("the log's writer has stopped")
}
