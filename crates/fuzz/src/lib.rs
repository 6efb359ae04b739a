//! Limits the memory of each fuzz target, so that an input whose parsing takes memory out of all proportion is a finding.
//! libFuzzer's own limit for allocations needs a sanitizer.

use cap::Cap;
use std::alloc::System;

/// Inputs have 2 KiB. The limit leaves room for a batch that is decompressed up to the largest permitted size.
const LIVE_BYTES_MAX: usize = 32 << 20;

#[global_allocator]
static ALLOCATOR: Cap<System> = Cap::new(System, LIVE_BYTES_MAX);
