//! Producers that do not retry: after an unknown outcome they continue with the next record. This module also checks
//! and records the responses that other producers get.

use super::*;
use crate::history::show;
use tokio::sync::mpsc;

/// Generates one record of at least `bytes` bytes and adds its produce call to the history, without sending it. Needs
/// no [`ClientContext`].
pub fn prepare_single_record(world: &World, place: TopicPartition, bytes: usize, noted: Produce) -> (CallId, Record) {
    let number = world.lock().history[place].produces.len();
    let mut value = format!("{}.{number} to {place}:", noted.client).into_bytes();
    value.resize(value.len().max(bytes), b'.');
    let call = world.record_produce(place, Produce { values: vec![value.clone()], called_ns: now_ns(), ..noted });
    (call, Record { value: value.into(), ..Record::default() })
}

/// Sends one produce call at a time.
pub async fn unary(mut context: ClientContext) {
    let mut caller = context.caller();
    while !context.is_over() {
        context.pause().await;
        let (call, records) = context.prepare_produce(Produce::default());
        let client = caller.client().clone();
        let forwarded = context.world.is_follower(caller.node());
        let response = client.produce(records).await;
        if forwarded && response.is_ok() && context.world.is_follower(caller.node()) {
            context.world.count("forwarded_produce");
        }
        record_produce_response(&context.world, context.client, call, &response);
        if response.is_ok() {
            context.count("native_batch_acked");
        } else {
            caller.fail_over();
            context.back_off().await;
        }
    }
}

/// Sends bursts of produce calls through a stream, without waiting for their responses.
pub async fn pipelined(mut context: ClientContext) {
    let mut caller = context.caller();
    while !context.is_over() {
        context.back_off().await;
        let opened = caller.fresh_client().produce_stream().await;
        let Ok((mut requests, mut responses)) = opened else {
            caller.fail_over();
            continue;
        };
        let (called, mut calls) = mpsc::unbounded_channel();
        let world = context.world.clone();
        let client = context.client;
        // Responses come in the order of the calls. After an error, the outcome of the remaining calls is unknown.
        let answering = seedlog_runtime::spawn(async move {
            while let Some(call) = calls.recv().await {
                let Some(response) = responses.next().await else { return };
                record_produce_response(&world, client, call, &response);
                if response.is_err() {
                    return;
                }
                world.count("native_batch_acked");
            }
        });
        let mut calls_now = 0u32;
        while !context.is_over() && !answering.is_finished() {
            let (call, records) = context.prepare_produce(Produce::default());
            // The receiver is gone only if the stream is.
            let sent = called.send(call).is_ok() && requests.send(records).await.is_ok();
            if !sent {
                break;
            }
            calls_now += 1;
            let burst_calls = context.plan.traffic.burst_calls.max(1);
            if calls_now.is_multiple_of(burst_calls) {
                for _ in 0..burst_calls {
                    context.pause().await;
                }
            }
        }
        drop(requests);
        drop(called);
        caller.fail_over();
        answering.await.expect("it does not panic");
    }
}

/// Checks the response to a produce call, and records the outcome in the history. A call that was acknowledged
/// before keeps that outcome, and must not get another offset.
pub fn record_produce_response(
    world: &World,
    client: u32,
    call: CallId,
    response: &Result<seedlog_client::Produced, Error>,
) {
    let outcome = match response {
        Ok(produced) => Outcome::Acked { first_offset: produced.first_offset, at_ns: now_ns() },
        Err(error) if error.outcome() == Certainty::NotWritten => Outcome::Refused,
        Err(_) => Outcome::Unknown,
    };
    let offsets = match response {
        Ok(it) => format!(", offsets {}..{}", it.first_offset, it.first_offset + u64::from(it.count)),
        Err(_) => String::new(),
    };
    world.event(format!("producer {client} call {call}: {response:?}{offsets}"));

    check_response(world, client, call, response);
    if let Ok(produced) = response {
        check_ack(world, client, call, produced.first_offset);
    }

    let earlier = world.lock().history[call].outcome.clone();
    match (earlier, response) {
        (Outcome::Acked { first_offset, .. }, Ok(again)) if again.first_offset != first_offset => {
            let what = format!("call {call} of client {client} was acked at {first_offset}, and again: {again:?}");
            world.fail("exactly once", what);
        }
        (Outcome::Acked { .. }, _) => {}
        _ => world.lock().history[call].outcome = outcome,
    }
}

/// Checks that the response fits the call, and counts rare refusals.
fn check_response(world: &World, client: u32, call: CallId, response: &Result<seedlog_client::Produced, Error>) {
    let place = call.place;
    let count = world.lock().history[call].values.len();
    match response {
        Ok(produced) if (produced.topic_id, produced.partition) != (place.topic_id, place.partition) => {
            world.fail("topics", format!("call {call} of client {client} went elsewhere: {produced:?}"));
        }
        Ok(produced) if produced.count as usize != count => {
            let what = format!("call {call} of client {client} was acked with a count of {}", produced.count);
            world.fail("one truth", what);
        }
        Err(Error::Server(ApiError::DiskFull { .. })) => world.count("refused_without_room"),
        Err(Error::Server(ApiError::Fenced { .. })) => world.count("fenced"),
        Err(Error::Server(refused @ ApiError::PermissionDenied { .. })) => {
            world.fail("access", format!("client {client} may make call {call}, and was told: {refused}"));
        }
        Err(error) if note_if_partition_gone(world, client, place, error) => {
            let mut world = world.lock();
            world.count("refused_by_a_deleted_topic");
            let began_before = Some(world.history[call].called_ns) < world.history.topics[&place.topic_id].deleting_ns;
            if began_before && world.history.find((place.topic, place.partition)).is_some() {
                world.count("produce_outlived_its_topic");
            }
        }
        _ => {}
    }
}

/// An acknowledged batch must be committed at its offset.
fn check_ack(world: &World, client: u32, call: CallId, offset: u64) {
    let Some(value) = world.lock().history[call].values.first().cloned() else { return };
    world.verify("acked survives", format_args!("client {client} got offset {offset} for its call {call}"), |model| {
        match model.partition(call.place)?.records.get(&offset) {
            Some(committed) if committed.record.value == value => Ok(()),
            Some(committed) => {
                Err(format!("it sent {}, and the log has {}", show(&value), show(&committed.record.value)))
            }
            None => Err("no record is committed there".to_owned()),
        }
    });
}
