//! [`QuotaBuckets`]: a token bucket for each client that has a quota.

use seedlog_runtime::Mutex;
use seedlog_runtime::clock::Instant;
use seedlog_state::quotas::QuotaKind;
use std::collections::BTreeMap;
use std::time::Duration;

/// A client that has been idle can use its quota of this time at once.
const BURST: Duration = Duration::from_secs(1);
/// Beyond this number of buckets, the new client ids of a user share one.
const BUCKETS_MAX: usize = 10_000;
/// How often unused buckets are removed.
const CLEANUP_INTERVAL: Duration = Duration::from_secs(10);
/// The longest delay, which fits into Kafka's `throttle_time_ms`.
const DELAY_MAX: Duration = Duration::from_secs(24 * 3600);

/// The clients that share a bucket. A name is `None` if the quota is not counted by it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct BucketKey {
    pub kind: QuotaKind,
    pub user: Option<String>,
    pub client_id: Option<String>,
}

#[derive(Default)]
pub struct QuotaBuckets(Mutex<BucketTable>);

#[derive(Default)]
struct BucketTable {
    buckets: BTreeMap<BucketKey, Bucket>,
    cleaned_at: Option<Instant>,
}

struct Bucket {
    /// The bytes that the rate had not paid off at `updated_at`. Those of [`BURST`] cause no delay.
    unpaid_bytes: f64,
    updated_at: Instant,
    bytes_per_s: f64,
}

impl QuotaBuckets {
    /// Adds `bytes` to the bucket of `key`, and returns how long its clients must wait, in whole milliseconds.
    pub(super) fn charge(&self, key: &BucketKey, bytes_per_s: u64, bytes: usize, now: Instant) -> Duration {
        let mut table = self.0.lock();
        table.remove_unused(now);
        let bucket = table.bucket(key, now);
        bucket.unpaid_bytes = bucket.unpaid_bytes_at(now) + bytes as f64;
        bucket.updated_at = now;
        bucket.bytes_per_s = bytes_per_s.max(1) as f64;

        let delay_s = bucket.unpaid_bytes / bucket.bytes_per_s - BURST.as_secs_f64();
        Duration::from_millis((delay_s * 1000.0).ceil() as u64).min(DELAY_MAX)
    }
}

impl BucketTable {
    fn bucket(&mut self, key: &BucketKey, now: Instant) -> &mut Bucket {
        let mut key = key.clone();
        if self.buckets.len() >= BUCKETS_MAX && !self.buckets.contains_key(&key) {
            key.client_id = None;
        }
        self.buckets.entry(key).or_insert(Bucket { unpaid_bytes: 0.0, updated_at: now, bytes_per_s: 0.0 })
    }

    fn remove_unused(&mut self, now: Instant) {
        if self.cleaned_at.is_none_or(|at| now - at >= CLEANUP_INTERVAL) {
            self.cleaned_at = Some(now);
            self.buckets.retain(|_, bucket| bucket.unpaid_bytes_at(now) > 0.0);
        }
    }
}

impl Bucket {
    fn unpaid_bytes_at(&self, now: Instant) -> f64 {
        let paid = (now - self.updated_at).as_secs_f64() * self.bytes_per_s;
        (self.unpaid_bytes - paid).max(0.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedlog_runtime::clock;

    fn key(client_id: usize) -> BucketKey {
        BucketKey { kind: QuotaKind::Producer, user: None, client_id: Some(client_id.to_string()) }
    }

    #[tokio::test]
    async fn a_client_waits_until_its_rate_has_paid_for_all_but_a_second() {
        let buckets = QuotaBuckets::default();
        let start = clock::now();
        let delay_ms =
            |at_s, rate, bytes| buckets.charge(&key(0), rate, bytes, start + Duration::from_secs(at_s)).as_millis();
        assert_eq!(delay_ms(0, 1000, 1000), 0);
        assert_eq!(delay_ms(0, 1000, 30_000), 30_000);
        assert_eq!(delay_ms(20, 1000, 0), 10_000, "the cleanup keeps a debt");
        assert_eq!(delay_ms(20, 5500, 0), 1000, "a higher quota shortens the wait");
        assert_eq!(delay_ms(100, 1000, 1500), 500, "a long pause earns only one second");
    }

    #[tokio::test]
    async fn invented_client_ids_share_a_bucket_when_the_table_is_full() {
        let buckets = QuotaBuckets::default();
        let now = clock::now();
        let delays: Vec<_> =
            (0..BUCKETS_MAX + 3).map(|id| buckets.charge(&key(id), 1000, 1000, now).as_secs()).collect();
        assert_eq!(delays[BUCKETS_MAX - 1..], [0, 0, 1, 2]);
        assert_eq!(buckets.0.lock().buckets.len(), BUCKETS_MAX + 1);

        buckets.charge(&key(0), 1000, 1000, now + CLEANUP_INTERVAL);
        assert_eq!(buckets.0.lock().buckets.len(), 1);
    }
}
