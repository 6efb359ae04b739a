//! A writer that trims inside a segment, and then sets a size limit that the remaining records just fit into.

use super::*;
use crate::checks::retention::bytes_max_of;
use seedlog_client::Retention;

const RECORDS_OF_A_SEGMENT: u64 = 8;

/// Only the deleted records exceed the limit, so the check *retention* allows the leader no trim.
pub async fn work(mut context: ClientContext) {
    let world = context.world.clone();
    let place = context.place;
    let client = context.client;
    let bytes = (context.plan.config.segment_bytes_max / RECORDS_OF_A_SEGMENT) as usize;
    let mut caller = context.caller();
    while !context.is_over() {
        context.pause().await;
        for _ in 0..3 * RECORDS_OF_A_SEGMENT {
            // No codec shortens random bytes.
            let value: Vec<u8> = (0..bytes).map(|_| context.rng.random()).collect();
            let noted = Produce { client, values: vec![value.clone()], called_ns: now_ns(), ..Produce::default() };
            let call = world.record_produce(place, noted);
            let answer = caller.client().produce(vec![Record { value: value.into(), ..Record::default() }]).await;
            record_produce_response(&world, client, call, &answer);
            if answer.is_err() {
                caller.fail_over();
                break;
            }
        }

        let kept = RECORDS_OF_A_SEGMENT + context.rng.random_range(1..=RECORDS_OF_A_SEGMENT);
        let first_offset = world.lock().history[place].acked_next_offset().saturating_sub(kept);
        let trim = async { caller.client().trim(first_offset).await.map_err(|error| error.to_string()) };
        if !admin::run_trim(&world, place, first_offset, trim).await {
            continue;
        }
        context.pause().await;
        let retention = Retention { bytes_max: kept * bytes_max_of([bytes]), age_ms_max: 0 };
        admin::set_retention(&world, &mut caller, place, retention).await;
        // The leader applies the limits once a second.
        madsim::time::sleep(Duration::from_millis(1_200)).await;
        admin::set_retention(&world, &mut caller, place, Retention::default()).await;
    }
}
