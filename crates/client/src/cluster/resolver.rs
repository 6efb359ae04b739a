//! Chooses the node for each call, and keeps the connections to the nodes.
//!
//! A background task (`resolver/refresh.rs`) keeps the [`ClusterView`] up to date. The *seeds* are the addresses that
//! the application gave.

mod refresh;

use super::health::AddressHealth;
use super::options::{ClusterOptions, REQUESTS_MAX};
use super::view::ClusterView;
use crate::client::Client;
use crate::error::Error;
use crate::options::Options;
use seedlog_runtime::clock::Instant;
use seedlog_runtime::rpc::{BadAddress, check_address};
use seedlog_runtime::{JoinHandle, clock, watch};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::sync::Notify;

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
    login_refusal: watch::Sender<Option<LoginRefusal>>,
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

    /// The followers, beginning with another one at each call, and then the leader.
    fn order_for_next_read(&mut self, view: &ClusterView) -> Vec<String> {
        let mut addresses = view.others.clone();
        let count = addresses.len().max(1);
        addresses.rotate_left(self.next_follower % count);
        self.next_follower = (self.next_follower + 1) % count;
        addresses.extend(view.leader.clone());
        addresses
    }

    /// Notes which cluster has responded at `address`. Returns whether it is this one.
    fn note_cluster_id(&mut self, address: &str, reported: &ClusterView) -> bool {
        // Some test servers do not set the id.
        if reported.cluster_id.is_empty() {
            return true;
        }
        let expected_id = self.cluster_id.get_or_insert_with(|| reported.cluster_id.clone());
        if *expected_id == reported.cluster_id {
            self.foreign.remove(address);
            return true;
        }

        // Log this, because a failed call reports only its last error, which may concern another address.
        if self.foreign.insert(address.to_owned(), reported.cluster_id.clone()).is_none() {
            tracing::warn!("the client does not use {address}: it belongs to another cluster, {}", reported.cluster_id);
        }
        // Drop the connection, so that the host name is resolved again.
        self.clients.remove(address);
        false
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
        let login_refusal = watch::channel(None).0;
        let address_book = Mutex::default();
        let shared = Arc::new(ResolverState {
            seeds,
            options,
            view,
            login_refusal,
            address_book,
            refresh_requested: Arc::default(),
        });
        let refresh_task = seedlog_runtime::spawn(refresh::run(shared.clone()));
        Ok(Resolver { shared, refresh_task })
    }

    /// The node for a produce: the leader, or if it does not respond another node, which forwards the records.
    pub async fn pick_for_write(&self, deadline: Instant) -> Result<ChosenNode, Error> {
        self.wait_for_leader(deadline).await?;
        self.pick(self.shared.member_addresses())
    }

    /// The node for a read: the followers in turn, or the leader if no follower responds.
    pub async fn pick_for_read(&self, deadline: Instant) -> Result<ChosenNode, Error> {
        self.wait_for_leader(deadline).await?;
        let addresses = self.shared.address_book().order_for_next_read(&self.shared.view.borrow());
        self.pick(addresses)
    }

    /// The address that [`Resolver::pick_for_write`] would choose now.
    pub fn preferred_write_address(&self) -> Option<String> {
        let address_book = self.shared.address_book();
        let addresses = address_book.candidates(self.shared.member_addresses());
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
        let addresses = self.shared.address_book().candidates(self.shared.member_addresses());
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
        let mut refusal = self.shared.login_refusal.subscribe();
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
    fn pick(&self, addresses: Vec<String>) -> Result<ChosenNode, Error> {
        let mut address_book = self.shared.address_book();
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

    /// The leader comes first.
    fn member_addresses(&self) -> Vec<String> {
        self.view.borrow().addresses().cloned().collect()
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
}
