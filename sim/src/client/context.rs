//! [`ClientContext`], which a workload passes to the task of each of its clients.

use super::*;
use seedlog_client::Cluster;
use seedlog_runtime::rng::keyed;

/// A client's number, its random numbers, and its access to the cluster and to the report of the run.
pub struct ClientContext {
    pub client: u32,
    /// The partition of the next call.
    pub(crate) place: TopicPartition,
    pub rng: ChaCha12Rng,
    pub(crate) plan: Plan,
    pub(crate) world: World,
    record_count: u64,
}

impl ClientContext {
    pub(crate) fn new(client: u32, place: TopicPartition, plan: &Plan, world: &World) -> ClientContext {
        let rng = keyed(plan.seed, &["producer".into(), u64::from(client).into(), u64::from(place.topic_id).into()]);
        ClientContext { client, place, rng, plan: plan.clone(), world: world.clone(), record_count: 0 }
    }

    pub(crate) fn caller(&self) -> Caller {
        Caller::new(&self.plan, self.client).at(self.place)
    }

    /// Connects the client library to the simulated cluster. Call this inside the client's task.
    pub fn connect(&self) -> Cluster {
        cluster::connect(self.client, &self.plan)
    }

    /// The addresses of all nodes, for a service that configures its own connection.
    pub fn addresses(&self) -> Vec<String> {
        (1..=self.plan.nodes).map(|node| address(self.plan.site, node)).collect()
    }

    /// Adds a line to the events of the run, which reports and the timeline page show.
    pub fn log(&self, line: impl std::fmt::Display) {
        self.world.event(format!("client {} logs: {line}", self.client));
    }

    /// Increments one of the counters in [`Workload::WORK`] or [`Workload::RARE_STATES`].
    pub fn count(&self, counter: &str) {
        self.world.count(counter);
    }

    /// Fails the run. `shrink` keeps the plans that fail the same `check`.
    pub fn fail(&self, check: &'static str, message: impl Into<String>) {
        self.world.fail(check, message);
    }

    /// Gives the record random headers and a random type, and a key and a timestamp unless it has them.
    pub fn vary(&mut self, record: Record) -> Record {
        records::vary(record, &self.plan, &mut self.rng)
    }

    /// Whether the client must stop writing.
    pub fn is_over(&self) -> bool {
        self.world.is_stopping() || is_long_deleted(&self.world, self.place)
    }

    /// The number of partitions of the client's topic.
    pub(crate) fn partitions(&self) -> u32 {
        self.world.lock().history.topics[&self.place.topic_id].partitions
    }

    /// Chooses any partition of the topic for the next call, and returns its number.
    pub(crate) fn choose_partition(&mut self) -> u32 {
        self.place.partition = self.rng.random_range(0..self.partitions());
        self.place.partition
    }

    /// Generates the records of one produce call and adds the call to the history, without sending it. The history
    /// entry takes its remaining fields from `noted`.
    pub(crate) fn prepare_produce(&mut self, noted: Produce) -> (CallId, Vec<Record>) {
        let count = self.rng.random_range(1..=self.plan.traffic.batch_records_max);
        self.prepare_produce_of(count, noted)
    }

    /// Like [`Self::prepare_produce`], with exactly `count` records.
    pub(crate) fn prepare_produce_of(&mut self, count: u32, noted: Produce) -> (CallId, Vec<Record>) {
        let mut values = Vec::new();
        let mut records = Vec::new();
        for _ in 0..count {
            let value = records::draw_value(self.next_value_prefix(), &self.plan, &mut self.rng);
            self.record_count += 1;
            records.push(self.vary(Record { value: value.clone().into(), ..Record::default() }));
            values.push(value);
        }

        let called_ns = now_ns();
        self.world.event(format!("producer {} calls with {count} records, {} so far", self.client, self.record_count));
        let call = self.world.record_produce(self.place, Produce { client: self.client, values, called_ns, ..noted });
        (call, records)
    }

    /// The unique beginning of the next value.
    fn next_value_prefix(&self) -> String {
        let ClientContext { client, record_count, place: TopicPartition { topic_id, .. }, .. } = self;
        match self.plan.site {
            0 => format!("{client}.{topic_id}.{record_count}:"),
            site => format!("{client}.{topic_id}.{record_count} of site {site}:"),
        }
    }

    /// Sleeps for a random time between two writes. The plan sets the mean.
    pub async fn pause(&mut self) {
        let usual_ms = self.plan.traffic.pause_ms_mean;
        let is_old = self.plan.old_topic() == Some(self.place.topic);
        // The last pause must end long before the run does.
        let mean_ms = if is_old { (16 * usual_ms).min(800) } else { usual_ms };
        madsim::time::sleep(draw_pause(mean_ms, &mut self.rng)).await;
    }

    /// Sleeps for 20 to 200 ms before a retry.
    pub async fn back_off(&mut self) {
        madsim::time::sleep(draw_backoff(&mut self.rng)).await;
    }
}

/// Whether the topic was deleted more than 400 ms ago. Clients continue until then, so that some of their calls arrive
/// when a new topic has the same name.
pub fn is_long_deleted(world: &World, place: TopicPartition) -> bool {
    world.lock().history.deleted_ns(place.topic_id).is_some_and(|at_ns| now_ns() > at_ns + 400_000_000)
}
