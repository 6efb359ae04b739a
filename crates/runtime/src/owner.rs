//! [`ClientName`], by which a node knows a client, and [`ResourceOwner`], the application that it charges for a
//! connection or for a place in one of its queues.

use crate::ids::NodeId;
use seedlog_shares::name_stem;
use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;

/// All that tells one client from another.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct ClientName {
    /// The subject of the client's [`Identity`](crate::rpc::Identity), if it is authenticated.
    pub subject: Option<Arc<str>>,
    /// Only Kafka clients have one.
    pub client_id: Option<Arc<str>>,
    pub host: Option<IpAddr>,
}

impl ClientName {
    /// Whose share the client's connections and requests use.
    pub fn owner(&self) -> ResourceOwner {
        match &self.subject {
            Some(subject) => ResourceOwner::Principal(subject.clone()),
            None => ResourceOwner::Anonymous { host: self.host, client_id_stem: self.client_id_stem() },
        }
    }

    /// The [stem](name_stem) of the client id, which the instances of an application usually have in common.
    pub fn client_id_stem(&self) -> Option<Arc<str>> {
        self.client_id.as_deref().map(|id| name_stem(id).into())
    }
}

/// Whose share a connection or a request uses. Owners are local to a node, and are never stored or sent.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum ResourceOwner {
    /// The node's own tasks, such as the coordinator of consumer groups.
    #[default]
    ThisNode,
    /// All writes that a follower forwards. They arrive in one stream, whose order must be kept.
    Follower { node_id: NodeId },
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
