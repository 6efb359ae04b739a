//! [`BudgetUsage`]: how close the owners of a budget are to a refusal, for metrics and warnings.

use crate::{Allocation, capacity, share};

/// What each owner holds of one budget at one moment. All amounts have the unit of the budget.
#[derive(Debug, Clone)]
pub struct BudgetUsage<O> {
    pub budget: usize,
    /// The kind of allocation that is refused first.
    pub allocation: Allocation,
    pub holdings: Vec<(O, usize)>,
}

/// The use of one owner's share, or of the whole budget.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ShareUsage<O> {
    /// `None` if the amounts are those of all owners together.
    pub owner: Option<O>,
    pub used: usize,
    /// The amount above which allocations are refused or wait. It shrinks when other owners grow, even below `used`.
    pub max: usize,
}

impl<O> BudgetUsage<O> {
    /// The use of each owner's share.
    pub fn shares(&self) -> impl Iterator<Item = ShareUsage<&O>> {
        let total = self.total();
        self.holdings.iter().map(move |(owner, used)| ShareUsage {
            owner: Some(owner),
            used: *used,
            max: share(self.budget, total - used, self.allocation),
        })
    }

    /// The use by the largest owner or by all owners together, whichever is closer to a refusal.
    pub fn closest_to_refusal(&self) -> ShareUsage<&O> {
        let all = ShareUsage { owner: None, used: self.total(), max: capacity(self.budget, self.allocation) };
        match self.shares().max_by_key(|share| share.used) {
            // If the budget is full of small owners, the largest one is not to blame.
            Some(largest) if all.used >= all.max && largest.used < all.used / 2 => all,
            Some(largest) if largest.used > 0 && largest.fraction() >= all.fraction() => largest,
            _ => all,
        }
    }

    fn total(&self) -> usize {
        self.holdings.iter().map(|(_, amount)| amount).sum()
    }
}

impl<O> ShareUsage<O> {
    /// Refusals begin at 1.
    pub fn fraction(&self) -> f64 {
        self.used as f64 / self.max.max(1) as f64
    }

    pub fn map_owner<P>(self, convert: impl FnOnce(O) -> P) -> ShareUsage<P> {
        ShareUsage { owner: self.owner.map(convert), used: self.used, max: self.max }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn closest(amounts: &[usize]) -> ShareUsage<usize> {
        let holdings = amounts.iter().copied().enumerate().collect();
        let usage = BudgetUsage { budget: 800, allocation: Allocation::Growth, holdings };
        usage.closest_to_refusal().map_owner(usize::clone)
    }

    #[test]
    fn a_large_owner_is_named_and_many_small_ones_are_not() {
        assert_eq!(closest(&[]), ShareUsage { owner: None, used: 0, max: 800 });
        assert_eq!(closest(&[80, 600]), ShareUsage { owner: Some(1), used: 600, max: 630 });
        assert_eq!(closest(&[800]), ShareUsage { owner: Some(0), used: 800, max: 700 });
        assert_eq!(closest(&[10; 70]), ShareUsage { owner: None, used: 700, max: 800 });
        assert_eq!(closest(&[10; 80]), ShareUsage { owner: None, used: 800, max: 800 });
    }
}
