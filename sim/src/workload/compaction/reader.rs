//! Consumers that read a compacted partition from its start into a table. They change the kind of request as they go.

use super::*;
use crate::model::{Mismatch, Removal, Table};
use crate::workload::compaction::gaps::GapReader;
use seedlog_client::{Fetch, Start};

struct TableBuilder {
    context: ClientContext,
    caller: Caller,
    kafka: GapReader,
    /// Mean pause between two requests. With 0, the requests are large, too.
    pause_ms_mean: u64,
}

/// The result of one request.
pub(super) struct ReadPage {
    pub records: Vec<Record>,
    pub next_offset: u64,
}

impl ReadPage {
    fn of(records: Vec<Record>) -> Option<ReadPage> {
        Some(ReadPage { next_offset: records.last()?.offset + 1, records })
    }
}

/// Builds one table after another until the clients stop. Some builds take longer than the retention of tombstones.
pub async fn build_tables(context: ClientContext) {
    let mut reader =
        TableBuilder { caller: context.caller(), kafka: GapReader::new(&context), context, pause_ms_mean: 0 };
    while !reader.context.is_over() {
        clock::sleep(draw_pause(600, &mut reader.context.rng)).await;
        reader.pause_ms_mean = [0, 40, 250][reader.context.rng.random_range(0..3usize)];
        reader.build_table().await;
    }
}

/// Builds a table from one node, once that has applied all compactions so far.
pub async fn read_replica(context: ClientContext, node: u32) {
    let revision = view(&context.world, context.place, |it| it.layout.revision);
    while context.world.lock().model.applied_ns(node, revision).is_none() {
        clock::sleep(POLL_EVERY).await;
    }

    let caller = Caller::pinned_to(&context.plan, node).at(context.place);
    TableBuilder { caller, kafka: GapReader::new(&context), context, pause_ms_mean: 0 }.build_table().await;
}

impl TableBuilder {
    /// Gives up if a trim overtakes the consumer, or if the topic is deleted.
    async fn build_table(&mut self) {
        let ClientContext { client, place, .. } = self.context;
        let world = self.context.world.clone();
        let mut unread = view(&world, place, |it| it.start()..it.stable_end());
        let mut table = Table::default();
        // The counted time of the oldest state that a node may have served.
        let mut began_ms = u64::MAX;

        while !unread.is_empty() {
            clock::sleep(draw_pause(self.pause_ms_mean, &mut self.context.rng)).await;
            if view(&world, place, |it| it.is_deleted || it.start() > unread.start) {
                return;
            }

            let connection = self.caller.client().clone();
            let protocol = if self.context.rng.random_ratio(1, 3) { ReadProtocol::Kafka } else { ReadProtocol::Grpc };
            let call = protocol.call_now();
            let called_ms = self.counted_ms();
            let Ok(Some(read)) = clock::timeout(RESPONSE_TIMEOUT, self.read(connection, call, unread.start)).await
            else {
                self.caller.fail_over();
                self.context.back_off().await;
                continue;
            };

            self.check(unread.start, &read, call);
            began_ms = began_ms.min(called_ms).min(self.counted_ms());
            for record in &read.records {
                table.apply(record);
            }
            unread.start = read.next_offset;
        }

        world.verify("table", format_args!("client {client} built a table"), |model| {
            let retention_ms =
                model.topic(CHANGELOG).now().as_ref().map_or(0, |it| it.numeric_config("delete.retention.ms"));
            model.partition(place)?.check_table(&table, unread.start, began_ms.saturating_add(retention_ms))
        });
        world.count("table_built");
    }

    /// The counted time in the state of the current node.
    fn counted_ms(&self) -> u64 {
        let agent = self.context.world.agent(self.caller.node());
        agent.map_or(0, |agent| agent.node().monitor().state().ages.counted_ms())
    }

    /// `None` if the node gave no usable response.
    async fn read(&mut self, client: Client, call: ReadCall, offset: u64) -> Option<ReadPage> {
        let rng = &mut self.context.rng;
        let start = Start::Offset(offset);
        let fetch = if self.pause_ms_mean == 0 {
            Fetch { start, records_max: 256, bytes_max: 1 << 20, wait: Duration::ZERO }
        } else {
            requests::draw_fetch(start, Duration::ZERO, rng)
        };
        if let ReadProtocol::Kafka = call.protocol {
            return self.kafka.fetch(&self.context, self.caller.node(), offset, fetch.bytes_max).await;
        }
        let result = match rng.random_range(0..4) {
            0 => client.consume(offset).await.map(|record| ReadPage::of(vec![record])),
            1 => self.stream(&client, offset, fetch.records_max).await.map(ReadPage::of),
            _ => client
                .fetch_page(fetch)
                .await
                .map(|page| Some(ReadPage { records: page.records, next_offset: page.next_offset })),
        };
        match result {
            Ok(read) => read,
            Err(Error::Server(ApiError::RecordRemoved { next, .. })) => {
                Some(ReadPage { records: Vec::new(), next_offset: next })
            }
            Err(error) => {
                let ClientContext { client, place, ref world, .. } = self.context;
                check_read_error(world, client, place, &error);
                fetcher::check_trimmed(world, client, place, &error);
                fetcher::check_failed_read(
                    world,
                    call.called_ns,
                    fetcher::describe_failed_read(client, place, offset, &error),
                    &error,
                );
                None
            }
        }
    }

    /// Takes records from a stream, without waiting for new ones.
    async fn stream(&mut self, client: &Client, offset: u64, records_max: u32) -> Result<Vec<Record>, Error> {
        let end = view(&self.context.world, self.context.place, |it| {
            let readable = it.live().filter(|record| record.is_committed() && record.record.offset < it.stable_end());
            readable.last().map_or(0, |last| last.record.offset + 1)
        });
        let mut tail = client.consume_stream(Start::Offset(offset)).await?;
        let mut records: Vec<Record> = Vec::new();
        while records.len() < records_max as usize && records.last().map_or(offset, |last| last.offset + 1) < end {
            let Some(record) = tail.next().await else { break };
            records.push(record?);
        }
        Ok(records)
    }

    fn check(&self, offset: u64, read: &ReadPage, call: ReadCall) {
        let ClientContext { client, place, ref world, .. } = self.context;
        let node = self.caller.node();
        let offsets = offset..read.next_offset;
        let count = read.records.len() as u64;
        world.event(format!(
            "consumer {client} reads offsets {offsets:?} of {place} {call}: {count} records from node {node}"
        ));
        if offset + count < read.next_offset {
            world.count("gap_read");
        }

        let checked = {
            let model = &world.lock().model;
            let was_applied =
                |it: Removal| model.applied_ns(node, it.index).is_some_and(|at_ns| at_ns < call.called_ns);
            model.partition(place).expect("it has existed").check_read(offsets, &read.records, was_applied)
        };
        world.check(
            checked.map_err(|it| Mismatch { what: format!("client {client} at node {node}: {}", it.what), ..it }),
        );
    }
}
