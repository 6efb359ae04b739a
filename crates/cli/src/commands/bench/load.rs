//! Generates the load of `seedlog bench` in each [`Mode`], and records the latency of every call.

use super::args::{Mode, Workload};
use super::budget::CallBudget;
use super::figures::CallRecorder;
use bytes::Bytes;
use futures_util::future::join_all;
use seedlog_client::{Client, Error, Partition, ProducerOptions, Record, Start, TopicClient};
use seedlog_runtime::{clock, spawn};
use std::sync::Arc;
use tokio::sync::{Semaphore, mpsc};

/// The clients for the benchmark's topic. The modes `callers` and `producer` use `topic`; the others use `node`.
#[derive(Clone)]
pub struct BenchClients {
    pub node: Client,
    pub topic: TopicClient,
    /// The partitions of the clients' topic. A consume needs at least one record in one of them.
    pub partitions: Arc<[Partition]>,
}

/// Makes calls until the budget is used up, and returns when all have completed. Ends at the first failure.
pub async fn generate_load(
    clients: &BenchClients,
    workload: Workload,
    budget: &Arc<CallBudget>,
) -> Result<CallRecorder, Error> {
    let BenchClients { node: client, topic, partitions } = clients;
    let record = Record { value: sample_value(workload.size_bytes), ..Record::default() };
    match workload.mode {
        Mode::Callers | Mode::Unary => {
            run_concurrently(workload.in_flight, budget, |budget| {
                run_caller(clients.clone(), workload.mode, record.clone(), budget)
            })
            .await
        }
        Mode::Producer => run_producer(topic, workload, record, budget.clone()).await,
        Mode::Stream | Mode::Batch => {
            run_produce_stream(client, partitions.len() as u32, workload, record, budget.clone()).await
        }
        Mode::Consume => {
            let batch = u64::from(workload.batch_records);
            run_concurrently(workload.in_flight, budget, |budget| {
                run_consumer(client.clone(), partitions.clone(), batch, budget)
            })
            .await
        }
    }
}

/// Returns a record value with varied bytes, because a file system might compress a run of equal ones.
fn sample_value(bytes: usize) -> Bytes {
    (0..bytes as u32).map(|at| (at.wrapping_mul(2_654_435_761) >> 24) as u8).collect()
}

async fn run_concurrently<F>(
    tasks: u32,
    budget: &Arc<CallBudget>,
    task: impl Fn(Arc<CallBudget>) -> F,
) -> Result<CallRecorder, Error>
where
    F: Future<Output = Result<CallRecorder, Error>> + Send + 'static,
{
    let tasks: Vec<_> = (0..tasks)
        .map(|_| {
            let task = task(budget.clone());
            let budget = budget.clone();
            spawn(async move { task.await.inspect_err(|_| budget.stop()) })
        })
        .collect();

    let mut all = CallRecorder::new();
    for done in join_all(tasks).await {
        all.add(&done.unwrap_or(Err(Error::StreamEnded))?);
    }
    Ok(all)
}

/// Appends one record after the other, and waits for each response.
async fn run_caller(
    clients: BenchClients,
    mode: Mode,
    record: Record,
    budget: Arc<CallBudget>,
) -> Result<CallRecorder, Error> {
    let mut recorder = CallRecorder::new();
    while budget.wait_for_call().await {
        let started_at = clock::now();
        match mode {
            Mode::Unary => _ = clients.node.produce(vec![record.clone()]).await?,
            _ => _ = clients.topic.produce(record.clone()).await?,
        }
        recorder.record_call(started_at.elapsed(), 1, record.value.len() as u64);
        budget.add_records_done(1);
    }
    Ok(recorder)
}

/// Sends records through the client library's producer, with up to `in_flight` of them unacknowledged.
async fn run_producer(
    topic: &TopicClient,
    workload: Workload,
    record: Record,
    budget: Arc<CallBudget>,
) -> Result<CallRecorder, Error> {
    let producer = topic.producer(ProducerOptions { buffer_bytes_max: usize::MAX, ..ProducerOptions::default() });
    let window = Arc::new(Semaphore::new(workload.in_flight as usize));
    let (call_queue, mut in_flight) = mpsc::unbounded_channel();
    let sending = spawn({
        let record = record.clone();
        let budget = budget.clone();
        async move {
            while let Ok(permit) = window.clone().acquire_owned().await
                && budget.wait_for_call().await
            {
                let called_at = clock::now();
                let delivery = producer.send(record.clone()).await?;
                if call_queue.send((called_at, delivery, permit)).is_err() {
                    break;
                }
            }
            Ok(())
        }
    });

    let mut recorder = CallRecorder::new();
    while let Some((called_at, delivery, _permit)) = in_flight.recv().await {
        delivery.await?;
        recorder.record_call(called_at.elapsed(), 1, record.value.len() as u64);
        budget.add_records_done(1);
    }
    sending.await.unwrap_or(Err(Error::StreamEnded)).map(|()| recorder)
}

/// Sends batches on one produce stream, to the partitions in round-robin order.
async fn run_produce_stream(
    client: &Client,
    partitions: u32,
    workload: Workload,
    record: Record,
    budget: Arc<CallBudget>,
) -> Result<CallRecorder, Error> {
    let records = workload.records_per_request();
    let batch = vec![record; records as usize];
    let (mut sender, mut results) = client.produce_stream().await?;
    // This window limits the requests in flight. The latency of a call must not include waiting for the client.
    let window = Arc::new(Semaphore::new(workload.in_flight as usize));
    let (call_queue, mut in_flight) = mpsc::unbounded_channel();
    let sending = spawn({
        let budget = budget.clone();
        async move {
            let mut partition = 0;
            while let Ok(permit) = window.clone().acquire_owned().await
                && budget.wait_for_call().await
                && call_queue.send((clock::now(), permit)).is_ok()
            {
                sender.set_partition(partition);
                partition = (partition + 1) % partitions;
                sender.send(batch.clone()).await?;
            }
            Ok(())
        }
    });

    let mut recorder = CallRecorder::new();
    while let Some(result) = results.next().await {
        result?;
        let Some((started_at, _permit)) = in_flight.recv().await else { break };
        recorder.record_call(started_at.elapsed(), records.into(), u64::from(records) * workload.size_bytes as u64);
        budget.add_records_done(records.into());
    }

    match results.take_ended_idle() {
        Some(why) => Err(why),
        None => sending.await.unwrap_or(Err(Error::StreamEnded)).map(|()| recorder),
    }
}

/// Reads one partition after the other, repeatedly.
async fn run_consumer(
    client: Client,
    partitions: Arc<[Partition]>,
    batch: u64,
    budget: Arc<CallBudget>,
) -> Result<CallRecorder, Error> {
    let mut recorder = CallRecorder::new();
    let filled = (0..).zip(&*partitions).filter(|(_, partition)| partition.first_offset < partition.stable_end());
    for (number, partition) in filled.collect::<Vec<_>>().into_iter().cycle() {
        let mut tail = client.partition(number).consume_stream(Start::Offset(partition.first_offset)).await?;
        let mut position = partition.first_offset;
        let end = partition.stable_end();
        while position < end {
            if !budget.wait_for_call().await {
                return Ok(recorder);
            }
            let started_at = clock::now();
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
            recorder.record_call(started_at.elapsed(), records, bytes);
            budget.add_records_done(records);
        }
    }
    Ok(recorder)
}
