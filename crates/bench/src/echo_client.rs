//! Measures the echo server with the unchanged generated client.

use crate::args::{Calls, Shape};
use crate::echo_server::{CONNECTION_WINDOW_BYTES, MESSAGE_BYTES_MAX, STREAM_WINDOW_BYTES};
use crate::error::{BenchError, io};
use crate::figures::{Figures, Recorder, value};
use seedlog_api::v1::log_client::LogClient;
use seedlog_api::v1::{ConsumeRequest, ProduceRequest, Record};
use std::sync::Arc;
use std::time::Instant;
use tokio::sync::{Semaphore, mpsc};
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::{Channel, Endpoint};

type Client = LogClient<Channel>;

pub fn run(args: &Calls) -> Result<Figures, BenchError> {
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build().map_err(io("tokio"))?;
    runtime.block_on(async {
        let endpoint = Endpoint::from_shared(format!("http://{}", args.addr))?
            .tcp_nodelay(true)
            .initial_stream_window_size(STREAM_WINDOW_BYTES)
            .initial_connection_window_size(CONNECTION_WINDOW_BYTES);
        let client = LogClient::new(endpoint.connect().await?)
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
            .max_encoding_message_size(MESSAGE_BYTES_MAX);

        let recorder = Recorder::start(args.warm_up, args.seconds);
        let recorder = match args.shape {
            Shape::Unary => unary(client, args, recorder).await,
            Shape::Stream => stream(client, args, recorder).await,
            Shape::Consume => consume(client, args, recorder).await,
        };
        Ok(recorder.map_err(Box::new)?.figures())
    })
}

fn request(args: &Calls) -> ProduceRequest {
    let record = Record { value: value(args.size).into(), ..Record::default() };
    match args.batch {
        1 => ProduceRequest { record: Some(record), ..ProduceRequest::default() },
        batch => ProduceRequest { records: vec![record; batch as usize], ..ProduceRequest::default() },
    }
}

async fn unary(client: Client, args: &Calls, mut all: Recorder) -> Result<Recorder, tonic::Status> {
    let (records, bytes) = records_and_bytes(args);
    let mut tasks = Vec::new();
    for _ in 0..args.in_flight {
        let mut client = client.clone();
        let request = request(args);
        let mut recorder = all.clone();
        tasks.push(tokio::spawn(async move {
            while recorder.is_running() {
                let made = Instant::now();
                client.produce(request.clone()).await?;
                recorder.call(made, records, bytes);
            }
            Ok::<_, tonic::Status>(recorder)
        }));
    }

    for task in tasks {
        all.add(&task.await.expect("no task panics")?);
    }
    Ok(all)
}

async fn stream(mut client: Client, args: &Calls, mut recorder: Recorder) -> Result<Recorder, tonic::Status> {
    let (requests, requested) = mpsc::channel(1);
    let window = Arc::new(Semaphore::new(args.in_flight as usize));
    let (made, mut outstanding) = mpsc::unbounded_channel();
    let mut responses = client.produce_stream(ReceiverStream::new(requested)).await?.into_inner();

    let request = request(args);
    let timer = recorder.clone();
    tokio::spawn(async move {
        while let Ok(permit) = window.clone().acquire_owned().await
            && timer.is_running()
        {
            if made.send((Instant::now(), permit)).is_err() {
                return;
            }
            if requests.send(request.clone()).await.is_err() {
                return;
            }
        }
    });

    let (records, bytes) = records_and_bytes(args);
    while responses.message().await?.is_some() {
        let Some((made, _permit)) = outstanding.recv().await else { break };
        recorder.call(made, records, bytes);
    }
    Ok(recorder)
}

/// One message counts as one call. The log's client counts `batch` records as one.
async fn consume(mut client: Client, args: &Calls, mut recorder: Recorder) -> Result<Recorder, tonic::Status> {
    // The echo server uses `max_bytes` as the size of a record.
    let request = ConsumeRequest { max_records: args.batch, max_bytes: args.size, ..ConsumeRequest::default() };
    let mut responses = client.consume_stream(request).await?.into_inner();
    while recorder.is_running() {
        let made = Instant::now();
        let Some(response) = responses.message().await? else { break };
        let bytes = response.records.iter().map(|record| record.value.len() as u64).sum();
        recorder.call(made, response.records.len() as u64, bytes);
    }
    Ok(recorder)
}

fn records_and_bytes(args: &Calls) -> (u64, u64) {
    (args.batch.into(), u64::from(args.batch) * u64::from(args.size))
}
