//! Copies the records of one log into another, in order and each record once. After a crash, run the same command
//! again: it continues where the copy ends.
//!
//! ```sh
//! cargo run -p seedlog-client --example copy -- 127.0.0.1:8400 127.0.0.1:9400 copy-of-8400
//! ```
//!
//! The offset of a record in the source is its sequence in the destination. So the destination knows which records it
//! has. When about a thousand other producers have written since, it refuses the copy. `seedlog_client::mirror` has no
//! such limit.

use seedlog_client::{ApiError, Cluster, Conditions, Error, Fetch, ProducerOptions, ProducerSequence, Record, Start};
use std::collections::VecDeque;
use std::time::Duration;

/// The record without the fields that the source cluster has set.
fn copied(record: Record) -> Record {
    let Record { value, tombstone, key, headers, timestamp_ms, r#type, .. } = record;
    Record { value, tombstone, key, headers, timestamp_ms, r#type, ..Record::default() }
}

/// The offset of the first record in `from` that `to` does not have. `None` if `from` is empty. Sends the first record,
/// because the answer tells which sequence comes next.
async fn resume_at(from: &Cluster, to: &Cluster, id: &str) -> Result<Option<u64>, Error> {
    let earliest = Fetch { start: Start::Earliest, records_max: 1, bytes_max: 0, wait: Duration::ZERO };
    let first = match from.fetch(earliest).await {
        Ok(records) => records.into_iter().next(),
        Err(error) if error.out_of_range().is_some() => None,
        Err(error) => return Err(error),
    };
    let Some(first) = first else { return Ok(None) };
    let sequence = first.offset;
    // A gap means that the source deleted records before they were copied, which is an error here.
    let producer = Some(ProducerSequence { id: id.to_owned(), sequence, ..ProducerSequence::default() });
    match to.produce_if(vec![copied(first)], &Conditions { producer, ..Conditions::default() }).await {
        Ok(_) => Ok(Some(sequence + 1)),
        Err(Error::Server(ApiError::SequenceTooOld { expected, .. })) => Ok(Some(expected)),
        Err(error) => Err(error),
    }
}

/// Copies the present records of `from`. Returns the offset before which `to` has all records.
pub async fn copy(from: &Cluster, to: &Cluster, id: &str) -> Result<u64, Error> {
    let end = from.next_offset().await?;
    let Some(first) = resume_at(from, to, id).await? else { return Ok(end) };
    let producer = to.producer(ProducerOptions {
        id: Some(id.to_owned()),
        first_sequence: first,
        // Batches of one record are the same in each run, so the log recognises those of an earlier run.
        batch_records_max: 1,
        continue_on_error: false,
        ..ProducerOptions::default()
    });
    let mut tail = from.tail(Start::Offset(first));
    let mut in_flight = VecDeque::new();
    for _ in first..end {
        in_flight.push_back(producer.send(copied(tail.next().await?)).await?);
        if in_flight.len() > 1000
            && let Some(oldest) = in_flight.pop_front()
        {
            oldest.await?;
        }
    }
    for delivery in in_flight {
        delivery.await?;
    }
    Ok(end.max(first))
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
    let mut args = std::env::args().skip(1);
    let (Some(from), Some(to), Some(id)) = (args.next(), args.next(), args.next()) else {
        return Err("usage: copy FROM[,FROM...] TO[,TO...] PRODUCER_ID".into());
    };
    let (from, to) = (Cluster::connect(from.split(','))?, Cluster::connect(to.split(','))?);
    println!("all records before offset {} are copied", copy(&from, &to, &id).await?);
    Ok(())
}
