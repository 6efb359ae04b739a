//! The configuration, startup and shutdown of a node.

mod configuration;
mod lifecycle;
mod startup_errors;
