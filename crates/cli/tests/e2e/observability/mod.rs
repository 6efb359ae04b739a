//! Logs, metrics, traces and debug bundles.

mod activity;
mod audit_log;
mod client_text;
mod cluster_events;
mod debug_bundle;
mod lag;
mod log_format;
mod log_levels;
mod metrics;
mod traces;
