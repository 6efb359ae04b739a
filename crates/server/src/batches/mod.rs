//! Checks, decodes and searches record batches, for all protocols.

pub(crate) mod by_time;
pub(crate) mod decode;
pub(crate) mod scan;
pub(crate) mod valid_batch;
