//! Logs when another node becomes reachable or unreachable, one line for each change.

use crate::members::{KnownNode, Members, State};

/// Logs the change from `before` to the current state of a node.
pub fn log_state_change(members: &Members, before: Option<&KnownNode>, current: &KnownNode) {
    let member = &current.member;
    let node = format_args!("{} ({})", member.name, member.node_id);
    let addr = member.gossip_addr;
    match (before.map(|before| (before.state, before.member.gossip_addr)), current.state) {
        (None, State::Alive) => tracing::info!("{node} is reachable at {addr}"),
        (Some((State::Alive, old_addr)), State::Alive) if old_addr != addr => {
            tracing::info!("{node} has moved from {old_addr} to {addr}")
        }
        // Other data of the node has changed.
        (Some((State::Alive, _)), State::Alive) => {}
        (Some(_), State::Alive) => tracing::info!("{node} is reachable again at {addr}"),
        (Some((State::Alive, _)), State::Dead { .. }) => {
            let successor = members.others.values().find(|other| other.is_alive() && other.member.gossip_addr == addr);
            match successor.map(|other| &other.member) {
                Some(other) => tracing::warn!(
                    "{node} is gone: another node, {} ({}), has its address {addr}",
                    other.name,
                    other.node_id
                ),
                None => tracing::warn!("{node} is unreachable: no response from {addr}"),
            }
        }
        (Some((State::Alive | State::Dead { .. }, _)), State::Left { .. }) => {
            tracing::info!("{node} has left the cluster")
        }
        // The node was gone before.
        _ => {}
    }
}
