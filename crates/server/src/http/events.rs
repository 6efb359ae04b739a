//! `/v1/topics/NAME/tail`: a consume stream as server-sent events. Each record is one event with the id
//! `OFFSET@CLUSTER/TOPIC_ID/CHECKSUM`. A client that reconnects with Last-Event-ID, as browsers do, continues after
//! the last record it received. It gets an error from another cluster, from a new topic with the same name, and from a
//! partition that has lost this record. A tail that must wait for its first record sends an id without data, so that a
//! client that reconnects early misses no record. It is the id of the record before, or `OFFSET@CLUSTER/TOPIC_ID/next`.
//! If the record before was trimmed, its id has `trimmed` as its checksum.
//!
//! The stream reads more records only when the socket has accepted the previous ones.

use super::failure::Failure;
use super::query::{Query, number};
use super::records::RecordOut;
use crate::call::{Call, CallStream};
use crate::consume_stream::consume_stream;
use crate::read::Reader;
use crate::servers::shown_cluster_id;
use crate::service::Service;
use axum::http::HeaderMap;
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{IntoResponse as _, Response};
use futures_util::{StreamExt as _, stream};
use seedlog_api::v1::{ConsumeRequest, ConsumeResponse, Record, Start};
use seedlog_api::{ApiError, fingerprint};
use seedlog_runtime::clock;
use serde::Serialize;
use std::convert::Infallible;
use std::time::Duration;

/// Stands for the checksum in the id of a record that the client has not received yet.
const NEXT: &str = "next";
/// Stands for the checksum in the id of a record that was trimmed before the tail began.
const TRIMMED: &str = "trimmed";

pub const PARAMETERS: &[&str] = &["topic_id", "partition", "offset", "start", "start_time_ms", "values"];

/// The time after which a silent stream sends a comment, so that proxies do not close the connection.
const KEEP_ALIVE_EVERY: Duration = Duration::from_secs(15);

fn at_offset(request: ConsumeRequest, offset: u64) -> ConsumeRequest {
    ConsumeRequest { start: Start::Offset.into(), offset, start_time_ms: 0, ..request }
}

/// The `call` ends with the stream of events.
pub async fn tail(
    mut service: Service,
    topic: String,
    query: &Query,
    headers: &HeaderMap,
    call: &mut Option<Call>,
) -> Result<Response, Failure> {
    let as_text = query.values_as_text()?;
    let mut request = ConsumeRequest { topic, ..query.start()? };
    let seen = last_event_id(headers)?;
    if let Some(Seen { offset, cluster, topic_id, record }) = &seen {
        let offset = offset + u64::from(*record != Known::Next);
        service = service.expecting(Some(cluster));
        request = ConsumeRequest { topic_id: Some(*topic_id), ..at_offset(request, offset) };
    }
    let reader = Reader::open(&service, &request).await?;
    if let Some(seen) = &seen {
        seen.check(&reader).await?;
    }
    let (first, next) = reader.partition.range();
    // A tail that may wait needs an offset, so that its client can resume there.
    let is_latest = request.start() == Start::Latest;
    let is_past = request.start() == Start::Time && request.start_time_ms <= clock::wall_ms().cast_signed();
    if is_latest || is_past || (request.start() == Start::Earliest && first == next) {
        let offset = reader.start(&request).await?;
        request = at_offset(request, offset);
    }
    let cluster = shown_cluster_id(service.cluster_id());
    let waits = seen.is_none() && (is_latest || (request.start() == Start::Offset && request.offset >= next));
    let place = if waits { Some(place(&reader, &cluster, request.offset).await) } else { None };
    let events = consume_stream(reader, request.clone()).await?;
    // A browser gives up after an error status. After an error event it would reconnect again and again.
    if request.start() == Start::Offset && request.offset < first {
        return Err(ApiError::OffsetOutOfRange { asked: request.offset, first, next }.into());
    }
    let events = CallStream::new(events, call.take());
    let events = stream::iter(place).chain(events.map(move |answer| event(answer, &cluster, as_text)));
    let events = events.map(Ok::<_, Infallible>);
    let events = Sse::new(events).keep_alive(KeepAlive::new().interval(KEEP_ALIVE_EVERY));
    // Without this header, nginx holds the events back until its buffer is full.
    Ok(([("x-accel-buffering", "no")], events).into_response())
}

/// The event that says where a tail starts.
async fn place(reader: &Reader, cluster: &str, offset: u64) -> Event {
    let before = async {
        let offset = offset.checked_sub(1).filter(|before| *before < reader.partition.range().1)?;
        reader.consume(ConsumeRequest { offset, ..ConsumeRequest::default() }).await.ok()?.record
    };
    // The read fails if the record is trimmed, or if it is damaged and not repaired in time.
    Event::default().id(match before.await {
        Some(record) => id(&record, cluster, reader.topic_id),
        _ if (1..=reader.partition.range().0).contains(&offset) => {
            format!("{}@{cluster}/{}/{TRIMMED}", offset - 1, reader.topic_id)
        }
        _ => format!("{offset}@{cluster}/{}/{NEXT}", reader.topic_id),
    })
}

fn id(record: &Record, cluster: &str, topic_id: u32) -> String {
    format!("{}@{cluster}/{topic_id}/{}", record.offset, fingerprint(record))
}

fn event(answer: Result<ConsumeResponse, ApiError>, cluster: &str, as_text: bool) -> Event {
    match answer {
        Ok(consumed) => {
            let record = consumed.record.unwrap_or_default();
            let id = id(&record, cluster, consumed.topic_id);
            // The event copies the JSON, so the record must be dropped by then.
            let data = json(&RecordOut::of(record, as_text));
            Event::default().id(id).data(data)
        }
        Err(error) => Event::default().event("error").data(json(&Failure::from(error).shown())),
    }
}

fn json(shown: &impl Serialize) -> String {
    serde_json::to_string(shown).expect("strings and numbers always encode")
}

/// The last record that the client received, or the first one that it waits for.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Seen {
    pub offset: u64,
    cluster: String,
    topic_id: u32,
    record: Known,
}

/// What a client knows about the record of its last event.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Known {
    Fingerprint(u32),
    Trimmed,
    /// The client waits for the record.
    Next,
}

impl Seen {
    /// A data directory that went back to an earlier copy gives the same offsets to other records. A trimmed record cannot
    /// be compared, and passes.
    async fn check(&self, reader: &Reader) -> Result<(), Failure> {
        let offset = match self.record {
            Known::Next => return Ok(()),
            // This node may not have applied the trim yet. A read past the end makes it catch up with the leader.
            Known::Trimmed if self.offset >= reader.partition.range().0 => u64::MAX,
            Known::Trimmed | Known::Fingerprint(_) => self.offset,
        };
        let is_same = match reader.consume(ConsumeRequest { offset, ..ConsumeRequest::default() }).await {
            Ok(found) => found.record.is_some_and(|record| Known::Fingerprint(fingerprint(&record)) == self.record),
            Err(ApiError::OffsetOutOfRange { first, .. }) => self.offset < first,
            Err(error) => return Err(error.into()),
        };
        if is_same { Ok(()) } else { Err(Failure::OtherHistory { offset: self.offset }) }
    }
}

/// A client that received no event sends an empty header.
pub(super) fn last_event_id(headers: &HeaderMap) -> Result<Option<Seen>, Failure> {
    let Some(given) = headers.get("last-event-id").filter(|given| !given.is_empty()) else { return Ok(None) };
    let given = String::from_utf8_lossy(given.as_bytes()).into_owned();
    let max = u64::MAX - 1;
    let (offset, rest) = given.split_once('@').unwrap_or_default();
    let (cluster, rest) = rest.split_once('/').unwrap_or_default();
    let (topic_id, last) = rest.split_once('/').unwrap_or_default();
    let record = match last {
        NEXT => Some(Known::Next),
        TRIMMED => Some(Known::Trimmed),
        _ => number(last).map(Known::Fingerprint),
    };
    match number::<u64>(offset).filter(|seen| *seen <= max).zip(number(topic_id).zip(record)) {
        Some((offset, (topic_id, record))) => Ok(Some(Seen { offset, cluster: cluster.to_owned(), topic_id, record })),
        None => Err(Failure::LastEventId { given, max }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::http::HeaderValue;

    #[test]
    fn the_last_event_id_is_an_offset_that_has_a_next_one() {
        let parsed = |given: &'static [u8]| {
            let headers =
                HeaderMap::from_iter([("last-event-id".parse().unwrap(), HeaderValue::from_bytes(given).unwrap())]);
            last_event_id(&headers)
        };
        assert_eq!(last_event_id(&HeaderMap::new()).ok(), Some(None));
        assert_eq!(parsed(b"").ok(), Some(None));
        let last = Seen { offset: u64::MAX - 1, cluster: "c".to_owned(), topic_id: 7, record: Known::Fingerprint(9) };
        assert_eq!(parsed(b"18446744073709551614@c/7/9").ok(), Some(Some(last)));
        for bad in [&b"18446744073709551615@c/7/9"[..], b"-1@c/7/9", b"+1@c/7/9", b"one@c/7/9", b"1", b"1@c/7", b"\xff"]
        {
            let message = parsed(bad).unwrap_err().to_string();
            assert!(message.contains("it must be the id of an event"), "{message}");
        }
    }
}
