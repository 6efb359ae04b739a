//! Discovers the nodes and the leader of the cluster, and chooses the node for each call.
//!
//! A background task refreshes the [`ClusterView`] by asking the seeds (the addresses that the application gave) and
//! all known members. It does so periodically, and immediately when a call fails or a response names another leader.

use super::health::AddressHealth;
use super::options::{ClusterOptions, REQUESTS_MAX};
use super::view::ClusterView;
use crate::GetServersResponse;
use crate::client::Client;
use crate::error::Error;
use crate::options::Options;
use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use seedlog_api::ApiError;
use seedlog_runtime::clock::Instant;
use seedlog_runtime::rpc::{BadAddress, check_address};
use seedlog_runtime::{JoinHandle, clock, watch};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::Notify;

/// How long a node may take to respond with the members, and a name server with the addresses.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(1);
/// The shortest pause between two refreshes, so that a burst of failures causes only one.
const REFRESH_PAUSE_MIN: Duration = Duration::from_millis(100);
/// The pause while no node knows a leader.
const NO_LEADER_REFRESH_INTERVAL: Duration = Duration::from_millis(250);

/// A node for the next call.
#[derive(Debug, Clone)]
pub(crate) struct ChosenNode {
    pub address: String,
    pub client: Client,
}

/// Chooses nodes for calls. Dropping it stops the refresh task.
#[derive(Debug)]
pub(crate) struct Resolver {
    shared: Arc<ResolverState>,
    refresh_task: JoinHandle<()>,
}

/// The state that the resolver shares with its refresh task.
#[derive(Debug)]
struct ResolverState {
    seeds: Vec<String>,
    options: ClusterOptions,
    view: watch::Sender<ClusterView>,
    /// Set if a node has refused the login in the last round.
    refusal: watch::Sender<Option<LoginRefusal>>,
    address_book: Mutex<AddressBook>,
    refresh_requested: Arc<Notify>,
}

/// The connections to the nodes, and what the client has learned about their addresses.
#[derive(Debug, Default)]
struct AddressBook {
    health: AddressHealth,
    clients: BTreeMap<String, Client>,
    /// The addresses of the seeds, from the last lookup.
    resolved: Vec<ResolvedSeed>,
    /// Which follower serves the next read.
    next_follower: usize,
    /// The cluster id, from the first response.
    cluster_id: Option<String>,
    /// Addresses at which another cluster responds, and the id of that cluster.
    foreign: BTreeMap<String, String>,
    /// Why the last request for the members failed.
    last_error: Option<String>,
}

#[derive(Debug, Clone)]
struct ResolvedSeed {
    seed: String,
    address: String,
}

#[derive(Debug)]
struct LoginRefusal {
    asked_at: Instant,
    error: Error,
}

/// The result of asking one node for the members.
enum MembersReport {
    ClusterView(ClusterView),
    /// The node responded, but knows no leader.
    NoLeader(String),
    LoginRefused(LoginRefusal),
    Failed(String),
}

impl AddressBook {
    /// The addresses to try: the valid advertised ones, and then the seeds, because the advertised addresses may be
    /// unreachable from this client. Nodes of other clusters are left out.
    fn candidates(&self, advertised: Vec<String>) -> Vec<String> {
        let mut addresses = advertised;
        addresses.retain(|address| check_address(address).is_ok());
        addresses.extend(self.resolved.iter().map(|resolved| resolved.address.clone()));
        addresses.retain(|address| !self.foreign.contains_key(address));
        addresses
    }

    /// Checks that the response from `address` is from this cluster.
    ///
    /// # Errors
    /// If another cluster has responded.
    fn check_cluster_id(&mut self, address: &str, reported: &ClusterView) -> Result<(), String> {
        // Some test servers do not set the id.
        if reported.cluster_id.is_empty() {
            return Ok(());
        }
        let expected_id = self.cluster_id.get_or_insert_with(|| reported.cluster_id.clone());
        if *expected_id == reported.cluster_id {
            self.foreign.remove(address);
            return Ok(());
        }

        // Log this, because a failed call reports only its last error, which may concern another address.
        if self.foreign.insert(address.to_owned(), reported.cluster_id.clone()).is_none() {
            tracing::warn!("the client does not use {address}: it belongs to another cluster, {}", reported.cluster_id);
        }
        // Drop the connection, so that the host name is resolved again.
        self.clients.remove(address);
        Err(self.explain_no_server())
    }

    /// Why there is no node to ask.
    fn explain_no_server(&self) -> String {
        let ours = self.cluster_id.as_deref().unwrap_or_default();
        let foreign: Vec<String> =
            self.foreign.iter().map(|(address, of)| format!("{address} belongs to {of}")).collect();
        if foreign.is_empty() {
            return "no node has a valid address".to_owned();
        }
        format!("connected to another cluster: {}; the expected cluster is {ours}", foreign.join(", "))
    }
}

impl Drop for Resolver {
    fn drop(&mut self) {
        self.refresh_task.abort();
    }
}

impl Resolver {
    /// # Errors
    /// If a seed is not a valid address.
    pub fn start(seeds: Vec<String>, options: ClusterOptions) -> Result<Resolver, BadAddress> {
        for seed in &seeds {
            check_address(seed)?;
        }
        if seeds.is_empty() {
            return Err(BadAddress { address: String::new() });
        }

        let view = watch::channel(ClusterView::default()).0;
        let refusal = watch::channel(None).0;
        let address_book = Mutex::default();
        let shared =
            Arc::new(ResolverState { seeds, options, view, refusal, address_book, refresh_requested: Arc::default() });
        let refresh_task = seedlog_runtime::spawn(refresh_loop(shared.clone()));
        Ok(Resolver { shared, refresh_task })
    }

    /// The node for a produce: the leader, or if it does not respond another node, which forwards the records.
    pub async fn pick_for_write(&self, deadline: Instant) -> Result<ChosenNode, Error> {
        self.wait_for_leader(deadline).await?;
        self.pick(|view, _| view.addresses().cloned().collect())
    }

    /// The node for a read: the followers in turn, or the leader if no follower responds.
    pub async fn pick_for_read(&self, deadline: Instant) -> Result<ChosenNode, Error> {
        self.wait_for_leader(deadline).await?;
        self.pick(|view, next_follower| {
            let mut addresses = view.others.clone();
            let count = addresses.len().max(1);
            addresses.rotate_left(*next_follower % count);
            *next_follower = (*next_follower + 1) % count;
            addresses.extend(view.leader.clone());
            addresses
        })
    }

    /// The address that [`Resolver::pick_for_write`] would choose now.
    pub fn preferred_write_address(&self) -> Option<String> {
        let address_book = self.shared.address_book();
        let addresses = address_book.candidates(self.shared.view.borrow().addresses().cloned().collect());
        address_book.health.best(&addresses, clock::now()).cloned()
    }

    /// The cluster id, from the first response.
    pub fn cluster_id(&self) -> Option<String> {
        self.shared.address_book().cluster_id.clone()
    }

    /// The id of another cluster, if other clusters respond at all addresses.
    pub fn replaced_by(&self) -> Option<String> {
        if self.address_count() > 0 {
            return None;
        }
        self.shared.address_book().foreign.values().next().cloned()
    }

    pub fn refresh_every(&self) -> Duration {
        self.shared.options.refresh_every
    }

    /// The number of addresses to try.
    pub fn address_count(&self) -> usize {
        let addresses = self.shared.address_book().candidates(self.shared.view.borrow().addresses().cloned().collect());
        addresses.into_iter().collect::<BTreeSet<_>>().len()
    }

    /// The node at this address has responded.
    pub fn note_success(&self, address: &str) {
        self.shared.address_book().health.note_success(address);
    }

    /// The node at this address has failed: avoid it for a while, and then use a new connection.
    pub fn note_failure(&self, address: &str) {
        self.shared.note_failure(address);
        self.request_refresh();
    }

    /// Wakes the refresh task, because the leader may have changed.
    pub fn request_refresh(&self) {
        self.shared.refresh_requested.notify_one();
    }

    /// Notes whether the node at this address has failed, and returns its result.
    pub fn note_result<T>(&self, address: &str, result: Result<T, Error>) -> Result<T, Error> {
        match &result {
            Err(error) if error.is_transient() => self.note_failure(address),
            _ => self.note_success(address),
        }
        result
    }

    /// Waits until a leader is known, or a node refuses the login.
    pub async fn wait_for_leader(&self, deadline: Instant) -> Result<(), Error> {
        let mut view = self.shared.view.subscribe();
        let timeout = deadline - clock::now();
        let resolving = async {
            seedlog_runtime::select! {
                _ = view.wait_for(|view| view.leader.is_some()) => Ok(()),
                error = self.next_login_refusal() => Err(error),
            }
        };
        match clock::timeout(timeout, resolving).await {
            Ok(result) => result,
            Err(_) => {
                let why = self.shared.address_book().last_error.clone();
                Err(Error::NoServer { why: why.unwrap_or_else(|| "no reachable node knows a leader".to_owned()) })
            }
        }
    }

    /// Waits until a node refuses a login attempt that started after this call. Earlier refusals are ignored, because
    /// the user may have been added since.
    async fn next_login_refusal(&self) -> Error {
        let since = clock::now();
        let mut refusal = self.shared.refusal.subscribe();
        loop {
            match &*refusal.borrow_and_update() {
                Some(refusal) if refusal.asked_at >= since => return refusal.error.clone(),
                Some(_) => self.request_refresh(),
                None => {}
            }
            refusal.changed().await.expect("the resolver has the sender");
        }
    }

    /// Picks the first address without a recent failure.
    fn pick(&self, addresses: impl FnOnce(&ClusterView, &mut usize) -> Vec<String>) -> Result<ChosenNode, Error> {
        let mut address_book = self.shared.address_book();
        let addresses = addresses(&self.shared.view.borrow(), &mut address_book.next_follower);
        let addresses = address_book.candidates(addresses);
        let best = address_book.health.best(&addresses, clock::now()).cloned();
        let Some(address) = best else { return Err(Error::NoServer { why: address_book.explain_no_server() }) };
        let client = self.shared.client(&mut address_book, &address);
        let client = client.map_err(|bad| Error::NoServer { why: bad.to_string() })?;
        Ok(ChosenNode { address, client: client.of_cluster(address_book.cluster_id.as_deref()) })
    }
}

impl ResolverState {
    fn address_book(&self) -> MutexGuard<'_, AddressBook> {
        self.address_book.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn note_failure(&self, address: &str) {
        let mut address_book = self.address_book();
        address_book.health.note_failure(address, clock::now());
        address_book.clients.remove(address);
    }

    fn client(&self, address_book: &mut AddressBook, address: &str) -> Result<Client, BadAddress> {
        if let Some(client) = address_book.clients.get(address) {
            return Ok(client.clone());
        }

        let ClusterOptions { attempt_timeout, tail_records_max, .. } = self.options;
        // The node's certificate is for the name of the seed, and not for the address to which this name resolves.
        let mut dialer = self.options.dialer.clone();
        if let Some(resolved) = address_book.resolved.iter().find(|resolved| resolved.address == address) {
            dialer = dialer.for_name(&resolved.seed);
        }

        let options = Options {
            dialer,
            response_timeout: attempt_timeout,
            in_flight_max: REQUESTS_MAX,
            continue_on_error: true,
            tail_records_max,
            ..Options::default()
        };
        let client = Client::connect_with(address, options)?.with_leader_hints(self.refresh_requested.clone());
        address_book.clients.insert(address.to_owned(), client.clone());
        Ok(client)
    }

    /// Refreshes the view. Asking one node is not enough: a partitioned leader still claims to lead, and only the
    /// higher term of the others reveals that it does not.
    async fn refresh_view(&self) {
        self.refusal.send_if_modified(|refusal| refusal.take().is_some());
        let resolved = self.resolve().await;
        let mut addresses: Vec<String> = self.view.borrow().addresses().cloned().collect();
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
            match report {
                // The address keeps its recent failures: this response does not show that other calls succeed.
                MembersReport::ClusterView(reported) => {
                    let admitted = self.address_book().check_cluster_id(&address, &reported);
                    if admitted.is_ok() {
                        self.view.send_if_modified(|view| view.adopt_if_newer(reported));
                    }
                    self.address_book().last_error = admitted.err();
                }
                MembersReport::NoLeader(last_error) => self.address_book().last_error = Some(last_error),
                MembersReport::LoginRefused(refusal) => {
                    self.address_book().last_error = Some(format!("{address}: {}", refusal.error));
                    self.refusal.send(Some(refusal));
                }
                MembersReport::Failed(last_error) => {
                    self.note_failure(&address);
                    self.address_book().last_error = Some(last_error);
                }
            }
        }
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
    async fn resolve(&self) -> Vec<ResolvedSeed> {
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

async fn refresh_loop(shared: Arc<ResolverState>) {
    loop {
        shared.refresh_view().await;
        let is_resolved = shared.view.borrow().leader.is_some();
        let is_refused = shared.refusal.borrow().is_some();
        let pause = if is_resolved || is_refused { shared.options.refresh_every } else { NO_LEADER_REFRESH_INTERVAL };
        seedlog_runtime::select! {
            () = shared.refresh_requested.notified() => {}
            () = clock::sleep(pause) => {}
        }
        clock::sleep(REFRESH_PAUSE_MIN).await;
    }
}
