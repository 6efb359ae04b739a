//! Compares a response to ListOffsets with the model.

use super::*;
use seedlog_client::kafka::messages::{EARLIEST, LATEST, ListedOffset, MAX_TIMESTAMP};

/// The timestamp that a record of the model shows.
pub fn time_of(record: &Record) -> i64 {
    record.timestamp_ms.unwrap_or(-1)
}

/// Fails the run unless the model explains the `listed` offset. `asked` is the timestamp in the request.
pub fn check_listed(context: &ClientContext, place: TopicPartition, called_ns: u64, asked: i64, listed: &ListedOffset) {
    let question = match asked {
        EARLIEST => "the start".to_owned(),
        LATEST => "the end".to_owned(),
        MAX_TIMESTAMP => "the largest timestamp".to_owned(),
        time_ms => format!("timestamp {time_ms}"),
    };
    context.world.verify(
        "kafka",
        format_args!("client {} sent ListOffsets for {question} of {place}", context.client),
        |model| {
            let partition = model.partition(place)?;
            let found = u64::try_from(listed.offset).ok();
            match asked {
                EARLIEST => {
                    return partition.offsets.check_linearizable(called_ns, found, |offsets| Some(offsets.start));
                }
                LATEST => return partition.offsets.check_linearizable(called_ns, found, |offsets| Some(offsets.end)),
                MAX_TIMESTAMP => {
                    partition.check_search(called_ns, None, |record| time_of(record) > listed.timestamp)?;
                    partition.check_search(called_ns, found, |record| time_of(record) >= listed.timestamp.max(0))?;
                }
                _ => partition.check_search(called_ns, found, |record| time_of(record) >= asked)?,
            }

            let expected = found.map_or(-1, |offset| time_of(&partition.records[&offset].record));
            if listed.timestamp != expected {
                return Err(format!(
                    "got offset {} with timestamp {}, expected {expected}",
                    listed.offset, listed.timestamp
                ));
            }
            Ok(())
        },
    );
}
