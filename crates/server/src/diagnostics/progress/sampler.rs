//! The task that samples all topics and groups at each tick, within bounds on its memory and its disk reads.

use super::Subscription;
use super::partition::{NextRecord, WantedRead};
use super::verdict::GroupContext;
use crate::diagnostics::Diagnostics;
use crate::diagnostics::sampling::{SAMPLE_INTERVAL, Ticker};
use crate::groups::describe;
use crate::service::Service;
use seedlog_api::v1::{Group, GroupTopic};
use seedlog_runtime::clock;
use seedlog_runtime::memory::Budget;
use seedlog_state::groups::Groups;
use seedlog_state::topics::{TopicId, Topics};
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

/// The most partitions of groups, and the most pairs of a group and a topic, that are tracked for each GiB of memory.
/// Each takes up to 0.3 KiB and 6 KiB.
const PARTITIONS_MAX: usize = 50_000;
const SUBSCRIPTIONS_MAX: usize = 2500;

/// The limits of one tick for reading the records at the positions of groups. The other reads are put off.
const READS_MAX: usize = 200;
const READ_BYTES_MAX: usize = 4 << 20;
const READ_TIME_MAX: Duration = Duration::from_secs(2);

/// A read for one group.
struct GroupRead {
    group: String,
    topic: TopicId,
    read: WantedRead,
}

/// Samples until the node stops.
pub async fn sample(service: Service, diagnostics: Arc<Diagnostics>) {
    let mut ticker = Ticker::new();
    let mut was_current = false;
    while let Some(tick) = ticker.next(service.stopping(), service.monitor()).await {
        if tick.is_current {
            // After a gap, the differences from the last sample are not those of one tick.
            let sampler = Sampler {
                service: &service,
                diagnostics: &diagnostics,
                now_ms: clock::wall_ms(),
                has_rates: was_current,
            };
            sampler.sample_all().await;
        }
        was_current = tick.is_current;
    }
}

struct Sampler<'a> {
    service: &'a Service,
    diagnostics: &'a Diagnostics,
    now_ms: u64,
    has_rates: bool,
}

impl Sampler<'_> {
    async fn sample_all(&self) {
        let permit = self.diagnostics.acquire_offset_scan_permit().await;
        let (groups, topics) = self.service.monitor().groups();
        self.sample_topics(&topics);
        self.sample_groups(&groups, &topics).await;
        drop((permit, groups, topics));

        // On a slow disk, the remaining reads are wanted again at the next tick.
        let _ = clock::timeout(READ_TIME_MAX, self.read_next_records()).await;
    }

    fn sample_topics(&self, topics: &Topics) {
        let mut histories = self.diagnostics.progress.topics.lock();
        histories.retain(|id, _| topics.get(*id).is_some());
        for topic in topics.iter() {
            let Some(id) = topics.find(&topic.name) else { continue };
            let partitions = topic.partitions.iter().filter_map(|id| topics.partition(*id));
            let records = partitions.clone().map(|it| it.next_offset).fold(0, u64::saturating_add);
            let bytes: u64 = partitions.map(|it| it.appended_bytes).sum();

            let history = histories.entry(id).or_default();
            if self.has_rates {
                let appended =
                    [records.saturating_sub(history.appended_records), bytes.saturating_sub(history.appended_bytes)];
                history.hour.add(self.now_ms, appended.map(per_second));
            }
            history.appended_records = records;
            history.appended_bytes = bytes;
        }
    }

    async fn sample_groups(&self, groups: &Groups, topics: &Topics) {
        // Neither abandoned groups nor very large ones can displace the others.
        let mut by_priority: Vec<_> = groups.iter().collect();
        by_priority.sort_by_key(|(_, group)| (group.members.is_empty(), group.offsets.len()));

        let mut partitions_left = Budget::current().per_gib(PARTITIONS_MAX);
        let mut subscriptions_left = Budget::current().per_gib(SUBSCRIPTIONS_MAX);
        let mut tracked = BTreeSet::new();
        for (name, stored) in by_priority {
            if stored.offsets.len() > partitions_left {
                continue;
            }
            let mut group = describe(name, stored, topics, |_| true);
            partitions_left = partitions_left.saturating_sub(group.topics.iter().map(|it| it.partitions.len()).sum());
            group.topics.truncate(subscriptions_left);
            subscriptions_left -= group.topics.len();

            self.sample_group(group);
            tracked.insert(name);
            if subscriptions_left == 0 || partitions_left == 0 {
                break;
            }
            seedlog_runtime::yield_now().await;
        }
        self.diagnostics.progress.groups.lock().retain(|name, _| tracked.contains(&**name));
    }

    fn sample_group(&self, group: Group) {
        let mut groups = self.diagnostics.progress.groups.lock();
        let subscriptions = groups.entry(group.name.clone()).or_default();
        let mut before = std::mem::take(subscriptions);
        let context = GroupContext::new(&group, |topic| Some(&before.get(&topic.id)?.progress), self.now_ms);
        for topic in group.topics {
            let mut subscription = before.remove(&topic.id).unwrap_or_default();
            let id = topic.id;
            self.sample_subscription(&mut subscription, topic, &context);
            subscriptions.insert(id, subscription);
        }
    }

    fn sample_subscription(&self, subscription: &mut Subscription, mut topic: GroupTopic, group: &GroupContext) {
        let committed_records = subscription.progress.observe(&topic, group);
        subscription.progress.annotate(&mut topic, group.membership, self.now_ms);
        subscription.last_status = topic.status();

        if let Some((lag, lag_ms)) = topic.lag().zip(topic.lag_ms()).filter(|_| self.has_rates) {
            subscription.hour.add(self.now_ms, [per_second(committed_records), lag as f32, lag_ms as f32]);
        }
    }

    /// Reads the records at the positions of groups, beginning with those that have been put off the longest.
    async fn read_next_records(&self) {
        let mut bytes = 0;
        for GroupRead { group, topic, read } in self.wanted_reads() {
            let found = self.service.guarded_broker().peek(topic, read.partition, read.offset).await;
            bytes += found.map_or(0, |found| found.bytes);
            let next_record = found.map(|found| match found.append_time_ms {
                Some(time_ms) => NextRecord::AppendedAt { time_ms },
                None => NextRecord::NotBefore { offset: found.next_offset },
            });

            let mut groups = self.diagnostics.progress.groups.lock();
            if let Some(subscription) = groups.get_mut(&group).and_then(|topics| topics.get_mut(&topic)) {
                subscription.progress.note_read(read, next_record);
            }
            if bytes >= READ_BYTES_MAX {
                return;
            }
        }
    }

    fn wanted_reads(&self) -> Vec<GroupRead> {
        let groups = self.diagnostics.progress.groups.lock();
        let mut all = Vec::new();
        for (group, subscriptions) in &*groups {
            for (topic, subscription) in subscriptions {
                all.extend(subscription.progress.wanted_reads().map(|read| (group, *topic, read)));
            }
        }
        all.sort_by_key(|(_, _, read)| Reverse(read.delay_ticks));
        let first = all.into_iter().take(READS_MAX);
        first.map(|(group, topic, read)| GroupRead { group: group.clone(), topic, read }).collect()
    }
}

fn per_second(per_tick: u64) -> f32 {
    per_tick as f32 / SAMPLE_INTERVAL.as_secs_f32()
}
