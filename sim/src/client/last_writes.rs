//! The writes at the end of a run, when the workloads have stopped.

use super::*;
use futures_util::future::join;

/// Removes all fences and retentions, so that every client can produce and nothing more is trimmed.
pub async fn remove_restrictions(plan: Plan, world: World) {
    let first_partitions = world.existing_partitions().into_iter().filter(|place| place.partition == 0);
    let removals = first_partitions.map(|place| remove_restrictions_of(&plan, &world, place));
    join_all(removals.collect::<Vec<_>>()).await;
}

async fn remove_restrictions_of(plan: &Plan, world: &World, place: TopicPartition) {
    let mut caller = Caller::new(plan, READER).at(place);
    fencer::unfence(&mut caller, world, place).await;
    admin::remove_retention(caller).await;
}

/// Produces a record in each partition but the busy one.
pub async fn produce_elsewhere(plan: Plan, world: World) {
    let mut writes = Vec::new();
    for partition in plan.partitions().into_iter().filter(|partition| *partition != plan.busy_partition()) {
        let place = world.lock().history.find(partition);
        writes.extend(place.map(|place| produce_one(&plan, &world, place)));
    }
    join_all(writes).await;
}

/// The result of [`produce_alone`].
pub struct LoneWrite {
    pub call: Produce,
    pub has_woken_reader: bool,
}

/// Produces a single record, so that no other call's sync can help it. A reader waits at the end of the partition
/// meanwhile.
pub async fn produce_alone(plan: Plan, world: World) -> LoneWrite {
    let place = world.busy_partition().expect("all topics exist in the end");
    let mut caller = Caller::new(&plan, ADMIN).at(place);
    // With `Start::Latest`, a slow node would find the end after the record.
    let topic = caller.retry_until_ok(|client| async move { client.info().await }).await;
    let end = topic.partitions[place.partition as usize].next_offset;

    let write = async {
        // The reader is almost always waiting before the record arrives.
        madsim::time::sleep(Duration::from_millis(300)).await;
        produce_one(&plan, &world, place).await
    };
    let (call, has_woken_reader) = join(write, reader::wait_at_the_end(caller, world.clone(), end)).await;
    LoneWrite { call, has_woken_reader }
}

async fn produce_one(plan: &Plan, world: &World, place: TopicPartition) -> Produce {
    let (call, record) =
        producer::prepare_single_record(world, place, 0, Produce { client: READER, ..Produce::default() });
    let response = Caller::new(plan, READER).at(place).client().produce(vec![record]).await;
    record_produce_response(world, READER, call, &response);
    world.lock().history[call].clone()
}
