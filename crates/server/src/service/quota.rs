//! Enforces the byte-rate quotas for the clients of this node.
//!
//! A client that exceeds its quota is never refused. It runs up a *debt*, and waits until its rate has paid that off.
//! The nodes tell each other their clients' usage, so a quota holds for the whole cluster. No request waits for that.

use super::Service;
use crate::usage::quota_buckets::{BucketKey, QuotaBuckets};
use seedlog_api::ApiError;
use seedlog_auth::Identity;
use seedlog_raft::ANNOUNCE_INTERVAL;
use seedlog_runtime::{clock, select};
use seedlog_state::quotas::{QUOTA_NAME_BYTES_MAX, QuotaKind};
use std::sync::Arc;
use std::time::Duration;

/// The user of a client that is not authenticated, as in Kafka.
const ANONYMOUS: &str = "ANONYMOUS";
/// The client id of gRPC and HTTP clients, which send none.
const NATIVE_CLIENT_ID: &str = "";
/// A waiting call or connection notices a changed quota within this time.
pub(crate) const RECHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The quota of one client.
pub(crate) struct ClientQuota<'a> {
    buckets: &'a QuotaBuckets,
    key: BucketKey,
    bytes_per_s: u64,
}

impl ClientQuota<'_> {
    /// Counts `bytes` against the quota, and returns how long the client must wait now.
    fn charge(&self, bytes: usize) -> Duration {
        self.buckets.charge(&self.key, self.bytes_per_s, bytes, clock::now())
    }

    /// How long the client must wait for its earlier requests.
    fn delay(&self) -> Duration {
        self.charge(0)
    }

    /// The size of a response that delays the client by a second. It shrinks as the debt grows, so that the delays stay
    /// short when many consumers share a quota.
    pub fn response_bytes_max(&self) -> usize {
        (self.bytes_per_s as f64 / (1.0 + self.delay().as_secs_f64())) as usize
    }
}

impl Service {
    /// The quota of the caller when it uses `client_id`, according to the applied state of this node.
    pub(crate) fn quota(&self, kind: QuotaKind, client_id: &str) -> Option<ClientQuota<'_>> {
        let quotas = self.monitor().quotas();
        if quotas.is_empty() {
            return None;
        }

        let user = quota_user(self.caller().identity.as_ref().map(|identity| identity.subject.as_str()));
        // A longer id cannot have a quota of its own, and must not make the bucket large.
        let client_id = &client_id[..client_id.ceil_char_boundary(QUOTA_NAME_BYTES_MAX + 1)];
        let applied = quotas.applied_to(kind, &user, client_id)?;
        let key = BucketKey {
            kind,
            user: applied.is_by_user.then_some(user),
            client_id: applied.is_by_client_id.then(|| client_id.to_owned()),
        };
        Some(ClientQuota { buckets: &self.usage().quota_buckets, key, bytes_per_s: applied.bytes_per_s })
    }

    /// Counts `bytes` against the caller's quota, if it has one, and returns how long the caller must wait now.
    pub(crate) fn charge_quota(&self, kind: QuotaKind, client_id: &str, bytes: usize) -> Duration {
        self.quota(kind, client_id).map(|quota| quota.charge(bytes)).unwrap_or_default()
    }

    /// Counts the records of a gRPC or HTTP call. If they exceed the quota, the caller's next call waits.
    pub(crate) fn charge_native_call(&self, kind: QuotaKind, bytes: usize) {
        self.charge_quota(kind, NATIVE_CLIENT_ID, bytes);
        self.record_client_traffic(kind, bytes, Duration::ZERO);
    }

    /// Waits until a gRPC or HTTP caller has no debt, and returns its quota. A write calls this before its request is
    /// read, so that it holds no memory meanwhile. Permissions can change during the wait, and are checked after it.
    ///
    /// # Errors
    /// If the node shuts down meanwhile.
    pub(crate) async fn wait_for_quota(&self, kind: QuotaKind) -> Result<Option<ClientQuota<'_>>, ApiError> {
        let mut has_waited = false;
        loop {
            let quota = self.quota(kind, NATIVE_CLIENT_ID);
            let delay = quota.as_ref().map(ClientQuota::delay).unwrap_or_default();
            if delay.is_zero() {
                return Ok(quota);
            }
            if !has_waited {
                self.usage().throttle_counters.count(kind);
                has_waited = true;
            }
            self.record_client_traffic(kind, 0, delay);
            // Boxing keeps the future small for the calls that do not wait.
            Box::pin(self.sleep_unless_stopping(delay.min(RECHECK_INTERVAL))).await?;
        }
    }

    /// Adds to the traffic of the caller that `seedlog client list` shows.
    pub(crate) fn record_client_traffic(&self, kind: QuotaKind, bytes: usize, throttle: Duration) {
        self.usage().client_traffic.record(&self.caller().name(), kind, bytes, throttle, clock::now());
    }

    async fn sleep_unless_stopping(&self, duration: Duration) -> Result<(), ApiError> {
        select! {
            () = self.stopping().wait() => Err(ApiError::ShuttingDown),
            () = clock::sleep(duration) => Ok(()),
        }
    }
}

/// Exchanges the usage of quotas with the other nodes, until this one stops. The announcements also carry the racks.
pub(crate) async fn exchange_usage(service: Service) {
    let buckets = Arc::clone(&service.usage().quota_buckets);
    service.monitor().set_usage_sink(Box::new(move |usage| buckets.add_usage(usage, clock::now())));
    loop {
        let announced = service.monitor().announce(service.usage().quota_buckets.take_usage());
        select! {
            () = service.stopping().wait() => return,
            _ = futures_util::future::join(announced, clock::sleep(ANNOUNCE_INTERVAL)) => {}
        }
    }
}

/// The name in quotas of the client with this subject: that of its principal in ACLs, without `User:`.
pub(crate) fn quota_user(subject: Option<&str>) -> String {
    let Some(subject) = subject else { return ANONYMOUS.to_owned() };
    match Identity::new(subject).user_name() {
        Some(name) => name.to_owned(),
        None => format!("CN={subject}"),
    }
}
