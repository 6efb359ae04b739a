//! The administrator of the topics, and how the other clients move from a deleted topic to its namesake.

use super::*;
use seedlog_client::{DEFAULT_TOPIC, Topic};
use seedlog_runtime::clock;
use seedlog_runtime::rng::keyed;

const POLL_EVERY: Duration = Duration::from_millis(20);
/// All clients of a topic wait for its creation, so the administrator soon asks another node.
const CALL_MAX: Duration = Duration::from_secs(1);

/// Creates the topic. If the plan says so, deletes it and creates it again until the clients stop.
pub async fn keep(plan: Plan, world: World, name: &'static str, partitions: u32) {
    if name == DEFAULT_TOPIC {
        return;
    }

    let mut rng = keyed(plan.seed, &["topics".into()]);
    let mut caller = Caller::new(&plan, ADMIN);
    loop {
        let topic_id = caller.insist(|client| in_time(create(client.topic(name), partitions))).await;
        world.event(format!("topic {name}#{topic_id} is created"));
        if world.lock().history.topics.contains_key(&topic_id) {
            world.complain("topics", format!("the new topic {name} has the id {topic_id} of an earlier topic"));
        }
        world.lock().history.created(name, topic_id, partitions);
        if !plan.deletes(name) {
            return;
        }

        let until_ns = now_ns() + pause(plan.topics.life_ms_mean, &mut rng).as_nanos() as u64;
        while now_ns() < until_ns && !world.stopping() {
            madsim::time::sleep(POLL_EVERY).await;
        }
        if world.stopping() {
            return;
        }
        delete(&mut caller, &world, Place { topic: name, topic_id, partition: 0 }).await;
        // A node that lags still has the topic, and must not serve it.
        for node in 1..=plan.nodes {
            let client = Caller::of(&plan, node).fresh();
            drop(seedlog_runtime::spawn(by_name::read(world.clone(), client, name, partitions - 1)));
        }

        // Meanwhile, a write may create the topic.
        if rng.random_bool(0.3) {
            madsim::time::sleep(pause(400, &mut rng)).await;
        }
    }
}

pub async fn in_time<T>(call: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
    clock::timeout(CALL_MAX, call).await.unwrap_or(Err(Error::Deadline { after: CALL_MAX }))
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

async fn delete(caller: &mut Caller, world: &World, place: Place) {
    let Place { topic, topic_id, .. } = place;
    // The checks cannot read these records at the end.
    let client = caller.client().clone();
    let places = world.lock().history.places_of(topic_id);
    let read = |place| reader::read_some(bound(client.clone(), place), world.clone(), ADMIN, place, 0..u64::MAX);
    let _ = clock::timeout(CALL_MAX, join_all(places.into_iter().map(read))).await;

    world.event(format!("topic {topic}#{topic_id} will be deleted"));
    world.lock().history.topics.entry(topic_id).and_modify(|known| known.deleting_ns = Some(now_ns()));
    let delete = |client| async move {
        match in_time(bound(client, place).delete_topic()).await {
            Err(error) if is_gone(world, ADMIN, place, &error) => Ok(Topic::default()),
            deleted => deleted,
        }
    };
    for (number, partition) in (0..).zip(caller.insist(delete).await.partitions) {
        world.lock().history[place.with(number)].deleted_at = Some(partition.next_offset);
    }
    world.lock().history.topics.entry(topic_id).and_modify(|known| known.deleted_ns = Some(now_ns()));
    world.event(format!("topic {topic}#{topic_id} is deleted"));
    world.fired("topic_deleted");
}

/// A client, and the topic and number of its partition.
pub struct Post {
    pub client: u32,
    pub partition: (&'static str, u32),
    pub plan: Plan,
    pub world: World,
}

impl Post {
    /// Runs `work` once for each topic that has the name. `work` must end when [`Maker::is_over`].
    pub async fn write<F: Future<Output = ()>>(self, work: impl Fn(Maker) -> F) {
        let mut done = None;
        while !self.world.stopping() && (done.is_none() || self.plan.deletes(self.partition.0)) {
            let found = self.world.lock().history.find(self.partition);
            match found {
                Some(place) if found != done => work(Maker::new(self.client, place, &self.plan, &self.world)).await,
                _ => madsim::time::sleep(POLL_EVERY).await,
            }
            done = found.or(done);
        }
    }

    /// The same for a client that never ends by itself.
    pub async fn read<F: Future<Output = ()>>(self, work: impl Fn(Maker) -> F) {
        let until_deleted = move |maker: Maker| {
            let world = maker.world.clone();
            let place = maker.place;
            let stays = !maker.plan.deletes(maker.place.topic);
            let working = work(maker);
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
