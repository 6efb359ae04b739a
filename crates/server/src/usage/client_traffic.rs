//! [`ClientTraffic`]: the recent byte rates and throttling of each client of this node.

use super::client_group::{ClientGroup, ClientIds};
use seedlog_runtime::clock::Instant;
use seedlog_runtime::{ClientName, Mutex};
use seedlog_state::quotas::QuotaKind;
use std::collections::BTreeMap;
use std::time::Duration;

/// Rates cover the current window and the previous one.
const WINDOW: Duration = Duration::from_secs(10);
/// The first request of a client must not look like a huge rate.
const RATE_PERIOD_MIN: Duration = Duration::from_secs(1);
/// Beyond this number of groups, the new clients of a user are counted together.
const GROUPS_MAX: usize = 4096;

#[derive(Default)]
pub struct ClientTraffic(Mutex<TrafficTable>);

#[derive(Default)]
struct TrafficTable {
    groups: BTreeMap<ClientGroup, GroupTraffic>,
    cleaned_at: Option<Instant>,
}

struct GroupTraffic {
    client_ids: ClientIds,
    previous: Window,
    current: Window,
}

#[derive(Clone, Copy)]
struct Window {
    began_at: Instant,
    produced_bytes: u64,
    consumed_bytes: u64,
    longest_throttle: Duration,
}

/// What a group of clients has done in the last 10 to 20 seconds.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct RecentTraffic {
    pub client_ids: ClientIds,
    pub produced_bytes_per_s: u64,
    pub consumed_bytes_per_s: u64,
    pub longest_throttle: Duration,
}

impl ClientTraffic {
    /// Counts a request that has written or read `bytes`, and for which the client must wait for `throttle`. A long
    /// wait is recorded again every second, so that the client stays in the list.
    pub fn record(&self, client: &ClientName, kind: QuotaKind, bytes: usize, throttle: Duration, now: Instant) {
        if bytes == 0 && throttle.is_zero() {
            return;
        }
        let group = ClientGroup::of(client);
        let mut table = self.0.lock();
        table.remove_idle_groups(now);

        let traffic = table.traffic_of(group, now);
        traffic.client_ids.add(client);
        traffic.current.longest_throttle = traffic.current.longest_throttle.max(throttle);
        match kind {
            QuotaKind::Producer => traffic.current.produced_bytes += bytes as u64,
            QuotaKind::Consumer => traffic.current.consumed_bytes += bytes as u64,
        }
    }

    /// The groups that have had traffic lately.
    pub(crate) fn recent(&self, now: Instant) -> BTreeMap<ClientGroup, RecentTraffic> {
        let mut table = self.0.lock();
        table.groups.retain(|_, traffic| traffic.advance_to(now));
        table.groups.iter().map(|(group, traffic)| (group.clone(), traffic.summary(now))).collect()
    }
}

impl TrafficTable {
    fn traffic_of(&mut self, mut group: ClientGroup, now: Instant) -> &mut GroupTraffic {
        if self.groups.len() >= GROUPS_MAX && !self.groups.contains_key(&group) {
            group = group.whole_user();
        }
        let traffic = self.groups.entry(group).or_insert_with(|| GroupTraffic::new(now));
        if !traffic.advance_to(now) {
            *traffic = GroupTraffic::new(now);
        }
        traffic
    }

    fn remove_idle_groups(&mut self, now: Instant) {
        if self.cleaned_at.is_none_or(|at| now >= at + WINDOW) {
            self.cleaned_at = Some(now);
            self.groups.retain(|_, traffic| traffic.advance_to(now));
        }
    }
}

impl GroupTraffic {
    fn new(now: Instant) -> GroupTraffic {
        let empty = Window::empty(now);
        GroupTraffic { client_ids: ClientIds::default(), previous: empty, current: empty }
    }

    /// Moves the windows on to `now`, and returns whether there is still something to report.
    fn advance_to(&mut self, now: Instant) -> bool {
        let end = self.current.began_at + WINDOW;
        if now >= end + WINDOW {
            self.previous = Window::empty(now - WINDOW);
            self.current = Window::empty(now);
        } else if now >= end {
            self.previous = self.current;
            self.current = Window::empty(end);
        }
        !self.previous.is_empty() || !self.current.is_empty()
    }

    fn summary(&self, now: Instant) -> RecentTraffic {
        let GroupTraffic { previous, current, .. } = self;
        let period = (now.max(previous.began_at) - previous.began_at).max(RATE_PERIOD_MIN);
        let per_second = |bytes: u64| (bytes as f64 / period.as_secs_f64()).ceil() as u64;
        RecentTraffic {
            client_ids: self.client_ids.clone(),
            produced_bytes_per_s: per_second(previous.produced_bytes + current.produced_bytes),
            consumed_bytes_per_s: per_second(previous.consumed_bytes + current.consumed_bytes),
            longest_throttle: previous.longest_throttle.max(current.longest_throttle),
        }
    }
}

impl Window {
    fn empty(began_at: Instant) -> Window {
        Window { began_at, produced_bytes: 0, consumed_bytes: 0, longest_throttle: Duration::ZERO }
    }

    fn is_empty(&self) -> bool {
        self.produced_bytes == 0 && self.consumed_bytes == 0 && self.longest_throttle.is_zero()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use seedlog_runtime::clock;

    const SECOND: Duration = Duration::from_secs(1);

    fn client(host: u32) -> ClientName {
        ClientName { host: Some(std::net::Ipv4Addr::from(host).into()), ..ClientName::default() }
    }

    fn only_group(traffic: &ClientTraffic, at: Instant) -> Option<RecentTraffic> {
        traffic.recent(at).into_values().next()
    }

    #[tokio::test]
    async fn a_rate_follows_the_traffic_and_ends_with_it() {
        let traffic = ClientTraffic::default();
        let start = clock::now();
        for second in 0..60 {
            let bytes = if second < 30 { 5000 } else { 1000 };
            traffic.record(&client(1), QuotaKind::Producer, bytes, Duration::ZERO, start + second * SECOND);
            let rate = only_group(&traffic, start + (second + 1) * SECOND).unwrap().produced_bytes_per_s;
            assert!(rate == bytes as u64 || (30..49).contains(&second), "{rate} in second {second}");
        }
        assert_eq!(only_group(&traffic, start + 80 * SECOND), None);
    }

    #[tokio::test]
    async fn a_full_table_counts_further_clients_together() {
        let traffic = ClientTraffic::default();
        let now = clock::now();
        for host in 0..GROUPS_MAX as u32 + 50 {
            traffic.record(&client(host), QuotaKind::Consumer, 1, Duration::ZERO, now);
        }
        let recent = traffic.recent(now);
        assert_eq!(recent.len(), GROUPS_MAX + 1);
        assert_eq!(recent[&ClientGroup::of(&ClientName::default())].consumed_bytes_per_s, 50);
    }
}
