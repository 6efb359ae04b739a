//! A reader that follows one partition with Fetch. In between, it asks for the topic, its start and end, and the offset
//! of a timestamp. A node that lags must not show in any response.

use super::*;
use crate::client::kafka::list_offsets::check_listed;
use seedlog_client::kafka::messages::{EARLIEST, LATEST, ListOffsetsRequest, ListedOffset, MAX_TIMESTAMP, OffsetQuery};
use std::collections::BTreeMap;

struct PartitionReader {
    context: ClientContext,
    session: KafkaSession,
    topic_id: Uuid,
    next: u64,
    /// By offset: the timestamps of the records that the reader has seen.
    timestamps: BTreeMap<u64, i64>,
}

pub async fn tail(mut context: ClientContext) {
    let mut session = KafkaSession::new(&context);
    let topic_id = loop {
        match session.topic_id(context.place.topic).await {
            Some(id) => break id,
            None => context.back_off().await,
        }
    };
    let mut reader = PartitionReader { session, context, topic_id, next: 0, timestamps: BTreeMap::new() };
    loop {
        let answered = match reader.context.rng.random_range(0..16) {
            0 => reader.metadata().await,
            1 => reader.end().await,
            2 => reader.by_time().await,
            3 => reader.fetch_at_the_end().await,
            4 if !reader.session.uses_old_versions => reader.newest().await,
            _ => reader.fetch_next().await,
        };
        if answered.is_none() || reader.context.rng.random_bool(0.03) {
            reader.session.switch_node();
            reader.context.back_off().await;
        }
    }
}

/// Each method returns `None` if the node gave no usable response.
impl PartitionReader {
    async fn fetch_next(&mut self) -> Option<()> {
        let max_wait_ms = [0, 100, 3_000][self.context.rng.random_range(0..3)];
        let call = ReadProtocol::Kafka.call_now();
        let Ok(records) = self.fetch(self.next, max_wait_ms).await? else {
            // The partition was trimmed.
            self.next = self.start().await?;
            return Some(());
        };
        for record in records {
            self.next = record.offset + 1;
            self.timestamps.extend(record.timestamp_ms.map(|timestamp_ms| (record.offset, timestamp_ms)));
            crate::client::consumer::record_tail_read(
                &self.context.world,
                self.context.client,
                self.context.place,
                call,
                record,
            );
            self.context.world.count("kafka_record_fetched");
        }
        Some(())
    }

    /// The node may not have applied the last acknowledged records yet.
    async fn fetch_at_the_end(&mut self) -> Option<()> {
        let end = self.context.world.lock().history[self.context.place].acked_next_offset();
        let call = ReadProtocol::Kafka.call_now();
        let records = self.fetch(end, 0).await?.unwrap_or_default();
        fetcher::record_read(&self.context.world, self.context.client, self.context.place, call, records);
        Some(())
    }

    /// The partition must have reached `offset` before this call. The error is OFFSET_OUT_OF_RANGE.
    async fn fetch(&mut self, offset: u64, max_wait_ms: i32) -> Option<Result<Vec<Record>, ErrorCode>> {
        let ClientContext { client, place, ref mut rng, ref world, .. } = self.context;
        let partition = place.partition.cast_signed();
        let max_bytes = requests::draw_bytes_max(rng).cast_signed();
        let asked = FetchPartition { partition, offset: offset.cast_signed(), max_bytes, ..FetchPartition::default() };
        let called_ns = now_ns();
        let is_first = self.session.connection.is_none();
        let fetched = self.session.fetch(place.topic, self.topic_id, asked, max_wait_ms).await?;
        let next = fetched.high_watermark.cast_unsigned();
        let fail =
            |what| world.fail("linearizable", format!("client {client} fetched offset {offset} of {place}: {what}"));
        match fetched.error {
            ErrorCode::NONE if next < offset => fail(format!("the high watermark is {next}")),
            // A reader may stop at the end that it sees first.
            ErrorCode::NONE if is_first => {
                record_response(world, client, place, called_ns, PartitionFact::Next { next })
            }
            ErrorCode::NONE => {}
            ErrorCode::OFFSET_OUT_OF_RANGE => {
                let first = world.start_offset(place);
                if offset >= first {
                    fail(format!("{:?}, although the partition has this offset and starts at {first}", fetched.error));
                }
                return Some(Err(fetched.error));
            }
            error => {
                expect_retriable(&self.context, "Fetch", error);
                return None;
            }
        }
        if fetched.preferred_read_replica >= 0 {
            world.count("kafka_fetch_redirected");
            // The reader ignores the redirect, so a leader must serve its next fetches.
            let node = self.session.caller.node();
            let earlier_ns = self.session.redirected_ns.replace(called_ns);
            let is_recent = |ns| now_ns() - ns < 30_000_000_000 && world.is_undisturbed_since(node, ns);
            if !fetched.batches.0.is_empty()
                || (earlier_ns.is_some_and(is_recent) && cfg!(madsim) && !world.is_follower(node))
            {
                world.fail("kafka", format!("client {client} was redirected with records, or twice on a connection"));
            }
        }

        let records = fetched_records(&self.context, fetched, offset);
        if let Some(first) = records.first().filter(|first| first.offset != offset) {
            fail(format!("the first record has offset {}", first.offset));
        }
        Some(Ok(records))
    }

    async fn list(&mut self, timestamp: i64) -> Option<ListedOffset> {
        let place = self.context.place;
        let query = OffsetQuery { partition: place.partition.cast_signed(), timestamp, ..OffsetQuery::default() };
        let request = ListOffsetsRequest { topics: by_topic(place, vec![query]), ..ListOffsetsRequest::default() };
        let listed = self.session.call(request).await?.topics.pop()?.partitions.pop()?;
        if listed.error != ErrorCode::NONE {
            expect_retriable(&self.context, "ListOffsets", listed.error);
            return None;
        }
        Some(listed)
    }

    async fn start(&mut self) -> Option<u64> {
        let called_ns = now_ns();
        let first = self.list(EARLIEST).await?.offset.cast_unsigned();
        record_response(
            &self.context.world,
            self.context.client,
            self.context.place,
            called_ns,
            PartitionFact::Trimmed { first },
        );
        Some(first)
    }

    async fn end(&mut self) -> Option<()> {
        let called_ns = now_ns();
        let next = self.list(LATEST).await?.offset.cast_unsigned();
        record_response(
            &self.context.world,
            self.context.client,
            self.context.place,
            called_ns,
            PartitionFact::Next { next },
        );
        Some(())
    }

    /// Asks for about the timestamp of a record that the reader has seen.
    async fn by_time(&mut self) -> Option<()> {
        let near =
            self.timestamps.range(self.context.rng.random_range(0..=self.next)..).next().map_or(0, |(_, ms)| *ms);
        let asked = (near + self.context.rng.random_range(0..=1)).max(0);
        let called_ns = now_ns();
        let listed = self.list(asked).await?;
        let ClientContext { world, place, .. } = &self.context;
        check_listed(&self.context, *place, called_ns, asked, &listed);
        world.count("kafka_offset_by_time");
        Some(())
    }

    async fn newest(&mut self) -> Option<()> {
        let called_ns = now_ns();
        let listed = self.list(MAX_TIMESTAMP).await?;
        check_listed(&self.context, self.context.place, called_ns, MAX_TIMESTAMP, &listed);
        Some(())
    }

    async fn metadata(&mut self) -> Option<()> {
        let ClientContext { client, place, .. } = self.context;
        let request = MetadataRequest { topics: None, allow_auto_topic_creation: false, ..MetadataRequest::default() };
        let response = self.session.call(request).await?;
        let topic = response.topics.iter().find(|topic| topic.name.as_deref() == Some(place.topic));
        if topic.map(|topic| topic.partitions.len()) != Some(self.context.partitions() as usize) {
            self.context.world.fail("topics", format!("client {client} asked for {place}, and got {topic:?}"));
        }
        Some(())
    }
}
