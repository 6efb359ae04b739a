//! A client that appends only if its records go to the offset where it expects the log to end (compare-and-append).

use super::*;
use seedlog_client::Conditions;

pub async fn append(mut context: ClientContext) {
    let mut caller = context.caller();
    let mut expected = 0;
    while !context.is_over() {
        // Calls often, because the end of the log moves.
        let soon = context.plan.traffic.pause_ms_mean / 2;
        madsim::time::sleep(draw_pause(soon, &mut context.rng)).await;
        let (call, records) = context.prepare_produce(Produce::default());
        let called_ns = now_ns();
        let count = records.len() as u64;
        let conditions = Conditions { expected_offset: Some(expected), ..Conditions::default() };
        let answer = caller.client().produce_if(records, &conditions).await;
        record_produce_response(&context.world, context.client, call, &answer);
        match answer {
            Ok(produced) => {
                context.world.count("compared_and_appended");
                if produced.first_offset != expected {
                    let what = format!("call {call} expected offset {expected} and got {}", produced.first_offset);
                    context.world.fail("linearizable", what);
                }
                expected = produced.first_offset + count;
            }
            Err(Error::Server(ApiError::ExpectedOffset { expected: named, next })) => {
                context.world.count("compared_and_refused");
                if named != expected || next == expected {
                    let what = format!("call {call} expected {expected}, was told {named} and that {next} is next");
                    context.world.fail("linearizable", what);
                }
                record_response(&context.world, context.client, context.place, called_ns, PartitionFact::Next { next });
                expected = next;
            }
            // If the outcome is unknown, the log's end may have moved. The next response tells.
            Err(_) => {
                caller.fail_over();
                context.back_off().await;
            }
        }
    }
}

/// Sends large records for an offset that the log never reaches.
pub async fn send_refused_appends(mut context: ClientContext) {
    let mut caller = context.caller();
    context.plan.traffic.record_bytes_max = 12 << 10;
    let conditions = Conditions { expected_offset: Some(1 << 40), ..Conditions::default() };
    while !context.is_over() {
        context.back_off().await;
        // Without a codec, so that the batches stay large.
        let client = connect_with_options(
            context.plan.site,
            caller.node(),
            Options { response_timeout: RESPONSE_TIMEOUT, ..Options::default() },
        );
        // The outcome is certain without a response.
        let (call, records) =
            context.prepare_produce_of(1, Produce { outcome: Outcome::Refused, ..Produce::default() });
        match bind_to_partition(client, context.place).produce_if(records, &conditions).await {
            Ok(produced) => context.world.fail("linearizable", format!("call {call} was accepted: {produced:?}")),
            Err(Error::Server(ApiError::ExpectedOffset { .. })) => {}
            Err(_) => caller.fail_over(),
        }
    }
}
