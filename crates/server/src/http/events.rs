//! `/v1/topics/NAME/tail`: a consume stream as server-sent events, with one event for each record.
//!
//! An event's id is `NEXT_OFFSET@CLUSTER/TOPIC_ID/BOOKMARK`. A client that reconnects with `Last-Event-ID`, as browsers
//! do, continues after the last record it received. It gets an error if it has reached another cluster, if the topic
//! was recreated, or after a rollback. A tail that must wait for its first record sends an id without data, so that a
//! client that reconnects early misses no record.
//!
//! The stream reads more records only when the socket has accepted the previous ones.

use super::failure::HttpError;
use super::query::{Query, number};
use super::records::RecordOut;
use super::schemas;
use crate::call::{Call, CallStream};
use crate::native::NativeState;
use crate::native::consume::PartitionConsumer;
use crate::native::consume_stream::consume_stream;
use crate::service::Service;
use axum::http::HeaderMap;
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{IntoResponse as _, Response};
use futures_util::{StreamExt as _, stream};
use seedlog_api::ApiError;
use seedlog_api::v1::{Bookmark, ConsumeRequest, ConsumeResponse, DecodedRecord, Start};
use seedlog_runtime::clock;
use serde::Serialize;
use std::convert::Infallible;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

pub const PARAMETERS: &[&str] = &["topic_id", "partition", "offset", "start", "start_time_ms", "values", "decode"];

/// The time after which a silent stream sends a comment, so that proxies do not close the connection.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(15);

fn at_offset(request: ConsumeRequest, offset: u64) -> ConsumeRequest {
    ConsumeRequest { start: Start::Offset.into(), offset, start_time_ms: 0, ..request }
}

/// Starts a tail. On success, the event stream takes over `call` and ends it when the stream ends.
pub async fn tail(
    mut service: Service,
    native: &Arc<NativeState>,
    topic: String,
    query: &Query,
    headers: &HeaderMap,
    call: &mut Option<Call>,
) -> Result<Response, HttpError> {
    let as_text = query.values_as_text()?;
    let wants_decoding = query.flag("decode")?;
    let mut request = ConsumeRequest { topic, ..query.start()? };
    let last_id = last_event_id(headers)?;
    if let Some(id) = &last_id {
        service = service.expecting_cluster(Some(&id.cluster));
        request = at_offset(request, id.next_offset);
        request.topic_id = Some(id.topic_id);
        request.bookmarks.extend(id.bookmark);
    }
    let consumer = PartitionConsumer::open(&service, native, &request).await?;

    let (first, next) = consumer.reader.partition.range();
    // If the tail may have to wait, resolve its start to an offset now, so that a client can reconnect there.
    let is_latest = request.start() == Start::Latest;
    let is_past = request.start() == Start::Time && request.start_time_ms <= clock::wall_ms().cast_signed();
    if is_latest || is_past || (request.start() == Start::Earliest && first == next) {
        let offset = consumer.start(&request).await?;
        request = at_offset(request, offset);
    }
    // Report a trimmed offset as an HTTP status. After an error event, a browser would reconnect forever.
    if request.start() == Start::Offset && request.offset < first {
        return Err(service.out_of_range(request.offset, first..next).into());
    }

    let mut id = EventId {
        next_offset: request.offset,
        cluster: service.cluster_id().to_string(),
        topic_id: consumer.reader.topic_id,
        bookmark: service.bookmark(),
    };
    let waits = is_latest || (request.start() == Start::Offset && request.offset >= next);
    let start_event = (waits && last_id.is_none()).then(|| Event::default().id(id.to_string()));

    let decoding_consumer = wants_decoding.then(|| consumer.clone());
    let responses = CallStream::new(consume_stream(consumer, request).await?, call.take());
    let responses = responses.then(move |response| with_decoded(decoding_consumer.clone(), response));
    let events = stream::iter(start_event).chain(responses.map(move |response| event(response, &mut id, as_text)));
    let events = events.map(Ok::<_, Infallible>);
    let events = Sse::new(events).keep_alive(KeepAlive::new().interval(KEEP_ALIVE_INTERVAL));
    // Without this header, nginx holds the events back until its buffer is full.
    Ok(([("x-accel-buffering", "no")], events).into_response())
}

struct TailResponse {
    consumed: ConsumeResponse,
    /// Empty unless the client has asked for decoding.
    decoded: Vec<DecodedRecord>,
}

/// Decodes the record of a response, if there is a `consumer`.
async fn with_decoded(
    consumer: Option<PartitionConsumer>,
    response: Result<ConsumeResponse, ApiError>,
) -> Result<TailResponse, ApiError> {
    let consumed = response?;
    let decoded = match consumer {
        Some(consumer) => schemas::decode_first(&consumer, consumed.record.as_slice()).await,
        None => Vec::new(),
    };
    Ok(TailResponse { consumed, decoded })
}

/// The event for a response. Moves `id` past its record.
fn event(response: Result<TailResponse, ApiError>, id: &mut EventId, as_text: bool) -> Event {
    match response {
        Ok(TailResponse { consumed, decoded }) => {
            let record = consumed.record.unwrap_or_default();
            id.next_offset = consumed.next_offset;
            id.bookmark = consumed.bookmark;
            // Free the record before the event copies its JSON, so that there are never three copies in memory.
            let data = json(&RecordOut::all(vec![record], decoded, as_text)[0]);
            Event::default().id(id.to_string()).data(data)
        }
        Err(error) => Event::default().event("error").data(json(&HttpError::from(error).to_json())),
    }
}

fn json(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("strings and numbers always encode")
}

/// Where a client continues after an event.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct EventId {
    next_offset: u64,
    cluster: String,
    topic_id: u32,
    bookmark: Option<Bookmark>,
}

impl fmt::Display for EventId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}/{}/", self.next_offset, self.cluster, self.topic_id)?;
        self.bookmark.map_or(Ok(()), |bookmark| bookmark.fmt(f))
    }
}

impl EventId {
    fn parse(text: &str) -> Option<EventId> {
        let (next_offset, rest) = text.split_once('@')?;
        let (cluster, rest) = rest.split_once('/')?;
        let (topic_id, bookmark) = rest.split_once('/')?;
        let bookmark = if bookmark.is_empty() { None } else { Some(bookmark.parse().ok()?) };
        Some(EventId {
            next_offset: number(next_offset)?,
            cluster: cluster.to_owned(),
            topic_id: number(topic_id)?,
            bookmark,
        })
    }
}

/// Parses the `Last-Event-ID` header. A client that has received no event may send an empty one, which is ignored.
pub(super) fn last_event_id(headers: &HeaderMap) -> Result<Option<EventId>, HttpError> {
    let Some(given) = headers.get("last-event-id").filter(|given| !given.is_empty()) else { return Ok(None) };
    let given = String::from_utf8_lossy(given.as_bytes()).into_owned();
    EventId::parse(&given).map(Some).ok_or(HttpError::LastEventId { given })
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::http::HeaderValue;

    #[test]
    fn only_the_id_of_an_event_is_accepted() {
        let parsed = |given: &'static [u8]| {
            let headers =
                HeaderMap::from_iter([("last-event-id".parse().unwrap(), HeaderValue::from_bytes(given).unwrap())]);
            last_event_id(&headers)
        };
        assert_eq!(last_event_id(&HeaderMap::new()).ok(), Some(None));
        assert_eq!(parsed(b"").ok(), Some(None));
        for id in ["0@c/7/", "18446744073709551615@c/7/00000000000000ab-1-9"] {
            assert_eq!(parsed(id.as_bytes()).unwrap().unwrap().to_string(), id);
        }
        for bad in [&b"1@c/7/9"[..], b"-1@c/7/", b"+1@c/7/", b"one@c/7/", b"1", b"1@c/7", b"\xff"] {
            let message = parsed(bad).unwrap_err().to_string();
            assert!(message.contains("it must be the id of an event"), "{message}");
        }
    }
}
