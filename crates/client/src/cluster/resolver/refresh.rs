//! The task that discovers the nodes and the leader, by asking the seeds and all known members. It does so
//! periodically, and immediately when a call fails or a response names another leader.

use super::{LoginRefusal, ResolvedSeed, ResolverState};
use crate::cluster::view::ClusterView;
use crate::error::Error;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use seedlog_api::ApiError;
use seedlog_api::v1::GetServersResponse;
use seedlog_runtime::clock;
use std::sync::Arc;
use std::time::Duration;

/// How long a node may take to respond with the members, and a name server with the addresses.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(1);
/// The shortest pause between two refreshes, so that a burst of failures causes only one.
const REFRESH_PAUSE_MIN: Duration = Duration::from_millis(100);
/// The pause while no node knows a leader.
const NO_LEADER_REFRESH_INTERVAL: Duration = Duration::from_millis(250);

/// The result of asking one node for the members.
enum MembersReport {
    ClusterView(ClusterView),
    /// The node responded, but knows no leader.
    NoLeader(String),
    LoginRefused(LoginRefusal),
    Failed(String),
}

pub(super) async fn run(shared: Arc<ResolverState>) {
    loop {
        shared.refresh_view().await;
        let knows_leader = shared.view.borrow().leader.is_some();
        let is_refused = shared.login_refusal.borrow().is_some();
        let pause = if knows_leader || is_refused { shared.options.refresh_every } else { NO_LEADER_REFRESH_INTERVAL };
        seedlog_runtime::select! {
            () = shared.refresh_requested.notified() => {}
            () = clock::sleep(pause) => {}
        }
        clock::sleep(REFRESH_PAUSE_MIN).await;
    }
}

impl ResolverState {
    /// Refreshes the view. Asking one node is not enough: a partitioned leader still claims to lead, and only the
    /// higher term of the others reveals that it does not.
    async fn refresh_view(&self) {
        self.login_refusal.send_if_modified(|refusal| refusal.take().is_some());
        let resolved = self.resolve_seeds().await;
        let mut addresses = self.member_addresses();
        let seeds = resolved.iter().map(|resolved| &resolved.address).filter(|address| !addresses.contains(address));
        addresses.extend(seeds.cloned().collect::<Vec<_>>());
        {
            let mut address_book = self.address_book();
            address_book.clients.retain(|address, _| addresses.contains(address));
            address_book.resolved = resolved;
        }

        let ask = |address: String| async move {
            let report = self.ask_for_members(&address).await;
            (address, report)
        };
        let mut reports: FuturesUnordered<_> = addresses.into_iter().map(ask).collect();
        while let Some((address, report)) = reports.next().await {
            self.apply_report(&address, report);
        }
    }

    fn apply_report(&self, address: &str, report: MembersReport) {
        let last_error = match report {
            // The address keeps its recent failures: this response does not show that other calls succeed.
            MembersReport::ClusterView(reported) => {
                let is_own_cluster = self.address_book().note_cluster_id(address, &reported);
                if is_own_cluster {
                    self.view.send_if_modified(|view| view.adopt_if_newer(reported));
                    None
                } else {
                    Some(self.address_book().explain_no_server())
                }
            }
            MembersReport::NoLeader(why) => Some(why),
            MembersReport::LoginRefused(refusal) => {
                let why = format!("{address}: {}", refusal.error);
                self.login_refusal.send(Some(refusal));
                Some(why)
            }
            MembersReport::Failed(why) => {
                self.note_failure(address);
                Some(why)
            }
        };
        self.address_book().last_error = last_error;
    }

    async fn ask_for_members(&self, address: &str) -> MembersReport {
        let client = match self.client(&mut self.address_book(), address) {
            Ok(client) => client,
            Err(bad) => return MembersReport::Failed(bad.to_string()),
        };

        let asked_at = clock::now();
        match clock::timeout(LOOKUP_TIMEOUT, client.members()).await {
            Ok(Ok(response)) => match ClusterView::of_servers(&response.servers) {
                Some(view) => MembersReport::ClusterView(view.reached_at(address)),
                None => MembersReport::NoLeader(explain_no_leader(address, &response)),
            },
            Ok(Err(error)) if error.is_login_refused() => MembersReport::LoginRefused(LoginRefusal { asked_at, error }),
            Ok(Err(Error::Server(ApiError::PermissionDenied { what }))) => MembersReport::Failed(what),
            Ok(Err(error)) => MembersReport::Failed(format!("{address}: {error}")),
            Err(elapsed) => MembersReport::Failed(format!("{address}: no response within {:?}", elapsed.after)),
        }
    }

    /// Looks up the seeds. If no lookup succeeds, returns the previous addresses.
    async fn resolve_seeds(&self) -> Vec<ResolvedSeed> {
        let mut resolved = Vec::new();
        for seed in &self.seeds {
            match clock::timeout(LOOKUP_TIMEOUT, seedlog_runtime::resolve(seed)).await {
                Ok(Ok(addresses)) => {
                    for address in addresses {
                        resolved.push(ResolvedSeed { seed: seed.clone(), address: address.to_string() });
                    }
                }
                Ok(Err(error)) => self.address_book().last_error = Some(format!("{seed}: {error}")),
                Err(_) => self.address_book().last_error = Some(format!("{seed}: the DNS lookup timed out")),
            }
        }
        if resolved.is_empty() { self.address_book().resolved.clone() } else { resolved }
    }
}

/// Explains why a node knows no leader. The reason is in its own entry, which may be among the non-members.
fn explain_no_leader(address: &str, response: &GetServersResponse) -> String {
    let own = response.servers.iter().chain(&response.non_members).find(|server| !server.not_ready.is_empty());
    let why = own.map(|own| format!(", and is not ready: {}", own.not_ready)).unwrap_or_default();
    format!("{address} knows no leader{why}")
}
