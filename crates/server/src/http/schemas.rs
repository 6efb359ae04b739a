//! Decoded records for the parameter `decode`, and `GET /v1/topics/NAME/schema`, which returns the schema of one
//! record.
//!
//! No route returns a schema by its id. A caller must name a record that it may read, and `decoding/access.rs`
//! decides whether it may see that record's schema.

use super::failure::HttpError;
use super::query::{BadQuery, Query};
use super::response;
use crate::decoding::access::registry_view;
use crate::decoding::{decode_record, decoded_bytes};
use crate::error::malformed;
use crate::limits::READ_BYTES_MAX;
use crate::native::NativeState;
use crate::native::consume::PartitionConsumer;
use crate::service::Service;
use axum::response::Response;
use seedlog_api::ApiError;
use seedlog_api::v1::{ConsumeRequest, DecodedData, DecodedRecord, Record};
use seedlog_runtime::blocking;
use seedlog_schemas::{Decoder, RecordPart, schema_id};
use serde::Serialize;
use serde_json::json;
use std::sync::Arc;

pub const PARAMETERS: &[&str] = &["topic_id", "partition", "offset", "of"];

/// The JSON is a string, so that a client's parser cannot round its 64-bit numbers.
#[derive(Serialize)]
pub struct DecodedOut {
    schema_id: u32,
    #[serde(skip_serializing_if = "String::is_empty")]
    format: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    json: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    error: String,
}

impl From<DecodedData> for DecodedOut {
    fn from(DecodedData { schema_id, format, json, error, .. }: DecodedData) -> DecodedOut {
        DecodedOut { schema_id, format, json, error }
    }
}

/// Decodes as many of `records` as fit into a response, and at least the first.
pub async fn decode_first(consumer: &PartitionConsumer, records: &[Record]) -> Vec<DecodedRecord> {
    let names_schema = |record: &Record| record.key.iter().chain([&record.value]).any(|it| schema_id(it).is_some());
    if !records.iter().any(names_schema) {
        return vec![DecodedRecord::default(); records.len()];
    }

    let records = records.to_vec();
    with_decoder(consumer, move |decoder| {
        let mut all = Vec::new();
        let mut bytes = 0;
        for record in &records {
            let decoded = decode_record(decoder, record);
            bytes += decoded_bytes(&decoded);
            all.push(decoded);
            if bytes >= READ_BYTES_MAX || decoder.is_due_for_renewal() {
                break;
            }
        }
        all
    })
    .await
}

pub async fn schema(
    service: &Service,
    native: &Arc<NativeState>,
    topic: String,
    query: &Query,
) -> Result<Response, HttpError> {
    let part_name = query.choice("of", &["key", "value"])?.unwrap_or("value");
    let request = ConsumeRequest { topic, ..query.start()? };
    let consumer = PartitionConsumer::open(service, native, &request).await?;
    if query.text("offset").is_none() {
        return Err(BadQuery::Combination { name: "offset", what: "the parameter offset is missing" }.into());
    }

    let record = consumer.consume(request).await?.record.unwrap_or_default();
    let (part, bytes) = match part_name {
        "key" => (RecordPart::Key, record.key.unwrap_or_default()),
        _ => (RecordPart::Value, record.value),
    };
    let Some(id) = schema_id(&bytes) else {
        return Err(malformed(format!("the {part_name} at offset {} names no schema", record.offset)).into());
    };

    let schema = with_decoder(&consumer, move |decoder| decoder.schema(part, id)).await;
    let schema = schema.map_err(|error| {
        let what = error.to_string();
        if error.is_denied() { ApiError::PermissionDenied { what } } else { ApiError::Malformed { what } }
    })?;
    let source = schema.source();
    let references: Vec<_> = source.references.iter().map(|it| json!({ "name": it.name, "text": it.text })).collect();
    Ok(response::json(
        &json!({ "id": id, "format": source.format.name(), "text": source.text, "references": references }),
    ))
}

async fn with_decoder<T: Send + 'static>(
    PartitionConsumer { reader, native }: &PartitionConsumer,
    work: impl FnOnce(&mut Decoder) -> T + Send + 'static,
) -> T {
    let permit = native.acquire_search_permit().await;
    let mut decoder = Decoder::new(registry_view(&reader.service, native.schema_registry.as_ref(), &reader.topic));
    blocking(move || {
        // The thread holds the permit even if the request is cancelled.
        let _permit = permit;
        work(&mut decoder)
    })
    .await
}
