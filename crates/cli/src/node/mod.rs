//! What several commands do with a node on this machine, or with its data directory.

pub mod foreground;
pub mod new_dir;
pub mod permissions;
pub mod report;
pub mod stopped;
pub mod tls_mark;
