//! Counts the file reads that a blocking step has completed. The detection of a stalled disk uses this count to tell a
//! long step that makes progress from one that hangs.

use std::cell::RefCell;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

thread_local! {
    static CURRENT: RefCell<Option<ReadCounter>> = const { RefCell::new(None) };
}

/// Clones share the count. Only the real disk counts, because no time passes within a simulated step.
#[derive(Clone, Default)]
pub struct ReadCounter(Arc<AtomicU64>);

impl ReadCounter {
    /// Runs `step`, and counts the reads of files that it makes on this thread.
    pub fn count_reads_during<T>(&self, step: impl FnOnce() -> T) -> T {
        let outer = CURRENT.replace(Some(self.clone()));
        let result = step();
        CURRENT.set(outer);
        result
    }

    /// Whether one is a clone of the other.
    pub fn is_same(&self, other: &ReadCounter) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }

    pub fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

pub(super) fn count_read() {
    CURRENT.with_borrow(|current| {
        if let Some(counter) = current {
            counter.0.fetch_add(1, Ordering::Relaxed);
        }
    });
}
