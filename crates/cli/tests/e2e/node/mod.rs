//! The configuration, startup and shutdown of a node.

mod auto_create;
mod configuration;
mod demo;
mod dev;
mod lifecycle;
mod startup_errors;
