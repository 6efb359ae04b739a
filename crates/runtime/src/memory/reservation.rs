//! Reserves the memory of a large request before the node reads it.
//!
//! Requests wait in a [`FairSemaphore`] for a part of a fixed pool. While any of them waits, the node closes
//! connections that have held a reservation for too long, so that a slow client cannot block the others.

use super::{Account, Budget};
use crate::clock::{self, Instant};
use crate::{FairPermit, FairSemaphore, Mutex, ResourceOwner};
use seedlog_shares::BudgetUsage;
use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{LazyLock, MutexGuard};
use std::time::Duration;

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
#[error(
    "not enough memory for a request of {bytes} bytes: other requests of this application hold {held_by_owner} \
     bytes, and all applications share {max}"
)]
pub struct NoMemory {
    bytes: usize,
    held_by_owner: usize,
    max: usize,
}

/// The reservations of the process.
pub fn reservations() -> &'static Reservations {
    static ALL: LazyLock<Reservations> = LazyLock::new(|| Reservations::new(Budget::current()));
    &ALL
}

pub struct Reservations {
    budget: Budget,
    memory: FairSemaphore,
    /// Limits the bytes that waiting requests have in the buffers of their connections.
    waiting_room: FairSemaphore,
    granted: AtomicU64,
    refused: AtomicU64,
    holders: Mutex<BTreeMap<u64, ReservationHolder>>,
}

/// The connection that holds a reservation.
struct ReservationHolder {
    account: Account,
    owner: ResourceOwner,
    deadline: Instant,
}

/// Frees the memory when it is dropped.
pub struct Reservation {
    pool: &'static Reservations,
    number: u64,
    _bytes: FairPermit,
}

impl Reservations {
    fn new(budget: Budget) -> Reservations {
        Reservations {
            budget,
            memory: FairSemaphore::new(budget.reserved_bytes()),
            waiting_room: FairSemaphore::new(budget.charged_bytes_max() / 4),
            granted: 0.into(),
            refused: 0.into(),
            holders: Mutex::default(),
        }
    }

    /// The sum of all reservations.
    pub fn bytes(&self) -> usize {
        self.memory.held()
    }

    /// The reserved bytes of each owner.
    pub fn usage(&self) -> BudgetUsage<ResourceOwner> {
        self.memory.usage()
    }

    /// How many requests got [`NoMemory`].
    pub fn refused_count(&self) -> u64 {
        self.refused.load(Relaxed)
    }

    /// Reserves the memory for a request of `bytes` bytes, if this is possible without waiting.
    pub fn try_reserve(&'static self, account: &Account, owner: &ResourceOwner, bytes: usize) -> Option<Reservation> {
        let permit = self.memory.try_acquire(owner, cost(bytes))?;
        Some(self.grant(account, permit))
    }

    /// Reserves the memory for a request of `bytes` bytes, which arrives on the connection of `account`.
    ///
    /// # Errors
    /// After five seconds, or at once if too many requests of `owner` wait.
    pub async fn reserve(
        &'static self,
        account: Account,
        owner: ResourceOwner,
        bytes: usize,
    ) -> Result<Reservation, NoMemory> {
        if let Some(reservation) = self.try_reserve(&account, &owner, bytes) {
            return Ok(reservation);
        }

        let buffered_bytes = bytes.min(self.budget.window_bytes());
        if let Some(_waiting) = self.waiting_room.try_acquire(&owner, buffered_bytes) {
            let mut acquired = pin!(self.memory.acquire(&owner, cost(bytes)));
            for _ in 0..WAIT_SECONDS {
                match clock::timeout(Duration::from_secs(1), &mut acquired).await {
                    Ok(permit) => return Ok(self.grant(&account, permit)),
                    Err(_) => self.evict_overdue_holders(&owner),
                }
            }
        }

        self.refused.fetch_add(1, Relaxed);
        Err(NoMemory { bytes, held_by_owner: self.memory.held_by(&owner), max: self.budget.reserved_bytes() })
    }

    fn grant(&'static self, account: &Account, bytes: FairPermit) -> Reservation {
        let number = self.granted.fetch_add(1, Relaxed);
        let deadline = clock::now() + ARRIVAL_TIMEOUT;
        let holder = ReservationHolder { account: account.clone(), owner: bytes.owner().clone(), deadline };
        self.holders().insert(number, holder);
        Reservation { pool: self, number, _bytes: bytes }
    }

    /// Spares the owners that hold less than `waiting_owner`, which has caused its own wait more than they have.
    fn evict_overdue_holders(&self, waiting_owner: &ResourceOwner) {
        let now = clock::now();
        let spared_below_bytes = self.memory.held_by(waiting_owner);
        for holder in self.holders().values() {
            if holder.deadline < now && self.memory.held_by(&holder.owner) >= spared_below_bytes {
                holder.account.evict();
            }
        }
    }

    fn holders(&self) -> MutexGuard<'_, BTreeMap<u64, ReservationHolder>> {
        self.holders.lock()
    }
}

/// A request is in memory twice: as it arrived, and as an entry.
fn cost(request_bytes: usize) -> usize {
    request_bytes.saturating_mul(2)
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

#[cfg(all(test, not(madsim)))]
mod tests {
    use super::*;
    use crate::memory::Accounts;

    #[test]
    fn a_waiting_owner_does_not_evict_the_slow_request_of_a_smaller_one() {
        let accounts = &*Box::leak(Box::new(Accounts::new(1 << 30)));
        let pool = &*Box::leak(Box::new(Reservations::new(Budget::MIN)));
        let [large, small, new] = ["large", "small", "new"].map(|name| ResourceOwner::Principal(name.into()));
        let connections = [accounts.open(), accounts.open()];
        let _large = pool.try_reserve(&connections[0], &large, 4 << 20).unwrap();
        let _small = pool.try_reserve(&connections[1], &small, 1 << 20).unwrap();
        for holder in pool.holders().values_mut() {
            holder.deadline = clock::now() - Duration::from_millis(1);
        }

        pool.evict_overdue_holders(&large);
        assert_eq!(connections.each_ref().map(Account::is_closed), [true, false]);
        pool.evict_overdue_holders(&new);
        assert!(connections[1].is_closed());
    }
}
