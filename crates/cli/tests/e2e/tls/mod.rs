//! Nodes with TLS, access control and encrypted gossip, and clients with certificates.

mod book_scenarios;
mod expiry;
mod failed_handshakes;
mod floods;
mod invalid_reload;
mod memory;
mod permissions;
mod random_bytes;
mod rotation;
mod topic_permissions;
mod unauthorized_peer;
