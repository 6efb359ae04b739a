//! Clients that know the whole cluster: they get the addresses of some nodes, find the others, and continue if a node
//! fails.

use super::*;
use seedlog_client::{
    Cluster, ClusterOptions, Conditions, Delivered, Delivery, Dialer, Produced, ProducerOptions, ProducerSequence,
    Start, TailError,
};
use seedlog_runtime::rng::keyed;
use tokio::sync::mpsc;

/// The addresses of some nodes are enough to find the others.
pub fn find(client: u32, plan: &Plan) -> Cluster {
    let mut rng = keyed(plan.seed, &["seeds of".into(), u64::from(client).into()]);
    let known = rng.random_range(1..=plan.nodes);
    let first = rng.random_range(0..plan.nodes);
    let seeds = (0..known).map(|nth| address(plan.site, 1 + (first + nth) % plan.nodes));
    let options = ClusterOptions {
        dialer: Dialer::default(),
        // Some callers give up while their batch is under way.
        call_timeout: Duration::from_millis(if client == CALLERS && rng.random_bool(0.5) { 1_500 } else { 8_000 }),
        attempt_timeout: Duration::from_secs(1),
        refresh_every: Duration::from_secs(10),
        tail_records_max: 1 << rng.random_range(0..7),
        idle_timeout: Duration::from_secs(2),
    };
    Cluster::connect_with(seeds, options).expect("addresses")
}

/// As [`find`], bound to a partition and to the id of its topic.
pub fn find_at(client: u32, plan: &Plan, place: Place) -> Cluster {
    find_topic(client, plan, place).partition(place.partition)
}

/// The same for all partitions of the topic.
pub fn find_topic(client: u32, plan: &Plan, place: Place) -> Cluster {
    find(client, plan).topic(place.topic).topic_id(place.topic_id)
}

/// Numbers its records, and retries each batch until it is in the log exactly once.
pub async fn produce(mut maker: Maker) {
    let cluster = find_at(maker.client, &maker.plan, maker.place);
    let mut next: Option<ProducerSequence> = None;
    while !maker.is_over() {
        maker.pause().await;
        let Some(position) = next else {
            next = cluster.register_producer().await.ok().map(|id| ProducerSequence { id, epoch: 0, sequence: 0 });
            continue;
        };
        let noted = Produce { sequence: Some(position.sequence.into()), life: position.id, ..Produce::default() };
        let (call, records) = maker.call(noted);
        let conditions = Conditions { producer: next, ..Conditions::default() };
        next = Some(position.after(records.len() as u32));
        let mut maybe = false;
        loop {
            maker.world.waits(maker.client, true);
            let answer = cluster.produce_if(records.clone(), &conditions).await;
            maker.world.waits(maker.client, false);
            let error = match answer {
                Ok(produced) => {
                    if produced.repeated {
                        maker.world.fired("repeated_by_the_cluster_client");
                    }
                    answered(&maker.world, maker.client, call, &Ok(produced));
                    break;
                }
                Err(error) => error,
            };
            maker.world.event(format!("client {} call {call}: {error}", maker.client));
            if is_out_of_sequence(&error) {
                maker.world.complain("exactly once", format!("call {call} of client {}: {error}", maker.client));
            }
            maybe |= error.outcome() == Certainty::Unknown;
            is_gone(&maker.world, maker.client, maker.place, &error);
            if is_forgotten(&maker.world, &error) || maker.is_over() {
                if !maybe {
                    maker.world.lock().history[call].outcome = Outcome::Refused;
                }
                next = None;
                break;
            }
            maker.back_off().await;
        }
    }
}

/// Whether the node complained about a sequence number. No client that is the only one with its producer id, and
/// repeats only what it sent before, may get this error.
pub fn is_out_of_sequence(error: &Error) -> bool {
    use ApiError::{EpochTooOld, SequenceGap, SequenceTooOld};
    match error {
        Error::Unsettled { last } => is_out_of_sequence(last),
        Error::Server(refused) => matches!(refused, SequenceTooOld { .. } | SequenceGap { .. } | EpochTooOld { .. }),
        _ => false,
    }
}

/// Several tasks of an application, which share one client and each wait for their records. Each record must be in the
/// log exactly once.
pub async fn callers(mut maker: Maker) {
    let cluster = find_topic(maker.client, &maker.plan, maker.place);
    let call = |maker: &mut Maker| {
        let cluster = cluster.partition(maker.move_on());
        let world = maker.world.clone();
        let client = maker.client;
        let (call, mut records) = maker.call_with(1, Produce::default());
        async move {
            let settled = cluster.produce(records.remove(0)).await;
            note(&world, client, call, settled.clone());
            settled.is_ok()
        }
    };
    while !maker.is_over() {
        maker.pause().await;
        let calls: Vec<_> = (0..maker.rng.random_range(1..=8)).map(|_| call(&mut maker)).collect();
        if maker.rng.random_bool(0.05) {
            // The tasks are cancelled while they wait.
            let _ = madsim::time::timeout(pause(10, &mut maker.rng), join_all(calls)).await;
        } else {
            join_all(calls).await;
        }
        maker.world.fired("callers_shared_a_stream");
    }

    // Whatever has ended the shared producer, the client must work again in the end.
    while !maker.plan.deletes(maker.place.topic) && !call(&mut maker).await {
        fencer::unfence(&mut maker.caller(), &maker.world, maker.place).await;
        maker.back_off().await;
    }
}

/// More than a node accepts in one record.
const TOO_LARGE_BYTES: usize = 17 << 10;

/// Has many records in flight for all partitions of its topic, each of which must be in the log exactly once. Every
/// second producer stops at its first failure. The client replaces a producer that has ended.
pub async fn pipeline(mut maker: Maker) {
    let cluster = find_topic(maker.client, &maker.plan, maker.place);
    let mut life = 0;
    let mut sequence = 0;
    while !maker.is_over() {
        life += 1;
        let continue_on_error = maker.rng.random_bool(0.5);
        // A short deadline ends while batches are under way.
        let delivery_timeout = Duration::from_millis(match maker.rng.random_range(0..3) {
            0 if continue_on_error => maker.rng.random_range(30..1_000),
            0 => 0,
            _ => 8_000,
        });
        let producer = cluster.producer(ProducerOptions {
            buffer_bytes_max: maker.rng.random_range(1 << 10..32 << 10),
            batch_records_max: [1, 3, 1024][maker.rng.random_range(0..3)],
            delivery_timeout,
            continue_on_error,
            ..ProducerOptions::default()
        });
        let (sent, deliveries) = mpsc::unbounded_channel();
        let deadline = continue_on_error.then_some(delivery_timeout);
        let settling = seedlog_runtime::spawn(settle(maker.world.clone(), maker.client, deliveries, deadline));
        let mut ended = false;
        let until_ns = now_ns() + pause(8_000, &mut maker.rng).as_nanos() as u64;
        while !maker.is_over() && !ended && now_ns() < until_ns {
            for _ in 0..maker.rng.random_range(1..=4) {
                let client = maker.client;
                let partition = maker.move_on();
                let in_order = (!continue_on_error).then_some(life);
                let noted = Produce { client, sequence: Some(sequence), in_order, life, ..Produce::default() };
                let (call, record) = if maker.rng.random_bool(0.01) {
                    producer::single(&maker.world, maker.place, TOO_LARGE_BYTES, noted)
                } else {
                    let (call, mut records) = maker.call_with(1, noted);
                    (call, records.remove(0))
                };
                sequence += 1;
                match producer.send_to(partition, record).await {
                    Ok(delivery) => _ = sent.send((call, delivery)),
                    Err(error) => {
                        if !continue_on_error {
                            maker.world.fired("producer_ended_at_a_failure");
                        }
                        answered(&maker.world, maker.client, call, &Err(error));
                        ended = true;
                    }
                }
            }
            maker.pause().await;
        }
        drop((producer, sent));
        settling.await.expect("it does not panic");
        maker.back_off().await;
    }
}

/// Records the result of each record, which must come soon after the `deadline`. Returns how many records the log
/// already had when they were sent again.
pub async fn settle(
    world: World,
    client: u32,
    mut deliveries: mpsc::UnboundedReceiver<(CallId, Delivery)>,
    deadline: Option<Duration>,
) -> usize {
    let mut repeated = 0;
    // A log that remembers very few producers may forget one again before each of its tries, so nothing limits its
    // wait.
    let waits = |begins| {
        if !world.lock().forgets_producers {
            world.waits(client, begins);
        }
    };
    while let Some((call, delivery)) = deliveries.recv().await {
        waits(true);
        let began = madsim::time::Instant::now();
        let settled = delivery.await;
        waits(false);
        // A try that has begun may end later.
        if let Some(deadline) = deadline.filter(|deadline| began.elapsed() > *deadline + PATIENCE) {
            let what = format!("call {call} of client {client} took {:?} of at most {deadline:?}", began.elapsed());
            world.complain("liveness", what);
        }
        repeated += usize::from(matches!(settled, Ok(Delivered { repeated: true, .. })));
        note(&world, client, call, settled);
    }
    repeated
}

/// Records the result of one record.
pub fn note(world: &World, client: u32, call: CallId, settled: Result<Delivered, Error>) {
    match &settled {
        Ok(Delivered { repeated: true, .. }) => world.fired("repeated_by_the_cluster_client"),
        Err(error) if is_out_of_sequence(error) => {
            world.complain("exactly once", format!("call {call} of client {client}: {settled:?}"));
        }
        Err(error) => _ = is_forgotten(world, error),
        Ok(_) => world.fired("library_record_delivered"),
    }
    answered(world, client, call, &settled.map(produced));
}

pub fn produced(Delivered { offset, repeated, partition, topic_id }: Delivered) -> Produced {
    Produced { first_offset: offset, count: 1, repeated, partition, topic_id }
}

/// Follows the tail. Only trimmed records may be missing.
pub async fn tail(maker: Maker) {
    tail_from(maker, Start::Earliest).await;
}

/// A consumer that was down for most of the run. A trim may have passed the offset that it has stored.
pub async fn return_late(maker: Maker) {
    madsim::time::sleep(Duration::from_millis(maker.plan.trouble_ms)).await;
    tail_from(maker, Start::Offset(0)).await;
}

async fn tail_from(maker: Maker, start: Start) {
    let Maker { client: number, place, mut rng, plan, world, .. } = maker;
    let mut tail = find_at(number, &plan, place).tail(start);
    loop {
        let error = match tail.next().await {
            Ok(record) => {
                consumer::see(&world, number, place, record);
                continue;
            }
            Err(error) => error,
        };
        world.event(format!("consumer {number}: {error}"));
        sent_away(&world, number, place, &error);
        // The log was trimmed: continue at its new start.
        if let Some(valid) = error.out_of_range()
            && tail.offset().is_some_and(|next| next < valid.start)
        {
            tail.seek(valid.start);
        }
        madsim::time::sleep(backoff(&mut rng)).await;
    }
}

/// The same for all partitions of a topic. `got` sees each record.
pub async fn tail_topic(maker: Maker, got: impl Fn(&Record)) {
    let Maker { client: number, place, mut rng, plan, world, .. } = maker;
    let mut tail = find_topic(number, &plan, place).topic_tail(Start::Earliest);
    loop {
        let TailError { partition, error } = match tail.next().await {
            Ok(record) => {
                got(&record);
                consumer::see(&world, number, place.with(record.partition), record);
                continue;
            }
            Err(error) => error,
        };
        world.event(format!("consumer {number}: {error}"));
        sent_away(&world, number, place, &error);
        if let (Some(partition), Some(valid)) = (partition, error.out_of_range())
            && tail.offset(partition).is_some_and(|next| next < valid.start)
        {
            tail.seek(partition, valid.start);
        }
        madsim::time::sleep(backoff(&mut rng)).await;
    }
}
