//! Clients that stop in the middle of their input again and again, and start over with a stored producer id, as
//! `seedlog produce --resume` does. Requests of earlier runs may still arrive. Each record must be in the log exactly
//! once, in order and without a gap.

use super::topics::Post;
use super::*;
use seedlog_client::{Cluster, ProducerOptions, Resume};
use seedlog_runtime::Mutex;
use std::collections::VecDeque;
use std::sync::Arc;

/// The most records that one run sends.
const RUN_RECORDS_MAX: usize = 30;

/// What the client keeps from run to run.
struct Stored {
    producer_id: u64,
    /// By partition: the number of records before `input`.
    sequences: Vec<u32>,
    /// The records of which the client has not stored that the log has them.
    input: VecDeque<(CallId, Record)>,
}

/// Writes new records to all partitions of its topic.
pub async fn resume(maker: Maker) {
    work(maker, |maker, noted| {
        maker.move_on();
        let (call, mut records) = maker.call_with(1, noted);
        Some((call, records.remove(0)))
    })
    .await;
}

/// The two tasks of a client that reads one topic, and writes a copy of each record to another one.
pub fn copier(from: Post, to: Post) -> (impl Future<Output = ()>, impl Future<Output = ()>) {
    let read = Arc::new(Mutex::new(VecDeque::<Record>::new()));
    let unwritten = read.clone();
    let got = move |record: &Record| read.lock().push_back(record.clone());
    let copy = move |maker: &mut Maker, noted: Produce| {
        let record = unwritten.lock().pop_front()?;
        let value = [b"copy of ", &record.value[..]].concat();
        let noted = Produce { client: maker.client, values: vec![value.clone()], called_ns: now_ns(), ..noted };
        maker.world.fired("copied");
        Some((maker.world.calls(maker.place, noted), Record { value: value.into(), ..record }))
    };
    (from.read(move |maker| cluster::tail_topic(maker, got.clone())), to.write(move |maker| work(maker, copy.clone())))
}

/// `next` notes the next record of the input, if there is one.
async fn work(mut maker: Maker, next: impl Fn(&mut Maker, Produce) -> Option<(CallId, Record)>) {
    let cluster = cluster::find_topic(maker.client, &maker.plan, maker.place);
    let mut kept = None::<Stored>;
    let mut sequence = 0;
    while !maker.is_over() {
        madsim::time::sleep(pause(300, &mut maker.rng)).await;
        let Some(stored) = &mut kept else {
            let sequences = vec![0; maker.partitions() as usize];
            let input = VecDeque::new();
            kept = cluster.register_producer().await.ok().map(|producer_id| Stored { producer_id, sequences, input });
            continue;
        };
        let count = maker.rng.random_range(1..=RUN_RECORDS_MAX);
        let life = stored.producer_id;
        for _ in stored.input.len()..count {
            sequence += 1;
            let noted = Produce { sequence: Some(sequence), in_order: Some(life), life, ..Produce::default() };
            stored.input.extend(next(&mut maker, noted));
        }

        let Err(error) = run(&mut maker, &cluster, stored, count).await else { continue };
        maker.world.event(format!("client {} ends a run: {error}", maker.client));
        is_gone(&maker.world, maker.client, maker.place, &error);
        if cluster::is_out_of_sequence(&error) {
            maker.world.complain("exactly once", format!("client {} cannot resume: {error}", maker.client));
        }
        // The log no longer says which records of this id it has.
        if is_forgotten(&maker.world, &error) {
            kept = None;
        }
    }
}

/// Sends the first `count` records of the input.
async fn run(maker: &mut Maker, cluster: &Cluster, stored: &mut Stored, count: usize) -> Result<(), Error> {
    let producer = cluster.producer(ProducerOptions {
        resume: Some(Resume { producer_id: stored.producer_id, sequences: stored.sequences.clone() }),
        batch_records_max: [1, 3, 1024][maker.rng.random_range(0..3)],
        delivery_timeout: Duration::from_millis([200, 8_000][maker.rng.random_range(0..2)]),
        ..ProducerOptions::default()
    });
    let mut deliveries = Vec::new();
    for (call, record) in stored.input.iter().take(count) {
        deliveries.push((*call, producer.send_to(call.place.partition, record.clone()).await?));
        if maker.rng.random_bool(0.2) && !maker.is_over() {
            maker.pause().await;
        }
    }

    // An interrupted run does not wait for all results, or does not store them.
    if maker.rng.random_bool(0.4) && !maker.is_over() {
        deliveries.truncate(maker.rng.random_range(0..=count / 2));
    }

    let stores = maker.rng.random_bool(0.8);
    for (call, delivery) in deliveries {
        match delivery.await {
            Err(Error::Server(ApiError::SequenceTooOld { .. })) => {
                maker.world.fired("skipped_what_the_log_had");
                maker.world.lock().history[call].is_skipped = true;
            }
            settled => cluster::note(&maker.world, maker.client, call, Ok(settled?)),
        }
        if stores {
            stored.input.pop_front();
            stored.sequences[call.place.partition as usize] += 1;
        }
    }
    Ok(())
}
