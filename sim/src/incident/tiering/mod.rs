//! Incidents of tiered storage. Each script knows the value at every offset, and reads all of them back.

pub mod bucket;
pub mod shared;

use super::{IncidentContext, ScriptResult, change_of};
use crate::bucket::SimBucket;
use crate::client::RECOVERY_TIMEOUT;
use crate::world::World;
use madsim::time::{Instant, sleep};
use seedlog_agent::TierSettings;
use seedlog_client::{ApiError, Client, Error, Fetch, Record, Start, TopicChange};
use std::collections::BTreeMap;
use std::time::Duration;

const DELETE_DELAY: Duration = Duration::from_secs(6);
const POLL_EVERY: Duration = Duration::from_millis(100);

/// Everything is evicted within a few seconds.
const TIERED: [(&str, &str); 3] = [("remote.storage.enable", "true"), ("local.retention.ms", "1"), ("segment.ms", "1")];

pub fn configure_nodes(context: &mut IncidentContext) {
    seedlog_runtime::sim::set_buggify("small_objects", 1.0);
    let bucket = bucket_of(&context.world);
    bucket.lock().faults.latency_ms_max = 20;
    let settings = settings_of(&bucket, &context.world);
    context.nodes.iter_mut().for_each(|node| node.tier = Some(settings.clone()));
}

fn bucket_of(world: &World) -> SimBucket {
    world.lock().bucket.clone()
}

fn settings_of(bucket: &SimBucket, world: &World) -> TierSettings {
    TierSettings { bucket: bucket.client(world), delete_delay: DELETE_DELAY }
}

/// A tiered topic with one partition, and the records that it must have.
#[derive(Clone)]
struct Archive {
    client: Client,
    name: &'static str,
    values: BTreeMap<u64, Vec<u8>>,
}

impl Archive {
    async fn create(node: &Client, name: &'static str) -> ScriptResult<Archive> {
        let client = node.clone().topic(name);
        client.create_topic(TopicChange { partitions: Some(1), ..change_of(&TIERED) }).await?;
        Ok(Archive { client, name, values: BTreeMap::new() })
    }

    /// The same records at another node.
    fn at(&self, node: &Client) -> Archive {
        Archive { client: node.clone().topic(self.name), ..self.clone() }
    }

    /// Appends records that differ from those of other `writer`s.
    async fn write(&mut self, writer: &str, count: usize, value_bytes: usize) -> Result<(), Error> {
        for _ in 0..count {
            let value = format!("{writer} {} {:value_bytes$}", self.name, self.values.len()).into_bytes();
            let produced =
                self.client.produce(vec![Record { value: value.clone().into(), ..Record::default() }]).await?;
            self.values.insert(produced.first_offset, value);
        }
        Ok(())
    }

    async fn trim(&mut self, first_offset: u64) -> ScriptResult {
        self.client.trim(first_offset).await?;
        self.values = self.values.split_off(&first_offset);
        Ok(())
    }

    fn end(&self) -> u64 {
        self.values.last_key_value().map_or(0, |(offset, _)| offset + 1)
    }

    async fn evicted_end(&self) -> ScriptResult<u64> {
        Ok(self.client.info().await?.partitions[0].evicted_end)
    }

    async fn wait_until_evicted(&self) -> ScriptResult {
        let began = Instant::now();
        while self.evicted_end().await.unwrap_or(0) < self.end() {
            if began.elapsed() > 3 * RECOVERY_TIMEOUT {
                return Err(format!("the records of {} are not evicted in time", self.name).into());
            }
            sleep(POLL_EVERY).await;
        }
        Ok(())
    }

    /// Reads all records, and returns the offsets that the node calls lost.
    async fn read(&self) -> ScriptResult<Vec<u64>> {
        let mut lost = Vec::new();
        let mut next = 0;
        while let Some((&offset, _)) = self.values.range(next..).next() {
            let fetch = Fetch { start: Start::Offset(offset), records_max: 8, bytes_max: 0, wait: Duration::ZERO };
            next = offset + 1;
            match self.client.fetch(fetch).await {
                Ok(records) => {
                    for (expected, record) in (offset..).zip(records) {
                        if record.offset != expected || self.values.get(&expected).is_some_and(|it| *it != record.value)
                        {
                            return Err(format!("offset {expected} of {} is read as {record:?}", self.name).into());
                        }
                        next = expected + 1;
                    }
                }
                Err(Error::Server(ApiError::EvictedRecordLost { .. })) => lost.push(offset),
                Err(error) => return Err(format!("offset {offset} of {} cannot be read: {error}", self.name).into()),
            }
        }
        Ok(lost)
    }

    /// The verification does not use the node's cache.
    async fn expect_whole(&self, when: &str) -> ScriptResult {
        let unread = self.read().await?;
        let unverified = self.client.verify_tier(true, |_| {}).await?.lost;
        if unread.is_empty() && unverified.is_empty() {
            return Ok(());
        }
        Err(format!("{when}, the offsets {unread:?} of {} are lost, and the bucket lacks {unverified:?}", self.name)
            .into())
    }
}

/// Waits until the node's diagnosis has this finding.
async fn expect_finding(node: &Client, reason: &str) -> ScriptResult {
    let began = Instant::now();
    while !node.diagnose(false).await?.findings.iter().any(|finding| finding.reason == reason) {
        if began.elapsed() > RECOVERY_TIMEOUT {
            return Err(format!("the node does not report {reason}").into());
        }
        sleep(POLL_EVERY).await;
    }
    Ok(())
}

impl IncidentContext {
    fn leader_client(&self) -> ScriptResult<Client> {
        let (leader, _) = self.world.leader().ok_or("the cluster has no leader")?;
        Ok(Client::connect(&crate::machine::address(0, leader))?)
    }
}
