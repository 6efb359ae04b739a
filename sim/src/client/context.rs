//! The state that the task of each client has.

use super::*;
use seedlog_client::Cluster;
use seedlog_runtime::rng::keyed;

/// A client's number, its random numbers, and its access to the cluster and to the report of the run.
pub struct Maker {
    pub client: u32,
    /// The partition of the next call.
    pub(crate) place: Place,
    pub rng: ChaCha12Rng,
    pub(crate) plan: Plan,
    pub(crate) world: World,
    made: u64,
}

impl Maker {
    pub(crate) fn new(client: u32, place: Place, plan: &Plan, world: &World) -> Maker {
        let rng = keyed(plan.seed, &["producer".into(), u64::from(client).into(), u64::from(place.topic_id).into()]);
        Maker { client, place, rng, plan: plan.clone(), world: world.clone(), made: 0 }
    }

    pub(crate) fn caller(&self) -> Caller {
        Caller::new(&self.plan, self.client).at(self.place)
    }

    /// Connects the client library to the simulated cluster. Call this inside the client's task.
    pub fn connect(&self) -> Cluster {
        cluster::find(self.client, &self.plan)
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
        self.world.fired(counter);
    }

    /// Fails the run. `shrink` keeps the plans that fail the same `check`.
    pub fn fail(&self, check: &'static str, message: impl Into<String>) {
        self.world.complain(check, message);
    }

    /// Gives the record random headers and a random type, and a key and a timestamp unless it has them.
    pub fn vary(&mut self, record: Record) -> Record {
        records::vary(record, &self.plan, &mut self.rng)
    }

    /// Whether the client must stop writing.
    pub fn is_over(&self) -> bool {
        self.world.stopping() || is_long_deleted(&self.world, self.place)
    }

    /// The number of partitions of the client's topic.
    pub(crate) fn partitions(&self) -> u32 {
        self.world.lock().history.topics[&self.place.topic_id].partitions
    }

    /// Chooses any partition of the topic for the next call, and returns its number.
    pub(crate) fn move_on(&mut self) -> u32 {
        self.place.partition = self.rng.random_range(0..self.partitions());
        self.place.partition
    }

    /// Makes the records of one call, and notes the call. `noted` has its other fields.
    pub(crate) fn call(&mut self, noted: Produce) -> (CallId, Vec<Record>) {
        let count = self.rng.random_range(1..=self.plan.traffic.batch_records_max);
        self.call_with(count, noted)
    }

    /// The same with `count` records.
    pub(crate) fn call_with(&mut self, count: u32, noted: Produce) -> (CallId, Vec<Record>) {
        let mut values = Vec::new();
        let mut records = Vec::new();
        for _ in 0..count {
            let value = records::draw_value(self.name(), &self.plan, &mut self.rng);
            self.made += 1;
            records.push(self.vary(Record { value: value.clone().into(), ..Record::default() }));
            values.push(value);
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

    /// Sleeps for a random time between two writes. The plan sets the mean.
    pub async fn pause(&mut self) {
        let usual_ms = self.plan.traffic.pause_ms_mean;
        let is_old = self.plan.old_topic() == Some(self.place.topic);
        // The last pause must end long before the run does.
        let mean_ms = if is_old { (16 * usual_ms).min(800) } else { usual_ms };
        madsim::time::sleep(pause(mean_ms, &mut self.rng)).await;
    }

    /// Sleeps for 20 to 200 ms before a retry.
    pub async fn back_off(&mut self) {
        madsim::time::sleep(backoff(&mut self.rng)).await;
    }
}

/// Clients continue for a while after a deletion, so that their calls meet the topic's namesake.
pub fn is_long_deleted(world: &World, place: Place) -> bool {
    world.lock().history.deleted_ns(place.topic_id).is_some_and(|at_ns| now_ns() > at_ns + 400_000_000)
}
