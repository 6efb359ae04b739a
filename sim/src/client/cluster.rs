//! Producers and consumers built on the [`Cluster`] of the client library. It starts with the addresses of some nodes,
//! discovers the others, and fails over by itself.

use super::*;
use seedlog_client::{
    Cluster, ClusterOptions, Conditions, Delivered, Delivery, Dialer, PartitionClient, Produced, ProducerOptions,
    ProducerSequence, Start, TailError, TopicClient,
};
use seedlog_runtime::rng::keyed;
use tokio::sync::mpsc;

/// Creates a cluster client that initially knows a random subset of the nodes.
pub fn connect(client: u32, plan: &Plan) -> Cluster {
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

/// Creates a cluster client that is bound to a partition and to the id of its topic.
pub fn connect_to_partition(client: u32, plan: &Plan, place: TopicPartition) -> PartitionClient {
    connect_to_topic(client, plan, place).partition(place.partition)
}

/// Creates a cluster client that is bound to the topic of `place` and to its id.
pub fn connect_to_topic(client: u32, plan: &Plan, place: TopicPartition) -> TopicClient {
    connect(client, plan).topic(place.topic).topic_id(place.topic_id)
}

/// Numbers its records, and retries each batch until it is in the log exactly once.
pub async fn produce(mut context: ClientContext) {
    let topic = connect_to_topic(context.client, &context.plan, context.place);
    let partition = topic.partition(context.place.partition);
    let mut next: Option<ProducerSequence> = None;
    while !context.is_over() {
        context.pause().await;
        let Some(position) = next else {
            next =
                topic.cluster().register_producer().await.ok().map(|id| ProducerSequence { id, epoch: 0, sequence: 0 });
            continue;
        };
        let noted = Produce { sequence: Some(position.sequence.into()), life: position.id, ..Produce::default() };
        let (call, records) = context.prepare_produce(noted);
        let conditions = Conditions { producer: next, ..Conditions::default() };
        next = Some(position.after(records.len() as u32));
        let mut may_be_written = false;
        loop {
            context.world.set_waiting(context.client, true);
            let answer = partition.produce_if(records.clone(), &conditions).await;
            context.world.set_waiting(context.client, false);
            let error = match answer {
                Ok(produced) => {
                    if produced.repeated {
                        context.world.count("repeated_by_the_cluster_client");
                    }
                    record_produce_response(&context.world, context.client, call, &Ok(produced));
                    break;
                }
                Err(error) => error,
            };
            context.world.event(format!("client {} call {call}: {error}", context.client));
            if is_out_of_sequence(&error) {
                context.world.fail("exactly once", format!("call {call} of client {}: {error}", context.client));
            }
            may_be_written |= error.outcome() == Certainty::Unknown;
            note_if_partition_gone(&context.world, context.client, context.place, &error);
            if note_if_producer_forgotten(&context.world, &error) || context.is_over() {
                if !may_be_written {
                    context.world.lock().history[call].outcome = Outcome::Refused;
                }
                next = None;
                break;
            }
            context.back_off().await;
        }
    }
}

/// Whether the node refused a sequence number or an epoch. A client must never get this error if it is the only user of
/// its producer id and repeats only what it has sent before.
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
pub async fn produce_from_many_tasks(mut context: ClientContext) {
    let topic = connect_to_topic(context.client, &context.plan, context.place);
    let call = |context: &mut ClientContext| {
        let partition = topic.partition(context.choose_partition());
        let world = context.world.clone();
        let client = context.client;
        let (call, mut records) = context.prepare_produce_of(1, Produce::default());
        async move {
            let settled = partition.produce(records.remove(0)).await;
            record_delivery(&world, client, call, settled.clone());
            settled.is_ok()
        }
    };
    while !context.is_over() {
        context.pause().await;
        let calls: Vec<_> = (0..context.rng.random_range(1..=8)).map(|_| call(&mut context)).collect();
        if context.rng.random_bool(0.05) {
            // The tasks are cancelled while they wait.
            let _ = madsim::time::timeout(draw_pause(10, &mut context.rng), join_all(calls)).await;
        } else {
            join_all(calls).await;
        }
        context.world.count("callers_shared_a_stream");
    }

    // Whatever has ended the shared producer, the client must work again in the end.
    while !context.plan.deletes(context.place.topic) && !call(&mut context).await {
        fencer::unfence(&mut context.caller(), &context.world, context.place).await;
        context.back_off().await;
    }
}

/// More than a node accepts in one record.
const TOO_LARGE_BYTES: usize = 17 << 10;

/// Keeps many records in flight for all partitions of its topic. Each must be in the log exactly once. The client
/// replaces its producer now and then, and about half of the producers stop at their first failure.
pub async fn pipeline(mut context: ClientContext) {
    let topic = connect_to_topic(context.client, &context.plan, context.place);
    let mut life = 0;
    let mut sequence = 0;
    while !context.is_over() {
        life += 1;
        let continue_on_error = context.rng.random_bool(0.5);
        // A short deadline ends while batches are under way.
        let delivery_timeout = Duration::from_millis(match context.rng.random_range(0..3) {
            0 if continue_on_error => context.rng.random_range(30..1_000),
            0 => 0,
            _ => 8_000,
        });
        let producer = topic.producer(ProducerOptions {
            buffer_bytes_max: context.rng.random_range(1 << 10..32 << 10),
            batch_records_max: [1, 3, 1024][context.rng.random_range(0..3)],
            delivery_timeout,
            continue_on_error,
            ..ProducerOptions::default()
        });
        let (sent, deliveries) = mpsc::unbounded_channel();
        let deadline = continue_on_error.then_some(delivery_timeout);
        let settling =
            seedlog_runtime::spawn(await_deliveries(context.world.clone(), context.client, deliveries, deadline));
        let mut ended = false;
        let until_ns = now_ns() + draw_pause(2_000, &mut context.rng).as_nanos() as u64;
        while !context.is_over() && !ended && now_ns() < until_ns {
            for _ in 0..context.rng.random_range(1..=4) {
                let client = context.client;
                let partition = context.choose_partition();
                let in_order = (!continue_on_error).then_some(life);
                let noted = Produce { client, sequence: Some(sequence), in_order, life, ..Produce::default() };
                let (call, record) = if context.rng.random_bool(0.01) {
                    producer::prepare_single_record(&context.world, context.place, TOO_LARGE_BYTES, noted)
                } else {
                    let (call, mut records) = context.prepare_produce_of(1, noted);
                    (call, records.remove(0))
                };
                sequence += 1;
                match producer.send_to(partition, record).await {
                    Ok(delivery) => _ = sent.send((call, delivery)),
                    Err(error) => {
                        if !continue_on_error {
                            context.world.count("producer_ended_at_a_failure");
                        }
                        record_produce_response(&context.world, context.client, call, &Err(error));
                        ended = true;
                    }
                }
            }
            context.pause().await;
        }
        drop((producer, sent));
        settling.await.expect("it does not panic");
        context.back_off().await;
    }
}

/// Waits for the result of each record and adds it to the history. Fails the run if a result takes much longer than
/// `deadline`. Returns the number of records that the log recognized as duplicates.
pub async fn await_deliveries(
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
            world.set_waiting(client, begins);
        }
    };
    while let Some((call, delivery)) = deliveries.recv().await {
        waits(true);
        let began = madsim::time::Instant::now();
        let settled = delivery.await;
        waits(false);
        // A try that has begun may end later.
        if let Some(deadline) = deadline.filter(|deadline| began.elapsed() > *deadline + RESPONSE_TIMEOUT) {
            let what = format!("call {call} of client {client} took {:?} of at most {deadline:?}", began.elapsed());
            world.fail("liveness", what);
        }
        repeated += usize::from(matches!(settled, Ok(Delivered { repeated: true, .. })));
        record_delivery(&world, client, call, settled);
    }
    repeated
}

/// Records the result of one record.
pub fn record_delivery(world: &World, client: u32, call: CallId, settled: Result<Delivered, Error>) {
    match &settled {
        Ok(Delivered { repeated: true, .. }) => world.count("repeated_by_the_cluster_client"),
        Err(error) if is_out_of_sequence(error) => {
            world.fail("exactly once", format!("call {call} of client {client}: {settled:?}"));
        }
        Err(error) => _ = note_if_producer_forgotten(world, error),
        Ok(_) => world.count("library_record_delivered"),
    }
    record_produce_response(world, client, call, &settled.map(to_produced));
}

pub fn to_produced(Delivered { offset, repeated, partition, topic_id }: Delivered) -> Produced {
    Produced { first_offset: offset, count: 1, repeated, partition, topic_id }
}

/// Follows the tail. Only trimmed records may be missing.
pub async fn tail(context: ClientContext) {
    tail_from(context, Start::Earliest).await;
}

/// A consumer that was down for most of the run. A trim may have passed the offset that it has stored.
pub async fn return_late(context: ClientContext) {
    madsim::time::sleep(Duration::from_millis(context.plan.trouble_ms)).await;
    tail_from(context, Start::Offset(0)).await;
}

async fn tail_from(context: ClientContext, start: Start) {
    let ClientContext { client: number, place, mut rng, plan, world, .. } = context;
    let call = ReadProtocol::Grpc.call_now();
    let mut tail = connect_to_partition(number, &plan, place).tail(start);
    loop {
        let error = match tail.next().await {
            Ok(record) => {
                consumer::record_tail_read(&world, number, place, call, record);
                continue;
            }
            Err(error) => error,
        };
        world.event(format!("consumer {number}: {error}"));
        check_read_error(&world, number, place, &error);
        // The log was trimmed: continue at its new start.
        if let Some(valid) = error.out_of_range()
            && tail.offset().is_some_and(|next| next < valid.start)
        {
            tail.seek(valid.start);
        }
        madsim::time::sleep(draw_backoff(&mut rng)).await;
    }
}

/// Follows the tails of all partitions of a topic, and passes each record to `on_record`.
pub async fn tail_topic(context: ClientContext, on_record: impl Fn(&Record)) {
    let ClientContext { client: number, place, mut rng, plan, world, .. } = context;
    let call = ReadProtocol::Grpc.call_now();
    let mut tail = connect_to_topic(number, &plan, place).topic_tail(Start::Earliest);
    loop {
        let TailError { partition, error } = match tail.next().await {
            Ok(record) => {
                on_record(&record);
                consumer::record_tail_read(&world, number, place.with(record.partition), call, record);
                continue;
            }
            Err(error) => error,
        };
        world.event(format!("consumer {number}: {error}"));
        check_read_error(&world, number, place, &error);
        if let (Some(partition), Some(valid)) = (partition, error.out_of_range())
            && tail.offset(partition).is_some_and(|next| next < valid.start)
        {
            tail.seek(partition, valid.start);
        }
        madsim::time::sleep(draw_backoff(&mut rng)).await;
    }
}
