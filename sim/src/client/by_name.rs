//! A client that addresses topics by name, without their ids. It writes to all topics and lets the node or the library
//! choose the partition. Its writes create a deleted topic again, and its reads must never return records of a deleted
//! topic.

use super::*;
use seedlog_client::{Cluster, Start, partition_of_key};
use seedlog_runtime::clock;
use seedlog_runtime::rng::keyed;

struct ByNameClient {
    plan: Plan,
    world: World,
    caller: Caller,
    cluster: Cluster,
    rng: ChaCha12Rng,
    record_count: u64,
}

pub async fn work(plan: Plan, world: World) {
    let caller = Caller::new(&plan, BY_NAME);
    let cluster = cluster::connect(BY_NAME, &plan);
    let mut client = ByNameClient {
        plan: plan.clone(),
        world,
        caller,
        cluster,
        rng: keyed(plan.seed, &["by name".into()]),
        record_count: 0,
    };
    let topics = plan.topics();
    while !client.world.is_stopping() {
        madsim::time::sleep(draw_pause(plan.traffic.pause_ms_mean.max(100), &mut client.rng)).await;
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
            madsim::time::sleep(draw_backoff(&mut client.rng)).await;
        }
    }
}

impl ByNameClient {
    /// Returns whether the record was acknowledged.
    async fn write(&mut self, topic: &'static str, partitions: u32, by_the_library: bool) -> bool {
        let world = &self.world;
        self.record_count += 1;
        let value = format!("{BY_NAME}.{}:", self.record_count).into_bytes();
        let key = self.rng.random_bool(0.5).then(|| value.clone().into());
        let record = Record { value: value.clone().into(), ..Record::default() };
        let record = Record { key: key.clone(), ..records::vary(record, &self.plan, &mut self.rng) };
        let noted = Produce { client: BY_NAME, values: vec![value], called_ns: now_ns(), ..Produce::default() };
        world.lock().history.unplaced.push((topic, noted));
        let answer = if by_the_library {
            self.cluster.topic(topic).produce(record).await.map(cluster::to_produced)
        } else {
            self.caller.client().topic(topic).produce(vec![record]).await
        };
        let (_, noted) = world.lock().history.unplaced.pop().expect("only this client adds calls");
        let produced = match answer {
            Ok(produced) => produced,
            Err(error) => {
                world.event(format!("producer {BY_NAME} call {} to {topic}: {error}", self.record_count));
                let outcome = if error.outcome() == Certainty::Unknown { Outcome::Unknown } else { Outcome::Refused };
                world.lock().history.unplaced.push((topic, Produce { outcome, ..noted }));
                self.caller.fail_over();
                return false;
            }
        };
        let place = TopicPartition { topic, topic_id: produced.topic_id, partition: produced.partition };
        if !world.lock().history.topics.contains_key(&place.topic_id) {
            world.count("created_by_a_write");
        }

        // A topic that a write has created has only partition 0 at first.
        if key.is_some_and(|key| ![0, partition_of_key(&key, partitions)].contains(&place.partition)) {
            world.fail("topics", format!("the key of record {} does not belong to {place}", self.record_count));
        }
        record_produce_response(world, BY_NAME, world.record_produce(place, noted), &Ok(produced));
        true
    }

    async fn read(&mut self, topic: &'static str, partitions: u32) {
        let partition = self.rng.random_range(0..partitions);
        if !read(self.world.clone(), self.caller.client().clone(), topic, partition).await {
            self.caller.fail_over();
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
            let answer =
                ExistenceResponse { client: BY_NAME, topic_id, exists: true, called_ns, returned_ns: now_ns() };
            world.lock().history.existences.push(answer);
            let place = TopicPartition { topic, topic_id, partition };
            fetcher::record_read(&world, BY_NAME, place, ReadProtocol::Grpc.call_at(called_ns), vec![record]);
            world.count("read_by_name");
        }
        Ok(Err(error)) => {
            if let Some(place) = known {
                check_read_error(&world, BY_NAME, place, &error);
            }
        }
        _ => return false,
    }
    true
}
