//! A gRPC tail that waits at the end of a topic, and measures the age of each record. It does what the mode `wait` of
//! ci/benchmarks/librdkafka_client.c does.

use crate::args::WaitingTail;
use crate::error::{BenchError, io};
use crate::figures::Figures;
use seedlog_api::v1::log_client::LogClient;
use seedlog_api::v1::{ConsumeRequest, Start};
use std::time::{Duration, Instant};
use tonic::transport::Endpoint;
use tonic::{Status, Streaming};

const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);

pub fn run(args: &WaitingTail) -> Result<Figures, BenchError> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(io("tokio"))?;
    let endpoint = Endpoint::from_shared(format!("http://{}", args.addr))?.tcp_nodelay(true);
    let mut client = LogClient::new(runtime.block_on(endpoint.connect())?);
    let request = ConsumeRequest { topic: args.topic.clone(), start: Start::Latest.into(), ..Default::default() };
    let measured = async {
        let tail = client.consume_stream(request).await?.into_inner();
        measure(tail, args.records).await
    };
    Ok(runtime.block_on(measured).map_err(Box::new)?)
}

async fn measure(mut tail: Streaming<seedlog_api::v1::ConsumeResponse>, calls: usize) -> Result<Figures, Status> {
    let began = Instant::now();
    let mut ages_ns = Vec::new();
    let mut first_arrived = None;
    let mut records = 0;
    let mut bytes = 0;
    while ages_ns.len() < calls {
        let response = tokio::time::timeout(RESPONSE_TIMEOUT, tail.message()).await.unwrap_or(Ok(None))?;
        let arrived = monotonic_ns();
        let value = response.and_then(|response| response.record).map(|record| record.value).unwrap_or_default();
        let stamped = value.first_chunk().ok_or_else(|| Status::unknown("the tail got no record with a time"))?;
        let stamped = i64::from_ne_bytes(*stamped);
        records += 1;
        bytes += value.len();
        // An earlier record may have waited for the reader.
        if stamped > *first_arrived.get_or_insert(arrived) {
            ages_ns.push(arrived - stamped);
        }
    }

    let seconds = began.elapsed().as_secs_f64();
    ages_ns.sort_unstable();
    let us = |quantile: f64| ages_ns[(quantile * (calls - 1) as f64) as usize] as f64 / 1e3;
    Ok(Figures {
        records,
        records_per_s: records as f64 / seconds,
        mb_per_s: bytes as f64 / 1e6 / seconds,
        p50_us: us(0.5),
        p99_us: us(0.99),
        p99_9_us: us(0.999),
        ..Figures::default()
    })
}

/// The writer is another process, so an `Instant` would not do.
fn monotonic_ns() -> i64 {
    crate::process::clock(libc::CLOCK_MONOTONIC).expect("each system has this clock").as_nanos() as i64
}
