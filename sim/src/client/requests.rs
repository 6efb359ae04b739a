//! The generator of request options. It varies the fields that must not change the meaning of a response.

use super::*;
use seedlog_client::kafka::Api;
use seedlog_client::kafka::messages::{
    FetchRequest, ListOffsetsRequest, ProduceRequest, READ_COMMITTED, TxnOffsetCommitRequest,
};
use seedlog_client::{Fetch, Start};
use seedlog_records::Batch;
use std::any::Any;

/// A gRPC read with random limits.
pub fn draw_fetch(start: Start, wait: Duration, rng: &mut ChaCha12Rng) -> Fetch {
    let records_max = if rng.random_bool(0.8) { rng.random_range(1..20) } else { 256 };
    // With 0, the node chooses the limit.
    let bytes_max = if rng.random_bool(0.1) { 0 } else { draw_bytes_max(rng) };
    Fetch { start, records_max, bytes_max, wait }
}

/// The size limit of a response: from less than a batch header to more than a segment, mostly small.
pub fn draw_bytes_max(rng: &mut ChaCha12Rng) -> u32 {
    let magnitude = rng.random_range(6..18);
    rng.random_range(1..=1 << magnitude)
}

/// A batch for a Kafka request, with a random codec.
pub fn draw_batch(records: &[Record], rng: &mut ChaCha12Rng) -> Batch {
    // The default timestamps of producers have no order.
    let now_ms = now_ns() / 1_000_000 + rng.random_range(0..1_000);
    seedlog_api::encode(records, now_ms, pick(&Compression::ALL, rng)).expect("no tombstone has a value")
}

/// Draws an API version for an old Kafka client. It precedes the flexible encoding, but has all fields that the
/// workloads need.
pub fn draw_old_version(api: Api, rng: &mut ChaCha12Rng) -> i16 {
    let newest = api.versions().rfind(|number| !api.version(*number).is_flexible).unwrap_or(0);
    let oldest = match api {
        // The first versions with zstd.
        Api::Produce => 7,
        Api::Fetch => 10,
        // The first version that does not always create topics.
        Api::Metadata => 4,
        Api::ListOffsets | Api::DescribeConfigs => 1,
        Api::InitProducerId | Api::FindCoordinator | Api::EndTxn | Api::AddPartitionsToTxn => 0,
        _ => newest,
    };
    rng.random_range(oldest..=newest)
}

/// The rack of some fetches, and of one node in some runs.
pub const RACK: &str = "zone-a";

/// Varies any Kafka request just before it is sent.
pub fn vary_kafka_request(request: &mut dyn Any, rng: &mut ChaCha12Rng) {
    if let Some(ProduceRequest { options, .. }) = request.downcast_mut() {
        // `acks=1` is as durable as `acks=all`.
        if options.acks == -1 && options.transactional_id.is_none() {
            options.acks = pick(&[-1, -1, 1], rng);
        }
        options.timeout_ms = pick(&[0, 5_000, 30_000], rng);
    } else if let Some(fetch) = request.downcast_mut::<FetchRequest>() {
        fetch.isolation_level = pick(&[fetch.isolation_level, READ_COMMITTED], rng);
        // With 0, the client asks for a fetch session.
        fetch.session_epoch = pick(&[-1, 0], rng);
        fetch.rack_id = pick(&["", "", RACK], rng).to_owned();
    } else if let Some(list) = request.downcast_mut::<ListOffsetsRequest>() {
        list.isolation_level = pick(&[list.isolation_level, READ_COMMITTED], rng);
    } else if let Some(commit) = request.downcast_mut::<TxnOffsetCommitRequest>() {
        for offset in commit.topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
            offset.leader_epoch = rng.random_range(-1..3);
        }
    }
}
