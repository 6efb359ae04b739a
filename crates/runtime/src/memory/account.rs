//! Tracks the memory that each connection holds, and closes (evicts) connections when the total exceeds the budget.
//!
//! Each connection has an [`Account`]. Code that holds memory for the connection keeps a [`Charge`] on this account. A
//! charge never waits or fails. Instead, [`Accounts`] evicts the most costly connections, preferring unauthenticated
//! and inactive ones. Connections from other nodes are exempt.
//!
//! A connection counts as unauthenticated until `admission.rs` has found room for it.

use super::Budget;
use super::admission::{ConnectionAdmission, ConnectionPermit, ConnectionShares, ConnectionUsage, TooManyConnections};
use super::excess::MemoryExcess;
use crate::clock::{self, Instant};
use crate::disk::open_files_max;
use crate::warnings::warn;
use crate::{ClientName, Mutex};
use futures_util::task::AtomicWaker;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU64, AtomicUsize};
use std::sync::{Arc, LazyLock, MutexGuard, OnceLock};
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::sync::{Notify, Semaphore, SemaphorePermit};

/// Unauthenticated connections are closed first while they use more than the limit divided by this number. They keep
/// that share, because every new connection and every health check is unauthenticated.
const UNAUTHENTICATED_DIVISOR: usize = 8;
/// A closed connection frees its memory within this time.
const CLOSING_TIME_MAX: Duration = Duration::from_millis(500);
/// Connections leave a quarter of the file descriptors free, plus this number.
const RESERVED_DESCRIPTORS: usize = 24;

#[cfg(not(madsim))]
const MEASURE_EVERY: Duration = Duration::from_millis(10);

/// The kind of caller at the other end of a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum CallerRank {
    /// No call on the connection has passed a permission check yet, even if the client has a valid certificate. Or the
    /// node has had no room for the connection.
    Unauthenticated,
    /// Another node. Raft limits its messages, so its connection is neither counted nor closed.
    Node,
    /// A client, or a node that has made a client call on this connection.
    Client,
}

/// How many connections the process's limit on open files allows.
pub(crate) fn connections_max() -> usize {
    let files_max = open_files_max().ok().and_then(|max| usize::try_from(max).ok()).unwrap_or(usize::MAX);
    (files_max - files_max / 4).saturating_sub(RESERVED_DESCRIPTORS).max(8)
}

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

#[derive(Debug, Default)]
pub struct Accounts {
    bytes_max: usize,
    excess: MemoryExcess,
    bytes: AtomicUsize,
    /// The charges of closed accounts, whose tasks have not ended yet.
    closing_bytes: AtomicUsize,
    last_eviction: Mutex<Option<Instant>>,
    opened_count: AtomicU64,
    evicted: AtomicU64,
    refused: AtomicU64,
    admission: ConnectionAdmission,
    /// A thread locks this map before it locks an account.
    open: Mutex<BTreeMap<u64, Arc<AccountInner>>>,
}

/// The account of one connection. Clones share it. The default account has no connection and counts nothing.
#[derive(Clone, Default)]
pub struct Account(Option<(&'static Accounts, Arc<AccountInner>)>);

#[derive(Debug)]
struct AccountInner {
    number: u64,
    state: Mutex<AccountState>,
    /// The part of the charges that lasts as long as the connection.
    idle_bytes: AtomicUsize,
    /// Held from the admission of the connection until it is closed.
    permit: Mutex<Option<ConnectionPermit>>,
    /// The client that made the first permitted request.
    client: OnceLock<ClientName>,
    connection_waker: AtomicWaker,
    /// Has a permit for each read that may run.
    reads: Semaphore,
    /// The bytes of responses that wait for the socket.
    unsent_bytes: AtomicUsize,
    sent: Notify,
}

#[derive(Debug, Clone, Copy)]
struct AccountState {
    bytes: usize,
    rank: CallerRank,
    is_closed: bool,
    /// When the connection was opened, or last freed memory.
    last_active_at: Instant,
}

impl AccountState {
    fn closing_bytes(&self) -> usize {
        if self.is_closed { self.bytes } else { 0 }
    }

    fn counted_bytes(&self) -> usize {
        if self.is_closed || self.rank == CallerRank::Node { 0 } else { self.bytes }
    }
}

fn lock<T>(value: &Mutex<T>) -> MutexGuard<'_, T> {
    value.lock()
}

impl Accounts {
    pub(super) fn new(bytes_max: usize) -> Accounts {
        Accounts { bytes_max, ..Accounts::default() }
    }

    /// Opens the account of a new connection, which must call [`Account::close`] when it ends.
    pub fn open(&'static self) -> Account {
        let state = Mutex::new(AccountState {
            bytes: 0,
            rank: CallerRank::Unauthenticated,
            is_closed: false,
            last_active_at: clock::now(),
        });
        let inner = Arc::new(AccountInner {
            number: self.opened_count.fetch_add(1, Relaxed),
            state,
            idle_bytes: 0.into(),
            permit: Mutex::default(),
            client: OnceLock::new(),
            connection_waker: AtomicWaker::new(),
            reads: Semaphore::new(Budget::current().concurrent_reads_max()),
            unsent_bytes: 0.into(),
            sent: Notify::new(),
        });
        lock(&self.open).insert(inner.number, inner.clone());
        Account(Some((self, inner)))
    }

    /// The sum of all charges.
    pub fn bytes(&self) -> usize {
        self.bytes.load(Relaxed)
    }

    /// How many connections were closed to free memory.
    pub fn evicted_count(&self) -> u64 {
        self.evicted.load(Relaxed)
    }

    /// How often [`Account::admit_client`] has failed.
    pub fn refused_count(&self) -> u64 {
        self.refused.load(Relaxed)
    }

    /// The client of each open connection that has been admitted as a client's.
    pub fn connected_clients(&self) -> Vec<ClientName> {
        lock(&self.open).values().filter_map(|inner| inner.client.get().cloned()).collect()
    }

    pub fn connection_shares(&self) -> ConnectionShares {
        self.admission.shares(self.connection_limits())
    }

    fn connection_limits(&self) -> ConnectionUsage {
        ConnectionUsage { descriptors: connections_max(), idle_bytes: self.bytes_max }
    }

    /// Closes connections if more than `max` are open, and returns their number.
    pub fn limit_connections(&self, max: usize) -> u64 {
        let mut open = lock(&self.open);
        if open.len() <= max { 0 } else { self.evict(&mut open, max, |_| 1) }
    }

    /// Measures the memory and enforces the limit periodically. Calls can grow without a new charge, for example when
    /// many wake up together. They then keep all runtime threads busy, so this loop has its own thread.
    #[cfg(not(madsim))]
    #[allow(clippy::disallowed_methods, reason = "this thread runs no tasks")]
    fn measure_forever(&self) {
        loop {
            super::socket::measure_next_sockets();
            self.enforce_byte_limit(self.bytes_max);
            let is_urgent = self.bytes() > self.bytes_max / 32 || self.excess.is_critical();
            std::thread::sleep(if is_urgent { MEASURE_EVERY } else { 10 * MEASURE_EVERY });
        }
    }

    /// Evicts connections if the charges exceed their limit, which is lowered while the measured memory of the process
    /// is too high. `charged` is the number of bytes just added.
    fn enforce_byte_limit(&self, charged: usize) {
        let excess = self.excess.update_after_charge(charged);
        // A few idle connections may hold much memory that no charge shows. Only closing them frees it.
        let divisor = if self.excess.is_critical() { 32 } else { 4 };
        let limit_min = self.bytes_max / divisor;
        let mut max = self.bytes_max.saturating_sub(2 * excess).max(limit_min);

        // If critical memory keeps growing, some connection is causing it, however small the charges are. If it is high
        // but stable, the connections stay, because an operator needs one to delete whatever takes the memory.
        if self.excess.take_critical_growth() {
            max = max.min(self.bytes() / 2);
        }

        if self.bytes() > max {
            let evicted = self.evict(&mut lock(&self.open), max, AccountState::counted_bytes);
            self.evicted.fetch_add(evicted, Relaxed);
            *lock(&self.last_eviction) = Some(clock::now());
        }
    }

    /// Closes connections until their total cost is a little below `max`, so that the next charge does not trigger
    /// another eviction. Returns how many were closed. They are ordered by cost times inactivity, where the inactivity
    /// is clamped to between 0.1 and 2 s.
    fn evict(&self, open: &mut BTreeMap<u64, Arc<AccountInner>>, max: usize, cost: fn(&AccountState) -> usize) -> u64 {
        let now = clock::now();
        let mut accounts: Vec<(u64, AccountState)> =
            open.iter().map(|(number, inner)| (*number, *lock(&inner.state))).collect();
        accounts.sort_by_cached_key(|(_, state)| {
            let inactive_ms = (now - state.last_active_at.min(now)).as_millis().clamp(100, 2_000);
            (Reverse(cost(state) as u128 * inactive_ms), state.last_active_at)
        });

        let with_rank = |rank| accounts.iter().filter(move |(_, state)| state.rank == rank);
        let mut unauthenticated = with_rank(CallerRank::Unauthenticated);
        let mut clients = with_rank(CallerRank::Client);
        let mut total_cost: usize = accounts.iter().map(|(_, state)| cost(state)).sum();
        let mut unauthenticated_cost: usize = unauthenticated.clone().map(|(_, state)| cost(state)).sum();

        let mut evicted = 0;
        while total_cost > max - max / 32 {
            let next = if unauthenticated_cost > max / UNAUTHENTICATED_DIVISOR {
                unauthenticated.next()
            } else {
                clients.next().or_else(|| unauthenticated.next())
            };
            let Some((number, state)) = next else { break };

            total_cost -= cost(state);
            if state.rank == CallerRank::Unauthenticated {
                unauthenticated_cost -= cost(state);
            }
            if self.close(open, *number) {
                evicted += 1;
            }
        }
        evicted
    }

    fn record_refusal(&self, refusal: &TooManyConnections) {
        self.refused.fetch_add(1, Relaxed);
        warn("share", &format!("refused a connection: {refusal}"));
    }

    /// Returns whether the account was open.
    fn close(&self, open: &mut BTreeMap<u64, Arc<AccountInner>>, number: u64) -> bool {
        let Some(inner) = open.remove(&number) else { return false };
        self.update_account(&inner, |state| state.is_closed = true);
        *lock(&inner.permit) = None;
        inner.connection_waker.wake();
        true
    }

    /// Applies `change` to an account's state, and updates the totals. A wrapped difference subtracts.
    fn update_account(&self, inner: &AccountInner, change: impl FnOnce(&mut AccountState)) {
        let mut state = lock(&inner.state);
        let before = *state;
        change(&mut state);
        self.bytes.fetch_add(state.counted_bytes().wrapping_sub(before.counted_bytes()), Relaxed);
        if state.is_closed {
            self.closing_bytes.fetch_add(state.bytes.wrapping_sub(before.closing_bytes()), Relaxed);
        }
    }
}

impl Account {
    /// Counts `bytes` until the result is dropped. This may close connections, including this one.
    pub fn charge(&self, bytes: usize) -> Charge {
        let mut charge = Charge { account: self.clone(), bytes: 0 };
        charge.set(bytes);
        charge
    }

    /// Returns when the connection may read records for a further response. While memory is scarce, a client must first
    /// take its earlier responses. If the client takes none for a second, the read begins, and the node closes the
    /// connection once the responses exceed the budget.
    pub async fn begin_read(&self) -> Option<SemaphorePermit<'_>> {
        let (accounts, inner) = self.0.as_ref()?;
        let permit = inner.reads.acquire().await.ok();

        loop {
            let sent = inner.sent.notified();
            let must_wait =
                accounts.bytes() > accounts.bytes_max / 4 && inner.unsent_bytes.load(Relaxed) > accounts.bytes_max / 16;
            if !must_wait || clock::timeout(Duration::from_secs(1), sent).await.is_err() {
                return permit;
            }
        }
    }

    /// Adjusts the number of response bytes that wait for the socket.
    pub fn add_unsent(&self, bytes: isize) {
        let Some((accounts, inner)) = &self.0 else { return };
        let before = inner.unsent_bytes.fetch_add(bytes as usize, Relaxed);
        if before > accounts.bytes_max / 16 {
            inner.sent.notify_waiters();
        }
    }

    /// Sets the bytes that the connection needs while it is idle, which count for the share of its owner.
    pub fn set_idle_bytes(&self, bytes: usize) {
        if let Some((_, inner)) = &self.0 {
            inner.idle_bytes.store(bytes, Relaxed);
        }
    }

    /// Makes this a client's connection, and charges it to the owner of `client` unless it is admitted already. Beyond
    /// the owner's share, it can use a small allowance if `is_administrator`.
    ///
    /// # Errors
    /// If there is no room. The connection stays open with its previous rank, and may try again.
    pub fn admit_client(
        &self,
        client: impl FnOnce() -> ClientName,
        is_administrator: impl FnOnce() -> bool,
    ) -> Result<(), TooManyConnections> {
        let Some((accounts, inner)) = &self.0 else { return Ok(()) };
        let mut permit = lock(&inner.permit);
        if permit.is_none() {
            let client = client();
            let admission = &accounts.admission;
            let idle_bytes = inner.idle_bytes.load(Relaxed);
            let mut admitted = admission.admit_client(client.owner(), idle_bytes, accounts.connection_limits());
            if admitted.is_err() && is_administrator() {
                admitted = admission.admit_administrator().map_or(admitted, Ok);
            }
            *permit = Some(admitted.inspect_err(|refusal| accounts.record_refusal(refusal))?);
            inner.client.get_or_init(|| client);
        }
        self.promote(CallerRank::Client);
        Ok(())
    }

    /// Makes this another node's connection, unless it is a client's. Beyond the allowance for nodes, it continues to
    /// work, but as an unauthenticated connection.
    pub fn admit_node(&self) {
        let Some((accounts, inner)) = &self.0 else { return };
        let mut permit = lock(&inner.permit);
        if permit.is_none() {
            *permit = accounts.admission.admit_node();
        }
        if permit.is_some() {
            self.promote(CallerRank::Node);
        }
    }

    /// Raises the rank of the connection to at least `rank`.
    pub(crate) fn promote(&self, rank: CallerRank) {
        if let Some((accounts, inner)) = &self.0 {
            accounts.update_account(inner, |state| state.rank = state.rank.max(rank));
        }
    }

    pub fn rank(&self) -> CallerRank {
        self.0.as_ref().map_or(CallerRank::Node, |(_, inner)| lock(&inner.state).rank)
    }

    /// Tells the connection to close. Its charges no longer count.
    pub fn close(&self) {
        if let Some((accounts, inner)) = &self.0 {
            accounts.close(&mut lock(&accounts.open), inner.number);
        }
    }

    /// As [`Account::close`], to free memory.
    pub(super) fn evict(&self) {
        if let Some((accounts, inner)) = &self.0 {
            let was_open = accounts.close(&mut lock(&accounts.open), inner.number);
            if was_open {
                accounts.evicted.fetch_add(1, Relaxed);
            }
        }
    }

    pub fn is_closed(&self) -> bool {
        self.0.as_ref().is_some_and(|(_, inner)| lock(&inner.state).is_closed)
    }

    /// Ready when the connection must close. Only the task of the connection may call this.
    pub fn poll_closed(&self, context: &Context<'_>) -> Poll<()> {
        if let Some((_, inner)) = &self.0 {
            inner.connection_waker.register(context.waker());
        }
        if self.is_closed() { Poll::Ready(()) } else { Poll::Pending }
    }

    /// Lets other tasks run first while closed connections still hold much memory. Otherwise new calls could take
    /// memory faster than the old ones free it.
    pub fn poll_memory_available(&self, context: &Context<'_>) -> Poll<()> {
        if let Some((accounts, _)) = &self.0
            && accounts.closing_bytes.load(Relaxed) > accounts.bytes_max / 4
            && self.rank() != CallerRank::Node
            && lock(&accounts.last_eviction).is_some_and(|last| last.elapsed() < CLOSING_TIME_MAX)
        {
            context.waker().wake_by_ref();
            return Poll::Pending;
        }
        Poll::Ready(())
    }

    /// Returns when the connection may take more memory. Never returns if the connection must close: its end drops the
    /// future.
    pub async fn wait_for_memory(&self) {
        std::future::poll_fn(|context| self.poll_memory_available(context)).await;
        if self.is_closed() {
            std::future::pending().await
        }
    }

    /// Runs the handler of a call, and returns `None` as soon as the account is closed, since nothing would count the
    /// response. The account is also checked after each poll, so that the memory is freed at once: the next poll may
    /// come only after those of hundreds of other connections.
    pub async fn while_open<T>(&self, mut handler: impl Future<Output = T> + Unpin) -> Option<T> {
        poll_fn(|context| {
            if self.is_closed() {
                return Poll::Ready(None);
            }
            let step = std::pin::Pin::new(&mut handler).poll(context);
            if self.is_closed() { Poll::Ready(None) } else { step.map(Some) }
        })
        .await
    }

    /// As [`Account::poll_closed`].
    pub async fn closed(&self) {
        poll_fn(|context| self.poll_closed(context)).await;
    }
}

impl std::fmt::Debug for Account {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.as_ref().map(|(_, inner)| inner).fmt(f)
    }
}

/// Bytes that count for an account until this value is dropped.
#[derive(Debug, Default)]
pub struct Charge {
    account: Account,
    bytes: usize,
}

impl Charge {
    pub fn account(&self) -> &Account {
        &self.account
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Changes the number of bytes. See [`Account::charge`].
    pub fn set(&mut self, bytes: usize) {
        let before = std::mem::replace(&mut self.bytes, bytes);
        let Some((accounts, inner)) = &self.account.0 else { return };
        if bytes == before {
            return;
        }

        accounts.update_account(inner, |state| {
            state.bytes = state.bytes + bytes - before;
            if bytes < before {
                state.last_active_at = clock::now();
            }
        });

        if bytes > before {
            // Evicted connections still hold much memory, so evicting others would not help in time. Stop the large
            // connection that is growing instead.
            if accounts.closing_bytes.load(Relaxed) > accounts.bytes_max / 2
                && lock(&inner.state).counted_bytes() > accounts.bytes_max / 32
            {
                self.account.evict();
            }
            accounts.enforce_byte_limit(bytes - before);
        }
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.set(0);
    }
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use super::CallerRank::{Client, Node, Unauthenticated};
    use super::*;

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
