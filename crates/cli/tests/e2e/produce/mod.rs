//! Writing records, and writing them exactly once.

mod copy_example;
mod input_forms;
mod json_partition;
mod producer_eviction;
mod record_options;
mod resume;
