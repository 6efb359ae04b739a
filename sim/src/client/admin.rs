//! Trims and changes of the retention, with their entries in the history.

use super::*;
use crate::history::Limit;
use seedlog_client::Retention;
use std::future::Future;

/// Records the trim and its response. Returns whether the response confirmed it.
pub async fn noted(
    world: &World,
    place: Place,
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
    said(world, ADMIN, place, called_ns, Said::Trimmed { first: answer });
    world.fired("trim");
    let mut world = world.lock();
    world.history[place].trims_open.remove(&number);
    world.history[place].trims_done = world.history[place].trims_done.max(answer);
    true
}

/// Records the retention and its response.
pub async fn set_retention(world: &World, caller: &mut Caller, place: Place, retention: Retention) {
    let Retention { bytes_max, age_ms_max } = retention;
    let limit = Limit { bytes_max, age_ms_max, called_ns: now_ns(), confirmed: false, ended_ns: None };
    world.lock().history.each_of(place.topic_id, |history| history.limits.push(limit.clone()));
    let answer = caller.client().set_topic(change_to(retention)).await.map(drop);
    if answer.is_ok() {
        world.lock().history.each_of(place.topic_id, |history| history.limit_confirmed(now_ns()));
    }
    world.event(format!("retention {retention:?} of {}: {answer:?}", place.topic));
}

/// Removes the retention for good.
pub async fn keep_everything(mut caller: Caller) {
    caller.insist(|client| async move { client.set_topic(change_to(Retention::default())).await }).await;
}

fn change_to(Retention { bytes_max, age_ms_max }: Retention) -> TopicChange {
    TopicChange { bytes_max: Some(bytes_max), age_ms_max: Some(age_ms_max), ..TopicChange::default() }
}
