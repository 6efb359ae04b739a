//! A client that writes thousands of records and only then reads them, a part at each node. The node at which its tail
//! resumes may not have that offset yet.

use super::*;
use seedlog_api::v1::ConsumeRequest;
use seedlog_api::v1::log_client::LogClient;
use seedlog_runtime::clock;

const BATCHES: usize = 8;
const BATCH_RECORDS: u32 = 260;

pub async fn fall_behind(mut context: ClientContext) {
    let world = context.world.clone();
    let number = context.client;
    let mut caller = context.caller();
    context.plan.traffic.record_bytes_max = 0;
    madsim::time::sleep(draw_pause(context.plan.trouble_ms / 4, &mut context.rng)).await;
    let mut written = Vec::new();
    for _ in 0..2 * BATCHES {
        if context.is_over() || written.len() == BATCHES {
            break;
        }

        let (call, records) = context.prepare_produce_of(BATCH_RECORDS, Produce::default());
        let answer = caller.client().produce(records).await;
        record_produce_response(&world, number, call, &answer);
        if let Ok(produced) = answer {
            written.push(produced.first_offset);
            read(&mut context, produced.first_offset + 1, 1).await;
        } else {
            caller.fail_over();
            madsim::time::sleep(Duration::from_secs(1)).await;
        }
    }

    let Some(mut next) = written.first().copied() else { return };
    let Some(last) = written.last() else { return };
    let end = last + u64::from(BATCH_RECORDS);
    while next < end && !context.is_over() {
        let count = context.rng.random_range(600..1_200).min(end - next);
        next = read(&mut context, next, count).await;
        context.back_off().await;
    }
    if next >= end {
        world.count("slow_tail_caught_up");
    }
}

/// Reads up to `count` records from any node, and returns the next offset.
async fn read(context: &mut ClientContext, from: u64, count: u64) -> u64 {
    let ClientContext { client, place, rng, plan, world, .. } = context;
    // With 0, each message has one record, as for the clients of the book. The client library never asks for that.
    let node = rng.random_range(1..=plan.nodes);
    let max_records = [0, 1, 4_096][rng.random_range(0..3)];
    let mut read = Vec::new();
    let mut next = from;
    let call = ReadProtocol::Grpc.call_now();
    let reading = async {
        let mut log = LogClient::new(seedlog_runtime::rpc::channel(&address(plan.site, node)).expect("an address"));
        let topic = place.topic.to_owned();
        let topic_id = Some(place.topic_id);
        let partition = Some(place.partition);
        let request =
            ConsumeRequest { topic, topic_id, partition, offset: from, max_records, ..ConsumeRequest::default() };
        let mut tail = log.consume_stream(request).await?.into_inner();
        while next < from + count
            && let Some(answer) = tail.message().await?
        {
            read.extend(answer.record.into_iter().chain(answer.records));
            next = from + read.len() as u64;
        }
        Ok(())
    };
    if let Ok(Err(status)) = clock::timeout(RESPONSE_TIMEOUT, reading).await
        && let Some(ApiError::OffsetOutOfRange { first, .. }) = ApiError::from_status(&status)
    {
        next = next.max(first);
    }
    if let Some(first) = read.first().filter(|first| first.offset != from) {
        world.fail("in order", format!("client {client} resumed at offset {from}, and got {}", first.offset));
    }
    fetcher::record_read(world, *client, *place, call, read);
    next
}
