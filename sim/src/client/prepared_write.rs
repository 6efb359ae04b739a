//! [`PreparedWrite`]: a record of a given size, for workloads in which the size matters.

use crate::client::kafka::*;
use crate::client::*;
use seedlog_client::kafka::messages::{ProducePartition, ProduceRequest};
use seedlog_client::{Produced, ProducerSequence};

/// A produce call that is in the history, and has not been sent yet.
pub struct PreparedWrite {
    call: CallId,
    value: Vec<u8>,
}

impl PreparedWrite {
    /// The value has a unique beginning and `random_bytes` more, which compression cannot shrink.
    pub fn new(context: &mut ClientContext, random_bytes: usize) -> PreparedWrite {
        let ClientContext { client, world, place, rng, .. } = context;
        let mut value = format!("{client} to {place}:{:x}:", rng.random::<u64>()).into_bytes();
        value.extend((0..random_bytes).map(|_| rng.random::<u8>()));
        let call = Produce { client: *client, values: vec![value.clone()], called_ns: now_ns(), ..Produce::default() };
        PreparedWrite { call: world.record_produce(*place, call), value }
    }

    /// Sends the record with gRPC, and returns its offset if it is acknowledged.
    pub async fn send(self, context: &ClientContext, client: &Client) -> Option<u64> {
        let response = client.produce(vec![Record { value: self.value.into(), ..Record::default() }]).await;
        record_produce_response(&context.world, context.client, self.call, &response);
        response.ok().map(|produced| produced.first_offset)
    }

    /// As [`PreparedWrite::send`], with Kafka's protocol.
    pub async fn send_with_kafka(
        self,
        context: &ClientContext,
        session: &mut KafkaSession,
        producer: Option<ProducerSequence>,
    ) -> Option<u64> {
        let TopicPartition { topic_id, partition, .. } = context.place;
        let batch = seedlog_records::Batch::from_iter([&self.value]).with_producer(producer).bytes().clone();
        let topics = by_topic(context.place, vec![ProducePartition { partition: partition.cast_signed(), batch }]);
        let mut response = session.call(ProduceRequest { topics, ..ProduceRequest::default() }).await?;
        let produced = response.topics.pop()?.partitions.pop().filter(|it| it.error == ErrorCode::NONE)?;

        let first_offset = produced.base_offset.cast_unsigned();
        let produced = Produced { first_offset, count: 1, partition, topic_id, repeated: false };
        record_produce_response(&context.world, context.client, self.call, &Ok(produced));
        Some(first_offset)
    }
}
