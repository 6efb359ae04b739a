//! Logs, metrics, traces and debug bundles.

mod cluster_events;
mod debug_bundle;
mod log_format;
mod log_levels;
mod metrics;
mod traces;
