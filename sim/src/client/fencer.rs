//! Clients that take a topic from each other: each sets a newer fencing token and produces with it until another client
//! has a newer one.

use super::*;
use crate::history::FenceCall;
use seedlog_client::Conditions;

pub async fn fence(mut maker: Maker) {
    let mut caller = maker.caller();
    while !maker.is_over() {
        maker.back_off().await;
        madsim::time::sleep(pause(10 * maker.plan.traffic.pause_ms_mean, &mut maker.rng)).await;
        let token =
            maker.world.lock().history[maker.place].fences.iter().map(|fence| fence.token).max().unwrap_or(0) + 1;
        let required = maker.rng.random_bool(0.2);
        if !set(&maker.world, caller.client(), maker.client, maker.place, Fencing { token, required }).await {
            caller.failed();
            continue;
        }

        for _ in 0..maker.rng.random_range(1..20) {
            // The last calls of a slow client could take longer than the end of the run.
            if maker.is_over() {
                break;
            }
            maker.pause().await;
            let partition = maker.move_on();
            let noted = Produce { fencing_token: Some(token), ..Produce::default() };
            let (call, records) = maker.call(noted);
            let called_ns = now_ns();
            let conditions = Conditions { fencing_token: Some(token), ..Conditions::default() };
            let answer = caller.client().partition(partition).produce_if(records, &conditions).await;
            answered(&maker.world, maker.client, call, &answer);
            match answer {
                Ok(_) => {}
                Err(Error::Server(ApiError::Fenced { current, .. })) => {
                    if current <= token {
                        maker.world.complain("linearizable", format!("token {token} was refused for {current}"));
                    }
                    said(&maker.world, maker.client, maker.place, called_ns, Said::FencedBy { token: current });
                    break;
                }
                Err(_) => {
                    caller.failed();
                    break;
                }
            }
        }
        if required {
            set(&maker.world, caller.client(), maker.client, maker.place, Fencing { token, required: false }).await;
        }
    }
}

/// Sets the fence. Returns whether the response confirmed it.
async fn set(world: &World, client: &Client, number: u32, place: Place, fencing: Fencing) -> bool {
    let called_ns = now_ns();
    let Fencing { token, required } = fencing;
    let at = world.lock().history[place].fences.len();
    let call = FenceCall { token, required, called_ns, returned_ns: None };
    world.lock().history.each_of(place.topic_id, |history| history.fences.push(call.clone()));
    let change = TopicChange { fencing_token: Some(token), token_required: Some(required), ..TopicChange::default() };
    let answer = client.set_topic(change).await.map(|topic| topic.fencing);
    world.event(format!("client {number} sets token {token}, required {required}: {answer:?}"));
    match answer {
        Ok(_) => {
            world.fired("fence");
            world.lock().history.each_of(place.topic_id, |history| history.fences[at].returned_ns = Some(now_ns()));
            true
        }
        Err(Error::Server(ApiError::Fenced { current, .. })) => {
            said(world, number, place, called_ns, Said::FencedBy { token: current });
            false
        }
        Err(_) => false,
    }
}

/// Removes a fence that a client left behind.
pub async fn unfence(caller: &mut Caller, world: &World, place: Place) {
    loop {
        let fencing = caller.insist(|client| async move { client.info().await }).await.fencing.unwrap_or_default();
        let free = Fencing { required: false, ..fencing };
        if !fencing.required || set(world, caller.client(), READER, place, free).await {
            return;
        }
    }
}
