//! Measures etcd's `KV/Put` as etcd's own `benchmark put` does: many concurrent calls on a few HTTP/2 connections to
//! the leader, each with a new key.

use super::{Result, appends, leader};
use crate::args::Calls;
use crate::figures::{Figures, value};
use etcd_client::Client;

/// More connections gave no more puts: on two processors, the members are the limit.
const CONNECTIONS_MAX: u32 = 8;

pub async fn measure(args: &Calls) -> Result<Figures> {
    let mut clients = Vec::new();
    for _ in 0..args.in_flight.min(CONNECTIONS_MAX) {
        clients.push(leader(&args.addr, connect).await?.kv_client());
    }

    let value = value(args.size);
    let put = |number: u64| {
        // The process id makes the keys of this run differ from those of other runs.
        let key = [&std::process::id().to_be_bytes()[..], &number.to_be_bytes()].concat();
        let mut client = clients[number as usize % clients.len()].clone();
        let value = value.clone();
        async move { Ok(client.put(key, value, None).await.map(drop)?) }
    };
    appends(args, put).await
}

/// `None` if this member does not lead.
async fn connect(addr: &str) -> Result<Option<Client>> {
    let mut client = Client::connect([addr], None).await?;
    let status = client.status().await?;
    Ok(status.header().is_some_and(|header| header.member_id() == status.leader()).then_some(client))
}
