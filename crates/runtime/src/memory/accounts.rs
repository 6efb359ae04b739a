//! [`Accounts`]: adds up the memory of all connections, and closes (evicts) some when the total exceeds the budget.
//!
//! It evicts the most costly connections, preferring unauthenticated and inactive ones. Connections from other nodes
//! are exempt.

use super::Budget;
use super::account::{Account, AccountState, CallerRank, TrackedConnection};
use super::admission::{
    ConnectionAdmission, ConnectionPermit, ConnectionShares, ConnectionUsage, TooManyConnections, connections_max,
};
use super::excess::MemoryExcess;
use crate::clock::{self, Instant};
use crate::warnings::warn;
use crate::{ClientName, Mutex, ResourceOwner};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU64, AtomicUsize};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

/// Unauthenticated connections are closed first while they use more than the limit divided by this number. They keep
/// that share, because every new connection and every health check is unauthenticated.
const UNAUTHENTICATED_DIVISOR: usize = 8;
/// A closed connection frees its memory within this time.
const CLOSING_TIME_MAX: Duration = Duration::from_millis(500);

#[cfg(not(madsim))]
const MEASURE_EVERY: Duration = Duration::from_millis(10);

/// The accounts of all connections of the process.
pub fn accounts() -> &'static Accounts {
    static ALL: LazyLock<Accounts> = LazyLock::new(|| {
        #[cfg(not(madsim))]
        if let Err(error) = std::thread::Builder::new()
            .name("memory".into())
            .spawn(|| crate::supervisor::run_restarting("memory limit", || ALL.measure_forever()))
        {
            tracing::warn!("cannot start the thread that measures the memory: {error}");
        }
        Accounts {
            excess: MemoryExcess::new(Budget::current()),
            ..Accounts::new(Budget::current().charged_bytes_max())
        }
    });
    &ALL
}

type ConnectionsByNumber = BTreeMap<u64, Arc<TrackedConnection>>;

#[derive(Debug, Default)]
pub struct Accounts {
    bytes_max: usize,
    excess: MemoryExcess,
    /// The sum of [`AccountState::counted_bytes`].
    bytes: AtomicUsize,
    /// The sum of [`AccountState::closing_bytes`].
    closing_bytes: AtomicUsize,
    last_eviction_at: Mutex<Option<Instant>>,
    opened_count: AtomicU64,
    evicted_count: AtomicU64,
    refused_count: AtomicU64,
    admission: ConnectionAdmission,
    /// A thread locks this map before it locks an account.
    open: Mutex<ConnectionsByNumber>,
}

impl Accounts {
    pub(super) fn new(bytes_max: usize) -> Accounts {
        Accounts { bytes_max, ..Accounts::default() }
    }

    /// Opens the account of a new connection, which must call [`Account::close`] when it ends.
    pub fn open(&'static self) -> Account {
        let number = self.opened_count.fetch_add(1, Relaxed);
        let connection = Arc::new(TrackedConnection::new(self, number));
        self.open.lock().insert(number, connection.clone());
        Account(Some(connection))
    }

    /// The sum of all charges.
    pub fn bytes(&self) -> usize {
        self.bytes.load(Relaxed)
    }

    /// How many connections were closed to free memory.
    pub fn evicted_count(&self) -> u64 {
        self.evicted_count.load(Relaxed)
    }

    /// How often [`Account::admit_client`] has failed.
    pub fn refused_count(&self) -> u64 {
        self.refused_count.load(Relaxed)
    }

    /// The client of each open connection that has been admitted as a client's.
    pub fn connected_clients(&self) -> Vec<ClientName> {
        self.open.lock().values().filter_map(|connection| connection.client.get().cloned()).collect()
    }

    pub fn connection_shares(&self) -> ConnectionShares {
        self.admission.shares(self.connection_limits())
    }

    fn connection_limits(&self) -> ConnectionUsage {
        ConnectionUsage { descriptors: connections_max(), idle_bytes: self.bytes_max }
    }

    /// See [`Account::admit_client`].
    pub(super) fn admit_client(
        &'static self,
        owner: ResourceOwner,
        idle_bytes: usize,
        is_administrator: impl FnOnce() -> bool,
    ) -> Result<ConnectionPermit, TooManyConnections> {
        let refusal = match self.admission.admit_client(owner, idle_bytes, self.connection_limits()) {
            Ok(permit) => return Ok(permit),
            Err(refusal) => refusal,
        };
        if is_administrator()
            && let Some(permit) = self.admission.admit_administrator()
        {
            return Ok(permit);
        }

        self.refused_count.fetch_add(1, Relaxed);
        warn("share", &format!("refused a connection: {refusal}"));
        Err(refusal)
    }

    pub(super) fn admit_node(&'static self) -> Option<ConnectionPermit> {
        self.admission.admit_node()
    }

    pub(super) fn is_memory_scarce(&self) -> bool {
        self.bytes() > self.bytes_max / 4
    }

    /// While memory is scarce, a connection with more bytes in unsent responses waits before it reads further records.
    pub(super) fn unsent_bytes_max(&self) -> usize {
        self.bytes_max / 16
    }

    /// Whether closed connections still hold much memory after a recent eviction.
    pub(super) fn is_eviction_in_progress(&self) -> bool {
        self.closing_bytes.load(Relaxed) > self.bytes_max / 4
            && self.last_eviction_at.lock().is_some_and(|at| at.elapsed() < CLOSING_TIME_MAX)
    }

    /// Applies the change of one account to the totals. Adding a wrapped difference subtracts.
    pub(super) fn update_totals(&self, before: &AccountState, after: &AccountState) {
        self.bytes.fetch_add(after.counted_bytes().wrapping_sub(before.counted_bytes()), Relaxed);
        if after.closing_bytes() != before.closing_bytes() {
            self.closing_bytes.fetch_add(after.closing_bytes().wrapping_sub(before.closing_bytes()), Relaxed);
        }
    }

    /// Enforces the limit after a charge of `connection` has grown.
    pub(super) fn handle_growth(&self, connection: &TrackedConnection, added_bytes: usize) {
        // If evicted connections still hold much memory, evicting others would not help in time. Stop the large
        // connection that is growing instead.
        if self.closing_bytes.load(Relaxed) > self.bytes_max / 2
            && connection.state.lock().counted_bytes() > self.bytes_max / 32
        {
            self.evict(connection.number);
        }
        self.enforce_byte_limit(added_bytes);
    }

    /// Measures the memory and enforces the limit periodically. Calls can grow without a new charge, for example when
    /// many wake up together. They then keep all runtime threads busy, so this loop has its own thread.
    #[cfg(not(madsim))]
    #[allow(clippy::disallowed_methods, reason = "this thread runs no tasks")]
    fn measure_forever(&self) {
        loop {
            super::socket::measure_next_sockets();
            // A charge of this size always triggers a measurement.
            self.enforce_byte_limit(self.bytes_max);
            let is_urgent = self.bytes() > self.bytes_max / 32 || self.excess.is_critical();
            std::thread::sleep(if is_urgent { MEASURE_EVERY } else { 10 * MEASURE_EVERY });
        }
    }

    /// Evicts connections if the charges exceed their limit, which is lowered while the measured memory of the process
    /// is too high.
    fn enforce_byte_limit(&self, added_bytes: usize) {
        let excess_bytes = self.excess.update_after_charge(added_bytes);
        // A few idle connections may hold much memory that no charge shows. Only closing them frees it.
        let limit_min = if self.excess.is_critical() { self.bytes_max / 32 } else { self.bytes_max / 4 };
        let mut limit = self.bytes_max.saturating_sub(2 * excess_bytes).max(limit_min);

        // If critical memory keeps growing, some connection is causing it, however small the charges are. If it is high
        // but stable, the connections stay, because an operator needs one to delete whatever takes the memory.
        if self.excess.take_critical_growth() {
            limit = limit.min(self.bytes() / 2);
        }

        if self.bytes() > limit {
            let closed_count = close_costliest(&mut self.open.lock(), limit, AccountState::counted_bytes);
            self.evicted_count.fetch_add(closed_count, Relaxed);
            *self.last_eviction_at.lock() = Some(clock::now());
        }
    }

    /// Closes connections if more than `max` are open. Returns how many it has closed.
    pub fn limit_connections(&self, max: usize) -> u64 {
        let mut open = self.open.lock();
        if open.len() <= max { 0 } else { close_costliest(&mut open, max, |_| 1) }
    }

    /// Returns whether the connection was open.
    pub(super) fn close(&self, number: u64) -> bool {
        let mut open = self.open.lock();
        let Some(connection) = open.remove(&number) else { return false };
        connection.mark_closed();
        true
    }

    pub(super) fn evict(&self, number: u64) {
        if self.close(number) {
            self.evicted_count.fetch_add(1, Relaxed);
        }
    }
}

struct EvictionCandidate {
    number: u64,
    state: AccountState,
    cost: usize,
}

/// Closes connections until their total cost is a little below `limit`, so that the next charge does not trigger
/// another eviction. Returns how many it has closed.
fn close_costliest(open: &mut ConnectionsByNumber, limit: usize, cost_of: fn(&AccountState) -> usize) -> u64 {
    let candidates = in_eviction_order(open, cost_of);
    let with_rank = |rank| candidates.iter().filter(move |candidate| candidate.state.rank == rank);
    let mut unauthenticated = with_rank(CallerRank::Unauthenticated);
    let mut clients = with_rank(CallerRank::Client);
    let mut total_cost: usize = candidates.iter().map(|candidate| candidate.cost).sum();
    let mut unauthenticated_cost: usize = unauthenticated.clone().map(|candidate| candidate.cost).sum();

    let mut closed_count = 0;
    while total_cost > limit - limit / 32 {
        let next = if unauthenticated_cost > limit / UNAUTHENTICATED_DIVISOR {
            unauthenticated.next()
        } else {
            clients.next().or_else(|| unauthenticated.next())
        };
        let Some(victim) = next else { break };

        total_cost -= victim.cost;
        if victim.state.rank == CallerRank::Unauthenticated {
            unauthenticated_cost -= victim.cost;
        }
        if let Some(connection) = open.remove(&victim.number) {
            connection.mark_closed();
            closed_count += 1;
        }
    }
    closed_count
}

/// The largest product of cost and inactivity comes first. The inactivity is clamped to between 0.1 and 2 s.
fn in_eviction_order(open: &ConnectionsByNumber, cost_of: fn(&AccountState) -> usize) -> Vec<EvictionCandidate> {
    let now = clock::now();
    let mut candidates = Vec::with_capacity(open.len());
    for connection in open.values() {
        let state = *connection.state.lock();
        candidates.push(EvictionCandidate { number: connection.number, state, cost: cost_of(&state) });
    }

    candidates.sort_by_cached_key(|candidate| {
        let last_active_at = candidate.state.last_active_at;
        let inactive_ms = (now - last_active_at.min(now)).as_millis().clamp(100, 2_000);
        (Reverse(candidate.cost as u128 * inactive_ms), last_active_at)
    });
    candidates
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use super::CallerRank::{Client, Node, Unauthenticated};
    use super::*;
    use crate::memory::Charge;

    fn connect(accounts: &'static Accounts, (rank, bytes): (CallerRank, usize)) -> Charge {
        let account = accounts.open();
        account.promote(rank);
        account.charge(bytes)
    }

    #[test]
    fn unauthenticated_connections_go_first_but_keep_a_part_and_nodes_always_stay() {
        let cases = [
            ([(Client, 500), (Unauthenticated, 400), (Client, 100)], [false, false, false]),
            ([(Client, 700), (Unauthenticated, 200), (Client, 200)], [false, true, false]),
            ([(Client, 980), (Client, 20), (Unauthenticated, 100)], [true, false, false]),
            ([(Client, 10), (Unauthenticated, 10), (Client, 2_000)], [false, false, true]),
            ([(Node, 5_000), (Client, 900), (Unauthenticated, 100)], [false, false, false]),
        ];
        for (connections, closed) in cases {
            let accounts = &*Box::leak(Box::new(Accounts::new(1_000)));
            let charges = connections.map(|connection| connect(accounts, connection));
            assert_eq!(charges.each_ref().map(|charge| charge.account().is_closed()), closed, "{connections:?}");
            drop(charges);
            assert_eq!(accounts.bytes(), 0);
        }
    }

    #[test]
    fn critical_memory_that_grows_closes_connections_with_tiny_charges() {
        let budget = Budget::new(256 << 20).unwrap();
        let accounts = Accounts { excess: MemoryExcess::new(budget), ..Accounts::new(budget.charged_bytes_max()) };
        let accounts = &*Box::leak(Box::new(accounts));
        let charges = [400, 200, 100].map(|bytes| connect(accounts, (Client, bytes)));
        // The excess in MiB, which is critical above 48, and how many connections are closed then.
        for (excess, closed) in [(48, 0), (53, 1), (53, 1), (56, 1), (58, 2), (20, 2), (53, 3)] {
            accounts.excess.set(excess << 20);
            accounts.enforce_byte_limit(0);
            assert_eq!(charges.iter().filter(|charge| charge.account().is_closed()).count(), closed, "{excess}");
        }
    }

    #[tokio::test]
    async fn the_handler_of_a_closed_connection_ends_in_the_same_step() {
        use futures_util::FutureExt as _;
        let account = Box::leak(Box::new(Accounts::new(1_000))).open();
        assert_eq!(account.while_open(Box::pin(async { 7 })).await, Some(7));
        let handler = async {
            account.close();
            crate::yield_now().await;
            panic!("the handler continued");
        };
        assert_eq!(account.while_open(Box::pin(handler)).now_or_never(), Some(None::<()>));
    }

    #[test]
    fn administrators_and_nodes_have_bounded_allowances_on_a_full_node() {
        let accounts = &*Box::leak(Box::new(Accounts::new(1_000)));
        let open = || {
            let account = accounts.open();
            account.set_idle_bytes(1_000);
            account
        };
        let admitted = |account: &Account| account.admit_client(ClientName::default, || true).is_ok();

        let client = open();
        assert!(client.admit_client(ClientName::default, || false).is_err());
        assert_eq!(client.rank(), Unauthenticated);
        let administrators: Vec<_> = std::iter::repeat_with(open).take(1_000).filter(admitted).collect();
        assert_eq!(administrators.len(), 8);
        let nodes = std::iter::repeat_with(open).take(1_000).inspect(Account::admit_node);
        assert_eq!(nodes.filter(|account| account.rank() == Node).count(), 200);

        administrators[0].close();
        assert!(admitted(&client));
    }

    #[test]
    fn a_new_connection_replaces_the_oldest_unauthenticated_one() {
        let accounts = &*Box::leak(Box::new(Accounts::new(1_000)));
        let charges = [Node, Client, Unauthenticated, Unauthenticated].map(|rank| connect(accounts, (rank, 1)));
        assert_eq!((accounts.limit_connections(4), accounts.limit_connections(3)), (0, 1));
        assert_eq!(charges.map(|charge| charge.account().is_closed()), [false, false, true, false]);
    }
}
