//! The writer's queue, and what it takes: [`Request`].

use crate::storage::reserved::Reserved;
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

pub type Done = oneshot::Sender<io::Result<()>>;

pub enum Request {
    Append {
        entries: Vec<Entry>,
        /// What is reserved for the entries, until all of them are durable.
        reserved: Vec<Reserved>,
        /// The epoch of the [`RecentEntries`](crate::storage::recent_entries::RecentEntries) when the entries were
        /// appended.
        epoch: u64,
        flushed: IOFlushed<TypeConfig>,
    },
    Committed {
        index: u64,
    },
    Truncate {
        from: u64,
    },
    Purge {
        upto: u64,
    },
    Vote {
        vote: Vote,
        done: Done,
    },
    Install {
        checkpoint: Checkpoint,
        done: Done,
    },
    /// Closes the segment that contains this entry. Later entries go into a new segment.
    Close {
        index: u64,
        done: Done,
    },
    /// Replaces a segment by its repaired copy. The response is `false` if the segment has changed or is gone.
    Adopt {
        repaired: Box<RepairedSegment>,
        done: oneshot::Sender<io::Result<bool>>,
    },
    /// Check whether the log is idle.
    Tick,
    /// Finish the queued requests, seal the log, and end.
    Shutdown {
        done: oneshot::Sender<()>,
    },
}

#[derive(Clone)]
pub struct Queue {
    pub(super) requests: mpsc::UnboundedSender<Request>,
    pub(super) shared: Arc<SharedLog>,
}

impl Queue {
    /// # Errors
    /// If the writer has ended.
    pub fn send(&self, request: Request) -> io::Result<()> {
        self.shared.measures.queued.fetch_add(1, Ordering::Relaxed);
        self.requests.send(request).map_err(|_| ended())
    }

    /// Sends the request and waits for its response.
    ///
    /// # Errors
    /// If the writer has failed or ended.
    pub async fn ask<T>(&self, request: impl FnOnce(oneshot::Sender<io::Result<T>>) -> Request) -> io::Result<T> {
        let (done, response) = oneshot::channel();
        self.send(request(done))?;
        response.await.map_err(|_| ended())?
    }
}

fn ended() -> io::Error {
    io::Error::other("the log's writer has stopped")
}
