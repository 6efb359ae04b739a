//! Warns operators before the replicated state reaches one of its size limits, or an owner its share of one. A warning
//! names the owner, and the largest "users" of the limit: topics, groups, producers or transactional ids.

use super::owner_names::describe_owner;
use seedlog_api::v1::LimitWarning;
use seedlog_auth::Acl;
use seedlog_raft::Monitor;
use seedlog_runtime::Mutex;
use seedlog_runtime::clock::{self, Instant};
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

/// A limit that is nearly reached, with its largest users and the amount that each takes.
struct NearLimit {
    usage: LimitUsage,
    /// The description of the owner whose share is nearly used up.
    owner: Option<String>,
    largest: Vec<(LimitUser, usize)>,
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
    let near = limits.usage(&state).into_iter().filter(LimitUsage::needs_warning);
    let near_limits = near.map(|usage| NearLimit {
        owner: usage.owner.as_ref().map(|owner| describe_owner(owner, &state, acl)),
        largest: limits.largest_users(&state, usage.limit, NAMED_USERS_MAX),
        usage,
    });
    UsageSnapshot { at: clock::now(), near_limits: near_limits.collect() }
}

impl NearLimit {
    fn warning(&self, may_see_owner: bool, may_see: impl Fn(&LimitUser) -> bool) -> LimitWarning {
        let LimitUsage { limit, used, max, .. } = self.usage;
        let owner = match &self.owner {
            Some(owner) if may_see_owner => owner,
            Some(_) => "one application",
            None => "all applications",
        };
        let mut what = match limit {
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
        };
        let largest = self.largest.iter().filter(|(user, _)| may_see(user)).map(|(user, amount)| match user {
            LimitUser::Topic(name) => format!("topic {name:?} ({amount})"),
            LimitUser::Group(name) => format!("group {name:?} ({amount})"),
            LimitUser::Producer(id) => format!("producer {id} ({amount})"),
            LimitUser::TransactionalId(id) => format!("transactional id {id:?} ({amount})"),
        });
        let largest: Vec<_> = largest.collect();
        if !largest.is_empty() {
            what += &format!("; the largest: {}", largest.join(", "));
        }

        let remedy = match limit {
            Limit::Topics | Limit::Partitions => "delete unused topics",
            Limit::ProducerBytes => "make applications reuse their producers",
            Limit::Groups | Limit::GroupBytes => {
                "remove unused groups with `seedlog group delete` or `group-retention`"
            }
            Limit::LargestGroupBytes => "split the group",
            Limit::Extents => "trim these topics",
            Limit::TransactionBytes => "end transactions with `seedlog transaction abort`",
            Limit::TransactionRanges => "find out why the producers of these topics abort, or trim the topics",
        };
        let advice = format!("give all nodes more `memory`, or {remedy}");
        LimitWarning { limit: limit.to_string(), used: used as u64, max: max as u64, what, advice }
    }
}
