//! A reader that follows one partition with Fetch. In between, it asks for the topic, its start and end, and the offset
//! of a timestamp. A node that lags must not show in any response.

use super::*;
use crate::client::kafka::list_offsets::{check_listed, created_ms};
use seedlog_client::kafka::messages::{EARLIEST, LATEST, ListOffsetsRequest, ListedOffset, MAX_TIMESTAMP, OffsetQuery};
use std::collections::BTreeMap;

struct Reader {
    maker: Maker,
    session: Session,
    topic_id: Uuid,
    next: u64,
    /// By offset: the timestamps of the records that the reader has seen.
    timestamps: BTreeMap<u64, i64>,
}

pub async fn tail(mut maker: Maker) {
    let mut session = Session::new(&maker);
    let topic_id = loop {
        match session.topic_id(maker.place.topic).await {
            Some(id) => break id,
            None => maker.back_off().await,
        }
    };
    let mut reader = Reader { session, maker, topic_id, next: 0, timestamps: BTreeMap::new() };
    loop {
        let answered = match reader.maker.rng.random_range(0..16) {
            0 => reader.metadata().await,
            1 => reader.end().await,
            2 => reader.by_time().await,
            3 => reader.fetch_at_the_end().await,
            4 if !reader.session.is_old => reader.newest().await,
            _ => reader.fetch_next().await,
        };
        if answered.is_none() || reader.maker.rng.random_bool(0.03) {
            reader.session.move_on();
            reader.maker.back_off().await;
        }
    }
}

/// Each method returns `None` if the node gave no usable response.
impl Reader {
    async fn fetch_next(&mut self) -> Option<()> {
        let max_wait_ms = [0, 100, 3_000][self.maker.rng.random_range(0..3)];
        let Ok(records) = self.fetch(self.next, max_wait_ms).await? else {
            // The partition was trimmed.
            self.next = self.start().await?;
            return Some(());
        };
        for record in records {
            self.next = record.offset + 1;
            self.timestamps.extend(record.timestamp_ms.map(|timestamp_ms| (record.offset, timestamp_ms)));
            crate::client::consumer::see(&self.maker.world, self.maker.client, self.maker.place, record);
            self.maker.world.fired("kafka_record_fetched");
        }
        Some(())
    }

    /// The node may not have applied the last acknowledged records yet.
    async fn fetch_at_the_end(&mut self) -> Option<()> {
        let end = self.maker.world.lock().history[self.maker.place].acked_next_offset();
        let records = self.fetch(end, 0).await?.unwrap_or_default();
        fetcher::note(&self.maker.world, self.maker.client, self.maker.place, records);
        Some(())
    }

    /// The partition must have reached `offset` before this call. The error is OFFSET_OUT_OF_RANGE.
    async fn fetch(&mut self, offset: u64, max_wait_ms: i32) -> Option<Result<Vec<Record>, ErrorCode>> {
        let Maker { client, place, ref mut rng, ref world, .. } = self.maker;
        let partition = place.partition.cast_signed();
        let max_bytes = requests::draw_bytes_max(rng).cast_signed();
        let asked = FetchPartition { partition, offset: offset.cast_signed(), max_bytes, ..FetchPartition::default() };
        let called_ns = now_ns();
        let is_first = self.session.connection.is_none();
        let fetched = self.session.fetch(place.topic, self.topic_id, asked, max_wait_ms).await?;
        let next = fetched.high_watermark.cast_unsigned();
        let complain = |what| {
            world.complain("linearizable", format!("client {client} fetched offset {offset} of {place}: {what}"))
        };
        match fetched.error {
            ErrorCode::NONE if next < offset => complain(format!("the high watermark is {next}")),
            // A reader may stop at the end that it sees first.
            ErrorCode::NONE if is_first => said(world, client, place, called_ns, Said::Next { next }),
            ErrorCode::NONE => {}
            ErrorCode::OFFSET_OUT_OF_RANGE => {
                let first = world.starts_at(place);
                if offset >= first {
                    complain(format!(
                        "{:?}, although the partition has this offset and starts at {first}",
                        fetched.error
                    ));
                }
                return Some(Err(fetched.error));
            }
            error => {
                expect_retriable(&self.maker, "Fetch", error);
                return None;
            }
        }
        if fetched.preferred_read_replica >= 0 {
            world.fired("kafka_fetch_redirected");
            // The reader ignores the redirect, so the node must serve its next fetches.
            let earlier_ns = self.session.redirected_ns.replace(called_ns);
            if !fetched.batches.0.is_empty() || earlier_ns.is_some_and(|ns| now_ns() - ns < 30_000_000_000) {
                world.complain(
                    "kafka",
                    format!("client {client} was redirected with records, or twice on a connection"),
                );
            }
        }

        let records = fetched_records(&self.maker, fetched, offset);
        if let Some(first) = records.first().filter(|first| first.offset != offset) {
            complain(format!("the first record has offset {}", first.offset));
        }
        Some(Ok(records))
    }

    async fn list(&mut self, timestamp: i64) -> Option<ListedOffset> {
        let place = self.maker.place;
        let query = OffsetQuery { partition: place.partition.cast_signed(), timestamp, ..OffsetQuery::default() };
        let request = ListOffsetsRequest { topics: by_topic(place, vec![query]), ..ListOffsetsRequest::default() };
        let listed = self.session.call(request).await?.topics.pop()?.partitions.pop()?;
        if listed.error != ErrorCode::NONE {
            expect_retriable(&self.maker, "ListOffsets", listed.error);
            return None;
        }
        Some(listed)
    }

    async fn start(&mut self) -> Option<u64> {
        let called_ns = now_ns();
        let first = self.list(EARLIEST).await?.offset.cast_unsigned();
        said(&self.maker.world, self.maker.client, self.maker.place, called_ns, Said::Trimmed { first });
        Some(first)
    }

    async fn end(&mut self) -> Option<()> {
        let called_ns = now_ns();
        let next = self.list(LATEST).await?.offset.cast_unsigned();
        said(&self.maker.world, self.maker.client, self.maker.place, called_ns, Said::Next { next });
        Some(())
    }

    /// Asks for about the timestamp of a record that the reader has seen.
    async fn by_time(&mut self) -> Option<()> {
        let near = self.timestamps.range(self.maker.rng.random_range(0..=self.next)..).next().map_or(0, |(_, ms)| *ms);
        let asked = (near + self.maker.rng.random_range(0..=1)).max(0);
        let called_ns = now_ns();
        let listed = self.list(asked).await?;
        let Maker { world, place, .. } = &self.maker;
        check_listed(&self.maker, *place, called_ns, asked, &listed, created_ms);
        world.fired("kafka_offset_by_time");
        Some(())
    }

    async fn newest(&mut self) -> Option<()> {
        let called_ns = now_ns();
        let listed = self.list(MAX_TIMESTAMP).await?;
        check_listed(&self.maker, self.maker.place, called_ns, MAX_TIMESTAMP, &listed, created_ms);
        Some(())
    }

    async fn metadata(&mut self) -> Option<()> {
        let Maker { client, place, .. } = self.maker;
        let request = MetadataRequest { topics: None, allow_auto_topic_creation: false, ..MetadataRequest::default() };
        let response = self.session.call(request).await?;
        let topic = response.topics.iter().find(|topic| topic.name.as_deref() == Some(place.topic));
        if topic.map(|topic| topic.partitions.len()) != Some(self.maker.partitions() as usize) {
            self.maker.world.complain("topics", format!("client {client} asked for {place}, and got {topic:?}"));
        }
        Some(())
    }
}
