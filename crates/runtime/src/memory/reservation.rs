//! Reserves the memory of a large request before the node reads it.
//!
//! Requests wait in order for a share of a fixed pool. While any of them waits, the node closes connections that have
//! held a reservation for too long, so that a slow client cannot block the others.

use super::{Account, Budget};
use crate::Mutex;
use crate::clock::{self, Instant};
use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{LazyLock, MutexGuard};
use std::time::Duration;
use tokio::sync::{Semaphore, SemaphorePermit};

/// A smaller request needs no reservation, so that it never waits behind large ones.
pub const RESERVED_FROM_BYTES: usize = 16 << 10;
/// How long a request waits for its reservation.
const WAIT_SECONDS: u32 = 5;
/// While other requests wait, a request must arrive within this time. Otherwise the node closes its connection.
const ARRIVAL_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a request may keep its reservation after it has arrived, while others wait. No write takes this long.
const PROCESSING_TIMEOUT: Duration = Duration::from_secs(25);

/// The node has not read the request, and the client can send it again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("not enough memory for a request of {bytes} bytes: other requests have used up the limit of {max} bytes")]
pub struct NoMemory {
    bytes: usize,
    max: usize,
}

/// The reservations of the process.
pub fn reservations() -> &'static Reservations {
    static ALL: LazyLock<Reservations> = LazyLock::new(|| Reservations::new(Budget::current()));
    &ALL
}

pub struct Reservations {
    budget: Budget,
    free: Semaphore,
    /// Limits the bytes that waiting requests have in the buffers of their connections.
    queue: Semaphore,
    granted: AtomicU64,
    refused: AtomicU64,
    holders: Mutex<BTreeMap<u64, ReservationHolder>>,
}

/// The connection that holds a reservation.
struct ReservationHolder {
    account: Account,
    deadline: Instant,
}

/// Frees the memory when it is dropped.
pub struct Reservation {
    pool: &'static Reservations,
    number: u64,
    _bytes: SemaphorePermit<'static>,
}

impl Reservations {
    fn new(budget: Budget) -> Reservations {
        let free = Semaphore::new(budget.reserved_bytes());
        let queue = Semaphore::new(budget.charged_bytes_max() / 4);
        Reservations { budget, free, queue, granted: 0.into(), refused: 0.into(), holders: Mutex::default() }
    }

    /// The sum of all reservations.
    pub fn bytes(&self) -> usize {
        self.budget.reserved_bytes() - self.free.available_permits()
    }

    /// How many requests got [`NoMemory`].
    pub fn refused_count(&self) -> u64 {
        self.refused.load(Relaxed)
    }

    /// Reserves the memory for a request of `bytes` bytes, if it is free and no other request waits.
    pub fn try_reserve(&'static self, account: &Account, bytes: usize) -> Option<Reservation> {
        let permit = self.free.try_acquire_many(self.cost(bytes)).ok()?;
        Some(self.grant(account, permit))
    }

    /// Reserves the memory for a request of `bytes` bytes. Requests are served in order of arrival.
    ///
    /// # Errors
    /// After five seconds, or at once if too many requests wait.
    pub async fn reserve(&'static self, account: Account, bytes: usize) -> Result<Reservation, NoMemory> {
        let buffered_bytes = bytes.min(self.budget.window_bytes()) as u32;
        if let Ok(_queued) = self.queue.try_acquire_many(buffered_bytes) {
            let mut acquired = pin!(self.free.acquire_many(self.cost(bytes)));
            for _ in 0..WAIT_SECONDS {
                match clock::timeout(Duration::from_secs(1), &mut acquired).await {
                    Ok(permit) => return Ok(self.grant(&account, permit.expect("it is never closed"))),
                    Err(_) => self.evict_overdue_holders(),
                }
            }
        }

        self.refused.fetch_add(1, Relaxed);
        Err(NoMemory { bytes, max: self.budget.reserved_bytes() })
    }

    /// A request is in memory twice: as it arrived, and as an entry.
    fn cost(&self, bytes: usize) -> u32 {
        bytes.saturating_mul(2).min(self.budget.reserved_bytes()) as u32
    }

    fn grant(&'static self, account: &Account, bytes: SemaphorePermit<'static>) -> Reservation {
        let number = self.granted.fetch_add(1, Relaxed);
        let holder = ReservationHolder { account: account.clone(), deadline: clock::now() + ARRIVAL_TIMEOUT };
        self.holders().insert(number, holder);
        Reservation { pool: self, number, _bytes: bytes }
    }

    fn evict_overdue_holders(&self) {
        let now = clock::now();
        for holder in self.holders().values() {
            if holder.deadline < now {
                holder.account.evict();
            }
        }
    }

    fn holders(&self) -> MutexGuard<'_, BTreeMap<u64, ReservationHolder>> {
        self.holders.lock()
    }
}

impl Reservation {
    /// Notes that the whole request has arrived.
    pub fn mark_request_received(&self) {
        if let Some(holder) = self.pool.holders().get_mut(&self.number) {
            holder.deadline = clock::now() + PROCESSING_TIMEOUT;
        }
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.pool.holders().remove(&self.number);
    }
}
