//! Converts gossip's member list and counters to the form in which the crate `server` reports them, so that `server`
//! need not depend on `gossip`.

use crate::formation::asks_only_itself;
use seedlog_api::v1::{Gossip, Liveness, Server};
use seedlog_gossip::{Counters, Member, Members, State};
use seedlog_runtime::ids::ClusterId;
use seedlog_server::GossipView;
use std::time::Duration;

/// This node and all others that gossip knows, and what it has counted.
/// `is_sole_founder` is the result of [`is_sole_founder`](crate::formation::is_sole_founder).
pub fn gossip_view(members: &Members, counters: Counters, is_sole_founder: bool) -> GossipView {
    let Counters { foreign, replayed, garbage, suspects, suspicions, .. } = counters;
    let others = members.others.values().map(|known| to_api_server(&known.member, known.state));
    GossipView {
        servers: others.chain([to_api_server(&members.me, State::Alive)]).collect(),
        dropped: vec![("foreign", foreign), ("replayed", replayed), ("garbage", garbage)],
        suspects,
        suspicions,
        would_found_alone: is_sole_founder && asks_only_itself(members),
    }
}

fn to_api_server(member: &Member, state: State) -> Server {
    let (liveness, gone_for) = match state {
        State::Alive => (Liveness::Alive, Duration::ZERO),
        State::Left { at } => (Liveness::Left, at.elapsed()),
        State::Dead { since } => (Liveness::Dead, since.elapsed()),
    };
    let gone_ms = u64::try_from(gone_for.as_millis()).unwrap_or(u64::MAX);
    Server {
        id: member.node_id.to_string(),
        name: member.name.clone(),
        rpc_addr: member.rpc_addr.clone(),
        cluster_id: if member.cluster_id == ClusterId::NONE { String::new() } else { member.cluster_id.to_string() },
        feature_level: member.level,
        gossip: Some(Gossip { addr: member.gossip_addr.to_string(), liveness: liveness.into(), gone_ms }),
        ..Server::default()
    }
}
