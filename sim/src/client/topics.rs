//! Creates and deletes the topics of the plan, and restarts their clients when a deleted topic is created again.

use super::*;
use seedlog_client::{DEFAULT_TOPIC, Start, Topic};
use seedlog_runtime::clock;
use seedlog_runtime::rng::keyed;

const POLL_EVERY: Duration = Duration::from_millis(20);
/// All clients of a topic wait for its creation, so the administrator soon asks another node.
const SHORT_TIMEOUT: Duration = Duration::from_secs(1);
/// A healthy node ends the tails of a topic within this time after its deletion.
const TAIL_ENDS_WITHIN: Duration = Duration::from_secs(1);

/// Creates the topic. If the plan says so, deletes it and creates it again until the clients stop.
pub async fn manage_topic(plan: Plan, world: World, name: &'static str, partitions: u32) {
    if name == DEFAULT_TOPIC {
        return;
    }

    let mut rng = keyed(plan.seed, &["topics".into()]);
    let mut caller = Caller::new(&plan, ADMIN);
    loop {
        let topic_id = caller.retry_until_ok(|client| with_short_timeout(create(client.topic(name), partitions))).await;
        world.event(format!("topic {name}#{topic_id} is created"));
        if world.lock().history.topics.contains_key(&topic_id) {
            world.fail("topics", format!("the new topic {name} has the id {topic_id} of an earlier topic"));
        }
        world.lock().history.add_topic(name, topic_id, partitions);
        if !plan.deletes(name) {
            return;
        }

        let until_ns = now_ns() + draw_pause(plan.topics.life_ms_mean, &mut rng).as_nanos() as u64;
        while now_ns() < until_ns && !world.is_stopping() {
            madsim::time::sleep(POLL_EVERY).await;
        }
        if world.is_stopping() {
            return;
        }
        delete(&mut caller, &world, TopicPartition { topic: name, topic_id, partition: 0 }).await;
        // A node that lags still has the topic, and must not serve it.
        for node in 1..=plan.nodes {
            let client = Caller::pinned_to(&plan, node).fresh_client();
            drop(seedlog_runtime::spawn(by_name::read(world.clone(), client, name, partitions - 1)));
        }

        // Meanwhile, a write may create the topic.
        if rng.random_bool(0.3) {
            madsim::time::sleep(draw_pause(400, &mut rng)).await;
        }
    }
}

/// Abandons the call after one second.
pub async fn with_short_timeout<T>(call: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
    clock::timeout(SHORT_TIMEOUT, call).await.unwrap_or(Err(Error::Deadline { after: SHORT_TIMEOUT }))
}

/// Returns the id of the topic.
async fn create(client: Client, partitions: u32) -> Result<u32, Error> {
    let settings = TopicChange { partitions: Some(partitions), ..TopicChange::default() };
    match client.create_topic(settings.clone()).await {
        // An earlier try has created the topic, or a write has, with one partition.
        Err(Error::Server(ApiError::TopicExists { .. })) => Ok(client.set_topic(settings).await?.id),
        created => Ok(created?.id),
    }
}

async fn delete(caller: &mut Caller, world: &World, place: TopicPartition) {
    let TopicPartition { topic, topic_id, .. } = place;
    // Reads the records now, because they will be gone at the end of the run.
    let client = caller.client().clone();
    drop(seedlog_runtime::spawn(expect_end_of_tail(world.clone(), client.clone(), caller.node(), place)));
    let places = world.lock().history.partitions_of(topic_id);
    let read =
        |place| reader::read_range(bind_to_partition(client.clone(), place), world.clone(), ADMIN, place, 0..u64::MAX);
    let _ = clock::timeout(SHORT_TIMEOUT, join_all(places.into_iter().map(read))).await;

    world.event(format!("topic {topic}#{topic_id} will be deleted"));
    world.lock().history.topics.entry(topic_id).and_modify(|known| known.deleting_ns = Some(now_ns()));
    let delete = |client| async move {
        match with_short_timeout(bind_to_partition(client, place).delete_topic()).await {
            Err(error) if note_if_partition_gone(world, ADMIN, place, &error) => Ok(Topic::default()),
            deleted => deleted,
        }
    };
    for (number, partition) in (0..).zip(caller.retry_until_ok(delete).await.partitions) {
        world.lock().history[place.with(number)].deleted_at = Some(partition.next_offset);
    }
    world.lock().history.topics.entry(topic_id).and_modify(|known| known.deleted_ns = Some(now_ns()));
    world.event(format!("topic {topic}#{topic_id} is deleted"));
    world.count("topic_deleted");
}

/// Waits at `node` for a record that never comes. The deletion of the topic must end this wait.
async fn expect_end_of_tail(world: World, client: Client, node: u32, place: TopicPartition) {
    let opened_ns = now_ns();
    let Ok(mut records) = bind_to_partition(client, place).consume_stream(Start::Offset(1 << 40)).await else { return };
    let overdue = async {
        while world.lock().history.deleted_ns(place.topic_id).is_none() {
            madsim::time::sleep(POLL_EVERY).await;
        }
        madsim::time::sleep(TAIL_ENDS_WITHIN).await;
    };
    seedlog_runtime::select! {
        end = records.next() => if let Some(Err(Error::Server(ApiError::TopicDeleted { .. }))) = end {
            world.count("tail_ended_by_a_deletion");
        },
        () = overdue => if world.is_prompt_since(node, opened_ns) {
            let what = format!("node {node} keeps a tail of {place}, {TAIL_ENDS_WITHIN:?} after its deletion");
            world.fail("topics", what);
        },
    }
}

/// Assigns a client to a partition, given by topic name and number. The topic need not exist yet.
pub struct PartitionAssignment {
    pub client: u32,
    pub partition: (&'static str, u32),
    pub plan: Plan,
    pub world: World,
}

impl PartitionAssignment {
    /// Waits for the topic and runs `work`, and does so again whenever the topic is recreated. `work` must end when
    /// [`ClientContext::is_over`].
    pub async fn write<F: Future<Output = ()>>(self, work: impl Fn(ClientContext) -> F) {
        let mut done = None;
        while !self.world.is_stopping() && (done.is_none() || self.plan.deletes(self.partition.0)) {
            let found = self.world.lock().history.find(self.partition);
            match found {
                Some(place) if found != done => {
                    work(ClientContext::new(self.client, place, &self.plan, &self.world)).await
                }
                _ => madsim::time::sleep(POLL_EVERY).await,
            }
            done = found.or(done);
        }
    }

    /// Like [`Self::write`], for `work` that never ends by itself. It is cancelled soon after its topic is deleted.
    pub async fn read<F: Future<Output = ()>>(self, work: impl Fn(ClientContext) -> F) {
        let until_deleted = move |context: ClientContext| {
            let world = context.world.clone();
            let place = context.place;
            let stays = !context.plan.deletes(context.place.topic);
            let working = work(context);
            async move {
                if stays {
                    return working.await;
                }
                let mut working = std::pin::pin!(working);
                while !is_long_deleted(&world, place) && clock::timeout(5 * POLL_EVERY, &mut working).await.is_err() {}
            }
        };
        self.write(until_deleted).await;
    }
}
