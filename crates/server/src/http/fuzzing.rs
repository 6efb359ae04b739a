//! Fuzzing of the HTTP parsers. Each function checks a property that must hold for any input, and panics otherwise. The
//! fuzz target in `crates/fuzz` and a property test call [`http`].

use super::failure::{BadBody, HttpError};
use super::query::Query;
use super::routes::ROUTES;
use super::{admin, chapter_1, diagnose, events, groups, records, search, topics};
use crate::limits::Limits;
use crate::native::search::filter::{Filter, MatchLimits};
use axum::http::{HeaderMap, HeaderValue};
use seedlog_api::v1::{Bookmark, ProduceRequest, Record, SearchRequest, StoredBatch};
use seedlog_records::{Builder, Compression};
use seedlog_trace::Context;
use serde_json::Value;

/// Gives a query, a header and a body to every endpoint. Each must be parsed, or refused with a status, a reason and
/// the position of the error.
///
/// ```text
/// query, newline, header (Last-Event-ID, bookmark or traceparent), newline, body
/// ```
pub fn http(input: &[u8]) {
    let mut parts = input.splitn(3, |byte| *byte == b'\n');
    let mut next = || parts.next().unwrap_or_default();
    let query = next();
    let header = next();
    let body = next();

    if let Ok(query) = std::str::from_utf8(query) {
        check_query(query);
    }
    if let Ok(header) = std::str::from_utf8(header) {
        check_header(header);
    }
    if let Ok(value) = HeaderValue::from_bytes(header) {
        let headers = HeaderMap::from_iter([(axum::http::HeaderName::from_static("last-event-id"), value)]);
        match events::last_event_id(&headers) {
            Ok(id) => assert!(id.is_none() || !header.starts_with(b"+")),
            Err(failure) => check_error(failure, &[]),
        }
    }

    // The whole input is also tried as a body, so that the fuzzer need not find two newlines first.
    check_body(body);
    check_body(input);
}

fn check_query(query: &str) {
    for (path, _, endpoint) in ROUTES {
        match Query::parse(Some(query), endpoint.parameters()) {
            Ok(query) => {
                let limits = Limits::default();
                assert!(records::wait_time(&query, &limits).as_millis() <= u128::from(limits.wait_ms_max), "{path}");
                if let Err(error) = query.values_as_text() {
                    check_error(error.into(), &[]);
                }
                match records::consume_request(&query) {
                    Ok(request) => {
                        assert!(request.max_records > 0);
                        assert_eq!(request.offset, query.text("offset").map_or(0, |text| text.parse().unwrap()));
                    }
                    Err(error) => check_error(error.into(), &[]),
                }
            }
            Err(error) => check_error(error.into(), &[]),
        }
    }
}

/// Checks that a bookmark or a trace context is unchanged after it is formatted and parsed again.
fn check_header(header: &str) {
    match header.parse::<Bookmark>() {
        Ok(bookmark) => assert_eq!(bookmark.to_string().parse().ok(), Some(bookmark)),
        Err(error) => check_error(error.into(), &[]),
    }
    if let Some(context) = Context::parse(header, header) {
        assert!(HeaderValue::from_str(context.tracestate()).is_ok());
        assert_eq!(Context::parse(&context.traceparent(), context.tracestate()), Some(context));
    }
}

fn check_body(body: &[u8]) {
    match records::produce_request(body) {
        Ok(request) => check_round_trip(request),
        Err(failure) => check_error(failure, body),
    }
    match chapter_1::parse_value(body) {
        // `/v1/topics/NAME/records` accepts every body that chapter 1 accepts.
        Ok(value) => assert_eq!(records::produce_request(body).unwrap().record.unwrap().value, value),
        Err(error) => check_error(error.into(), body),
    }
    if let Err(error) = chapter_1::parse_offset(body) {
        check_error(error.into(), body);
    }
    match search::parse(body) {
        Ok(request) => check_search(&request),
        Err(error) => check_error(error.into(), body),
    }

    let mut results = vec![groups::parse_offsets(body).map(drop), diagnose::parse_levels(body).map(drop)];
    results.extend(admin::parse_all(body));
    results.extend(topics::parse_all(body));
    for error in results.into_iter().filter_map(Result::err) {
        check_error(error.into(), body);
    }
}

/// Checks that a search matches a record built from its own key, text and start time, whatever the text contains.
fn check_search(request: &SearchRequest) {
    let filter = match Filter::new(request, None) {
        Ok(filter) => filter,
        Err(error) => return check_error(error.into(), &[]),
    };
    let time_ms = request.since_ms.unwrap_or(0);
    let value = request.text.to_ascii_uppercase();
    let mut builder = Builder::with_capacity(0);
    builder.push(time_ms, request.key.as_deref(), Some(value.as_bytes()), std::iter::empty());
    let stored = StoredBatch { batch: builder.finish(Compression::None).bytes().clone(), ..StoredBatch::default() };

    let examined = filter.examine(vec![stored], 0..1, MatchLimits { records_max: 1, bytes_max: 1 }).unwrap();
    let is_in_time = request.until_ms.is_none_or(|until_ms| time_ms < until_ms);
    assert!(examined.matches.len() == usize::from(is_in_time) || !request.field_condition.is_empty());
}

/// Checks that the JSON of a consumed record is accepted in a produce request, both as base64 and as text.
fn check_round_trip(request: ProduceRequest) {
    for record in request.record.into_iter().chain(request.records) {
        assert!(record.offset == 0 && record.term == 0 && record.append_time_ms == 0);
        let kept = Record { offset: 8, term: 2, append_time_ms: 77, ..record.clone() };
        for as_text in [false, true] {
            let json = serde_json::to_string(&records::RecordOut::of(kept.clone(), as_text)).unwrap();
            let reparsed = records::produce_request(format!(r#"{{"record":{json}}}"#).as_bytes()).unwrap();
            assert_eq!(reparsed.record.as_ref(), Some(&record), "{json}");
        }
    }
}

/// Checks that an error has status 400, a code, a message and a reason, and that its position lies within `body`.
fn check_error(failure: HttpError, body: &[u8]) {
    if let HttpError::Body(BadBody::Json { line, column, .. }) = &failure {
        let lines: Vec<_> = body.split(|byte| *byte == b'\n').collect();
        // For an empty input, serde_json reports line 1 and column 0.
        assert!((1..=lines.len()).contains(line), "line {line} of {}", lines.len());
        assert!(*column <= lines[line - 1].len() + 1, "column {column} of {:?}", lines[line - 1]);
    }
    let json = serde_json::to_string(&failure.to_json()).unwrap();
    let json: Value = serde_json::from_str(&json).unwrap();
    let text = |name: &str| json["error"][name].as_str().map(str::len).unwrap_or_default();
    assert!(text("code") > 0 && text("message") > 0 && text("reason") > 0, "{json}");
    assert_eq!(failure.into_response().status(), 400, "{json}");
}

#[cfg(test)]
mod tests {
    use super::*;
    use base64::prelude::{BASE64_STANDARD, Engine as _};
    use proptest::prelude::*;

    fn kept() -> Vec<Vec<u8>> {
        let corpus = include_str!("../../../fuzz/corpus/http.base64");
        let kept: Vec<_> = corpus.lines().map(|line| BASE64_STANDARD.decode(line).unwrap()).collect();
        assert!(!kept.is_empty());
        kept
    }

    #[test]
    fn the_kept_fuzzing_inputs_still_pass() {
        for input in &kept() {
            http(input);
        }
    }

    proptest! {
        #[test]
        fn a_request_with_mistakes_is_refused_or_understood(
            kept in prop::sample::select(kept()),
            edits in prop::collection::vec((any::<prop::sample::Index>(), any::<u8>()), 0..4)
        ) {
            let mut input = kept;
            for (index, byte) in edits {
                let length = input.len();
                if length > 0 {
                    input[index.index(length)] = byte;
                }
            }
            http(&input);
        }
    }
}
