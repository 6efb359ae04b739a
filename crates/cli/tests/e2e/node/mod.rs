//! The configuration, startup and shutdown of a node.

mod auto_create;
mod configuration;
mod demo;
mod dev;
mod lifecycle;
mod lost_tls_settings;
mod startup_errors;
