//! Finds the nodes of the cluster and the leader. It asks all known nodes at a regular interval, and at once when a
//! call fails or a response names another leader.

use super::health::Health;
use super::options::{ClusterOptions, REQUESTS_MAX};
use super::view::View;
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
const ASK_MAX: Duration = Duration::from_secs(1);
/// The shortest pause between two rounds. Many failures at the same time lead to one round.
const ASK_PAUSE: Duration = Duration::from_millis(100);
/// The pause while no node knows a leader.
const ASK_AGAIN: Duration = Duration::from_millis(250);

/// A node for the next call.
#[derive(Debug, Clone)]
pub(crate) struct Picked {
    pub address: String,
    pub client: Client,
}

/// A background task asks the nodes until this value is dropped.
#[derive(Debug)]
pub(crate) struct Resolver {
    shared: Arc<Shared>,
    asking: JoinHandle<()>,
}

#[derive(Debug)]
struct Shared {
    seeds: Vec<String>,
    options: ClusterOptions,
    view: watch::Sender<View>,
    /// Set if a node has refused the login in the last round.
    refusal: watch::Sender<Option<LoginRefusal>>,
    known: Mutex<Known>,
    ask: Arc<Notify>,
}

#[derive(Debug, Default)]
struct Known {
    health: Health,
    clients: BTreeMap<String, Client>,
    /// The addresses of the seeds, from the last lookup.
    resolved: Vec<ResolvedSeed>,
    /// Which follower serves the next read.
    turn: usize,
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
enum Report {
    View(View),
    /// The node responded, but knows no leader.
    NoLeader(String),
    LoginRefused(LoginRefusal),
    Failed(String),
}

impl Known {
    /// The valid ones of the advertised addresses, and the seeds. The advertised addresses may be unreachable from
    /// here.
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
    fn admit(&mut self, address: &str, reported: &View) -> Result<(), String> {
        // Some test servers do not set the id.
        if reported.cluster_id.is_empty() {
            return Ok(());
        }
        let expected_id = self.cluster_id.get_or_insert_with(|| reported.cluster_id.clone());
        if *expected_id == reported.cluster_id {
            self.foreign.remove(address);
            return Ok(());
        }

        // A call reports only its last failure, which can be that of another address.
        if self.foreign.insert(address.to_owned(), reported.cluster_id.clone()).is_none() {
            tracing::warn!("the client does not use {address}: it belongs to another cluster, {}", reported.cluster_id);
        }
        // Only a new connection asks the name service again.
        self.clients.remove(address);
        Err(self.no_server())
    }

    /// Why there is no node to ask.
    fn no_server(&self) -> String {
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
        self.asking.abort();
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

        let view = watch::channel(View::default()).0;
        let refusal = watch::channel(None).0;
        let known = Mutex::default();
        let shared = Arc::new(Shared { seeds, options, view, refusal, known, ask: Arc::default() });
        let asking = seedlog_runtime::spawn(refresh_loop(shared.clone()));
        Ok(Resolver { shared, asking })
    }

    /// The node for a produce: the leader, or if it does not respond another node, which forwards the records.
    pub async fn for_produce(&self, deadline: Instant) -> Result<Picked, Error> {
        self.resolved(deadline).await?;
        self.pick(|view, _| view.addresses().cloned().collect())
    }

    /// The node for a read: the followers in turn, or the leader if no follower responds.
    pub async fn for_consume(&self, deadline: Instant) -> Result<Picked, Error> {
        self.resolved(deadline).await?;
        self.pick(|view, turn| {
            let mut addresses = view.others.clone();
            let count = addresses.len().max(1);
            addresses.rotate_left(*turn % count);
            *turn = (*turn + 1) % count;
            addresses.extend(view.leader.clone());
            addresses
        })
    }

    /// The address that [`Resolver::for_produce`] would choose now.
    pub fn best_for_produce(&self) -> Option<String> {
        let known = self.shared.known();
        let addresses = known.candidates(self.shared.view.borrow().addresses().cloned().collect());
        known.health.best(&addresses, clock::now()).cloned()
    }

    /// The cluster id, from the first response.
    pub fn cluster_id(&self) -> Option<String> {
        self.shared.known().cluster_id.clone()
    }

    /// The id of another cluster, if other clusters respond at all addresses.
    pub fn replaced_by(&self) -> Option<String> {
        if self.count() > 0 {
            return None;
        }
        self.shared.known().foreign.values().next().cloned()
    }

    pub fn refresh_every(&self) -> Duration {
        self.shared.options.refresh_every
    }

    /// The number of addresses to try.
    pub fn count(&self) -> usize {
        let addresses = self.shared.known().candidates(self.shared.view.borrow().addresses().cloned().collect());
        addresses.into_iter().collect::<BTreeSet<_>>().len()
    }

    /// The node at this address has responded.
    pub fn responded(&self, address: &str) {
        self.shared.known().health.responded(address);
    }

    /// The node at this address has failed: avoid it for a while, and then use a new connection.
    pub fn failed(&self, address: &str) {
        self.shared.failed(address);
        self.request_refresh();
    }

    /// Another node may lead now.
    pub fn request_refresh(&self) {
        self.shared.ask.notify_one();
    }

    /// Notes whether the node at this address has failed, and returns its result.
    pub fn noted<T>(&self, address: &str, result: Result<T, Error>) -> Result<T, Error> {
        match &result {
            Err(error) if error.is_transient() => self.failed(address),
            _ => self.responded(address),
        }
        result
    }

    /// Waits until a leader is known, or a node refuses the login.
    pub async fn resolved(&self, deadline: Instant) -> Result<(), Error> {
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
                let why = self.shared.known().last_error.clone();
                Err(Error::NoServer { why: why.unwrap_or_else(|| "no reachable node knows a leader".to_owned()) })
            }
        }
    }

    /// Waits until a node refuses a login that begins from now on. The user may have been added since an earlier one.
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
    fn pick(&self, addresses: impl FnOnce(&View, &mut usize) -> Vec<String>) -> Result<Picked, Error> {
        let mut known = self.shared.known();
        let addresses = addresses(&self.shared.view.borrow(), &mut known.turn);
        let addresses = known.candidates(addresses);
        let best = known.health.best(&addresses, clock::now()).cloned();
        let Some(address) = best else { return Err(Error::NoServer { why: known.no_server() }) };
        let client = self.shared.client(&mut known, &address);
        let client = client.map_err(|bad| Error::NoServer { why: bad.to_string() })?;
        Ok(Picked { address, client: client.of_cluster(known.cluster_id.as_deref()) })
    }
}

impl Shared {
    fn known(&self) -> MutexGuard<'_, Known> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn failed(&self, address: &str) {
        let mut known = self.known();
        known.health.failed(address, clock::now());
        known.clients.remove(address);
    }

    fn client(&self, known: &mut Known, address: &str) -> Result<Client, BadAddress> {
        if let Some(client) = known.clients.get(address) {
            return Ok(client.clone());
        }

        let ClusterOptions { attempt_timeout, tail_records_max, .. } = self.options;
        // The node's certificate is for the name of the seed, and not for the address to which this name resolves.
        let mut dialer = self.options.dialer.clone();
        if let Some(resolved) = known.resolved.iter().find(|resolved| resolved.address == address) {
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
        let client = Client::connect_with(address, options)?.with_hints(self.ask.clone());
        known.clients.insert(address.to_owned(), client.clone());
        Ok(client)
    }

    /// Asks all nodes. A leader that was cut off still claims to lead; only the higher term of the others corrects
    /// it.
    async fn ask_all(&self) {
        self.refusal.send_if_modified(|refusal| refusal.take().is_some());
        let resolved = self.resolve().await;
        let mut addresses: Vec<String> = self.view.borrow().addresses().cloned().collect();
        let seeds = resolved.iter().map(|resolved| &resolved.address).filter(|address| !addresses.contains(address));
        addresses.extend(seeds.cloned().collect::<Vec<_>>());
        {
            let mut known = self.known();
            known.clients.retain(|address, _| addresses.contains(address));
            known.resolved = resolved;
        }

        let ask = |address: String| async move {
            let report = self.ask_one(&address).await;
            (address, report)
        };
        let mut reports: FuturesUnordered<_> = addresses.into_iter().map(ask).collect();
        while let Some((address, report)) = reports.next().await {
            match report {
                // The address keeps its recent failures: this response does not show that other calls succeed.
                Report::View(reported) => {
                    let admitted = self.known().admit(&address, &reported);
                    if admitted.is_ok() {
                        self.view.send_if_modified(|view| view.learn(reported));
                    }
                    self.known().last_error = admitted.err();
                }
                Report::NoLeader(last_error) => self.known().last_error = Some(last_error),
                Report::LoginRefused(refusal) => {
                    self.known().last_error = Some(format!("{address}: {}", refusal.error));
                    self.refusal.send(Some(refusal));
                }
                Report::Failed(last_error) => {
                    self.failed(&address);
                    self.known().last_error = Some(last_error);
                }
            }
        }
    }

    async fn ask_one(&self, address: &str) -> Report {
        let client = match self.client(&mut self.known(), address) {
            Ok(client) => client,
            Err(bad) => return Report::Failed(bad.to_string()),
        };

        let asked_at = clock::now();
        match clock::timeout(ASK_MAX, client.members()).await {
            Ok(Ok(response)) => match View::of_servers(&response.servers) {
                Some(view) => Report::View(view),
                None => Report::NoLeader(no_leader(address, &response)),
            },
            Ok(Err(error)) if error.is_login_refused() => Report::LoginRefused(LoginRefusal { asked_at, error }),
            Ok(Err(Error::Server(ApiError::PermissionDenied { what }))) => Report::Failed(what),
            Ok(Err(error)) => Report::Failed(format!("{address}: {error}")),
            Err(elapsed) => Report::Failed(format!("{address}: no response within {:?}", elapsed.after)),
        }
    }

    /// Looks up the seeds. If no lookup succeeds, returns the previous addresses.
    async fn resolve(&self) -> Vec<ResolvedSeed> {
        let mut resolved = Vec::new();
        for seed in &self.seeds {
            match clock::timeout(ASK_MAX, seedlog_runtime::resolve(seed)).await {
                Ok(Ok(addresses)) => {
                    for address in addresses {
                        resolved.push(ResolvedSeed { seed: seed.clone(), address: address.to_string() });
                    }
                }
                Ok(Err(error)) => self.known().last_error = Some(format!("{seed}: {error}")),
                Err(_) => self.known().last_error = Some(format!("{seed}: the DNS lookup timed out")),
            }
        }
        if resolved.is_empty() { self.known().resolved.clone() } else { resolved }
    }
}

/// Says why a node has named no leader. Only the responding node has a reason, also among the non-members.
fn no_leader(address: &str, response: &GetServersResponse) -> String {
    let own = response.servers.iter().chain(&response.non_members).find(|server| !server.not_ready.is_empty());
    let why = own.map(|own| format!(", and is not ready: {}", own.not_ready)).unwrap_or_default();
    format!("{address} knows no leader{why}")
}

async fn refresh_loop(shared: Arc<Shared>) {
    loop {
        shared.ask_all().await;
        let is_resolved = shared.view.borrow().leader.is_some();
        let is_refused = shared.refusal.borrow().is_some();
        let pause = if is_resolved || is_refused { shared.options.refresh_every } else { ASK_AGAIN };
        seedlog_runtime::select! {
            () = shared.ask.notified() => {}
            () = clock::sleep(pause) => {}
        }
        clock::sleep(ASK_PAUSE).await;
    }
}
