//! Clients that take a topic from each other: each sets a newer fencing token and produces with it until another client
//! has a newer one.

use super::*;
use crate::history::FenceCall;
use seedlog_client::Conditions;

pub async fn fence(mut context: ClientContext) {
    let mut caller = context.caller();
    while !context.is_over() {
        context.back_off().await;
        madsim::time::sleep(draw_pause(10 * context.plan.traffic.pause_ms_mean, &mut context.rng)).await;
        let token =
            context.world.lock().history[context.place].fences.iter().map(|fence| fence.token).max().unwrap_or(0) + 1;
        let required = context.rng.random_bool(0.2);
        if !set_fence(&context.world, caller.client(), context.client, context.place, Fencing { token, required }).await
        {
            caller.fail_over();
            continue;
        }

        for _ in 0..context.rng.random_range(1..20) {
            // The last calls of a slow client could take longer than the end of the run.
            if context.is_over() {
                break;
            }
            context.pause().await;
            let partition = context.choose_partition();
            let noted = Produce { fencing_token: Some(token), ..Produce::default() };
            let (call, records) = context.prepare_produce(noted);
            let called_ns = now_ns();
            let conditions = Conditions { fencing_token: Some(token), ..Conditions::default() };
            let answer = caller.client().partition(partition).produce_if(records, &conditions).await;
            record_produce_response(&context.world, context.client, call, &answer);
            match answer {
                Ok(_) => {}
                Err(Error::Server(ApiError::Fenced { current, .. })) => {
                    if current <= token {
                        context.world.fail("linearizable", format!("token {token} was refused for {current}"));
                    }
                    record_response(
                        &context.world,
                        context.client,
                        context.place,
                        called_ns,
                        PartitionFact::FencedBy { token: current },
                    );
                    break;
                }
                Err(_) => {
                    caller.fail_over();
                    break;
                }
            }
        }
        if required {
            set_fence(
                &context.world,
                caller.client(),
                context.client,
                context.place,
                Fencing { token, required: false },
            )
            .await;
        }
    }
}

/// Sets the fence. Returns whether the response confirmed it.
async fn set_fence(world: &World, client: &Client, number: u32, place: TopicPartition, fencing: Fencing) -> bool {
    let called_ns = now_ns();
    let Fencing { token, required } = fencing;
    let at = world.lock().history[place].fences.len();
    let call = FenceCall { token, required, called_ns, returned_ns: None };
    world.lock().history.update_partitions_of(place.topic_id, |history| history.fences.push(call.clone()));
    let change = TopicChange { fencing_token: Some(token), token_required: Some(required), ..TopicChange::default() };
    let answer = client.set_topic(change).await.map(|topic| topic.fencing);
    world.event(format!("client {number} sets token {token}, required {required}: {answer:?}"));
    match answer {
        Ok(_) => {
            world.count("fence");
            world
                .lock()
                .history
                .update_partitions_of(place.topic_id, |history| history.fences[at].returned_ns = Some(now_ns()));
            true
        }
        Err(Error::Server(ApiError::Fenced { current, .. })) => {
            record_response(world, number, place, called_ns, PartitionFact::FencedBy { token: current });
            false
        }
        Err(_) => false,
    }
}

/// Makes the fencing token optional again if a client has left it required.
pub async fn unfence(caller: &mut Caller, world: &World, place: TopicPartition) {
    loop {
        let fencing =
            caller.retry_until_ok(|client| async move { client.info().await }).await.fencing.unwrap_or_default();
        let free = Fencing { required: false, ..fencing };
        if !fencing.required || set_fence(world, caller.client(), READER, place, free).await {
            return;
        }
    }
}
