//! Several nodes: formation, membership, replication and failover.

mod advertised_addresses;
mod clock_skew;
mod copied_directory;
mod failover;
mod feature_level;
mod gossip_key;
mod identity;
mod large_batches;
mod peer_connections;
mod quorum;
mod single_member;
mod unavailable_nodes;
mod waiting_to_join;
