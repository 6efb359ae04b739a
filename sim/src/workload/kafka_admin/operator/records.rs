//! The operator's writes and reads: `acks=0`, batches out of order, old epochs, trims, and timestamps.

use super::*;
use crate::client::kafka::list_offsets::{check_listed, time_of};
use rand::seq::SliceRandom as _;
use seedlog_client::ProducerSequence;
use seedlog_client::kafka::messages::{
    DeleteRecordsRequest, EARLIEST, InitProducerIdRequest, LATEST, ListOffsetsRequest, MAX_TIMESTAMP, OffsetQuery,
    ProduceOptions, ProducePartition, ProduceRequest, TrimPoint,
};
use seedlog_records::Batch;

const BATCH_RECORDS: u32 = 2;
/// A healthy cluster commits a few batches within this time.
const COMMITTED_WITHIN: Duration = Duration::from_millis(1_000);

/// A request with one batch, and the value of its records.
#[derive(Clone)]
struct PreparedWrite {
    request: ProduceRequest,
    value: String,
}

impl Operator {
    fn prepare_write(&mut self, acks: i16, producer: Option<ProducerSequence>) -> PreparedWrite {
        self.serial += 1;
        let value = format!("{}.{}", self.context.client, self.serial);
        let record = |_| {
            let timestamp_ms = Some(self.context.rng.random_range(0..20));
            self.context.vary(Record { value: value.clone().into(), timestamp_ms, ..Record::default() })
        };
        let records: Vec<Record> = (0..BATCH_RECORDS).map(record).collect();
        let batch = crate::client::requests::draw_batch(&records, &mut self.context.rng);
        let partition = ProducePartition { partition: 0, batch: batch.with_producer(producer).bytes().clone() };
        let options = ProduceOptions { acks, ..ProduceOptions::default() };
        PreparedWrite {
            request: ProduceRequest { options, topics: by_topic(self.context.place, vec![partition]) },
            value,
        }
    }

    /// All records that the partition has ever had.
    fn committed(&self) -> Vec<Record> {
        let model = &self.context.world.lock().model;
        model
            .partition(self.context.place)
            .iter()
            .flat_map(|it| it.records.values())
            .map(|it| it.record.clone())
            .collect()
    }

    /// The first record of each copy of the batch in the partition.
    fn copies(&self, write: &PreparedWrite) -> Vec<Record> {
        self.committed()
            .into_iter()
            .filter(|record| record.value == write.value)
            .step_by(BATCH_RECORDS as usize)
            .collect()
    }

    /// The node must send no response. If it keeps the connection open, it must append all batches in their order.
    pub(super) async fn produce_without_acks(&mut self) -> Option<()> {
        self.list_offsets(LATEST).await?;
        let writes = [(); 3].map(|()| self.prepare_write(0, None));
        let mut connection = self.session.connection.take()?;
        let response = clock::timeout(COMMITTED_WITHIN, async {
            for write in &writes {
                connection.send(&write.request).await?;
            }
            connection.receive::<ProduceRequest>().await
        });
        let response = response.await;

        self.api = Api::Produce;
        self.expect("a response for acks=0:", matches!(response, Ok(Ok(_))), false);
        if response.is_err() && self.has_topic() && self.context.world.is_healthy_since(self.called_ns) {
            let offsets: Vec<u64> = writes.iter().flat_map(|write| self.copies(write)).map(|it| it.offset).collect();
            self.expect(
                "number and order of the batches with acks=0",
                (offsets.len(), offsets.is_sorted()),
                (writes.len(), true),
            );
            self.context.world.count("kafka_written_without_acks");
        }
        Some(())
    }

    /// Sends two batches of each of two epochs twice, in any order and to any node.
    pub(super) async fn produce_out_of_order(&mut self) -> Option<()> {
        if self.context.world.lock().forgets_producers {
            let write = self.prepare_write(1, None);
            return self.produce(&write, ErrorCode::NONE).await;
        }
        let registered = self.call(InitProducerIdRequest::default()).await?;
        self.succeeded(registered.error)?;
        let mut next = ProducerSequence { id: registered.producer_id.cast_unsigned(), epoch: 0, sequence: 0 };

        let positions =
            [0, 1].map(|epoch| [0, BATCH_RECORDS].map(|sequence| ProducerSequence { epoch, sequence, ..next }));
        let mut writes: Vec<_> =
            positions.concat().into_iter().map(|at| (at, self.prepare_write(-1, Some(at)))).collect();
        writes.extend_from_within(..);
        writes.shuffle(&mut self.context.rng);
        for (position, write) in writes {
            self.context.world.event(format!("producer {} calls with {position:?}", self.context.client));
            let next_sequence = if position.epoch == next.epoch { next.sequence } else { 0 };
            if position.epoch < next.epoch {
                self.produce(&write, ErrorCode::INVALID_PRODUCER_EPOCH).await?;
                self.context.world.count("kafka_old_epoch_refused");
            } else if position.sequence > next_sequence {
                self.produce(&write, ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER).await?;
                self.context.world.count("kafka_batch_overtook");
            } else {
                self.produce(&write, ErrorCode::NONE).await?;
                next = ProducerSequence { sequence: next_sequence.max(position.sequence + BATCH_RECORDS), ..position };
            }
            if self.context.rng.random_bool(0.2) {
                self.session.switch_node();
            }
        }
        Some(())
    }

    /// A bit flips on the way, behind the fields that the checksum does not cover.
    pub(super) async fn produce_damaged(&mut self) -> Option<()> {
        const UNCHECKED_BYTES: usize = 17;
        let mut request = self.prepare_write(1, None).request;
        let batch = &mut request.topics[0].partitions[0].batch;
        let mut damaged = batch.to_vec();
        damaged[self.context.rng.random_range(UNCHECKED_BYTES..batch.len())] ^=
            1 << self.context.rng.random_range(0..8);
        *batch = damaged.into();

        let error = self.call_in_topic(request).await?.topics[0].partitions[0].error;
        self.expect("success for a damaged batch:", error == ErrorCode::NONE, false);
        self.context.count("kafka_damaged_batch_refused");
        Some(())
    }

    /// Whether each node has applied the change that gave the topic the type `LogAppendTime`.
    fn all_nodes_show_append_time(&self) -> bool {
        self.context.world.agents().iter().all(|(_, agent)| {
            let partition = crate::world::partition(agent, self.context.place);
            partition.is_some_and(|partition| partition.timestamp_types().shows_append_time(u64::MAX))
        })
    }

    async fn produce(&mut self, write: &PreparedWrite, expected: ErrorCode) -> Option<()> {
        let before = self.copies(write);
        let all_know_the_type = self.all_nodes_show_append_time();
        let produced = self.call_in_topic(write.request.clone()).await?.topics[0].partitions.remove(0);
        if produced.error.is_retriable() {
            return None;
        }
        self.expect("the code", produced.error, expected);

        let copies = self.copies(write);
        if produced.error != ErrorCode::NONE {
            self.expect("the copies of a refused batch", copies.len(), before.len());
            return Some(());
        }
        self.expect(
            "the offset",
            vec![produced.base_offset],
            copies.iter().map(|it| it.offset.cast_signed()).collect(),
        );
        // The node leaves out the append time if it cannot read the batch, or would have to read a repeated one.
        let is_healthy = self.context.world.is_healthy_since(self.called_ns);
        let may_lack_time = !before.is_empty() || !is_healthy || !all_know_the_type;
        if produced.log_append_time_ms != -1 || !may_lack_time {
            let written = copies.first()?;
            let time_ms = if time_of(written) == written.append_time_ms { written.append_time_ms } else { -1 };
            self.expect("the append time", produced.log_append_time_ms, time_ms);
        }
        Some(())
    }

    pub(super) async fn delete_records(&mut self) -> Option<()> {
        let place = self.context.place;
        let end = self.context.world.applied_end(place).cast_signed();
        let offset = self.context.rng.random_range(LATEST..=end + 1);
        let request =
            DeleteRecordsRequest { topics: by_topic(place, vec![TrimPoint { partition: 0, offset }]), timeout_ms: 0 };
        let start = self.context.world.start_offset(place).cast_signed();
        let trimmed = self.call_in_topic(request).await?.topics[0].partitions.remove(0);
        if trimmed.error == ErrorCode::OFFSET_OUT_OF_RANGE && offset > end {
            return Some(());
        }
        self.succeeded(trimmed.error)?;

        // A delayed request may have trimmed more.
        let least = start.max(if offset == LATEST { end } else { offset });
        self.verify(place, |model| {
            let offsets = &model.partition(place)?.offsets;
            offsets.check_linearizable(self.called_ns, trimmed.low_watermark, |offsets| {
                offsets.start.cast_signed().max(least)
            })
        });
        if self.context.world.is_healthy_since(self.called_ns) {
            self.expect("the start", self.context.world.start_offset(place).cast_signed(), least);
        }
        self.list_offsets(EARLIEST).await
    }

    async fn list_offsets(&mut self, timestamp: i64) -> Option<()> {
        let topics = by_topic(self.context.place, vec![OffsetQuery { timestamp, ..OffsetQuery::default() }]);
        let listed = self.call_in_topic(ListOffsetsRequest { topics, ..Default::default() }).await?.topics[0]
            .partitions
            .remove(0);
        self.succeeded(listed.error)?;
        check_listed(&self.context, self.context.place, self.called_ns, timestamp, &listed);
        Some(())
    }

    /// Searches for about the timestamp of a record, and fetches this record.
    pub(super) async fn read_times(&mut self) -> Option<()> {
        let write = self.prepare_write(1, None);
        self.produce(&write, ErrorCode::NONE).await?;
        let committed = self.committed();
        let record = committed.get(self.context.rng.random_range(0..committed.len().max(1)))?;
        let timestamp = time_of(record) + self.context.rng.random_range(0..=1);
        self.list_offsets(timestamp).await?;
        if !self.session.uses_old_versions {
            self.list_offsets(MAX_TIMESTAMP).await?;
        }

        let id = self.session.topic_id(SCRATCH_TOPIC).await?;
        let asked = FetchPartition { offset: record.offset.cast_signed(), ..FetchPartition::default() };
        let fetched = self.session.fetch(SCRATCH_TOPIC, id, asked, 0).await?;
        if !self.has_topic() {
            return None;
        }

        let (first_offset, batch) = fetched.batches.0.first()?;
        let times = committed.iter().skip(*first_offset as usize).take(BATCH_RECORDS as usize).map(time_of);
        self.api = Api::Fetch;
        self.expect("the timestamp", Some(Batch::timestamp_ms_max_of(batch.bytes())), times.max());
        if time_of(record) == record.append_time_ms {
            self.context.world.count("kafka_append_time_read");
        }
        Some(())
    }
}
