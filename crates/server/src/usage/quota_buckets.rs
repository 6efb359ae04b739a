//! [`QuotaBuckets`]: a token bucket for each client that has a quota. It also counts what the client uses on other
//! nodes.

use seedlog_api::raft_v1::QuotaUsage;
use seedlog_runtime::Mutex;
use seedlog_runtime::clock::Instant;
use seedlog_state::quotas::QuotaKind;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::time::Duration;

/// A client that has been idle can use its quota of this time at once. Kafka averages over about as long.
const BURST: Duration = Duration::from_secs(10);
/// The most buckets in one announcement, which keeps it below 1 MiB. The others wait until they are among the largest.
const ANNOUNCED_MAX: usize = 1_500;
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
    /// The bytes of this node's clients that the other nodes have not been told of.
    unannounced_bytes: u64,
    /// The bytes that the rate had not paid off at `updated_at`. Those of [`BURST`] cause no delay.
    unpaid_bytes: f64,
    updated_at: Instant,
    bytes_per_s: f64,
}

impl QuotaBuckets {
    /// Adds `bytes` to the bucket of `key`, and returns how long its clients must wait, in whole milliseconds.
    pub(crate) fn charge(&self, key: &BucketKey, bytes_per_s: u64, bytes: usize, now: Instant) -> Duration {
        let mut table = self.0.lock();
        let bucket = table.add(key.clone(), bytes_per_s, bytes as u64, now);
        bucket.unannounced_bytes += bytes as u64;

        let delay_s = bucket.unpaid_bytes / bucket.bytes_per_s - BURST.as_secs_f64();
        Duration::from_millis((delay_s * 1000.0).ceil() as u64).min(DELAY_MAX)
    }

    /// What this node's clients have used since the last call.
    pub(crate) fn take_usage(&self) -> Vec<QuotaUsage> {
        let mut table = self.0.lock();
        let mut used: Vec<_> = table.buckets.iter_mut().filter(|(_, bucket)| bucket.unannounced_bytes > 0).collect();
        used.sort_by_key(|(_, bucket)| Reverse(bucket.unannounced_bytes));
        let usage = |(key, bucket): (&BucketKey, &mut Bucket)| QuotaUsage {
            is_produced: key.kind == QuotaKind::Producer,
            user: key.user.clone(),
            client_id: key.client_id.clone(),
            bytes: std::mem::take(&mut bucket.unannounced_bytes),
            bytes_per_s: bucket.bytes_per_s as u64,
        };
        used.into_iter().take(ANNOUNCED_MAX).map(usage).collect()
    }

    /// Counts what the clients of another node have used.
    pub(crate) fn add_usage(&self, usage: Vec<QuotaUsage>, now: Instant) {
        let mut table = self.0.lock();
        for QuotaUsage { is_produced, user, client_id, bytes, bytes_per_s } in usage {
            let kind = if is_produced { QuotaKind::Producer } else { QuotaKind::Consumer };
            table.add(BucketKey { kind, user, client_id }, bytes_per_s, bytes, now);
        }
    }
}

impl BucketTable {
    fn add(&mut self, mut key: BucketKey, bytes_per_s: u64, bytes: u64, now: Instant) -> &mut Bucket {
        self.remove_unused(now);
        if self.buckets.len() >= BUCKETS_MAX && !self.buckets.contains_key(&key) {
            key.client_id = None;
        }
        let unused = Bucket { unannounced_bytes: 0, unpaid_bytes: 0.0, updated_at: now, bytes_per_s: 0.0 };
        let bucket = self.buckets.entry(key).or_insert(unused);
        let bytes_per_s = bytes_per_s.max(1) as f64;
        // What a higher quota has allowed must not take longer to pay off under a lower one.
        let share = (bytes_per_s / bucket.bytes_per_s).min(1.0);
        bucket.unpaid_bytes = bucket.unpaid_bytes_at(now) * share + bytes as f64;
        bucket.updated_at = now;
        bucket.bytes_per_s = bytes_per_s;
        bucket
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
    async fn a_client_waits_until_its_rate_has_paid_for_all_but_ten_seconds() {
        let buckets = QuotaBuckets::default();
        let start = clock::now();
        let delay_ms =
            |at_s, rate, bytes| buckets.charge(&key(0), rate, bytes, start + Duration::from_secs(at_s)).as_millis();
        assert_eq!(delay_ms(0, 1000, 10_000), 0);
        assert_eq!(delay_ms(0, 1000, 30_000), 30_000);
        assert_eq!(delay_ms(20, 1000, 0), 10_000, "the cleanup keeps a debt");
        assert_eq!(delay_ms(20, 1600, 0), 2500, "a higher quota shortens the wait");
        assert_eq!(delay_ms(100, 1000, 10_500), 500, "a long pause earns only ten seconds");
        assert_eq!(delay_ms(100, 125, 0), 500, "a lower quota does not lengthen the wait");
    }

    #[tokio::test]
    async fn invented_client_ids_share_a_bucket_when_the_table_is_full() {
        let buckets = QuotaBuckets::default();
        let now = clock::now();
        let delays: Vec<_> =
            (0..BUCKETS_MAX + 3).map(|id| buckets.charge(&key(id), 1000, 10_000, now).as_secs()).collect();
        assert_eq!(delays[BUCKETS_MAX - 1..], [0, 0, 10, 20]);
        assert_eq!(buckets.0.lock().buckets.len(), BUCKETS_MAX + 1);

        buckets.charge(&key(0), 1000, 1000, now + 3 * CLEANUP_INTERVAL);
        assert_eq!(buckets.0.lock().buckets.len(), 1);
    }

    #[tokio::test]
    async fn a_node_counts_the_usage_of_another_once_and_does_not_pass_it_on() {
        let [one, other] = [QuotaBuckets::default(), QuotaBuckets::default()];
        let now = clock::now();
        one.charge(&key(0), 1000, 12_000, now);
        other.add_usage(one.take_usage(), now);
        assert_eq!(other.charge(&key(0), 1000, 0, now).as_secs(), 2);
        assert_eq!((one.take_usage(), other.take_usage()), (vec![], vec![]));
    }
}
