//! Compacted topics.

mod commands;
mod copies;
mod delete_key;
mod faults;
mod slow_readers;
