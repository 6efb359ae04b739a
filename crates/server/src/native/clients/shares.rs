//! [`AllShares`]: how much each owner uses of the limits of this node and of the replicated state.

use crate::service::Service;
use crate::usage::node_limits;
use crate::usage::owner_names::{describe_owner, describe_resource_owner};
use seedlog_api::v1::Share;
use seedlog_runtime::ResourceOwner;
use seedlog_shares::BudgetUsage;
use seedlog_state::owners::{Owner, PrincipalId};
use std::collections::BTreeMap;

pub(super) const LISTED_SHARES_MAX: usize = 20;
/// Shares of which less is used are not listed.
const LISTED_FRACTION_MIN: f64 = 0.01;

pub(super) struct AllShares {
    /// The most used share comes first.
    shares: Vec<OwnedShare>,
    /// The position of each owner's first share.
    largest_by_owner: BTreeMap<ShareOwner, usize>,
}

struct OwnedShare {
    owner: ShareOwner,
    /// Its `owner` is empty, because finding the name of a principal takes long.
    share: Share,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum ShareOwner {
    OnThisNode(ResourceOwner),
    InState(Owner),
}

impl AllShares {
    pub fn measure(service: &Service) -> AllShares {
        let monitor = service.monitor();
        let mut shares = Vec::new();
        for (limit, usage) in node_limits::usage_by_owner(monitor) {
            shares.extend(owned_shares(&usage, limit.label().to_owned(), ShareOwner::OnThisNode));
        }
        for (limit, usage) in monitor.limits().usage_by_owner(&monitor.state()) {
            shares.extend(owned_shares(&usage, limit.to_string(), ShareOwner::InState));
        }
        shares.sort_by(|one, other| other.share.fraction().total_cmp(&one.share.fraction()));

        let mut largest_by_owner = BTreeMap::new();
        for (position, share) in shares.iter().enumerate() {
            largest_by_owner.entry(share.owner.clone()).or_insert(position);
        }
        AllShares { shares, largest_by_owner }
    }

    /// The share that the owner of a client uses most.
    pub fn largest_of(&self, owner: &ResourceOwner) -> Option<Share> {
        let mut owners = vec![ShareOwner::OnThisNode(owner.clone())];
        if let ResourceOwner::Principal(subject) = owner {
            owners.push(ShareOwner::InState(Owner::Principal(PrincipalId::of(subject))));
        }
        let position = owners.iter().filter_map(|owner| self.largest_by_owner.get(owner)).min()?;
        Some(Share { owner: describe_resource_owner(owner), ..self.shares[*position].share.clone() })
    }

    pub fn most_used(&self, service: &Service) -> Vec<Share> {
        let state = service.monitor().state();
        let describe = |OwnedShare { owner, share }: &OwnedShare| {
            let owner = match owner {
                ShareOwner::OnThisNode(owner) => describe_resource_owner(owner),
                ShareOwner::InState(owner) => describe_owner(owner, &state, service.acl()),
            };
            Share { owner, ..share.clone() }
        };
        let listed = self.shares.iter().take_while(|it| it.share.fraction() >= LISTED_FRACTION_MIN);
        listed.take(LISTED_SHARES_MAX).map(describe).collect()
    }
}

fn owned_shares<O: Clone>(
    usage: &BudgetUsage<O>,
    limit: String,
    to_share_owner: fn(O) -> ShareOwner,
) -> impl Iterator<Item = OwnedShare> {
    usage.shares().filter(|it| it.used > 0).filter_map(move |it| {
        let owner = to_share_owner(it.owner?.clone());
        let share = Share {
            owner: String::new(),
            node: String::new(),
            limit: limit.clone(),
            used: it.used as u64,
            max: it.max as u64,
            is_local: matches!(owner, ShareOwner::OnThisNode(_)),
        };
        Some(OwnedShare { owner, share })
    })
}
