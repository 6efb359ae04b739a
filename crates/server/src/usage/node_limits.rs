//! The limits that each node enforces for its own clients, in contrast to those of the replicated state.

use seedlog_raft::Monitor;
use seedlog_runtime::ResourceOwner;
use seedlog_runtime::memory::{ConnectionShares, accounts, reservations};
use seedlog_shares::BudgetUsage;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NodeLimit {
    /// The file descriptors of client connections.
    Connections,
    /// The memory of client connections while they are idle.
    ConnectionBytes,
    /// The memory of large requests.
    RequestBytes,
    /// The uncommitted writes.
    BacklogBytes,
}

/// What each owner holds of each limit.
pub fn usage_by_owner(monitor: &Monitor) -> [(NodeLimit, BudgetUsage<ResourceOwner>); 4] {
    let ConnectionShares { descriptors, idle_bytes } = accounts().connection_shares();
    [
        (NodeLimit::Connections, descriptors),
        (NodeLimit::ConnectionBytes, idle_bytes),
        (NodeLimit::RequestBytes, reservations().usage()),
        (NodeLimit::BacklogBytes, monitor.backlog_usage()),
    ]
}

impl NodeLimit {
    /// The name in metrics and in the API.
    pub fn label(self) -> &'static str {
        match self {
            NodeLimit::Connections => "connections",
            NodeLimit::ConnectionBytes => "connection_bytes",
            NodeLimit::RequestBytes => "request_bytes",
            NodeLimit::BacklogBytes => "backlog_bytes",
        }
    }

    /// A warning about `owner`, which is a noun phrase.
    pub fn describe_usage(self, owner: &str, used: usize, max: usize) -> String {
        match self {
            NodeLimit::Connections => {
                format!("there are {used} connections of {owner}, and new ones are refused at {max}")
            }
            NodeLimit::ConnectionBytes => {
                format!("the connections of {owner} take {used} bytes, and new ones are refused at {max}")
            }
            NodeLimit::RequestBytes => {
                format!("the large requests of {owner} take {used} bytes, and further ones wait at {max}")
            }
            NodeLimit::BacklogBytes => {
                format!("the uncommitted writes of {owner} take {used} bytes, and further ones wait at {max}")
            }
        }
    }

    pub fn advice(self) -> String {
        let remedy = match self {
            NodeLimit::Connections => "make them reuse their connections, or raise the node's limit on open files",
            NodeLimit::ConnectionBytes => "make them reuse their connections, or give all nodes more `memory`",
            NodeLimit::RequestBytes => "slow them down with `seedlog quota set`, or give all nodes more `memory`",
            NodeLimit::BacklogBytes => "slow them down with `seedlog quota set`, or check the disks and the network",
        };
        format!("find the clients with `seedlog client list` and {remedy}")
    }
}
