//! Warns operators before the replicated state or this node reaches a limit, or an owner its share of one. A warning
//! names the owner, and the largest "users" of the limit: topics, groups, producers or transactional ids.

use super::node_limits::{self, NodeLimit};
use super::owner_names::{describe_owner, describe_resource_owner};
use seedlog_api::WARNING_FRACTION;
use seedlog_api::v1::LimitWarning;
use seedlog_auth::Acl;
use seedlog_raft::Monitor;
use seedlog_runtime::Mutex;
use seedlog_runtime::clock::{self, Instant};
use seedlog_shares::ShareUsage;
use seedlog_state::limits::{Limit, LimitUsage, LimitUser};
use seedlog_state::refusal::Refusal;
use std::time::Duration;

/// How long a snapshot is reused. Every client polls the node's status, and finding the largest users is a full scan.
const SNAPSHOT_AGE_MAX: Duration = Duration::from_secs(1);
const LOG_INTERVAL_MIN: Duration = Duration::from_secs(10);
const NAMED_USERS_MAX: usize = 3;

#[derive(Default)]
pub struct LimitWarnings {
    cached: Mutex<Option<UsageSnapshot>>,
    logged_at: Mutex<Option<Instant>>,
}

struct UsageSnapshot {
    at: Instant,
    near_limits: Vec<NearLimit>,
}

/// A limit that is nearly reached.
struct NearLimit {
    limit: AnyLimit,
    /// Has the description of the owner whose share is nearly used up.
    share: ShareUsage<String>,
    /// The largest users, and the amount that each takes.
    largest: Vec<(LimitUser, usize)>,
}

#[derive(Clone, Copy)]
enum AnyLimit {
    OfState(Limit),
    OfNode(NodeLimit),
}

impl LimitWarnings {
    /// A warning for each limit that is nearly reached. It names the owner only if `may_see_owners`, and only
    /// the users for which `may_see` is true.
    pub fn current(
        &self,
        monitor: &Monitor,
        acl: Option<&Acl>,
        may_see_owners: bool,
        may_see: impl Fn(&LimitUser) -> bool,
    ) -> Vec<LimitWarning> {
        let mut cached = self.cached.lock();
        cached.take_if(|snapshot| snapshot.at.elapsed() >= SNAPSHOT_AGE_MAX);
        cached
            .get_or_insert_with(|| measure_usage(monitor, acl))
            .near_limits
            .iter()
            .map(|near| near.warning(may_see_owners, &may_see))
            .collect()
    }

    /// Logs, at a limited rate, that a producer was refused. Kafka clients retry without showing the reason, so the
    /// operator would not see it otherwise.
    pub fn log_refusal(&self, refusal: Refusal) {
        let mut logged_at = self.logged_at.lock();
        if logged_at.is_none_or(|at| at.elapsed() >= LOG_INTERVAL_MIN) {
            *logged_at = Some(clock::now());
            tracing::warn!("refused a producer: {refusal}");
        }
    }
}

fn measure_usage(monitor: &Monitor, acl: Option<&Acl>) -> UsageSnapshot {
    let state = monitor.state();
    let limits = monitor.limits();
    let mut near_limits = Vec::new();
    for LimitUsage { limit, share } in limits.usage(&state) {
        if share.fraction() >= WARNING_FRACTION {
            near_limits.push(NearLimit {
                limit: AnyLimit::OfState(limit),
                share: share.map_owner(|owner| describe_owner(&owner, &state, acl)),
                largest: limits.largest_users(&state, limit, NAMED_USERS_MAX),
            });
        }
    }
    for (limit, usage) in node_limits::usage_by_owner(monitor) {
        let share = usage.closest_to_refusal().map_owner(describe_resource_owner);
        if share.fraction() >= WARNING_FRACTION {
            near_limits.push(NearLimit { limit: AnyLimit::OfNode(limit), share, largest: Vec::new() });
        }
    }
    UsageSnapshot { at: clock::now(), near_limits }
}

impl NearLimit {
    fn warning(&self, may_see_owner: bool, may_see: impl Fn(&LimitUser) -> bool) -> LimitWarning {
        let ShareUsage { used, max, .. } = self.share;
        let visible_owner = self.share.owner.as_deref().filter(|_| may_see_owner);
        let unnamed = if self.share.owner.is_some() { "one application" } else { "all applications" };
        let owner = visible_owner.unwrap_or(unnamed);

        let numbers = LimitWarning {
            used: used as u64,
            max: max as u64,
            owner: visible_owner.unwrap_or_default().to_owned(),
            ..LimitWarning::default()
        };
        match self.limit {
            AnyLimit::OfState(limit) => LimitWarning {
                limit: limit.to_string(),
                what: describe_usage(limit, owner, used, max) + self.describe_largest_users(may_see).as_str(),
                advice: advice(limit),
                ..numbers
            },
            AnyLimit::OfNode(limit) => LimitWarning {
                limit: limit.label().to_owned(),
                what: limit.describe_usage(owner, used, max),
                advice: limit.advice(),
                is_local: true,
                ..numbers
            },
        }
    }

    /// The end of a sentence, or nothing.
    fn describe_largest_users(&self, may_see: impl Fn(&LimitUser) -> bool) -> String {
        let largest = self.largest.iter().filter(|(user, _)| may_see(user)).map(|(user, amount)| match user {
            LimitUser::Topic(name) => format!("topic {name:?} ({amount})"),
            LimitUser::Group(name) => format!("group {name:?} ({amount})"),
            LimitUser::Producer(id) => format!("producer {id} ({amount})"),
            LimitUser::TransactionalId(id) => format!("transactional id {id:?} ({amount})"),
        });
        let largest: Vec<_> = largest.collect();
        if largest.is_empty() { String::new() } else { format!("; the largest: {}", largest.join(", ")) }
    }
}

fn describe_usage(limit: Limit, owner: &str, used: usize, max: usize) -> String {
    match limit {
        Limit::Topics => format!("the cluster has {used} topics, and the limit is {max}"),
        Limit::Partitions => format!("the cluster has {used} partitions, and the limit is {max}"),
        Limit::ProducerBytes => {
            format!("the active producers of {owner} take {used} bytes, and new ones are refused at {max}")
        }
        Limit::Groups => format!("there are {used} consumer groups of {owner}, and new ones are refused at {max}"),
        Limit::GroupBytes => {
            format!("the consumer groups of {owner} take {used} bytes, and new ones are refused at {max}")
        }
        Limit::LargestGroupBytes => format!("a consumer group takes {used} bytes, and the limit for one is {max}"),
        Limit::Extents => format!("relocated records take {used} extents, and the limit is {max}"),
        Limit::TransactionBytes => {
            format!("the open transactions of {owner} take {used} bytes, and new ids are refused at {max}")
        }
        Limit::TransactionRanges => {
            format!("there are {used} open or aborted transactions of {owner}, and new ones are refused at {max}")
        }
    }
}

fn advice(limit: Limit) -> String {
    let remedy = match limit {
        Limit::Topics | Limit::Partitions => "delete unused topics",
        Limit::ProducerBytes => "make applications reuse their producers",
        Limit::Groups | Limit::GroupBytes => "remove unused groups with `seedlog group delete` or `group-retention`",
        Limit::LargestGroupBytes => "split the group",
        Limit::Extents => "trim these topics",
        Limit::TransactionBytes => "end transactions with `seedlog transaction abort`",
        Limit::TransactionRanges => "find out why the producers of these topics abort, or trim the topics",
    };
    format!("give all nodes more `memory`, or {remedy}")
}
