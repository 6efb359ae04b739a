//! [`Excess`]: how far the measured memory of the process is above the safe share of its budget.
//!
//! The process has more than its charges: their estimates are rough, closed connections free their memory later, and
//! the allocator keeps freed small blocks, which are of no use for large buffers.

use super::Budget;
use std::sync::Mutex;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

/// The default measures nothing.
#[derive(Debug, Default)]
pub(super) struct Excess {
    budget: Option<Budget>,
    /// The bytes that were charged since the last measurement.
    charged: AtomicUsize,
    /// The least memory since the allocator last returned its free pages.
    least: Mutex<usize>,
    bytes: AtomicUsize,
    /// The least excess since [`Excess::take_critical_growth`] last returned true.
    before_growth: AtomicUsize,
}

impl Excess {
    pub fn new(budget: Budget) -> Excess {
        Excess { budget: Some(budget), ..Excess::default() }
    }

    /// Notes a new charge, and returns the excess in bytes. Measures after each 1/128 of the budget.
    pub fn after_charge(&self, charged: usize) -> usize {
        if let Some(budget) = self.budget.map(Budget::bytes)
            && self.charged.fetch_add(charged, Relaxed) + charged > budget / 128
            && let Ok(mut least) = self.least.try_lock()
        {
            self.charged.store(0, Relaxed);
            let excess = measure(budget, &mut least, process::bytes, process::return_free_pages);
            self.bytes.store(excess, Relaxed);
        }
        self.bytes.load(Relaxed)
    }

    /// Whether the process is about to exceed its budget.
    pub fn is_critical(&self) -> bool {
        self.budget.is_some_and(|budget| self.bytes.load(Relaxed) > critical_bytes(budget.bytes()))
    }

    /// Returns true once for each 1/64 of the budget by which critical memory grows.
    pub fn take_critical_growth(&self) -> bool {
        let Some(budget) = self.budget.map(Budget::bytes) else { return false };
        let bytes = self.bytes.load(Relaxed);
        let has_grown = |before: usize| bytes > before.max(critical_bytes(budget)) + budget / 64;
        let next = |before| (bytes < before || has_grown(before)).then_some(bytes);
        self.before_growth.fetch_update(Relaxed, Relaxed, next).is_ok_and(has_grown)
    }

    #[cfg(all(test, not(madsim)))]
    pub fn set(&self, bytes: usize) {
        self.bytes.store(bytes, Relaxed);
    }
}

/// The excess at thirteen sixteenths of the budget.
fn critical_bytes(budget: usize) -> usize {
    budget / 16 * 3
}

/// The memory beyond five eighths of the budget. The rest is for the pages of the program, the buffers of sockets, and
/// what the threads take before the next measurement.
fn measure(budget: usize, least: &mut usize, bytes: impl Fn() -> usize, return_free_pages: impl Fn()) -> usize {
    let mut now = bytes();
    let allowed = budget / 8 * 5;

    // Returning pages takes milliseconds, so it is done only after some growth. But free pages must never look
    // critical.
    let grown = (budget / 3).max(*least + budget / 32);
    let critical = allowed + critical_bytes(budget);
    if now > grown.min(critical) {
        return_free_pages();
        now = bytes();
        *least = now;
    }

    *least = now.min(*least);
    now.saturating_sub(allowed)
}

#[cfg(all(target_os = "linux", target_env = "gnu", not(madsim)))]
mod process {
    /// The resident memory without the pages of files.
    pub fn bytes() -> usize {
        // `procfs` would parse all fields of this file, and its `page_size` for `statm` crashes under Valgrind.
        let file = procfs::process::Process::myself().and_then(|process| process.open_relative("status"));
        let status = file.ok().and_then(|file| std::io::read_to_string(file).ok()).unwrap_or_default();
        let kib = status.split_once("RssAnon:").and_then(|(_, rest)| rest.split_whitespace().next()?.parse().ok());
        kib.unwrap_or(0_usize) * 1024
    }

    pub fn return_free_pages() {
        // SAFETY: the call changes no allocated memory.
        unsafe { libc::malloc_trim(0) };
    }
}

/// Other systems have only the charges.
#[cfg(not(all(target_os = "linux", target_env = "gnu", not(madsim))))]
mod process {
    pub fn bytes() -> usize {
        0
    }

    pub fn return_free_pages() {}
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::Cell;

    #[test]
    fn free_pages_are_returned_after_a_growth_and_only_used_memory_is_an_excess() {
        let mut least = 0;
        // Used and free memory, of a budget of 256; the excess, and the free memory afterwards.
        for (used, free, wanted) in [
            (40, 40, (0, 40)),
            (60, 150, (0, 0)),
            (200, 0, (40, 0)),
            (190, 12, (42, 12)),
            (205, 0, (45, 0)),
            (210, 0, (50, 0)),
            (90, 120, (0, 0)),
        ] {
            let free = Cell::new(free);
            assert_eq!((measure(256, &mut least, || used + free.get(), || free.set(0)), free.get()), wanted);
        }
    }
}
