//! Clients that stop in the middle of their input again and again, and start over with a stored producer id, as
//! `seedlog produce --resume` does. Requests of earlier runs may still arrive. Each record must be in the log exactly
//! once, in order and without a gap.

use super::topics::PartitionAssignment;
use super::*;
use seedlog_client::{ProducerOptions, Resume, TopicClient};
use seedlog_runtime::Mutex;
use std::collections::VecDeque;
use std::sync::Arc;

/// The most records that one run sends.
const RUN_RECORDS_MAX: usize = 30;

/// What the client keeps from run to run.
struct ResumeState {
    producer_id: u64,
    /// By partition: the number of records before `input`.
    sequences: Vec<u32>,
    /// The remaining input. The log may already have some of these records.
    input: VecDeque<(CallId, Record)>,
}

/// Writes new records to all partitions of its topic.
pub async fn resume(context: ClientContext) {
    work(context, |context, noted| {
        context.choose_partition();
        let (call, mut records) = context.prepare_produce_of(1, noted);
        Some((call, records.remove(0)))
    })
    .await;
}

/// The two tasks of a client that reads one topic, and writes a copy of each record to another one.
pub fn copier(
    from: PartitionAssignment,
    to: PartitionAssignment,
) -> (impl Future<Output = ()>, impl Future<Output = ()>) {
    let read = Arc::new(Mutex::new(VecDeque::<Record>::new()));
    let unwritten = read.clone();
    let on_record = move |record: &Record| read.lock().push_back(record.clone());
    let copy = move |context: &mut ClientContext, noted: Produce| {
        let record = unwritten.lock().pop_front()?;
        let value = [b"copy of ", &record.value[..]].concat();
        let noted = Produce { client: context.client, values: vec![value.clone()], called_ns: now_ns(), ..noted };
        context.world.count("copied");
        Some((context.world.record_produce(context.place, noted), Record { value: value.into(), ..record }))
    };
    (
        from.read(move |context| cluster::tail_topic(context, on_record.clone())),
        to.write(move |context| work(context, copy.clone())),
    )
}

/// Starts one run after another. `next` returns the next record of the input, if any, and adds its call to the history.
async fn work(mut context: ClientContext, next: impl Fn(&mut ClientContext, Produce) -> Option<(CallId, Record)>) {
    let topic = cluster::connect_to_topic(context.client, &context.plan, context.place);
    let mut kept = None::<ResumeState>;
    let mut sequence = 0;
    while !context.is_over() {
        madsim::time::sleep(draw_pause(300, &mut context.rng)).await;
        let Some(stored) = &mut kept else {
            let sequences = vec![0; context.partitions() as usize];
            let input = VecDeque::new();
            kept = topic.cluster().register_producer().await.ok().map(|producer_id| ResumeState {
                producer_id,
                sequences,
                input,
            });
            continue;
        };
        let count = context.rng.random_range(1..=RUN_RECORDS_MAX);
        let life = stored.producer_id;
        for _ in stored.input.len()..count {
            sequence += 1;
            let noted = Produce { sequence: Some(sequence), in_order: Some(life), life, ..Produce::default() };
            stored.input.extend(next(&mut context, noted));
        }

        let Err(error) = run(&mut context, &topic, stored, count).await else { continue };
        context.world.event(format!("client {} ends a run: {error}", context.client));
        note_if_partition_gone(&context.world, context.client, context.place, &error);
        if cluster::is_out_of_sequence(&error) {
            context.world.fail("exactly once", format!("client {} cannot resume: {error}", context.client));
        }
        // The log no longer says which records of this id it has.
        if note_if_producer_forgotten(&context.world, &error) {
            kept = None;
        }
    }
}

/// Sends the first `count` records of the input.
async fn run(
    context: &mut ClientContext,
    topic: &TopicClient,
    stored: &mut ResumeState,
    count: usize,
) -> Result<(), Error> {
    let producer = topic.producer(ProducerOptions {
        resume: Some(Resume { producer_id: stored.producer_id, sequences: stored.sequences.clone() }),
        batch_records_max: [1, 3, 1024][context.rng.random_range(0..3)],
        delivery_timeout: Duration::from_millis([200, 8_000][context.rng.random_range(0..2)]),
        ..ProducerOptions::default()
    });
    let mut deliveries = Vec::new();
    for (call, record) in stored.input.iter().take(count) {
        deliveries.push((*call, producer.send_to(call.place.partition, record.clone()).await?));
        if context.rng.random_bool(0.2) && !context.is_over() {
            context.pause().await;
        }
    }

    // An interrupted run does not wait for all results, or does not store them.
    if context.rng.random_bool(0.4) && !context.is_over() {
        deliveries.truncate(context.rng.random_range(0..=count / 2));
    }

    let stores = context.rng.random_bool(0.8);
    for (call, delivery) in deliveries {
        match delivery.await {
            Err(Error::Server(ApiError::SequenceTooOld { .. })) => {
                context.world.count("skipped_what_the_log_had");
                context.world.lock().history[call].is_skipped = true;
            }
            settled => cluster::record_delivery(&context.world, context.client, call, Ok(settled?)),
        }
        if stores {
            stored.input.pop_front();
            stored.sequences[call.place.partition as usize] += 1;
        }
    }
    Ok(())
}
