//! An idempotent producer with five requests in flight. A request has one batch for each of some partitions. The
//! producer sends a batch again until it gets a final response. Each record must be in the log at most once, in order.

use super::*;
use seedlog_client::kafka::messages::{InitProducerIdRequest, ProducePartition, ProduceRequest, ProducedPartition};
use seedlog_client::{IN_FLIGHT_MAX as WINDOW_MAX, Produced, ProducerSequence};
use seedlog_records::Batch;

/// A batch that the producer has not finished with.
struct PendingBatch {
    call: CallId,
    batch: Batch,
    /// Whether a try may have appended the batch.
    may_be_written: bool,
}

/// The state of one producer id and epoch.
struct EpochState {
    /// Counts the ids and epochs of this client.
    life: u64,
    /// By partition: the position of the next new batch, and the open batches.
    next: Vec<ProducerSequence>,
    open: Vec<Vec<PendingBatch>>,
    /// The number of records so far, in all partitions.
    record_count: u64,
}

pub async fn produce(mut context: ClientContext) {
    let mut session = KafkaSession::new(&context);
    let mut life = 0;
    let mut last = None;
    while !context.is_over() {
        context.back_off().await;
        let Some(start) = start(&mut context, &mut session, last).await else { continue };
        life += 1;
        last = Some(start);
        let open = (0..context.partitions()).map(|_| Vec::new()).collect();
        let mut epoch = EpochState { life, next: vec![start; context.partitions() as usize], open, record_count: 0 };
        while !context.is_over() && epoch.exchange(&mut context, &mut session).await {}
        for open in epoch.open.iter().flatten().filter(|open| !open.may_be_written) {
            context.world.lock().history[open.call].outcome = Outcome::Refused;
        }
        if context.world.lock().forgets_producers {
            // The other producers must get some room to write.
            madsim::time::sleep(draw_pause(400, &mut context.rng)).await;
        }
    }
}

/// The position of the first batch: in the next epoch, with a new id, or with an id that the log has forgotten long
/// ago.
async fn start(
    context: &mut ClientContext,
    session: &mut KafkaSession,
    last: Option<ProducerSequence>,
) -> Option<ProducerSequence> {
    // A log that forgets a producer also forgets its epoch.
    let keeps_epochs = !context.world.lock().forgets_producers;
    match (context.rng.random_range(0..3), last) {
        (0, Some(last)) if keeps_epochs => Some(ProducerSequence { epoch: last.epoch + 1, sequence: 0, ..last }),
        (1, _) => {
            let sequence = ProducerSequence::SEQUENCE_MAX - context.rng.random_range(0..8);
            Some(ProducerSequence { id: context.rng.random_range(1..1 << 63), epoch: 0, sequence })
        }
        _ => {
            let response = session.call(InitProducerIdRequest::default()).await?;
            if response.error != ErrorCode::NONE {
                expect_retriable(context, "InitProducerId", response.error);
                session.switch_node();
                return None;
            }
            Some(ProducerSequence { id: response.producer_id.cast_unsigned(), epoch: 0, sequence: 0 })
        }
    }
}

impl EpochState {
    /// Adds batches, and sends all open ones. Returns false if the producer gives up this epoch.
    async fn exchange(&mut self, context: &mut ClientContext, session: &mut KafkaSession) -> bool {
        let added = self.add_batches(context);
        let responses = session.exchange(&mut self.requests(context.place)).await;
        // Kafka clients continue at any sequence after the log has forgotten them, so a repeat may be appended twice.
        let may_repeat = !context.world.lock().forgets_producers;
        // The client sometimes acts as if the responses were lost.
        let keeps_acked = may_repeat && context.rng.random_bool(0.05);
        let mut goes_on = context.rng.random_bool(0.95);
        for (number, open) in (0..).zip(&mut self.open) {
            let mut answers = responses.iter().map(|response| {
                response.topics.iter().flat_map(|topic| &topic.partitions).find(|it| it.partition == number)
            });
            let mut acked = 0;
            let mut is_first = true;
            for open in open.iter_mut() {
                let error = open.handle_response(context, answers.next().flatten(), is_first);
                goes_on &= error != ErrorCode::POLICY_VIOLATION;
                is_first &= error == ErrorCode::NONE;
                acked += usize::from(is_first);
            }
            open.drain(..if keeps_acked { 0 } else { acked });
            goes_on &= may_repeat || open.iter().all(|open| !open.may_be_written);
        }
        if self.open.iter().any(|open| !open.is_empty()) {
            if context.rng.random_bool(0.7) {
                session.switch_node();
            }
            context.back_off().await;
        }

        for _ in 0..added {
            if !context.is_over() {
                context.pause().await;
            }
        }
        goes_on
    }

    /// Makes new batches, and returns their number.
    fn add_batches(&mut self, context: &mut ClientContext) -> usize {
        let mut added = 0;
        for _ in 0..[1, 2, WINDOW_MAX, 2 * WINDOW_MAX][context.rng.random_range(0..4)] {
            let partition = context.choose_partition() as usize;
            if self.open[partition].len() == WINDOW_MAX {
                continue;
            }

            let life = self.life;
            let sequence = Some(self.record_count);
            let (call, records) =
                context.prepare_produce(Produce { sequence, life, in_order: Some(life), ..Produce::default() });
            let batch = requests::draw_batch(&records, &mut context.rng);
            let next = &mut self.next[partition];
            let position = std::mem::replace(next, next.after(batch.count()));
            self.record_count += u64::from(batch.count());
            self.open[partition].push(PendingBatch {
                call,
                batch: batch.with_producer(Some(position)),
                may_be_written: false,
            });
            added += 1;
        }
        added
    }

    /// The first request has the first open batch of each partition, and so on.
    fn requests(&self, place: TopicPartition) -> Vec<ProduceRequest> {
        let request = |nth: usize| {
            let partitions = (0..).zip(&self.open).filter_map(|(partition, open)| {
                Some(ProducePartition { partition, batch: open.get(nth)?.batch.bytes().clone() })
            });
            ProduceRequest { topics: by_topic(place, partitions.collect()), ..ProduceRequest::default() }
        };
        (0..self.open.iter().map(Vec::len).max().unwrap_or(0)).map(request).collect()
    }
}

impl PendingBatch {
    /// Records the response, and returns its code. `is_first` says that all earlier batches of the partition are
    /// acknowledged.
    fn handle_response(
        &mut self,
        context: &ClientContext,
        answer: Option<&ProducedPartition>,
        is_first: bool,
    ) -> ErrorCode {
        let ClientContext { world, client, .. } = context;
        let call = self.call;
        let (error, first_offset) = answer.map_or((ErrorCode::REQUEST_TIMED_OUT, -1), |it| (it.error, it.base_offset));
        match error {
            ErrorCode::NONE => {
                let TopicPartition { topic_id, partition, .. } = call.place;
                let first_offset = first_offset.cast_unsigned();
                let count = self.batch.count();
                let is_repeated = matches!(world.lock().history[call].outcome, Outcome::Acked { .. });
                world.count(if is_repeated { "kafka_batch_repeated" } else { "kafka_batch_acked" });
                if self.batch.producer().is_some_and(|it| it.after(count).sequence < it.sequence) {
                    world.count("kafka_sequence_wrapped");
                }
                record_produce_response(
                    world,
                    *client,
                    call,
                    &Ok(Produced { first_offset, count, partition, topic_id, repeated: false }),
                );
            }
            // librdkafka stops, and the Java client sends the records again in a new epoch.
            ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER if is_first => {
                let what = format!("call {call} of client {client} got {error:?}, and no earlier batch is open");
                world.fail("exactly once", what);
            }
            // A fenced topic responds with `POLICY_VIOLATION`.
            ErrorCode::OUT_OF_ORDER_SEQUENCE_NUMBER | ErrorCode::POLICY_VIOLATION => {
                world.event(format!("producer {client} call {call}: {error:?}"));
            }
            error => expect_retriable(context, &format!("call {call}"), error),
        }
        self.may_be_written |= matches!(error, ErrorCode::NONE | ErrorCode::REQUEST_TIMED_OUT);
        error
    }
}
