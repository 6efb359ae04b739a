//! Limits the memory for entries from the leader: a follower with a slow disk accepts only as much as fits into the
//! window.

use crate::storage::entry_reservation::EntryReservation;
use seedlog_runtime::Mutex;
use seedlog_runtime::buggify::Threshold;
use std::collections::VecDeque;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The limit for all entries that are accepted and not acknowledged yet.
const BYTES_MAX: Threshold = Threshold::new(16 << 20, "small_windows", 4 << 10);

/// The requests of one append stream that await their response, oldest first, and the bytes left for further ones.
#[derive(Clone)]
pub struct AppendWindow {
    free: Arc<Semaphore>,
    accepted: Arc<Mutex<VecDeque<(OwnedSemaphorePermit, EntryReservation)>>>,
}

impl AppendWindow {
    pub fn new() -> AppendWindow {
        AppendWindow { free: Arc::new(Semaphore::new(BYTES_MAX.get())), accepted: Arc::default() }
    }

    /// Returns when the request fits into the window. A request larger than the window waits until it is empty.
    /// `reserved` is the request's disk space, which is kept until the response.
    pub async fn acquire(&self, bytes: usize, reserved: EntryReservation) {
        let permits = self.free.clone().acquire_many_owned(bytes.clamp(1, BYTES_MAX.get()) as u32).await;
        let permits = permits.expect("it is never closed");
        self.accepted.lock().push_back((permits, reserved));
    }

    /// Releases the oldest request, which now has its response.
    pub fn release(&self) {
        self.accepted.lock().pop_front();
    }
}
