//! Reads a compacted partition, whose offsets have gaps, with Kafka's Fetch.

use super::reader::ReadPage;
use super::*;
use crate::client::kafka::*;
use seedlog_client::kafka::messages::READ_COMMITTED;

pub struct GapReader {
    session: KafkaSession,
    topic_id: Option<Uuid>,
}

impl GapReader {
    pub fn new(context: &ClientContext) -> GapReader {
        GapReader {
            session: KafkaSession { isolation_level: READ_COMMITTED, ..KafkaSession::new(context) },
            topic_id: None,
        }
    }

    /// The next records from `offset` on. `None` if the node gave no usable response.
    pub(super) async fn fetch(
        &mut self,
        context: &ClientContext,
        node: u32,
        offset: u64,
        bytes_max: u32,
    ) -> Option<ReadPage> {
        let ClientContext { client, place, world, .. } = context;
        if self.session.caller.node() != node {
            self.session.connection = None;
            self.session.caller.move_to(node);
        }
        if self.topic_id.is_none() {
            self.topic_id = self.session.topic_id(place.topic).await;
        }

        let asked = FetchPartition {
            partition: place.partition.cast_signed(),
            offset: offset.cast_signed(),
            max_bytes: bytes_max.cast_signed(),
            ..FetchPartition::default()
        };
        let fetched = self.session.fetch(place.topic, self.topic_id?, asked, 100).await?;
        // The operator of a mirror may delete the copy.
        let is_gone = view(world, *place, |it| it.is_deleted || offset < it.start());
        if is_gone {
            return None;
        }
        if fetched.error != ErrorCode::NONE {
            expect_retriable(context, "Fetch", fetched.error);
            return None;
        }

        // Several client libraries fail or hang on such a batch.
        if fetched.batches.0.iter().any(|(_, batch)| batch.count() == 0) {
            world.fail("kafka", format!("client {client} fetched offset {offset} of {place}, and got an empty batch"));
        }
        let next_offset = fetched_end(&fetched)?;
        Some(ReadPage { records: fetched_records(context, fetched, offset), next_offset })
    }
}
