//! Fits the allocator of the C library to the memory budget.

use super::Budget;

/// Limits the unused memory that the allocator retains.
#[cfg(all(target_os = "linux", target_env = "gnu"))]
pub fn limit_allocator(budget: Budget) {
    // SAFETY: each call only sets a number.
    unsafe {
        // By default, there are eight arenas for each core, and each keeps the most memory that it ever needed.
        libc::mallopt(libc::M_ARENA_MAX, (budget.threads_max() / 2).min(16) as libc::c_int);
        // With a small budget, trade speed for memory: return large buffers to the system immediately, and disable
        // transparent huge pages.
        if budget.bytes() < 512 << 20 {
            libc::mallopt(libc::M_MMAP_THRESHOLD, 512 << 10);
            libc::mallopt(libc::M_TRIM_THRESHOLD, 8 << 20);
            libc::prctl(libc::PR_SET_THP_DISABLE, 1_usize, 0_usize, 0_usize, 0_usize);
        }
        // With a large budget, reuse the buffers of batches instead of having the kernel zero new pages for each. The
        // free space retained at the top of all arenas is at most an eighth of the budget.
        if budget.bytes() >= 2 << 30 {
            libc::mallopt(libc::M_MMAP_THRESHOLD, 16 << 20);
            libc::mallopt(libc::M_TRIM_THRESHOLD, (budget.bytes() / 128).min(64 << 20) as libc::c_int);
        }
    }
}

/// Only glibc has such settings.
#[cfg(not(all(target_os = "linux", target_env = "gnu")))]
pub fn limit_allocator(_: Budget) {}
