//! Consumers of the committed records of an output, with Kafka's `read_committed` and with gRPC.

use super::*;
use crate::model::{CommitStatus, Removal};
use seedlog_client::kafka::messages::READ_COMMITTED;
use seedlog_client::{Fetch, Start};

/// A reader that must be woken waits for almost as long as it would wait for any response.
const LONG_WAIT: Duration = Duration::from_millis(3_500);
/// A waiting reader must get its response within this time after its node has applied the end of the transaction.
const WOKEN_WITHIN_NS: u64 = 2_000_000_000;

pub struct OutputReader {
    context: ClientContext,
    session: KafkaSession,
    topic_id: Option<Uuid>,
    min_bytes: i32,
}

/// The result of one request. Without progress, `next_offset` is the offset of the request.
struct ReadPage {
    records: Vec<Record>,
    next_offset: u64,
}

impl OutputReader {
    pub fn new(context: ClientContext) -> OutputReader {
        OutputReader { session: KafkaSession::new(&context), context, topic_id: None, min_bytes: 1 }
    }

    /// A reader that always asks `node`.
    pub fn at(context: ClientContext, node: u32) -> OutputReader {
        let mut reader = OutputReader::new(context);
        reader.session.caller = Caller::pinned_to(&reader.context.plan, node).at(reader.context.place);
        reader
    }

    /// Follows the end until the clients stop. Now and then it goes back, to read what has been compacted since.
    pub async fn follow(mut self, min_bytes: i32) {
        self.min_bytes = min_bytes;
        let mut offset = 0;
        while !self.context.is_over() {
            let rng = &mut self.context.rng;
            clock::sleep(draw_pause(120, rng)).await;
            if rng.random_bool(0.1) {
                offset = rng.random_range(0..=offset);
            }
            let protocol = ReadProtocol::ALL[rng.random_range(0..2usize)];
            let bytes_max = requests::draw_bytes_max(rng);
            if rng.random_bool(0.2) {
                self.read_uncommitted(offset).await;
            }

            offset = offset.max(self.context.world.start_offset(self.context.place));
            offset = self.read(protocol, offset, bytes_max, Duration::from_millis(500)).await.unwrap_or(offset);
        }
    }

    pub async fn read_to_the_end(mut self, protocol: ReadProtocol) {
        let mut unread = view(&self.context.world, self.context.place, |it| it.start()..it.end());
        while !unread.is_empty() && !self.context.world.has_failed() {
            match self.read(protocol, unread.start, 1 << 20, Duration::from_millis(500)).await {
                Some(next_offset) => unread.start = next_offset,
                None => self.context.back_off().await,
            }
        }
    }

    /// Waits at the first record of a transaction that is about to end.
    pub async fn expect_waking(mut self, protocol: ReadProtocol, offset: u64) {
        let called_ns = now_ns();
        let Some(_) = self.read(protocol, offset, 1 << 20, LONG_WAIT).await else { return };

        let ClientContext { client, place, world, .. } = &self.context;
        let node = self.session.caller.node();
        let Some(CommitStatus::Committed { index } | CommitStatus::Aborted { index }) =
            view(world, *place, |it| it.records.get(&offset).map(|it| it.fate))
        else {
            return;
        };
        let Some(applied_ns) = world.lock().model.applied_ns(node, index) else { return };
        if now_ns() - applied_ns <= WOKEN_WITHIN_NS {
            world.count("woken_by_the_end_of_a_transaction");
        } else if world.is_healthy_since(called_ns) {
            let what =
                format!("entry {index} did not wake client {client} at offset {offset} of {place} ({protocol:?})");
            world.fail("live", what);
        }
    }

    /// Makes one request, and checks its response. Returns the next offset, or `None` without a usable response.
    async fn read(&mut self, protocol: ReadProtocol, offset: u64, bytes_max: u32, wait: Duration) -> Option<u64> {
        let ClientContext { client, place, .. } = self.context;
        let world = self.context.world.clone();
        let node = self.session.caller.node();
        let partition = world.agent(node).and_then(|agent| crate::world::partition(&agent, place));
        let known_end = partition.and_then(|it| it.readable_offsets().ok()).map_or(0, |offsets| offsets.end);

        let called_ns = now_ns();
        let read = match protocol {
            ReadProtocol::Kafka => self.fetch(offset, bytes_max, wait).await,
            ReadProtocol::Grpc => self.consume(offset, bytes_max, wait).await,
        };
        let Some(ReadPage { records, next_offset }) = read else {
            self.session.switch_node();
            return None;
        };

        let offsets = offset..next_offset;
        let count = records.len();
        let call = protocol.call_at(called_ns);
        world.event(format!(
            "consumer {client} reads offsets {offsets:?} of {place} {call}: {count} records from node {node}"
        ));
        let checked = {
            let model = &world.lock().model;
            let was_applied = |it: Removal| model.applied_ns(node, it.index).is_some_and(|at_ns| at_ns < called_ns);
            let partition = model.partition(place).expect("the topics stay");
            // A Kafka fetch ends after its wait, also if the bucket has not answered yet.
            let may_be_empty = matches!(protocol, ReadProtocol::Kafka) && partition.is_evicted(offset);
            let known_end = if may_be_empty { offset } else { known_end };
            partition
                .check_progress(offset, next_offset, known_end)
                .and_then(|()| partition.check_read(offsets, &records, was_applied))
        };
        let named = |it: Mismatch| Mismatch { what: format!("client {client} at node {node}: {}", it.what), ..it };
        world.check(checked.map_err(named));
        Some(next_offset)
    }

    async fn fetch(&mut self, offset: u64, bytes_max: u32, wait: Duration) -> Option<ReadPage> {
        let ClientContext { place, ref world, .. } = self.context;
        if self.topic_id.is_none() {
            self.topic_id = self.session.topic_id(place.topic).await;
        }

        let asked =
            FetchPartition { offset: offset.cast_signed(), max_bytes: bytes_max.cast_signed(), ..Default::default() };
        let request = FetchRequest {
            max_wait_ms: wait.as_millis() as i32,
            min_bytes: self.min_bytes,
            isolation_level: READ_COMMITTED,
            topics: vec![FetchTopic { name: place.topic.to_owned(), id: self.topic_id?, partitions: vec![asked] }],
            ..FetchRequest::default()
        };
        let fetched = self.session.call(request).await?.topics.pop()?.partitions.pop()?;
        if offset < world.start_offset(place) || fetched.preferred_read_replica != -1 {
            return None;
        }
        if fetched.error != ErrorCode::NONE {
            expect_retriable(&self.context, "Fetch", fetched.error);
            return None;
        }

        let next_offset = fetched_end(&fetched).unwrap_or(offset);
        if fetched.batches.0.iter().any(|(_, batch)| batch.is_control()) {
            world.count("marker_read");
        }
        Some(ReadPage { records: fetched_records(&self.context, fetched, offset), next_offset })
    }

    /// A consumer with `read_uncommitted` may skip only records that are aborted or removed.
    async fn read_uncommitted(&mut self, offset: u64) -> Option<()> {
        let ClientContext { client, place, ref world, .. } = self.context;
        let asked = FetchPartition { offset: offset.cast_signed(), max_bytes: 2 << 10, ..FetchPartition::default() };
        let fetched = self.session.fetch(place.topic, self.topic_id?, asked, 0).await?;
        let offsets = offset..fetched_end(&fetched)?;
        let records = fetched_records(&self.context, fetched, offset);
        if offsets.end > view(world, place, model::Partition::stable_end) {
            world.count("uncommitted_record_read");
        }
        world.verify(
            "atomic",
            format_args!("client {client} read the uncommitted offsets {offsets:?} of {place}"),
            |model| {
                let partition = model.partition(place)?;
                records.iter().try_for_each(|record| partition.check_record(record))?;
                let mut expected = partition.live().filter(|it| !it.is_aborted()).map(|it| it.record.offset);
                match expected.find(|it| offsets.contains(it) && records.iter().all(|record| record.offset != *it)) {
                    Some(skipped) => Err(format!("offset {skipped} is missing")),
                    None => Ok(()),
                }
            },
        );
        Some(())
    }

    async fn consume(&mut self, offset: u64, bytes_max: u32, wait: Duration) -> Option<ReadPage> {
        let ClientContext { client, place, ref world, .. } = self.context;
        let connection =
            bind_to_partition(connect_to_node(self.context.plan.site, self.session.caller.node(), 1), place);
        match connection.fetch_page(Fetch { start: Start::Offset(offset), records_max: 256, bytes_max, wait }).await {
            Ok(page) => Some(ReadPage { records: page.records, next_offset: page.next_offset }),
            Err(error) => {
                check_read_error(world, client, place, &error);
                let is_at_the_end = error.out_of_range().is_some_and(|valid| valid.start <= offset);
                is_at_the_end.then_some(ReadPage { records: Vec::new(), next_offset: offset })
            }
        }
    }
}
