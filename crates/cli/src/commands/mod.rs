//! The subcommands, named as users type them. `command_line/` lists them, and `main.rs` runs them.

pub(crate) mod acl;
pub(crate) mod agent;
pub(crate) mod backup;
pub(crate) mod bench;
pub(crate) mod certs;
pub(crate) mod client;
pub(crate) mod cluster;
pub(crate) mod completions;
pub(crate) mod consume;
pub(crate) mod debug;
pub(crate) mod dev;
pub(crate) mod doctor;
pub(crate) mod group;
pub(crate) mod k8s_hook;
pub(crate) mod mirror;
pub(crate) mod node;
pub(crate) mod produce;
pub(crate) mod profile;
pub(crate) mod quota;
pub(crate) mod status;
pub(crate) mod tier;
pub(crate) mod topic;
pub(crate) mod transaction;
pub(crate) mod user;
