//! `/v1/tail`: a consume stream as server-sent events. Each record is one event with the id `OFFSET@CLUSTER`. A client
//! that reconnects with Last-Event-ID, as browsers do, continues after the last record it received, or gets an error
//! from another cluster.
//!
//! The stream reads more records only when the socket has accepted the previous ones.

use super::failure::Failure;
use super::query::{Query, number};
use super::records::RecordOut;
use crate::call::{Answers, Call};
use crate::consume_stream::consume_stream;
use crate::servers::shown_cluster_id;
use crate::service::Service;
use axum::http::HeaderMap;
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{IntoResponse as _, Response};
use futures_util::StreamExt as _;
use seedlog_api::ApiError;
use seedlog_api::v1::{ConsumeRequest, ConsumeResponse, Start};
use seedlog_auth::Action;
use serde::Serialize;
use std::convert::Infallible;
use std::time::Duration;

pub const PARAMETERS: &[&str] = &["offset", "start", "start_time_ms", "values"];

/// The time after which a silent stream sends a comment, so that proxies do not close the connection.
const KEEP_ALIVE_EVERY: Duration = Duration::from_secs(15);

/// The `call` ends with the stream of events.
pub fn tail(
    mut service: Service,
    query: &Query,
    headers: &HeaderMap,
    call: &mut Option<Call>,
) -> Result<Response, Failure> {
    let as_text = query.values_as_text()?;
    let mut request = query.start()?;
    if let Some((seen, cluster)) = last_event_id(headers)? {
        service = service.expecting(Some(&cluster));
        request = ConsumeRequest { offset: seen + 1, ..ConsumeRequest::default() };
    }
    let (first, next) = service.open(Action::Consume, &request.log)?.range();
    let cluster = shown_cluster_id(service.cluster_id());
    let events = consume_stream(service, request.clone())?;
    // A browser gives up after an error status. After an error event it would reconnect again and again.
    if request.start() == Start::Offset && request.offset < first {
        return Err(ApiError::OffsetOutOfRange { asked: request.offset, first, next }.into());
    }
    let events = Answers::new(events, call.take());
    let events = events.map(move |answer| Ok::<_, Infallible>(event(answer, &cluster, as_text)));
    let events = Sse::new(events).keep_alive(KeepAlive::new().interval(KEEP_ALIVE_EVERY));
    // Without this header, nginx holds the events back until its buffer is full.
    Ok(([("x-accel-buffering", "no")], events).into_response())
}

fn event(answer: Result<ConsumeResponse, ApiError>, cluster: &str, as_text: bool) -> Event {
    match answer {
        Ok(consumed) => {
            let record = consumed.record.unwrap_or_default();
            let id = format!("{}@{cluster}", record.offset);
            Event::default().id(id).data(json(&RecordOut::of(record, as_text)))
        }
        Err(error) => Event::default().event("error").data(json(&Failure::from(error).shown())),
    }
}

fn json(shown: &impl Serialize) -> String {
    serde_json::to_string(shown).expect("strings and numbers always encode")
}

/// The offset and the cluster of the last event that the client received. A client that received none sends an empty
/// header.
pub(super) fn last_event_id(headers: &HeaderMap) -> Result<Option<(u64, String)>, Failure> {
    let Some(given) = headers.get("last-event-id").filter(|given| !given.is_empty()) else { return Ok(None) };
    let given = String::from_utf8_lossy(given.as_bytes()).into_owned();
    let max = u64::MAX - 1;
    let (offset, cluster) = given.split_once('@').unwrap_or_default();
    match number::<u64>(offset).filter(|seen| *seen <= max) {
        Some(seen) => Ok(Some((seen, cluster.to_owned()))),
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
        assert_eq!(parsed(b"18446744073709551614@c").ok(), Some(Some((u64::MAX - 1, "c".to_owned()))));
        for bad in [&b"18446744073709551615@c"[..], b"-1@c", b"+1@c", b"one@c", b"1", b"\xff"] {
            let message = parsed(bad).unwrap_err().to_string();
            assert!(message.contains("it must be the id of an event"), "{message}");
        }
    }
}
