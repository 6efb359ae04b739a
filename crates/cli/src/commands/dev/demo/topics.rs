//! The topics of the demo, and their producers.

use super::groups::{BILLING, NIGHTLY_REPORT, SHIPPING, SampleGroup};
use super::shop::{self, TICK_MS};
use seedlog_api::v1::ConfigChange;
use seedlog_client::{ApiError, Error, Record, TopicChange, TopicClient, partition_of_key};
use seedlog_runtime::clock;
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

const HOUR_MS: u64 = 3_600_000;
/// A new topic gets the events of the last half hour.
const HISTORY_TICKS: u64 = HOUR_MS / 2 / TICK_MS;
/// Keeps the batches of the history well below the size limit.
const BATCH_TICKS_MAX: u64 = 600;

/// A topic with its events and its readers.
pub struct SampleTopic {
    pub name: &'static str,
    pub groups: &'static [SampleGroup],
    partitions: u32,
    cleanup: CleanupPolicy,
    /// The records of one tick.
    events: fn(u64) -> Vec<Record>,
}

enum CleanupPolicy {
    AfterHours(u64),
    Compact,
}

pub static TOPICS: [SampleTopic; 4] = [
    SampleTopic {
        name: "orders",
        groups: &[BILLING, SHIPPING],
        partitions: 6,
        cleanup: CleanupPolicy::AfterHours(24),
        events: shop::orders,
    },
    SampleTopic {
        name: "payments",
        groups: &[NIGHTLY_REPORT],
        partitions: 3,
        cleanup: CleanupPolicy::AfterHours(36),
        events: shop::payments,
    },
    SampleTopic {
        name: "inventory",
        groups: &[],
        partitions: 2,
        cleanup: CleanupPolicy::Compact,
        events: shop::inventory,
    },
    SampleTopic {
        name: "web-logs",
        groups: &[],
        partitions: 1,
        cleanup: CleanupPolicy::AfterHours(6),
        events: shop::logs,
    },
];

impl SampleTopic {
    /// Creates the topic unless it exists, and returns its id.
    pub async fn create(&self, topic: &TopicClient) -> Result<u32, Error> {
        let mut settings = TopicChange { partitions: Some(self.partitions), ..TopicChange::default() };
        match self.cleanup {
            CleanupPolicy::AfterHours(hours) => settings.age_ms_max = Some(hours * HOUR_MS),
            CleanupPolicy::Compact => {
                settings.cleanup_policy = Some("compact".to_owned());
                // Otherwise the demo would show no compaction for a week.
                settings.configs.push(ConfigChange { name: "segment.ms".to_owned(), value: Some("10000".to_owned()) });
            }
        }
        match topic.create_topic(settings).await {
            Err(Error::Server(ApiError::TopicExists { .. })) => Ok(topic.info().await?.id),
            created => Ok(created?.id),
        }
    }

    /// Appends the events since the topic's last write, and then each new one. Returns only after an error.
    pub async fn produce(&self, topic: &TopicClient) -> Result<(), Error> {
        let partitions = topic.info().await?.partitions;
        let last_write_ms = partitions.iter().map(|partition| partition.last_time_ms).max().unwrap_or(0);
        let mut next_tick = last_write_ms.cast_unsigned() / TICK_MS;
        loop {
            let current_tick = clock::wall_ms() / TICK_MS;
            if next_tick >= current_tick {
                clock::sleep(Duration::from_millis(TICK_MS)).await;
                continue;
            }

            let first_tick = next_tick.max(current_tick.saturating_sub(HISTORY_TICKS));
            next_tick = current_tick.min(first_tick + BATCH_TICKS_MAX);
            for (partition, records) in self.batches(first_tick..next_tick, partitions.len() as u32) {
                topic.partition(partition).produce_batch(records).await?;
            }
        }
    }

    /// The events of these ticks, by partition.
    fn batches(&self, ticks: Range<u64>, partitions: u32) -> BTreeMap<u32, Vec<Record>> {
        let mut batches: BTreeMap<u32, Vec<Record>> = BTreeMap::new();
        for record in ticks.flat_map(self.events) {
            let partition = record.key.as_ref().map_or(0, |key| partition_of_key(key, partitions));
            batches.entry(partition).or_default().push(record);
        }
        batches
    }
}
