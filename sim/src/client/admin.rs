//! Trims partitions and changes the retention of topics. Each call is recorded in the history before it is sent, so
//! that the checks know which records may be gone.

use super::*;
use crate::history::RetentionCall;
use seedlog_client::Retention;
use std::future::Future;

/// Runs `trim` and records it in the history. Returns whether it succeeded. A trim that failed stays open in the
/// history, because it may still take effect.
pub async fn run_trim(
    world: &World,
    place: TopicPartition,
    first_offset: u64,
    trim: impl Future<Output = Result<u64, String>>,
) -> bool {
    let called_ns = now_ns();
    let number = {
        let mut world = world.lock();
        let number = world.history[place].trims_open.last_key_value().map_or(0, |(number, _)| number + 1);
        world.history[place].trims_open.insert(number, first_offset);
        number
    };
    world.event(format!("trim of {place} to {first_offset}"));
    let trimmed = trim.await;
    world.event(format!("trim of {place} to {first_offset}: {trimmed:?}"));
    let Ok(answer) = trimmed else { return false };
    record_response(world, ADMIN, place, called_ns, PartitionFact::Trimmed { first: answer });
    world.count("trim");
    let mut world = world.lock();
    world.history[place].trims_open.remove(&number);
    world.history[place].trims_done = world.history[place].trims_done.max(answer);
    true
}

/// Sets the retention of the topic of `place`, and records the call and its outcome in the history.
pub async fn set_retention(world: &World, caller: &mut Caller, place: TopicPartition, retention: Retention) {
    let Retention { bytes_max, age_ms_max } = retention;
    let limit = RetentionCall { bytes_max, age_ms_max, called_ns: now_ns(), confirmed: false, ended_ns: None };
    world.lock().history.update_partitions_of(place.topic_id, |history| history.limits.push(limit.clone()));
    let answer = caller.client().set_topic(retention_change(retention)).await.map(drop);
    if answer.is_ok() {
        world.lock().history.update_partitions_of(place.topic_id, |history| history.confirm_retention(now_ns()));
    }
    world.event(format!("retention {retention:?} of {}: {answer:?}", place.topic));
}

/// Removes the retention limits of the caller's topic. Retries until this succeeds.
pub async fn remove_retention(mut caller: Caller) {
    caller.retry_until_ok(|client| async move { client.set_topic(retention_change(Retention::default())).await }).await;
}

fn retention_change(Retention { bytes_max, age_ms_max }: Retention) -> TopicChange {
    TopicChange { bytes_max: Some(bytes_max), age_ms_max: Some(age_ms_max), ..TopicChange::default() }
}
