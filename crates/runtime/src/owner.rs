//! [`ResourceOwner`]: the application that a node charges for a connection, or for a place in one of its queues.

use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;

/// Whose share a connection or a request uses. Owners are local to a node, and are never stored or sent.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum ResourceOwner {
    /// The node's own tasks, such as the coordinator of consumer groups.
    #[default]
    ThisNode,
    /// All writes that a follower forwards. They arrive in one stream, whose order must be kept.
    Follower { node_id: u64 },
    /// An authenticated client, by the subject of its [`Identity`](crate::rpc::Identity).
    Principal(Arc<str>),
    /// A client without authentication. Only Kafka clients have a client id.
    Anonymous { host: Option<IpAddr>, client_id_stem: Option<Arc<str>> },
}

impl fmt::Display for ResourceOwner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ResourceOwner::ThisNode => f.write_str("this node"),
            ResourceOwner::Follower { node_id } => write!(f, "node {node_id}"),
            ResourceOwner::Principal(subject) => write!(f, "{subject:?}"),
            ResourceOwner::Anonymous { host, client_id_stem } => {
                match client_id_stem {
                    Some(stem) => write!(f, "the client {stem:?}")?,
                    None => f.write_str("the client")?,
                }
                host.map_or(Ok(()), |host| write!(f, " at {host}"))
            }
        }
    }
}
