//! Makes the measured calls through the client library.

use crate::commands::bench::args::{Mode, Shape};
use crate::commands::bench::budget::Budget;
use crate::commands::bench::figures::Recorder;
use bytes::Bytes;
use futures_util::future::join_all;
use seedlog_client::{Client, Cluster, Error, Partition, ProducerOptions, Record, Start};
use seedlog_runtime::{clock, spawn};
use std::sync::Arc;
use tokio::sync::{Semaphore, mpsc};

/// Some modes measure one node, and some the client of the whole cluster.
#[derive(Clone)]
pub struct Clients {
    pub node: Client,
    pub cluster: Cluster,
    /// The partitions of the clients' topic. A consume needs at least one record in one of them.
    pub partitions: Arc<[Partition]>,
}

/// Makes calls until the budget is used up, and returns when all have completed. Ends at the first failure.
pub async fn load(clients: &Clients, shape: Shape, budget: &Arc<Budget>) -> Result<Recorder, Error> {
    let Clients { node: client, cluster, partitions } = clients;
    let record = Record { value: value(shape.size_bytes), ..Record::default() };
    match shape.mode {
        Mode::Callers | Mode::Unary => {
            concurrently(shape.in_flight, budget, |budget| caller(clients.clone(), shape.mode, record.clone(), budget))
                .await
        }
        Mode::Producer => producer(cluster, shape, record, budget.clone()).await,
        Mode::Stream | Mode::Batch => stream(client, partitions.len() as u32, shape, record, budget.clone()).await,
        Mode::Consume => {
            let batch = u64::from(shape.batch_records);
            concurrently(shape.in_flight, budget, |budget| tail(client.clone(), partitions.clone(), batch, budget))
                .await
        }
    }
}

/// The bytes differ, because a file system may compress equal bytes.
fn value(bytes: usize) -> Bytes {
    (0..bytes as u32).map(|at| (at.wrapping_mul(2_654_435_761) >> 24) as u8).collect()
}

async fn concurrently<F>(tasks: u32, budget: &Arc<Budget>, task: impl Fn(Arc<Budget>) -> F) -> Result<Recorder, Error>
where
    F: Future<Output = Result<Recorder, Error>> + Send + 'static,
{
    let tasks: Vec<_> = (0..tasks)
        .map(|_| {
            let task = task(budget.clone());
            let budget = budget.clone();
            spawn(async move { task.await.inspect_err(|_| budget.stop()) })
        })
        .collect();

    let mut all = Recorder::new();
    for done in join_all(tasks).await {
        all.add(&done.unwrap_or(Err(Error::StreamEnded))?);
    }
    Ok(all)
}

/// Appends one record after the other, and waits for each response.
async fn caller(clients: Clients, mode: Mode, record: Record, budget: Arc<Budget>) -> Result<Recorder, Error> {
    let mut recorder = Recorder::new();
    while budget.next().await {
        let made = clock::now();
        match mode {
            Mode::Unary => _ = clients.node.produce(vec![record.clone()]).await?,
            _ => _ = clients.cluster.produce(record.clone()).await?,
        }
        recorder.call(made.elapsed(), 1, record.value.len() as u64);
        budget.done(1);
    }
    Ok(recorder)
}

async fn producer(cluster: &Cluster, shape: Shape, record: Record, budget: Arc<Budget>) -> Result<Recorder, Error> {
    let producer = cluster.producer(ProducerOptions { buffer_bytes_max: usize::MAX, ..ProducerOptions::default() });
    let window = Arc::new(Semaphore::new(shape.in_flight as usize));
    let (made, mut in_flight) = mpsc::unbounded_channel();
    let sending = spawn({
        let record = record.clone();
        let budget = budget.clone();
        async move {
            while let Ok(permit) = window.clone().acquire_owned().await
                && budget.next().await
            {
                let called = clock::now();
                let delivery = producer.send(record.clone()).await?;
                if made.send((called, delivery, permit)).is_err() {
                    break;
                }
            }
            Ok(())
        }
    });

    let mut recorder = Recorder::new();
    while let Some((called, delivery, _permit)) = in_flight.recv().await {
        delivery.await?;
        recorder.call(called.elapsed(), 1, record.value.len() as u64);
        budget.done(1);
    }
    sending.await.unwrap_or(Err(Error::StreamEnded)).map(|()| recorder)
}

async fn stream(
    client: &Client,
    partitions: u32,
    shape: Shape,
    record: Record,
    budget: Arc<Budget>,
) -> Result<Recorder, Error> {
    let records = shape.records_per_request();
    let batch = vec![record; records as usize];
    let (mut sender, mut results) = client.produce_stream().await?;
    // This window limits the requests in flight. The latency of a call must not include waiting for the client.
    let window = Arc::new(Semaphore::new(shape.in_flight as usize));
    let (made, mut in_flight) = mpsc::unbounded_channel();
    let sending = spawn({
        let budget = budget.clone();
        async move {
            let mut partition = 0;
            while let Ok(permit) = window.clone().acquire_owned().await
                && budget.next().await
                && made.send((clock::now(), permit)).is_ok()
            {
                sender.set_partition(partition);
                partition = (partition + 1) % partitions;
                sender.send(batch.clone()).await?;
            }
            Ok(())
        }
    });

    let mut recorder = Recorder::new();
    while let Some(result) = results.next().await {
        result?;
        let Some((made, _permit)) = in_flight.recv().await else { break };
        recorder.call(made.elapsed(), records.into(), u64::from(records) * shape.size_bytes as u64);
        budget.done(records.into());
    }

    match results.take_ended_idle() {
        Some(why) => Err(why),
        None => sending.await.unwrap_or(Err(Error::StreamEnded)).map(|()| recorder),
    }
}

/// Reads one partition after the other, repeatedly.
async fn tail(
    client: Client,
    partitions: Arc<[Partition]>,
    batch: u64,
    budget: Arc<Budget>,
) -> Result<Recorder, Error> {
    let mut recorder = Recorder::new();
    let filled = (0..).zip(&*partitions).filter(|(_, partition)| partition.first_offset < partition.stable_end());
    for (number, partition) in filled.collect::<Vec<_>>().into_iter().cycle() {
        let mut tail = client.partition(number).consume_stream(Start::Offset(partition.first_offset)).await?;
        let mut position = partition.first_offset;
        let end = partition.stable_end();
        while position < end {
            if !budget.next().await {
                return Ok(recorder);
            }
            let made = clock::now();
            let mut records = 0;
            let mut bytes = 0;
            while records < batch && position < end {
                let Some(record) = tail.next_before(end).await.transpose()? else {
                    position = end;
                    break;
                };
                position = record.offset + 1;
                records += 1;
                bytes += record.value.len() as u64;
            }
            recorder.call(made.elapsed(), records, bytes);
            budget.done(records);
        }
    }
    Ok(recorder)
}
