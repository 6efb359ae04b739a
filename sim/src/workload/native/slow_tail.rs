//! A client that writes thousands of records and only then reads them, a part at each node. The node at which its tail
//! resumes may not have that offset yet.

use super::*;
use seedlog_api::v1::ConsumeRequest;
use seedlog_api::v1::log_client::LogClient;
use seedlog_runtime::clock;

const BATCHES: usize = 8;
const BATCH_RECORDS: u32 = 260;

pub async fn fall_behind(mut maker: Maker) {
    let world = maker.world.clone();
    let number = maker.client;
    let mut caller = maker.caller();
    maker.plan.traffic.record_bytes_max = 0;
    madsim::time::sleep(pause(maker.plan.trouble_ms / 4, &mut maker.rng)).await;
    let mut written = Vec::new();
    for _ in 0..2 * BATCHES {
        if maker.is_over() || written.len() == BATCHES {
            break;
        }

        let (call, records) = maker.call_with(BATCH_RECORDS, Produce::default());
        let answer = caller.client().produce(records).await;
        answered(&world, number, call, &answer);
        if let Ok(produced) = answer {
            written.push(produced.first_offset);
            read(&mut maker, produced.first_offset + 1, 1).await;
        } else {
            caller.failed();
            madsim::time::sleep(Duration::from_secs(1)).await;
        }
    }

    let Some(mut next) = written.first().copied() else { return };
    let Some(last) = written.last() else { return };
    let end = last + u64::from(BATCH_RECORDS);
    while next < end && !maker.is_over() {
        let count = maker.rng.random_range(600..1_200).min(end - next);
        next = read(&mut maker, next, count).await;
        maker.back_off().await;
    }
    if next >= end {
        world.fired("slow_tail_caught_up");
    }
}

/// Reads up to `count` records from any node, and returns the next offset.
async fn read(maker: &mut Maker, from: u64, count: u64) -> u64 {
    let Maker { client, place, rng, plan, world, .. } = maker;
    // With 0, each message has one record, as for the clients of the book. The client library never asks for that.
    let node = rng.random_range(1..=plan.nodes);
    let max_records = [0, 1, 4_096][rng.random_range(0..3)];
    let mut read = Vec::new();
    let mut next = from;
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
    if let Ok(Err(status)) = clock::timeout(PATIENCE, reading).await
        && let Some(ApiError::OffsetOutOfRange { first, .. }) = ApiError::from_status(&status)
    {
        next = next.max(first);
    }
    if let Some(first) = read.first().filter(|first| first.offset != from) {
        world.complain("in order", format!("client {client} resumed at offset {from}, and got {}", first.offset));
    }
    fetcher::note(world, *client, *place, read);
    next
}
