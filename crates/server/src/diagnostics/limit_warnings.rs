//! Warns operators before the state reaches one of its limits, and names the largest users.

use seedlog_api::v1::LimitWarning;
use seedlog_raft::Monitor;
use seedlog_runtime::Mutex;
use seedlog_runtime::clock::{self, Instant};
use seedlog_state::limits::{Limit, Usage, User};
use seedlog_state::refusal::Refusal;
use std::time::Duration;

/// Each client asks for the node's status regularly, and the search for the largest users visits all of them.
const VALID_FOR: Duration = Duration::from_secs(1);
const LOG_EVERY: Duration = Duration::from_secs(10);
const USERS_MAX: usize = 3;

#[derive(Default)]
pub struct LimitWarnings {
    last: Mutex<Option<Search>>,
    logged_at: Mutex<Option<Instant>>,
}

struct Search {
    at: Instant,
    found: Vec<NearLimit>,
}

struct NearLimit {
    usage: Usage,
    largest: Vec<(User, usize)>,
}

impl LimitWarnings {
    /// A warning for each limit that is nearly reached. It names only the users for which `may_see` is true.
    pub fn current(&self, monitor: &Monitor, may_see: impl Fn(&User) -> bool) -> Vec<LimitWarning> {
        let mut last = self.last.lock();
        last.take_if(|search| search.at.elapsed() >= VALID_FOR);
        last.get_or_insert_with(|| search(monitor)).found.iter().map(|near| near.warning(&may_see)).collect()
    }

    /// Kafka clients retry a refused producer, and show no reason.
    pub fn log_refusal(&self, refusal: Refusal) {
        let mut logged_at = self.logged_at.lock();
        if logged_at.is_none_or(|at| at.elapsed() >= LOG_EVERY) {
            *logged_at = Some(clock::now());
            tracing::warn!("refused a producer: {refusal}");
        }
    }
}

fn search(monitor: &Monitor) -> Search {
    let state = monitor.state();
    let limits = monitor.limits();
    let near = limits.usage(&state).into_iter().filter(Usage::needs_warning);
    let found = near.map(|usage| NearLimit { usage, largest: limits.largest_users(&state, usage.limit, USERS_MAX) });
    Search { at: clock::now(), found: found.collect() }
}

impl NearLimit {
    fn warning(&self, may_see: impl Fn(&User) -> bool) -> LimitWarning {
        let Usage { limit, used, max } = self.usage;
        let mut what = match limit {
            Limit::Topics => format!("the cluster has {used} topics, and the limit is {max}"),
            Limit::Partitions => format!("the cluster has {used} partitions, and the limit is {max}"),
            Limit::ProducerBytes => format!("active producers take {used} bytes, and new ones are refused at {max}"),
            Limit::Groups => format!("the cluster has {used} consumer groups, and the limit is {max}"),
            Limit::GroupBytes => format!("consumer groups take {used} bytes, and new ones are refused at {max}"),
            Limit::LargestGroupBytes => format!("a consumer group takes {used} bytes, and the limit for one is {max}"),
            Limit::Extents => format!("relocated records take {used} extents, and the limit is {max}"),
            Limit::TransactionBytes => format!("open transactions take {used} bytes, and new ids are refused at {max}"),
            Limit::TransactionRanges => {
                format!("the partitions have {used} open or aborted transactions, and new ones are refused at {max}")
            }
        };
        let largest = self.largest.iter().filter(|(user, _)| may_see(user)).map(|(user, amount)| match user {
            User::Topic(name) => format!("topic {name:?} ({amount})"),
            User::Group(name) => format!("group {name:?} ({amount})"),
            User::Producer(id) => format!("producer {id} ({amount})"),
            User::TransactionalId(id) => format!("transactional id {id:?} ({amount})"),
        });
        let largest: Vec<_> = largest.collect();
        if !largest.is_empty() {
            what += &format!("; the largest: {}", largest.join(", "));
        }

        let other_way = match limit {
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
        let advice = format!("give all nodes more `memory`, or {other_way}");
        LimitWarning { limit: limit.to_string(), used: used as u64, max: max as u64, what, advice }
    }
}
