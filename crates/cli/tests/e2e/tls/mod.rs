//! Nodes with TLS, access control and encrypted gossip, and clients with certificates.

mod acl_commands;
mod book_scenarios;
mod browsers;
mod every_route;
mod expiry;
mod failed_handshakes;
mod floods;
mod invalid_reload;
mod login_abuse;
mod memory;
mod password_secrecy;
mod password_sources;
mod permissions;
mod policy_drift;
mod policy_slips;
mod random_bytes;
mod rotation;
mod schemas;
mod topic_permissions;
mod unauthorized_peer;
mod users;
