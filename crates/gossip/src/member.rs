//! [`Member`]: what a node tells other nodes about itself.

use seedlog_runtime::ids::{ClusterId, NodeId};
use serde::{Deserialize, Serialize};
use std::net::SocketAddr;

/// The text fields are limited so that four members fit into one datagram: the sender, the receiver, the target of an
/// indirect probe, and the subject of an update. A test in `wire.rs` checks this.
pub const NAME_BYTES_MAX: usize = 64;
pub const RPC_ADDR_BYTES_MAX: usize = 160;
pub const VERSION_BYTES_MAX: usize = 32;

/// What a node advertises about itself.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Member {
    pub node_id: NodeId,
    /// A human-readable name. A new node that has the name of a dead voter replaces it.
    pub name: String,
    /// The address of the node's gRPC, `host:port`, as other nodes must dial it.
    pub rpc_addr: String,
    /// The address from which the node sends its datagrams, and at which it receives them.
    pub gossip_addr: SocketAddr,
    pub cluster_id: ClusterId,
    /// Whether the node asks to join its cluster. False once it has been a member, even if it was removed.
    pub joining: bool,
    /// Whether the node's settings let it begin a cluster.
    pub founder: bool,
    /// The version of the program, for diagnosis only.
    pub version: String,
    /// The newest feature level that the node supports.
    pub level: u32,
    /// The feature level of the node's cluster, as far as the node knows.
    pub cluster_level: u32,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum BadMember {
    #[error("the {field} has {bytes} bytes, and at most {bytes_max} fit into a datagram")]
    TooLong { field: &'static str, bytes: usize, bytes_max: usize },
    #[error("the {field} is empty")]
    Empty { field: &'static str },
    #[error("the {field} has the control character {character:?}")]
    ControlCharacter { field: &'static str, character: char },
    #[error("{gossip_addr} cannot be reached: gossip must advertise an address with IP and port")]
    NoAddress { gossip_addr: SocketAddr },
}

impl Member {
    /// Checked before sending and after receiving, so that each listed member fits into a datagram and a log line.
    pub fn check(&self) -> Result<(), BadMember> {
        check_text("name", &self.name, NAME_BYTES_MAX)?;
        check_text("rpc address", &self.rpc_addr, RPC_ADDR_BYTES_MAX)?;
        check_text("version", &self.version, VERSION_BYTES_MAX)?;
        for (field, text) in [("name", &self.name), ("rpc address", &self.rpc_addr)] {
            if text.is_empty() {
                return Err(BadMember::Empty { field });
            }
        }

        if self.gossip_addr.port() == 0 || self.gossip_addr.ip().is_unspecified() {
            return Err(BadMember::NoAddress { gossip_addr: self.gossip_addr });
        }
        Ok(())
    }
}

fn check_text(field: &'static str, text: &str, bytes_max: usize) -> Result<(), BadMember> {
    if text.len() > bytes_max {
        return Err(BadMember::TooLong { field, bytes: text.len(), bytes_max });
    }
    match text.chars().find(|character| character.is_control()) {
        Some(character) => Err(BadMember::ControlCharacter { field, character }),
        None => Ok(()),
    }
}

#[cfg(test)]
pub mod tests {
    use super::*;

    pub fn member(node_id: u64) -> Member {
        Member {
            node_id: NodeId(node_id),
            name: format!("node-{node_id}"),
            rpc_addr: format!("10.0.0.{node_id}:8400"),
            gossip_addr: format!("10.0.0.{node_id}:8401").parse().unwrap(),
            cluster_id: ClusterId::NONE,
            joining: true,
            founder: false,
            version: "0.1.0".into(),
            level: 1,
            cluster_level: 1,
        }
    }

    /// The largest valid member.
    pub fn largest() -> Member {
        Member {
            node_id: NodeId(u64::MAX),
            name: "n".repeat(NAME_BYTES_MAX),
            rpc_addr: "r".repeat(RPC_ADDR_BYTES_MAX),
            gossip_addr: "[ffff:ffff:ffff:ffff:ffff:ffff:ffff:ffff]:65535".parse().unwrap(),
            cluster_id: ClusterId(u128::MAX),
            joining: true,
            founder: false,
            version: "v".repeat(VERSION_BYTES_MAX),
            level: u32::MAX,
            cluster_level: u32::MAX,
        }
    }

    #[test]
    fn fields_over_the_limit_are_refused_and_fields_at_the_limit_are_not() {
        assert_eq!(largest().check(), Ok(()));
        let long = Member { name: "n".repeat(65), ..member(1) };
        let refused = long.check().unwrap_err();
        assert_eq!(refused.to_string(), "the name has 65 bytes, and at most 64 fit into a datagram");
        assert!(matches!(
            Member { rpc_addr: "r".repeat(161), ..member(1) }.check(),
            Err(BadMember::TooLong { field: "rpc address", bytes: 161, bytes_max: 160 })
        ));
        assert!(Member { version: "v".repeat(33), ..member(1) }.check().is_err());
    }

    #[test]
    fn unusable_addresses_and_names_are_refused() {
        for addr in ["0.0.0.0:8401", "10.0.0.1:0", "[::]:8401"] {
            let nowhere = Member { gossip_addr: addr.parse().unwrap(), ..member(1) };
            assert!(matches!(nowhere.check(), Err(BadMember::NoAddress { .. })), "{addr}");
        }
        assert_eq!(Member { name: String::new(), ..member(1) }.check(), Err(BadMember::Empty { field: "name" }));
        let sly = Member { name: "a\x1b[2J".into(), ..member(1) };
        assert!(matches!(sly.check(), Err(BadMember::ControlCharacter { field: "name", character: '\x1b' })));
    }
}
