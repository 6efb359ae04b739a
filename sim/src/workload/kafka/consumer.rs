//! A consumer that fetches as real ones do: each request names all its partitions, and always has the same limits.
//!
//! Beside the records, it checks the limits, that each partition gets its turn, when a response arrives, and that a
//! follower sends it back to the leader. It ignores redirects.

use super::*;
use crate::client::kafka::list_offsets::check_listed;
use seedlog_client::kafka::messages::{EARLIEST, ListOffsetsRequest, OffsetQuery};

const MAX_WAIT_MS: u64 = 3_000;
/// A healthy node responds within this time after it has applied a record. It allows for the points that delay reads.
const WOKEN_WITHIN_MS: u64 = 1_500;
/// A follower names the leader this long after the consumer has caught up, at the latest.
const SENT_BACK_WITHIN_MS: u64 = 2_000;

struct Consumer {
    context: ClientContext,
    session: KafkaSession,
    positions: Vec<FetchPosition>,
    min_bytes: usize,
    max_bytes: usize,
    partition_max_bytes: usize,
}

struct FetchPosition {
    place: TopicPartition,
    topic_id: Uuid,
    next: u64,
    /// The responses in a row, on one connection, that left out the records of this partition.
    passed_over: usize,
    /// Since when a follower has served this partition on the connection, although the consumer had caught up.
    caught_up_ns: Option<u64>,
}

pub async fn consume(mut context: ClientContext) {
    let mut session = KafkaSession::new(&context);
    let mut positions = Vec::new();
    for partition in context.plan.partitions() {
        while !context.plan.deletes(partition.0) {
            let place = context.world.lock().history.find(partition);
            if let Some((place, topic_id)) = place.zip(session.topic_id(partition.0).await) {
                positions.push(FetchPosition { place, topic_id, next: 0, passed_over: 0, caught_up_ns: None });
                break;
            }
            context.back_off().await;
        }
    }

    let mut consumer = Consumer {
        min_bytes: if context.rng.random_bool(0.8) { 1 } else { 2_000 },
        max_bytes: requests::draw_bytes_max(&mut context.rng) as usize,
        partition_max_bytes: requests::draw_bytes_max(&mut context.rng) as usize,
        context,
        session,
        positions,
    };
    loop {
        if consumer.poll().await.is_none() {
            consumer.session.switch_node();
            for position in &mut consumer.positions {
                position.passed_over = 0;
                position.caught_up_ns = None;
            }
        }
        consumer.context.back_off().await;
    }
}

fn batch_lengths(fetched: &FetchedPartition) -> impl DoubleEndedIterator<Item = usize> {
    fetched.batches.0.iter().map(|(_, batch)| batch.bytes().len())
}

impl Consumer {
    fn fail(&self, check: &'static str, what: String) {
        let Consumer { context, positions, session, .. } = self;
        let request = format!(
            "client {} sent a Fetch for {} partitions to node {}",
            context.client,
            positions.len(),
            session.caller.node()
        );
        context.world.fail(check, format!("{request}: {what}"));
    }

    fn request(&self) -> FetchRequest {
        let asked = |position: &FetchPosition| FetchPartition {
            partition: position.place.partition.cast_signed(),
            offset: position.next.cast_signed(),
            max_bytes: self.partition_max_bytes as i32,
            ..FetchPartition::default()
        };
        let topics = self.positions.chunk_by(|a, b| a.place.topic == b.place.topic).map(|positions| FetchTopic {
            name: positions[0].place.topic.to_owned(),
            id: positions[0].topic_id,
            partitions: positions.iter().map(asked).collect(),
        });
        FetchRequest {
            max_wait_ms: MAX_WAIT_MS as i32,
            min_bytes: self.min_bytes as i32,
            max_bytes: self.max_bytes as i32,
            topics: topics.collect(),
            ..FetchRequest::default()
        }
    }

    /// Returns `None` if the consumer must ask another node.
    async fn poll(&mut self) -> Option<()> {
        let called_ns = now_ns();
        let node = self.session.caller.node();
        let was_connected = self.session.connection.is_some();
        let response = self.session.call(self.request()).await;
        let is_undisturbed = was_connected && self.context.world.is_undisturbed_since(node, called_ns);
        if is_undisturbed && self.min_bytes == 1 {
            self.check_delay(node, called_ns);
        }

        let fetched: Vec<_> = response?.topics.into_iter().flat_map(|topic| topic.partitions).collect();
        if fetched.iter().map(|it| it.partition).ne(self.positions.iter().map(|it| it.place.partition.cast_signed())) {
            self.fail("kafka", "the response has other partitions".to_owned());
            return None;
        }
        self.check_sizes(&fetched);
        if is_undisturbed {
            self.check_wait(called_ns, &fetched);
        }

        // A node whose disk is stalled serves only the partitions whose next records it has already written.
        if !self.context.world.is_healthy_since(called_ns) {
            self.positions.iter_mut().for_each(|position| position.passed_over = 0);
        }

        let has_records = fetched.iter().any(|it| !it.batches.0.is_empty());
        for (nth, fetched) in fetched.into_iter().enumerate() {
            self.context.place = self.positions[nth].place;
            match fetched.error {
                ErrorCode::NONE => {
                    let FetchedPartition { preferred_read_replica, high_watermark, .. } = fetched;
                    self.take(nth, called_ns, fetched, has_records);
                    self.check_sent_back(nth, called_ns, preferred_read_replica, high_watermark.cast_unsigned());
                }
                ErrorCode::OFFSET_OUT_OF_RANGE => self.reset(nth).await?,
                error => {
                    expect_retriable(&self.context, "Fetch", error);
                    return None;
                }
            }
        }
        Some(())
    }

    /// A consumer that has caught up must not depend on a follower, unless that may be in its rack.
    fn check_sent_back(&mut self, nth: usize, called_ns: u64, preferred_replica: i32, end: u64) {
        let world = &self.context.world;
        let node = self.session.caller.node();
        let has_no_rack = world.agent(node).is_some_and(|agent| agent.node().monitor().rack().is_none());
        let must_send_back = has_no_rack && world.is_follower(node) && !self.session.uses_old_versions;
        let FetchPosition { place, next, caught_up_ns, .. } = self.positions[nth];

        let since_ns = caught_up_ns.filter(|ns| must_send_back && world.is_undisturbed_since(node, *ns));
        if since_ns.is_some_and(|ns| called_ns > ns + SENT_BACK_WITHIN_MS * 1_000_000) {
            let leader_id = world.leader().map(|(_, leader)| seedlog_raft::broker_id(leader.identity().node_id));
            if leader_id != Some(preferred_replica) {
                self.fail("kafka", format!("it has caught up in {place}, and the follower does not name the leader"));
            }
            world.count("kafka_consumer_sent_back");
        }
        let has_caught_up = must_send_back && next == end;
        self.positions[nth].caught_up_ns = since_ns.or(has_caught_up.then(now_ns)).filter(|_| preferred_replica < 0);
    }

    /// A local record of any partition must end the wait, whatever the bucket does.
    fn check_delay(&self, node: u32, called_ns: u64) {
        for (nth, &FetchPosition { place, next, .. }) in (1..).zip(&self.positions) {
            let client = self.context.client;
            let count = self.positions.len();
            let request = format_args!(
                "client {client} waited at node {node} for offset {next} of {place}, partition {nth} of the {count} in its Fetch"
            );
            self.context.world.verify("liveness", request, |model| {
                let partition = model.partition(place)?;
                let committed = partition.records.get(&next).filter(|_| !partition.is_evicted(next));
                let Some(applied_ns) = committed.and_then(|it| model.applied_ns(node, it.appended_index)) else { return Ok(()) };
                match (now_ns() - applied_ns.max(called_ns)) / 1_000_000 {
                    ..=WOKEN_WITHIN_MS => Ok(()),
                    ms => Err(format!(
                        "the request began at {:.3}s with a wait of {MAX_WAIT_MS} ms, and got no response for {ms} ms while the node had the record",
                        called_ns as f64 / 1e9
                    )),
                }
            });
        }
    }

    /// A response with too few bytes comes only at the end of the wait, or if it cannot have more.
    fn check_wait(&self, called_ns: u64, fetched: &[FetchedPartition]) {
        let is_at_end = |(fetched, position): (&FetchedPartition, &FetchPosition)| {
            let read = fetched.batches.0.last().map(|(offset, batch)| offset + i64::from(batch.count()));
            let is_served = fetched.error == ErrorCode::NONE && fetched.preferred_read_replica < 0;
            is_served && read.unwrap_or(position.next.cast_signed()) == fetched.high_watermark
        };
        let bytes: usize = fetched.iter().flat_map(batch_lengths).sum();
        let waited_ms = (now_ns() - called_ns) / 1_000_000;
        if bytes < self.min_bytes && waited_ms < MAX_WAIT_MS / 2 && fetched.iter().zip(&self.positions).all(is_at_end) {
            self.fail(
                "kafka",
                format!("it got {bytes} of at least {} bytes after only {waited_ms} ms", self.min_bytes),
            );
        }
    }

    /// A single batch may exceed a limit.
    fn check_sizes(&self, fetched: &[FetchedPartition]) {
        let lengths: Vec<usize> = fetched.iter().flat_map(batch_lengths).collect();
        if lengths.len() > 1 && lengths.iter().sum::<usize>() > self.max_bytes {
            self.fail("kafka", format!("it got batches of {lengths:?} bytes, and the limit is {}", self.max_bytes));
        }
        if fetched.iter().any(|it| batch_lengths(it).rev().skip(1).sum::<usize>() > self.partition_max_bytes) {
            let max = self.partition_max_bytes;
            self.fail("kafka", format!("it got batches of {lengths:?} bytes, and the limit for a partition is {max}"));
        }
        if fetched.iter().filter(|it| !it.batches.0.is_empty()).count() > 1 {
            self.context.world.count("kafka_fetch_of_several_partitions");
        }
    }

    fn take(&mut self, nth: usize, called_ns: u64, fetched: FetchedPartition, has_records: bool) {
        let FetchPosition { place, next, passed_over, .. } = self.positions[nth];
        let world = &self.context.world;
        let range = fetched.log_start_offset.cast_unsigned()..fetched.high_watermark.cast_unsigned();
        let is_stable = fetched.last_stable_offset == fetched.high_watermark;
        let is_redirected = fetched.preferred_read_replica >= 0;
        let records = fetched_records(&self.context, fetched, next);
        let end = next + records.len() as u64;

        // The node may lag, so any earlier range is right.
        let has_existed =
            world.lock().model.partition(place).is_ok_and(|it| it.offsets.since(0).rev().any(|had| *had == range));
        if !has_existed || !is_stable || end > range.end {
            self.fail("kafka", format!("it got offsets {next}..{end} of {place} with the range {range:?}"));
        }
        if let Some(first) = records.first().filter(|first| first.offset != next) {
            self.fail("in order", format!("it asked for offset {next} of {place}, and got {}", first.offset));
        }

        let is_evicted = world.lock().model.partition(place).is_ok_and(|it| it.is_evicted(next));
        let is_passed_over = records.is_empty() && next < range.end && !is_redirected && !is_evicted;
        if is_passed_over && passed_over > 2 * self.positions.len() {
            let others = if has_records { "only other partitions" } else { "no records" };
            self.fail(
                "liveness",
                format!("offset {next} of {place} exists, and {passed_over} responses in a row had {others}"),
            );
        }
        fetcher::record_read(world, self.context.client, place, ReadProtocol::Kafka.call_at(called_ns), records);
        self.positions[nth].next = end;
        self.positions[nth].passed_over = if is_passed_over { passed_over + 1 } else { 0 };
    }

    /// Continues at the start of the partition, as `auto.offset.reset=earliest` does.
    async fn reset(&mut self, nth: usize) -> Option<()> {
        let FetchPosition { place, next, .. } = self.positions[nth];
        if next >= self.context.world.start_offset(place) {
            self.fail("linearizable", format!("offset {next} of {place} is not trimmed, and was called out of range"));
        }

        let query =
            OffsetQuery { partition: place.partition.cast_signed(), timestamp: EARLIEST, ..OffsetQuery::default() };
        let called_ns = now_ns();
        let request = ListOffsetsRequest { topics: by_topic(place, vec![query]), ..ListOffsetsRequest::default() };
        let listed = self
            .session
            .call(request)
            .await?
            .topics
            .pop()?
            .partitions
            .pop()
            .filter(|it| it.error == ErrorCode::NONE)?;
        check_listed(&self.context, place, called_ns, EARLIEST, &listed);
        self.positions[nth].next = listed.offset.cast_unsigned();
        self.positions[nth].passed_over = 0;
        Some(())
    }
}
