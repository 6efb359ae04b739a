//! Builds a running node from a [`Config`]: data directory, gossip, Raft node and listeners. This is the only crate
//! that depends on all parts of a node.
//!
//! The same [`Agent`] runs in production and in the simulation, where it has no HTTP.

// The futures of a membership change nest deeply.
#![recursion_limit = "256"]

mod agent;
mod autopilot;
mod config;
mod data_dir;
mod error;
mod formation;
mod gossip_keys;
mod gossip_view;
mod ids;
mod listeners;
mod membership;
mod names;
mod new_cluster;
mod reports;
mod start;

pub use agent::Agent;
pub use config::{BadConfig, Config};
pub use data_dir::check_data_dir;
pub use error::StartError;
pub use gossip_keys::{BadKeyFile, watch_gossip_keys};
pub use new_cluster::{FoundedCluster, NewCluster};
pub use seedlog_broker::TierSettings;
pub use seedlog_gossip::{Keys as GossipKeys, nonce_of};
pub use seedlog_raft::state_limits;
pub use seedlog_raft::voter_count;
pub use seedlog_raft::{
    FoundClusterError, LiveRepairs, Node, StopReason, StoppedNode, SyncLatency, broker_id, check_small_files,
};
pub use seedlog_server::{ClientAddrs, FILE_DAMAGED, HostProgram, Limits, PasswordSettings, finding};
