//! The clients of the compacted topic. It has no history: the model checks each entry and each response.

pub mod admin;
pub mod copies;
mod reader;
mod writer;

use super::*;
use crate::histories::CHANGELOG;
use crate::model;
use crate::plan::Compaction;
use crate::run::CONVERGE;
use seedlog_broker::CompactionProblem;
use seedlog_runtime::clock;

// The numbers of the clients. Each partition has a producer and a consumer.
const CHANGELOG_ADMIN: u32 = 860;
const WRITERS: u32 = 870;
const READERS: u32 = 880;

const POLL_EVERY: Duration = Duration::from_millis(100);

/// Creates the topic, and runs its clients until they stop.
pub async fn work(plan: Plan, world: World, compaction: Compaction) {
    admin::create(&plan, compaction).await;

    let mut writing = Vec::new();
    for place in places(&world) {
        let maker = |first_client| Maker::new(first_client + place.partition, place, &plan, &world);
        writing.push(seedlog_runtime::spawn(writer::produce(maker(WRITERS), compaction)));
        writing.push(seedlog_runtime::spawn(admin::disturb_passes(maker(CHANGELOG_ADMIN), compaction)));
        if compaction.has_readers {
            drop(seedlog_runtime::spawn(reader::build_tables(maker(READERS))));
        }
    }
    for task in writing {
        task.await.expect("a client does not panic");
    }

    if compaction.has_retention() {
        let caller = Caller::new(&plan, CHANGELOG_ADMIN).at(places(&world)[0]);
        super::admin::keep_everything(caller).await;
    }
}

/// After heal, compaction must continue, and each node must serve exactly the remaining records.
pub async fn finish(plan: Plan, world: World) {
    if plan.compacts_promptly() {
        join_all(places(&world).into_iter().map(|place| wait_for_a_pass(&world, place))).await;
    }

    let mut reads = Vec::new();
    for place in places(&world) {
        for node in 1..=plan.nodes {
            reads.push(reader::read_replica(Maker::new(READER + node, place, &plan, &world), node));
        }
    }
    if clock::timeout(CONVERGE, join_all(reads)).await.is_err() {
        world.complain("liveness", "after heal, the compacted topic could not be read to its end in time");
    }
}

/// Returns when the partition has no dirty records, or fewer than before.
async fn wait_for_a_pass(world: &World, place: Place) {
    let dirty = || view(world, place, |it| it.layout.clean_end.max(it.start())..it.end());
    let before = dirty();
    let began = clock::now();
    let mut wait_max = CONVERGE;

    while !before.is_empty() && dirty().start == before.start && !world.complained() {
        // After a failed pass, the leader pauses ten times as long as the pass took.
        let problems = world.leader().map(|(_, leader)| leader.broker().status().compaction().problems);
        if problems.unwrap_or_default().values().any(|problem| *problem != CompactionProblem::TooManyKeys) {
            wait_max = 10 * CONVERGE;
        }
        if began.elapsed() > wait_max {
            world.complain("small", format!("long after heal, no pass compacts offsets {before:?} of {place}"));
        }
        clock::sleep(POLL_EVERY).await;
    }
}

/// The partitions of the topic, if it exists now.
pub fn places(world: &World) -> Vec<Place> {
    let topic = world.lock().model.topic(CHANGELOG).now().clone().unwrap_or_default();
    (0..topic.partitions).map(|partition| Place { topic: CHANGELOG, topic_id: topic.id, partition }).collect()
}

/// Looks at one of [`places`] in the model. The world is locked meanwhile.
pub fn view<T>(world: &World, place: Place, look: impl FnOnce(&model::Partition) -> T) -> T {
    look(world.lock().model.partition(place).expect("the model keeps all partitions"))
}
