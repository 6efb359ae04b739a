//! A client that knows only the names of the topics. It writes to all of them and leaves the partition to the node or
//! the library. Its writes create a topic that was deleted, and its reads must never get one.

use super::*;
use seedlog_client::{Cluster, Start, partition_of_key};
use seedlog_runtime::clock;
use seedlog_runtime::rng::keyed;

struct ByName {
    plan: Plan,
    world: World,
    caller: Caller,
    cluster: Cluster,
    rng: ChaCha12Rng,
    made: u64,
}

pub async fn work(plan: Plan, world: World) {
    let caller = Caller::new(&plan, BY_NAME);
    let cluster = cluster::find(BY_NAME, &plan);
    let mut client =
        ByName { plan: plan.clone(), world, caller, cluster, rng: keyed(plan.seed, &["by name".into()]), made: 0 };
    let topics = plan.topics();
    while !client.world.stopping() {
        madsim::time::sleep(pause(plan.traffic.pause_ms_mean.max(100), &mut client.rng)).await;
        // The last topic is chosen most often, because it may be deleted.
        let (topic, partitions) = topics[client.rng.random_range(0..topics.len() + 2).min(topics.len() - 1)];
        match client.rng.random_range(0..4) {
            0 => client.read(topic, partitions).await,
            kind => _ = client.write(topic, partitions, kind == 1).await,
        }
    }

    // A deletion ends the library's producer of the topic. The library must replace it.
    for (topic, partitions) in topics.into_iter().filter(|(topic, _)| plan.deletes(topic)) {
        while !client.write(topic, partitions, true).await {
            madsim::time::sleep(backoff(&mut client.rng)).await;
        }
    }
}

impl ByName {
    /// Returns whether the record was acknowledged.
    async fn write(&mut self, topic: &'static str, partitions: u32, by_the_library: bool) -> bool {
        let world = &self.world;
        self.made += 1;
        let value = format!("{BY_NAME}.{}:", self.made).into_bytes();
        let key = self.rng.random_bool(0.5).then(|| value.clone().into());
        let record = Record { value: value.clone().into(), ..Record::default() };
        let record = Record { key: key.clone(), ..records::vary(record, &self.plan, &mut self.rng) };
        let noted = Produce { client: BY_NAME, values: vec![value], called_ns: now_ns(), ..Produce::default() };
        world.lock().history.unplaced.push((topic, noted));
        let answer = if by_the_library {
            self.cluster.topic(topic).produce(record).await.map(cluster::produced)
        } else {
            self.caller.client().topic(topic).produce(vec![record]).await
        };
        let (_, noted) = world.lock().history.unplaced.pop().expect("only this client adds calls");
        let produced = match answer {
            Ok(produced) => produced,
            Err(error) => {
                world.event(format!("producer {BY_NAME} call {} to {topic}: {error}", self.made));
                let outcome = if error.outcome() == Certainty::Unknown { Outcome::Unknown } else { Outcome::Refused };
                world.lock().history.unplaced.push((topic, Produce { outcome, ..noted }));
                self.caller.failed();
                return false;
            }
        };
        let place = Place { topic, topic_id: produced.topic_id, partition: produced.partition };
        if !world.lock().history.topics.contains_key(&place.topic_id) {
            world.fired("created_by_a_write");
        }

        // A topic that a write has created has only partition 0 at first.
        if key.is_some_and(|key| ![0, partition_of_key(&key, partitions)].contains(&place.partition)) {
            world.complain("topics", format!("the key of record {} does not belong to {place}", self.made));
        }
        answered(world, BY_NAME, world.calls(place, noted), &Ok(produced));
        true
    }

    async fn read(&mut self, topic: &'static str, partitions: u32) {
        let partition = self.rng.random_range(0..partitions);
        if !read(self.world.clone(), self.caller.client().clone(), topic, partition).await {
            self.caller.failed();
        }
    }
}

/// Reads the first record of a partition, and notes which topic has the name. Returns whether the node responded.
pub async fn read(world: World, client: Client, topic: &'static str, partition: u32) -> bool {
    let known = world.lock().history.find((topic, partition));
    let called_ns = now_ns();
    let reading = async {
        let mut tail = client.topic(topic).partition(partition).consume_stream(Start::Earliest).await?;
        let record = tail.next().await.transpose()?;
        Ok(record.zip(tail.topic_id()))
    };
    match clock::timeout(Duration::from_millis(300), reading).await {
        Ok(Ok(Some((record, topic_id)))) => {
            let answer = Existence { client: BY_NAME, topic_id, exists: true, called_ns, returned_ns: now_ns() };
            world.lock().history.existences.push(answer);
            fetcher::note(&world, BY_NAME, Place { topic, topic_id, partition }, vec![record]);
            world.fired("read_by_name");
        }
        Ok(Err(error)) => {
            if let Some(place) = known {
                sent_away(&world, BY_NAME, place, &error);
            }
        }
        _ => return false,
    }
    true
}
