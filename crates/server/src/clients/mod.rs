//! `ListClients` in `log.v1.AdminService`: which applications use this node, and how much of it.

mod group;
mod shares;
mod traffic;

pub(crate) use traffic::ClientTraffic;

use crate::quotas::quota_user;
use crate::service::Service;
use group::ClientGroup;
use seedlog_api::ApiError;
use seedlog_api::v1::{ClientUsage, ListClientsRequest, ListClientsResponse};
use seedlog_runtime::clock;
use seedlog_runtime::memory::accounts;
use seedlog_state::quotas::QuotaKind;
use shares::AllShares;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;
use traffic::RecentTraffic;

/// Keeps a response below 2 MiB.
const LISTED_CLIENTS_MAX: usize = 2000;

#[derive(Default)]
struct GroupUsage {
    connections: u32,
    traffic: RecentTraffic,
}

impl Service {
    /// [`ClientTraffic::record`] for the caller.
    pub(crate) fn record_client_traffic(&self, kind: QuotaKind, bytes: usize, throttle: Duration) {
        self.client_traffic().record(&self.caller().name(), kind, bytes, throttle, clock::now());
    }

    /// Lists the clients that are connected to this node or have used it lately. Does not need a leader.
    ///
    /// # Errors
    /// If the caller may not administer the cluster.
    pub(crate) async fn list_clients(
        &self,
        ListClientsRequest {}: ListClientsRequest,
    ) -> Result<ListClientsResponse, ApiError> {
        self.open_cluster()?;
        let shares = AllShares::measure(self);

        let mut groups = BTreeMap::<ClientGroup, GroupUsage>::new();
        for (group, traffic) in self.client_traffic().recent(clock::now()) {
            groups.insert(group, GroupUsage { connections: 0, traffic });
        }
        for client in accounts().connected_clients() {
            let usage = groups.entry(ClientGroup::of(&client)).or_default();
            usage.connections += 1;
            usage.traffic.client_ids.add(&client);
        }

        let mut clients: Vec<_> = groups.iter().map(|(group, usage)| describe(group, usage, &shares)).collect();
        clients.sort_by_key(|client| Reverse(client.importance()));
        let omitted_clients = clients.len().saturating_sub(LISTED_CLIENTS_MAX) as u32;
        clients.truncate(LISTED_CLIENTS_MAX);
        Ok(ListClientsResponse { clients, omitted_clients, shares: shares.most_used(self) })
    }
}

fn describe(group: &ClientGroup, usage: &GroupUsage, shares: &AllShares) -> ClientUsage {
    let name = group.name();
    let GroupUsage { connections, traffic } = usage;
    ClientUsage {
        user: quota_user(name.subject.as_deref()),
        client_id: traffic.client_ids.to_string(),
        host: name.host.map(|host| host.to_string()).unwrap_or_default(),
        connections: *connections,
        produced_bytes_per_s: traffic.produced_bytes_per_s,
        consumed_bytes_per_s: traffic.consumed_bytes_per_s,
        throttle_ms: traffic.longest_throttle.as_millis() as u64,
        largest_share: shares.largest_of(&name.owner()),
    }
}
