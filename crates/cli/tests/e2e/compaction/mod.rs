//! Compacted topics.

mod commands;
mod copies;
mod faults;
