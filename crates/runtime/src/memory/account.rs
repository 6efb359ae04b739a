//! [`Account`]: the memory that one connection holds.
//!
//! Code that holds memory for a connection keeps a [`Charge`] on its account. A charge never waits or fails. Instead,
//! [`Accounts`] closes connections when all charges together exceed the budget.
//!
//! A connection counts as unauthenticated until `admission.rs` has found room for it.

use super::admission::{ConnectionPermit, TooManyConnections};
use super::{Accounts, Budget};
use crate::clock::{self, Instant};
use crate::{ClientName, Mutex};
use futures_util::task::AtomicWaker;
use std::fmt;
use std::future::poll_fn;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::sync::{Notify, Semaphore, SemaphorePermit};

/// How long a read waits for the client to take one of its earlier responses.
const RESPONSE_SENT_TIMEOUT: Duration = Duration::from_secs(1);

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

/// The account of one connection. Clones share it. The default account has no connection and counts nothing.
#[derive(Debug, Clone, Default)]
pub struct Account(pub(super) Option<Arc<TrackedConnection>>);

/// What the clones of an [`Account`] share with each other and with [`Accounts`].
pub(super) struct TrackedConnection {
    accounts: &'static Accounts,
    pub number: u64,
    pub state: Mutex<AccountState>,
    /// The part of the charges that lasts as long as the connection.
    idle_bytes: AtomicUsize,
    /// Held from the admission of the connection until it is closed.
    permit: Mutex<Option<ConnectionPermit>>,
    /// The client that made the first permitted request.
    pub client: OnceLock<ClientName>,
    /// Wakes the task of the connection when it must close.
    close_waker: AtomicWaker,
    /// Has a permit for each read that may run.
    reads: Semaphore,
    /// The bytes of responses that wait for the socket.
    unsent_bytes: AtomicUsize,
    response_sent: Notify,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct AccountState {
    bytes: usize,
    pub rank: CallerRank,
    is_closed: bool,
    /// When the connection was opened, or last freed memory.
    pub last_active_at: Instant,
}

impl AccountState {
    /// The bytes that count against the budget.
    pub fn counted_bytes(&self) -> usize {
        if self.is_closed || self.rank == CallerRank::Node { 0 } else { self.bytes }
    }

    /// The bytes that a closed connection has yet to free.
    pub fn closing_bytes(&self) -> usize {
        if self.is_closed { self.bytes } else { 0 }
    }
}

impl TrackedConnection {
    pub fn new(accounts: &'static Accounts, number: u64) -> TrackedConnection {
        let rank = CallerRank::Unauthenticated;
        TrackedConnection {
            accounts,
            number,
            state: Mutex::new(AccountState { bytes: 0, rank, is_closed: false, last_active_at: clock::now() }),
            idle_bytes: 0.into(),
            permit: Mutex::default(),
            client: OnceLock::new(),
            close_waker: AtomicWaker::new(),
            reads: Semaphore::new(Budget::current().concurrent_reads_max()),
            unsent_bytes: 0.into(),
            response_sent: Notify::new(),
        }
    }

    /// Stops counting the charges, returns the permit, and tells the task of the connection to end.
    pub fn mark_closed(&self) {
        self.update_state(|state| state.is_closed = true);
        *self.permit.lock() = None;
        self.close_waker.wake();
    }

    fn update_state(&self, change: impl FnOnce(&mut AccountState)) {
        let mut state = self.state.lock();
        let before = *state;
        change(&mut state);
        self.accounts.update_totals(&before, &state);
    }
}

impl fmt::Debug for TrackedConnection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TrackedConnection").field("state", &self.state).finish_non_exhaustive()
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
        let connection = self.0.as_ref()?;
        let accounts = connection.accounts;
        let permit = connection.reads.acquire().await.ok();

        loop {
            let response_sent = connection.response_sent.notified();
            let must_wait =
                accounts.is_memory_scarce() && connection.unsent_bytes.load(Relaxed) > accounts.unsent_bytes_max();
            if !must_wait || clock::timeout(RESPONSE_SENT_TIMEOUT, response_sent).await.is_err() {
                return permit;
            }
        }
    }

    /// Adjusts the number of response bytes that wait for the socket.
    pub fn add_unsent(&self, bytes: isize) {
        let Some(connection) = &self.0 else { return };
        let before = connection.unsent_bytes.fetch_add(bytes as usize, Relaxed);
        // Up to this limit, no read waits.
        if before > connection.accounts.unsent_bytes_max() {
            connection.response_sent.notify_waiters();
        }
    }

    /// Sets the bytes that the connection needs while it is idle, which count for the share of its owner.
    pub fn set_idle_bytes(&self, bytes: usize) {
        if let Some(connection) = &self.0 {
            connection.idle_bytes.store(bytes, Relaxed);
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
        let Some(connection) = &self.0 else { return Ok(()) };
        let mut permit = connection.permit.lock();
        if permit.is_none() {
            let client = client();
            let idle_bytes = connection.idle_bytes.load(Relaxed);
            *permit = Some(connection.accounts.admit_client(client.owner(), idle_bytes, is_administrator)?);
            connection.client.get_or_init(|| client);
        }
        self.promote(CallerRank::Client);
        Ok(())
    }

    /// Makes this another node's connection, unless it is a client's. Beyond the allowance for nodes, it continues to
    /// work, but as an unauthenticated connection.
    pub fn admit_node(&self) {
        let Some(connection) = &self.0 else { return };
        let mut permit = connection.permit.lock();
        if permit.is_none() {
            *permit = connection.accounts.admit_node();
        }
        if permit.is_some() {
            self.promote(CallerRank::Node);
        }
    }

    /// Raises the rank of the connection to at least `rank`.
    pub(crate) fn promote(&self, rank: CallerRank) {
        if let Some(connection) = &self.0 {
            connection.update_state(|state| state.rank = state.rank.max(rank));
        }
    }

    /// An account without a connection is exempt from all limits, like that of a node.
    pub fn rank(&self) -> CallerRank {
        self.0.as_ref().map_or(CallerRank::Node, |connection| connection.state.lock().rank)
    }

    /// Tells the connection to close. Its charges no longer count.
    pub fn close(&self) {
        if let Some(connection) = &self.0 {
            connection.accounts.close(connection.number);
        }
    }

    /// As [`Account::close`], to free memory.
    pub(super) fn evict(&self) {
        if let Some(connection) = &self.0 {
            connection.accounts.evict(connection.number);
        }
    }

    pub fn is_closed(&self) -> bool {
        self.0.as_ref().is_some_and(|connection| connection.state.lock().is_closed)
    }

    /// Ready when the connection must close. Only the task of the connection may call this.
    pub fn poll_closed(&self, context: &Context<'_>) -> Poll<()> {
        if let Some(connection) = &self.0 {
            connection.close_waker.register(context.waker());
        }
        if self.is_closed() { Poll::Ready(()) } else { Poll::Pending }
    }

    /// Lets other tasks run first while closed connections still hold much memory. Otherwise new calls could take
    /// memory faster than the old ones free it.
    pub fn poll_memory_available(&self, context: &Context<'_>) -> Poll<()> {
        if let Some(connection) = &self.0
            && connection.accounts.is_eviction_in_progress()
            && self.rank() != CallerRank::Node
        {
            context.waker().wake_by_ref();
            return Poll::Pending;
        }
        Poll::Ready(())
    }

    /// Returns when the connection may take more memory. Never returns if the connection must close: its end drops the
    /// future.
    pub async fn wait_for_memory(&self) {
        poll_fn(|context| self.poll_memory_available(context)).await;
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
        let Some(connection) = &self.account.0 else { return };
        if bytes == before {
            return;
        }

        connection.update_state(|state| {
            state.bytes = state.bytes + bytes - before;
            if bytes < before {
                state.last_active_at = clock::now();
            }
        });
        if bytes > before {
            connection.accounts.handle_growth(connection, bytes - before);
        }
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.set(0);
    }
}
