//! [`FairSemaphore`]: a queue for a limited resource, in which one application cannot keep the others waiting.
//!
//! - An owner may hold only its share, by the rule of the crate `shares`. Beyond that it waits, and blocks nobody.
//! - An owner that holds nothing is exempt from the rule, so that even a request for the whole capacity is served.
//! - The owner that holds least is served first, and owners that hold the same take turns. Each owner's requests are
//!   served in order of arrival.
//!
//! No request starves: while it waits, its owner gets nothing else, and so eventually holds nothing. It then waits for
//! at most one request of each other owner, however long their queues are.

use crate::{Mutex, ResourceOwner};
use seedlog_shares::{Allocation, BudgetUsage, share};
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::oneshot;

/// Divides a capacity among owners. All amounts have the unit of the capacity. Clones share the semaphore.
#[derive(Clone)]
pub struct FairSemaphore(Arc<Mutex<Ledger>>);

struct Ledger {
    capacity: usize,
    held: usize,
    waiter_count: usize,
    next_ticket: u64,
    /// Has only the owners that hold something or wait.
    owners: BTreeMap<ResourceOwner, OwnerEntry>,
}

#[derive(Default)]
struct OwnerEntry {
    held: usize,
    waiters_by_ticket: BTreeMap<u64, Waiter>,
    /// The ticket that was next when the owner's first waiter reached the head of its queue.
    turn: u64,
}

struct Waiter {
    amount: usize,
    granted: oneshot::Sender<()>,
}

/// Returns its amount to the semaphore when it is dropped.
pub struct FairPermit {
    semaphore: FairSemaphore,
    owner: ResourceOwner,
    amount: usize,
    /// Set if the request had to wait. A request that is cancelled in the queue has nothing to return.
    ticket: Option<u64>,
}

impl FairSemaphore {
    pub fn new(capacity: usize) -> FairSemaphore {
        let ledger = Ledger { capacity, held: 0, waiter_count: 0, next_ticket: 0, owners: BTreeMap::new() };
        FairSemaphore(Arc::new(Mutex::new(ledger)))
    }

    /// Waits until `owner` may take `amount`. An amount above the capacity counts as the capacity. Dropping the future
    /// withdraws the request.
    pub async fn acquire(&self, owner: &ResourceOwner, amount: usize) -> FairPermit {
        let (permit, granted) = self.request(owner, amount);
        if let Some(granted) = granted {
            granted.await.expect("only its permit withdraws a request");
        }
        permit
    }

    /// As [`FairSemaphore::acquire`], but returns `None` instead of waiting.
    pub fn try_acquire(&self, owner: &ResourceOwner, amount: usize) -> Option<FairPermit> {
        let (permit, granted) = self.request(owner, amount);
        granted.is_none_or(|mut granted| granted.try_recv().is_ok()).then_some(permit)
    }

    /// If the result has a channel, the permit is valid only after a message on it.
    fn request(&self, owner: &ResourceOwner, amount: usize) -> (FairPermit, Option<oneshot::Receiver<()>>) {
        let mut ledger = self.0.lock();
        let amount = amount.min(ledger.capacity);
        let permit = |ticket| FairPermit { semaphore: self.clone(), owner: owner.clone(), amount, ticket };
        if ledger.take_if_uncontended(owner, amount) {
            return (permit(None), None);
        }

        let (sender, granted) = oneshot::channel();
        let ticket = ledger.enqueue(owner, Waiter { amount, granted: sender });
        ledger.serve_waiters();
        (permit(Some(ticket)), Some(granted))
    }

    /// The sum of all permits.
    pub fn held(&self) -> usize {
        self.0.lock().held
    }

    /// The sum of the permits of `owner`.
    pub fn held_by(&self, owner: &ResourceOwner) -> usize {
        self.0.lock().owners.get(owner).map_or(0, |entry| entry.held)
    }

    /// How many requests of `owner` are waiting.
    pub fn waiter_count_of(&self, owner: &ResourceOwner) -> usize {
        self.0.lock().owners.get(owner).map_or(0, |entry| entry.waiters_by_ticket.len())
    }

    /// What each owner holds.
    pub fn usage(&self) -> BudgetUsage<ResourceOwner> {
        let ledger = self.0.lock();
        let holdings = ledger.owners.iter().map(|(owner, entry)| (owner.clone(), entry.held)).collect();
        BudgetUsage { budget: ledger.capacity, allocation: Allocation::Growth, holdings }
    }
}

impl Ledger {
    fn take_if_uncontended(&mut self, owner: &ResourceOwner, amount: usize) -> bool {
        if self.waiter_count > 0 || self.held + amount > self.capacity {
            return false;
        }
        let entry = self.owners.entry(owner.clone()).or_default();
        if !entry.may_take(amount, self.capacity, self.held) {
            return false;
        }
        entry.held += amount;
        self.held += amount;
        true
    }

    /// Returns the ticket of the waiter.
    fn enqueue(&mut self, owner: &ResourceOwner, waiter: Waiter) -> u64 {
        let ticket = self.next_ticket;
        self.next_ticket += 1;
        self.waiter_count += 1;
        let entry = self.owners.entry(owner.clone()).or_default();
        if entry.waiters_by_ticket.is_empty() {
            entry.turn = ticket;
        }
        entry.waiters_by_ticket.insert(ticket, waiter);
        ticket
    }

    fn serve_waiters(&mut self) {
        while self.waiter_count > 0 {
            let candidates = self.owners.values_mut().filter_map(|entry| {
                let (&ticket, &Waiter { amount, .. }) = entry.waiters_by_ticket.first_key_value()?;
                entry.may_take(amount, self.capacity, self.held).then_some((entry, ticket, amount))
            });
            let Some((entry, ticket, amount)) = candidates.min_by_key(|(entry, ..)| (entry.held, entry.turn)) else {
                return;
            };
            // Smaller requests must not overtake this one, or it might never fit.
            if self.held + amount > self.capacity {
                return;
            }

            let waiter = entry.waiters_by_ticket.remove(&ticket).expect("it is the first waiter");
            entry.held += amount;
            entry.turn = self.next_ticket;
            self.next_ticket += 1;
            self.held += amount;
            self.waiter_count -= 1;
            // If the request is just being cancelled, its permit returns the amount.
            let _ = waiter.granted.send(());
        }
    }

    fn release(&mut self, permit: &FairPermit) {
        // An empty permit can outlast the entry of its owner.
        let Some(entry) = self.owners.get_mut(&permit.owner) else { return };
        let withdrawn = permit.ticket.and_then(|ticket| entry.waiters_by_ticket.remove(&ticket));
        if withdrawn.is_some() {
            self.waiter_count -= 1;
        } else {
            entry.held -= permit.amount;
            self.held -= permit.amount;
        }

        if entry.held == 0 && entry.waiters_by_ticket.is_empty() {
            self.owners.remove(&permit.owner);
        }
        self.serve_waiters();
    }
}

impl OwnerEntry {
    /// Whether the rule of shares allows a further `amount`, while all owners together hold `held_by_all`.
    fn may_take(&self, amount: usize, capacity: usize, held_by_all: usize) -> bool {
        self.held == 0 || self.held + amount <= share(capacity, held_by_all - self.held, Allocation::Growth)
    }
}

impl FairPermit {
    /// Moves `amount` into a permit of its own, or everything if this permit has less.
    pub fn split(&mut self, amount: usize) -> FairPermit {
        let amount = amount.min(self.amount);
        self.amount -= amount;
        FairPermit { semaphore: self.semaphore.clone(), owner: self.owner.clone(), amount, ticket: None }
    }

    pub fn owner(&self) -> &ResourceOwner {
        &self.owner
    }
}

impl Drop for FairPermit {
    fn drop(&mut self) {
        self.semaphore.0.lock().release(self);
    }
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use super::*;
    use futures_util::FutureExt as _;
    use futures_util::future::BoxFuture;
    use proptest::prelude::*;

    fn owner(name: &str) -> ResourceOwner {
        ResourceOwner::Principal(name.into())
    }

    fn take(semaphore: &FairSemaphore, name: &str, amount: usize) -> Option<FairPermit> {
        semaphore.try_acquire(&owner(name), amount)
    }

    fn request(semaphore: &FairSemaphore, name: &str, amount: usize) -> BoxFuture<'static, FairPermit> {
        let semaphore = semaphore.clone();
        let owner = owner(name);
        async move { semaphore.acquire(&owner, amount).await }.boxed()
    }

    #[track_caller]
    fn waiting(semaphore: &FairSemaphore, name: &str, amount: usize) -> BoxFuture<'static, FairPermit> {
        let mut request = request(semaphore, name, amount);
        assert!((&mut request).now_or_never().is_none(), "{name} got {amount} at once");
        request
    }

    #[test]
    fn an_owner_beyond_its_share_waits_and_blocks_nobody() {
        let semaphore = FairSemaphore::new(80);
        let greedy = Vec::from_iter(std::iter::from_fn(|| take(&semaphore, "greedy", 1)));
        assert_eq!(greedy.len(), 70);
        let _more = waiting(&semaphore, "greedy", 1);
        let modest = Vec::from_iter(std::iter::from_fn(|| take(&semaphore, "modest", 1)));
        assert_eq!(modest.len(), 8);
    }

    #[test]
    fn the_owner_that_holds_least_is_served_first() {
        let semaphore = FairSemaphore::new(80);
        let _held = [take(&semaphore, "large", 20), take(&semaphore, "small", 10)];
        let rest = take(&semaphore, "other", 50);
        let _requests = [waiting(&semaphore, "large", 30), waiting(&semaphore, "small", 30)];
        drop(rest);
        assert_eq!(["large", "small"].map(|name| semaphore.held_by(&owner(name))), [20, 40]);
    }

    #[test]
    fn a_long_queue_of_large_requests_delays_another_owner_by_one_of_them() {
        let semaphore = FairSemaphore::new(80);
        let held = take(&semaphore, "greedy", 80);
        let [first, _second] = [waiting(&semaphore, "greedy", 80), waiting(&semaphore, "greedy", 80)];
        let modest = waiting(&semaphore, "modest", 1);
        drop(held);
        drop(first.now_or_never().expect("it has waited longest"));
        assert!(modest.now_or_never().is_some());
    }

    #[test]
    fn the_requests_of_one_owner_keep_their_order() {
        let semaphore = FairSemaphore::new(80);
        let _held = take(&semaphore, "one", 40);
        let large = waiting(&semaphore, "one", 40);
        let small = waiting(&semaphore, "one", 1);
        drop(large);
        assert!(small.now_or_never().is_some());
    }

    #[test]
    fn a_request_for_everything_is_not_overtaken() {
        let semaphore = FairSemaphore::new(80);
        let held = take(&semaphore, "small", 1);
        let everything = waiting(&semaphore, "large", 500);
        let _later = [waiting(&semaphore, "small", 1), waiting(&semaphore, "new", 1)];
        drop(held);
        assert_eq!(everything.now_or_never().map(|permit| permit.amount), Some(80));
    }

    proptest! {
        #[test]
        fn everything_returns_whenever_requests_are_cancelled(
            steps in prop::collection::vec((0..4, "[abc]", 0..100_usize), 0..60),
        ) {
            let semaphore = FairSemaphore::new(80);
            let mut requests = Vec::new();
            let mut permits: Vec<FairPermit> = Vec::new();
            for (kind, name, number) in steps {
                match kind {
                    0 if !requests.is_empty() => drop(requests.remove(number % requests.len())),
                    1 if !permits.is_empty() => drop(permits.remove(number % permits.len())),
                    2 if !permits.is_empty() => {
                        let part = permits[0].split(number);
                        permits.push(part);
                    }
                    _ => {
                        let mut request = request(&semaphore, &name, number);
                        match (&mut request).now_or_never() {
                            Some(permit) => permits.push(permit),
                            None => requests.push(request),
                        }
                    }
                }
                prop_assert!(semaphore.held() <= 80);
            }

            drop((permits, requests));
            let ledger = semaphore.0.lock();
            prop_assert_eq!((ledger.held, ledger.waiter_count, ledger.owners.len()), (0, 0, 0));
        }
    }
}
