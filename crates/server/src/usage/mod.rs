//! What the clients use of this node: calls, bytes, quotas, and their shares of its limits.

pub(crate) mod client_group;
pub(crate) mod client_traffic;
pub(crate) mod limit_warnings;
pub(crate) mod node_limits;
pub(crate) mod owner_names;
pub(crate) mod quota_buckets;
pub(crate) mod traffic;

use crate::call::CallMetrics;
use client_traffic::ClientTraffic;
use limit_warnings::LimitWarnings;
use quota_buckets::QuotaBuckets;
use seedlog_runtime::Mutex;
use seedlog_state::quotas::QuotaKind;
use seedlog_trace::Tracer;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use traffic::TrafficMetrics;

/// The meters that the calls of all protocols update. They begin at zero when the node starts.
pub(crate) struct NodeUsage {
    pub calls: Arc<CallMetrics>,
    pub traffic: Arc<TrafficMetrics>,
    pub client_traffic: ClientTraffic,
    pub quota_buckets: Arc<QuotaBuckets>,
    pub throttle_counters: ThrottleCounters,
    pub limit_warnings: LimitWarnings,
    /// Why the last dead letters of a share group could not be written.
    pub letter_failures: Mutex<BTreeMap<String, String>>,
}

impl NodeUsage {
    pub fn new(tracer: Tracer) -> NodeUsage {
        NodeUsage {
            calls: Arc::new(CallMetrics::new(tracer)),
            traffic: Arc::default(),
            client_traffic: ClientTraffic::default(),
            quota_buckets: Arc::default(),
            throttle_counters: ThrottleCounters::default(),
            limit_warnings: LimitWarnings::default(),
            letter_failures: Mutex::default(),
        }
    }
}

/// How many requests this node has throttled since it started.
#[derive(Default)]
pub(crate) struct ThrottleCounters {
    pub writes: AtomicU64,
    pub reads: AtomicU64,
}

impl ThrottleCounters {
    pub fn count(&self, kind: QuotaKind) {
        let counter = match kind {
            QuotaKind::Producer => &self.writes,
            QuotaKind::Consumer => &self.reads,
        };
        counter.fetch_add(1, Ordering::Relaxed);
    }
}
