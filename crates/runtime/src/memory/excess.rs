//! [`MemoryExcess`]: how far the measured memory of the process is above the safe share of its budget.
//!
//! A process uses more memory than its charges show: they are rough estimates, closed connections free their memory
//! late, and the allocator keeps small freed blocks. `accounts.rs` therefore lowers the limit for charges while there
//! is an excess. The safe share is 5/8 of the budget, and memory above 13/16 of it is *critical*.

use super::Budget;
use std::sync::Mutex;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

/// The latest measurement. The default value has no budget, and always reports an excess of 0.
#[derive(Debug, Default)]
pub(super) struct MemoryExcess {
    budget: Option<Budget>,
    /// The bytes that were charged since the last measurement.
    charged: AtomicUsize,
    /// The lowest measurement since the allocator last returned its free pages to the system.
    low_water_bytes: Mutex<usize>,
    bytes: AtomicUsize,
    /// The least excess since [`MemoryExcess::take_critical_growth`] last returned true.
    growth_baseline: AtomicUsize,
}

impl MemoryExcess {
    pub fn new(budget: Budget) -> MemoryExcess {
        MemoryExcess { budget: Some(budget), ..MemoryExcess::default() }
    }

    /// Notes a new charge, and returns the excess in bytes. Measures after each 1/128 of the budget.
    pub fn update_after_charge(&self, charged: usize) -> usize {
        if let Some(budget) = self.budget.map(Budget::bytes)
            && self.charged.fetch_add(charged, Relaxed) + charged > budget / 128
            && let Ok(mut low_water_bytes) = self.low_water_bytes.try_lock()
        {
            self.charged.store(0, Relaxed);
            let excess = measure_excess(budget, &mut low_water_bytes, process::bytes, process::return_free_pages);
            self.bytes.store(excess, Relaxed);
        }
        self.bytes.load(Relaxed)
    }

    /// Whether the process is about to exceed its budget.
    pub fn is_critical(&self) -> bool {
        self.budget.is_some_and(|budget| self.bytes.load(Relaxed) > critical_excess_bytes(budget.bytes()))
    }

    /// Returns true once for each 1/64 of the budget by which critical memory grows.
    pub fn take_critical_growth(&self) -> bool {
        let Some(budget) = self.budget.map(Budget::bytes) else { return false };
        let bytes = self.bytes.load(Relaxed);
        let has_grown = |before: usize| bytes > before.max(critical_excess_bytes(budget)) + budget / 64;
        let next = |before| (bytes < before || has_grown(before)).then_some(bytes);
        self.growth_baseline.try_update(Relaxed, Relaxed, next).is_ok_and(has_grown)
    }

    #[cfg(all(test, not(madsim)))]
    pub fn set(&self, bytes: usize) {
        self.bytes.store(bytes, Relaxed);
    }
}

/// The excess above which the memory is critical: 13/16 of the budget, minus the safe share of 5/8.
fn critical_excess_bytes(budget: usize) -> usize {
    budget / 16 * 3
}

/// The memory beyond five eighths of the budget. The rest is for the pages of the program, the buffers of sockets, and
/// what the threads take before the next measurement.
fn measure_excess(
    budget: usize,
    low_water_bytes: &mut usize,
    bytes: impl Fn() -> usize,
    return_free_pages: impl Fn(),
) -> usize {
    let mut resident_bytes = bytes();
    let allowed = budget / 8 * 5;

    // Returning pages takes milliseconds, so it is done only after some growth, or before the memory would be reported
    // as critical.
    let growth_threshold = (budget / 3).max(*low_water_bytes + budget / 32);
    let critical = allowed + critical_excess_bytes(budget);
    if resident_bytes > growth_threshold.min(critical) {
        return_free_pages();
        resident_bytes = bytes();
        *low_water_bytes = resident_bytes;
    }

    *low_water_bytes = resident_bytes.min(*low_water_bytes);
    resident_bytes.saturating_sub(allowed)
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
        let mut low_water_bytes = 0;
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
            assert_eq!(
                (measure_excess(256, &mut low_water_bytes, || used + free.get(), || free.set(0)), free.get()),
                wanted
            );
        }
    }
}
