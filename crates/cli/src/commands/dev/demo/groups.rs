//! The consumer groups of the demo.

use super::shop::TICK_MS;
use futures_util::future::try_join_all;
use seedlog_client::{ConsumerOptions, Error, PartitionOffset, TopicClient};
use seedlog_runtime::clock;
use std::time::Duration;

/// After a restart, a group waits this long for the members of the previous run.
const SESSION_TIMEOUT: Duration = Duration::from_secs(5);

/// A consumer group that reads one topic.
pub struct SampleGroup {
    pub name: &'static str,
    members: usize,
    records_per_poll: usize,
    /// How long a member works on the records of one poll.
    processing_time: Duration,
}

/// Keeps up with its topic.
pub const BILLING: SampleGroup =
    SampleGroup { name: "billing", members: 3, records_per_poll: 1000, processing_time: Duration::ZERO };

/// Processes one record in two ticks, so its lag grows.
pub const SHIPPING: SampleGroup = SampleGroup {
    name: "shipping",
    members: 2,
    records_per_poll: 1,
    processing_time: Duration::from_millis(4 * TICK_MS),
};

/// Has no members, so the user can reset its offsets.
pub const NIGHTLY_REPORT: SampleGroup = SampleGroup { name: "nightly-report", members: 0, ..BILLING };

impl SampleGroup {
    /// Runs the members until one fails.
    pub async fn run(&self, topic: &TopicClient) -> Result<(), Error> {
        if self.members == 0 {
            return self.commit_first_offsets(topic).await;
        }
        try_join_all((0..self.members).map(|_| self.run_member(topic))).await.map(drop)
    }

    /// Creates the group, unless an earlier run has done so.
    async fn commit_first_offsets(&self, topic: &TopicClient) -> Result<(), Error> {
        let partitions = topic.committed(self.name).await?.partitions;
        if partitions.iter().any(|partition| partition.offset.is_some()) {
            return Ok(());
        }
        let offsets = partitions.iter().map(|it| PartitionOffset {
            partition: it.partition,
            offset: it.first_offset,
            metadata: String::new(),
        });
        topic.commit(self.name, offsets.collect()).await
    }

    async fn run_member(&self, topic: &TopicClient) -> Result<(), Error> {
        let options = ConsumerOptions { session_timeout: SESSION_TIMEOUT, ..ConsumerOptions::default() };
        let mut consumer = topic.consumer(self.name, options).await?;
        loop {
            match consumer.poll(self.records_per_poll).await {
                Ok(records) if records.is_empty() => {}
                Ok(_) => clock::sleep(self.processing_time).await,
                // The retention or the user has deleted records. The next poll continues after them.
                Err(failed) if failed.error.out_of_range().is_some() => {}
                Err(failed) => return Err(failed.error),
            }
        }
    }
}
