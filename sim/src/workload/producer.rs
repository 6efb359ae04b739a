//! Producers that do not retry: after an unknown outcome they continue with the next record.

use super::*;
use crate::history::show;
use seedlog_client::Header;
use seedlog_runtime::clock;
use seedlog_runtime::rng::keyed;
use tokio::sync::mpsc;

/// Makes records with unique values, and notes them as tried.
pub struct Maker {
    pub client: u32,
    /// The partition of the next call.
    pub place: Place,
    pub rng: ChaCha12Rng,
    pub plan: Plan,
    pub world: World,
    made: u64,
}

impl Maker {
    pub fn new(client: u32, place: Place, plan: &Plan, world: &World) -> Maker {
        let rng = keyed(plan.seed, &["producer".into(), u64::from(client).into(), u64::from(place.topic_id).into()]);
        Maker { client, place, rng, plan: plan.clone(), world: world.clone(), made: 0 }
    }

    pub fn caller(&self) -> Caller {
        Caller::new(&self.plan, self.client).at(self.place)
    }

    /// Whether the client stops its work in this topic.
    pub fn is_over(&self) -> bool {
        self.world.stopping() || is_long_deleted(&self.world, self.place)
    }

    /// The number of partitions of the client's topic.
    pub fn partitions(&self) -> u32 {
        self.world.lock().history.topics[&self.place.topic_id].partitions
    }

    /// Chooses any partition of the topic for the next call, and returns its number.
    pub fn move_on(&mut self) -> u32 {
        self.place.partition = self.rng.random_range(0..self.partitions());
        self.place.partition
    }

    /// Makes the records of one call, and notes the call. `noted` has its other fields.
    pub fn call(&mut self, noted: Produce) -> (CallId, Vec<Record>) {
        let count = self.rng.random_range(1..=self.plan.workload.batch_records_max);
        self.call_with(count, noted)
    }

    /// The same with `count` records.
    pub fn call_with(&mut self, count: u32, noted: Produce) -> (CallId, Vec<Record>) {
        let workload = &self.plan.workload;
        // Only records that no codec can shorten reach the limit for messages.
        let has_small_messages =
            self.plan.network.message_bytes_max < crate::plan::Network::default().message_bytes_max;
        let mut values = Vec::new();
        for _ in 0..count {
            let mut value = self.name().into_bytes();
            let length = self.rng.random_range(0..=workload.record_bytes_max as usize);
            while value.len() < length {
                let letter = b'a' + (value.len() as u64 + self.made) as u8 % 26;
                value.push(if has_small_messages { self.rng.random() } else { letter });
            }
            self.made += 1;
            values.push(value);
        }
        #[cfg(madsim)]
        let is_mirrored = self.plan.mirror.is_some();
        let record = |value: &Vec<u8>| Record { value: value.clone().into(), ..Default::default() };
        #[cfg(madsim)]
        let record = |value| if is_mirrored { mirror::whole(record(value)) } else { record(value) };
        let mut records: Vec<Record> = values.iter().map(record).collect();
        if workload.varied_records {
            for record in &mut records {
                vary(record, &mut self.rng);
            }
        }
        let called_ns = now_ns();
        self.world.event(format!("producer {} calls with {count} records, {} so far", self.client, self.made));
        let call = self.world.calls(self.place, Produce { client: self.client, values, called_ns, ..noted });
        (call, records)
    }

    /// The unique beginning of the next value.
    fn name(&self) -> String {
        let Maker { client, made, place: Place { topic_id, .. }, .. } = self;
        match self.plan.site {
            0 => format!("{client}.{topic_id}.{made}:"),
            site => format!("{client}.{topic_id}.{made} of site {site}:"),
        }
    }

    pub async fn pause(&mut self) {
        let usual_ms = self.plan.workload.pause_ms_mean;
        let is_old = self.plan.old_topic() == Some(self.place.topic);
        // The last pause must end long before the run does.
        let mean_ms = if is_old { (16 * usual_ms).min(800) } else { usual_ms };
        madsim::time::sleep(pause(mean_ms, &mut self.rng)).await;
    }

    pub async fn back_off(&mut self) {
        madsim::time::sleep(backoff(&mut self.rng)).await;
    }
}

/// Gives most records a timestamp around the current time, and some a key or a header. Some keys begin with others.
fn vary(record: &mut Record, rng: &mut ChaCha12Rng) {
    if rng.random_bool(0.8) {
        record.timestamp_ms = Some(clock::wall_ms().cast_signed() + rng.random_range(-3_000..=1_000));
    }
    if rng.random_bool(0.6) {
        record.key = Some(format!("Key {}", rng.random_range(0..16)).into());
    }
    if rng.random_bool(0.2) {
        record.headers.push(Header { name: "Origin".into(), value: format!("Shop {}", rng.random_range(0..4)).into() });
    }
}

/// Clients continue for a while after a deletion, so that their calls meet the topic's namesake.
pub fn is_long_deleted(world: &World, place: Place) -> bool {
    world.lock().history.deleted_ns(place.topic_id).is_some_and(|at_ns| now_ns() > at_ns + 400_000_000)
}

/// Records a call with one record of at least `bytes` bytes, for a client without a [`Maker`].
pub fn single(world: &World, place: Place, bytes: usize, noted: Produce) -> (CallId, Record) {
    let number = world.lock().history[place].produces.len();
    let mut value = format!("{}.{number} to {place}:", noted.client).into_bytes();
    value.resize(value.len().max(bytes), b'.');
    let call = world.calls(place, Produce { values: vec![value.clone()], called_ns: now_ns(), ..noted });
    (call, Record { value: value.into(), ..Record::default() })
}

pub struct Producer {
    maker: Maker,
}

impl Producer {
    pub fn new(maker: Maker) -> Producer {
        Producer { maker }
    }

    pub async fn unary(self) {
        let Producer { mut maker } = self;
        let mut caller = maker.caller();
        while !maker.is_over() {
            maker.pause().await;
            let (call, records) = maker.call(Produce::default());
            let client = caller.client().clone();
            let forwarded = maker.world.is_follower(caller.node());
            let response = client.produce(records).await;
            if forwarded && response.is_ok() && maker.world.is_follower(caller.node()) {
                maker.world.fired("forwarded_produce");
            }
            answered(&maker.world, maker.client, call, &response);
            if response.is_err() {
                caller.failed();
                maker.back_off().await;
            }
        }
    }

    pub async fn pipelined(self) {
        let Producer { mut maker } = self;
        let mut caller = maker.caller();
        while !maker.is_over() {
            maker.back_off().await;
            let opened = caller.fresh().produce_stream().await;
            let Ok((mut requests, mut responses)) = opened else {
                caller.failed();
                continue;
            };
            let (called, mut calls) = mpsc::unbounded_channel();
            let world = maker.world.clone();
            let client = maker.client;
            // Responses come in the order of the calls. After an error, the outcome of the remaining calls is unknown.
            let answering = seedlog_runtime::spawn(async move {
                while let Some(call) = calls.recv().await {
                    let Some(response) = responses.next().await else { return };
                    answered(&world, client, call, &response);
                    if response.is_err() {
                        return;
                    }
                }
            });
            let mut calls_now = 0u32;
            while !maker.is_over() && !answering.is_finished() {
                let (call, records) = maker.call(Produce::default());
                // The receiver is gone only if the stream is.
                let sent = called.send(call).is_ok() && requests.send(records).await.is_ok();
                if !sent {
                    break;
                }
                calls_now += 1;
                let burst_calls = maker.plan.workload.burst_calls.max(1);
                if calls_now.is_multiple_of(burst_calls) {
                    for _ in 0..burst_calls {
                        maker.pause().await;
                    }
                }
            }
            drop(requests);
            drop(called);
            caller.failed();
            answering.await.expect("it does not panic");
        }
    }
}

pub fn answered(world: &World, client: u32, call: CallId, response: &Result<seedlog_client::Produced, Error>) {
    let outcome = match response {
        Ok(produced) => Outcome::Acked { first_offset: produced.first_offset, at_ns: now_ns() },
        Err(error) if error.outcome() == Certainty::NotWritten => Outcome::Refused,
        Err(_) => Outcome::Unknown,
    };
    let offsets = match response {
        Ok(it) => format!(", offsets {}..{}", it.first_offset, it.first_offset + u64::from(it.count)),
        Err(_) => String::new(),
    };
    world.event(format!("producer {client} call {call}: {response:?}{offsets}"));

    check_response(world, client, call, response);
    if let Ok(produced) = response {
        check_ack(world, client, call, produced.first_offset);
    }

    let earlier = world.lock().history[call].outcome.clone();
    match (earlier, response) {
        (Outcome::Acked { first_offset, .. }, Ok(again)) if again.first_offset != first_offset => {
            let what = format!("call {call} of client {client} was acked at {first_offset}, and again: {again:?}");
            world.complain("exactly once", what);
        }
        (Outcome::Acked { .. }, _) => {}
        _ => world.lock().history[call].outcome = outcome,
    }
}

/// Checks that the response fits the call, and counts rare refusals.
fn check_response(world: &World, client: u32, call: CallId, response: &Result<seedlog_client::Produced, Error>) {
    let place = call.place;
    let count = world.lock().history[call].values.len();
    match response {
        Ok(produced) if (produced.topic_id, produced.partition) != (place.topic_id, place.partition) => {
            world.complain("topics", format!("call {call} of client {client} went elsewhere: {produced:?}"));
        }
        Ok(produced) if produced.count as usize != count => {
            let what = format!("call {call} of client {client} was acked with a count of {}", produced.count);
            world.complain("one truth", what);
        }
        Err(Error::Server(ApiError::DiskFull { .. })) => world.fired("refused_without_room"),
        Err(Error::Server(ApiError::Fenced { .. })) => world.fired("fenced"),
        Err(Error::Server(refused @ ApiError::PermissionDenied { .. })) => {
            world.complain("access", format!("client {client} may make call {call}, and was told: {refused}"));
        }
        Err(error) if is_gone(world, client, place, error) => {
            let mut world = world.lock();
            world.count("refused_by_a_deleted_topic");
            let began_before = Some(world.history[call].called_ns) < world.history.topics[&place.topic_id].deleting_ns;
            if began_before && world.history.find((place.topic, place.partition)).is_some() {
                world.count("produce_outlived_its_topic");
            }
        }
        _ => {}
    }
}

/// An acknowledged batch must be committed at its offset.
fn check_ack(world: &World, client: u32, call: CallId, offset: u64) {
    let Some(value) = world.lock().history[call].values.first().cloned() else { return };
    world.verify("acked survives", format_args!("client {client} got offset {offset} for its call {call}"), |model| {
        match model.partition(call.place)?.records.get(&offset) {
            Some(committed) if committed.record.value == value => Ok(()),
            Some(committed) => {
                Err(format!("it sent {}, and the log has {}", show(&value), show(&committed.record.value)))
            }
            None => Err("no record is committed there".to_owned()),
        }
    });
}
