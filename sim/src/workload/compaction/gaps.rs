//! Fetches from a compacted partition.

use super::reader::Read;
use super::*;
use crate::client::kafka::*;
use seedlog_client::kafka::messages::READ_COMMITTED;

pub struct GapReader {
    session: Session,
    topic_id: Option<Uuid>,
}

impl GapReader {
    pub fn new(maker: &Maker) -> GapReader {
        GapReader { session: Session { isolation_level: READ_COMMITTED, ..Session::new(maker) }, topic_id: None }
    }

    /// The next records from `offset` on. `None` if the node gave no usable response.
    pub(super) async fn fetch(&mut self, maker: &Maker, node: u32, offset: u64, bytes_max: u32) -> Option<Read> {
        let Maker { client, place, world, .. } = maker;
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
            expect_retriable(maker, "Fetch", fetched.error);
            return None;
        }

        // Several client libraries fail or hang on such a batch.
        if fetched.batches.0.iter().any(|(_, batch)| batch.count() == 0) {
            world.complain(
                "kafka",
                format!("client {client} fetched offset {offset} of {place}, and got an empty batch"),
            );
        }
        let next_offset = fetched_end(&fetched)?;
        Some(Read { records: fetched_records(maker, fetched, offset), next_offset })
    }
}
