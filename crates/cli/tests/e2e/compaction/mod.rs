//! Compacted topics.

mod commands;
mod copies;
mod faults;
mod slow_readers;
