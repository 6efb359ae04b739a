//! A client that appends only if its records go to the offset where it expects the log to end (compare-and-append).

use super::*;
use seedlog_client::Conditions;

pub async fn append(mut maker: Maker) {
    let mut caller = maker.caller();
    let mut expected = 0;
    while !maker.is_over() {
        // Calls often, because the end of the log moves.
        let soon = maker.plan.traffic.pause_ms_mean / 2;
        madsim::time::sleep(pause(soon, &mut maker.rng)).await;
        let (call, records) = maker.call(Produce::default());
        let called_ns = now_ns();
        let count = records.len() as u64;
        let conditions = Conditions { expected_offset: Some(expected), ..Conditions::default() };
        let answer = caller.client().produce_if(records, &conditions).await;
        answered(&maker.world, maker.client, call, &answer);
        match answer {
            Ok(produced) => {
                maker.world.fired("compared_and_appended");
                if produced.first_offset != expected {
                    let what = format!("call {call} expected offset {expected} and got {}", produced.first_offset);
                    maker.world.complain("linearizable", what);
                }
                expected = produced.first_offset + count;
            }
            Err(Error::Server(ApiError::ExpectedOffset { expected: named, next })) => {
                maker.world.fired("compared_and_refused");
                if named != expected || next == expected {
                    let what = format!("call {call} expected {expected}, was told {named} and that {next} is next");
                    maker.world.complain("linearizable", what);
                }
                said(&maker.world, maker.client, maker.place, called_ns, Said::Next { next });
                expected = next;
            }
            // If the outcome is unknown, the log's end may have moved. The next response tells.
            Err(_) => {
                caller.failed();
                maker.back_off().await;
            }
        }
    }
}

/// Sends large records for an offset that the log never reaches.
pub async fn be_refused(mut maker: Maker) {
    let mut caller = maker.caller();
    maker.plan.traffic.record_bytes_max = 12 << 10;
    let conditions = Conditions { expected_offset: Some(1 << 40), ..Conditions::default() };
    while !maker.is_over() {
        maker.back_off().await;
        // Without a codec, so that the batches stay large.
        let client =
            client_with(maker.plan.site, caller.node(), Options { response_timeout: PATIENCE, ..Options::default() });
        // The outcome is certain without a response.
        let (call, records) = maker.call_with(1, Produce { outcome: Outcome::Refused, ..Produce::default() });
        match bound(client, maker.place).produce_if(records, &conditions).await {
            Ok(produced) => maker.world.complain("linearizable", format!("call {call} was accepted: {produced:?}")),
            Err(Error::Server(ApiError::ExpectedOffset { .. })) => {}
            Err(_) => caller.failed(),
        }
    }
}
