//! `POST /v1/topics/NAME/search` runs one step of a search (see `native/search/`). To continue, the client sends the
//! `remaining` ranges of the response back as `ranges`. The method is POST because these may not fit into a URL.

use super::body::{Object, Optional, json};
use super::failure::{BadBody, HttpError};
use super::integer::Integer;
use super::query::Query;
use super::records::{RecordOut, decode_field};
use super::response;
use crate::native::{self, NativeState};
use crate::service::Service;
use axum::response::Response;
use seedlog_api::v1::{SearchOrigin, SearchRange, SearchRequest};
use serde::{Deserialize, Serialize};

const SEARCH_SYNTAX: &str = r#"{"key_text":"<text>","text":"<text>","since_ms":<number>,"ranges":[..], ..}"#;
/// `reached_ms` is clamped to this, because JavaScript would round a larger number and might send back an invalid one.
const REACHED_MS_MAX: i64 = (1 << 53) - 1;

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct SearchIn {
    ranges: Vec<Object<RangeIn>>,
    key: Optional<String>,
    key_text: Optional<String>,
    text: String,
    field_condition: String,
    since_ms: Optional<Integer<i64>>,
    until_ms: Optional<Integer<i64>>,
    newest_first: bool,
    max_records: Integer<u32>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RangeIn {
    partition: Integer<u32>,
    #[serde(default)]
    first_offset: Integer<u64>,
    #[serde(default)]
    end_offset: Optional<Integer<u64>>,
    #[serde(default)]
    reached_ms: Optional<Integer<i64>>,
    #[serde(default)]
    origin: Optional<Object<OriginJson<Integer<u64>>>>,
}

#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
struct OriginJson<N> {
    end_offset: N,
    compaction_revision: N,
}

#[derive(Serialize)]
struct SearchOut {
    records: Vec<RecordOut>,
    remaining: Vec<RangeOut>,
    searched_offsets: u64,
    deleted_offsets: u64,
    held_back_offsets: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    undecoded_records: Option<u64>,
    #[serde(skip_serializing_if = "String::is_empty")]
    decode_error: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    absent_fields: Vec<String>,
    topic_id: u32,
}

#[derive(Serialize)]
struct RangeOut {
    partition: u32,
    first_offset: u64,
    end_offset: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    reached_ms: Option<i64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    origin: Option<OriginJson<u64>>,
}

pub async fn search(
    service: &Service,
    native: &NativeState,
    topic: String,
    query: &Query,
    body: &[u8],
) -> Result<Response, HttpError> {
    let as_text = query.values_as_text()?;
    let request = SearchRequest { topic, topic_id: query.topic_id()?, decode: query.flag("decode")?, ..parse(body)? };
    let step = native::search::search(service, native, request).await?;

    let records = RecordOut::all(step.records, step.decoded, as_text);
    let remaining = step.remaining.into_iter().map(|range| RangeOut {
        partition: range.partition,
        first_offset: range.first_offset,
        end_offset: range.end_offset,
        reached_ms: range.reached_ms.map(|time_ms| time_ms.clamp(-REACHED_MS_MAX, REACHED_MS_MAX)),
        origin: range
            .origin
            .map(|it| OriginJson { end_offset: it.end_offset, compaction_revision: it.compaction_revision }),
    });
    Ok(response::json(&SearchOut {
        records,
        remaining: remaining.collect(),
        searched_offsets: step.searched_offsets,
        deleted_offsets: step.deleted_offsets,
        held_back_offsets: step.held_back_offsets,
        undecoded_records: step.undecoded_records,
        decode_error: step.decode_error,
        absent_fields: step.compared_fields.into_iter().filter(|it| !it.was_found).map(|it| it.path).collect(),
        topic_id: step.topic_id,
    }))
}

pub(super) fn parse(body: &[u8]) -> Result<SearchRequest, BadBody> {
    let given: SearchIn = json(body, SEARCH_SYNTAX)?;
    let ranges = given.ranges.into_iter().map(|Object(range)| SearchRange {
        partition: range.partition.0,
        first_offset: range.first_offset.0,
        end_offset: range.end_offset.number(),
        reached_ms: range.reached_ms.number(),
        origin: range.origin.0.map(|Object(it)| SearchOrigin {
            end_offset: it.end_offset.0,
            compaction_revision: it.compaction_revision.0,
        }),
    });
    Ok(SearchRequest {
        ranges: ranges.collect(),
        key: decode_field(given.key.0, given.key_text.0, &|| "search".to_owned(), "key")?,
        text: given.text,
        field_condition: given.field_condition,
        since_ms: given.since_ms.number(),
        until_ms: given.until_ms.number(),
        newest_first: given.newest_first,
        max_records: given.max_records.0,
        ..SearchRequest::default()
    })
}
