//! Downloads a schema and, recursively, the schemas that it refers to.

use super::http::{RegistryClient, RequestError};
use crate::schema::{SchemaFile, SchemaFormat, SchemaSource};
use serde::Deserialize;
use std::collections::BTreeSet;

/// The limits for a schema and its references together.
const RESPONSE_BYTES_MAX: usize = 512 << 10;
const REFERENCES_MAX: usize = 100;

/// The response for a schema id, and for a version of a subject.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct SchemaResponse {
    schema: String,
    /// Absent for Avro.
    schema_type: Option<String>,
    references: Option<Vec<Reference>>,
}

#[derive(Deserialize, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Reference {
    name: String,
    subject: String,
    version: i64,
}

struct Download<'a> {
    client: &'a RegistryClient,
    bytes_left: usize,
    /// Includes the references that are in progress, which ends a cycle.
    seen: BTreeSet<Reference>,
    files: Vec<SchemaFile>,
}

pub async fn download_schema(client: &RegistryClient, id: u32) -> Result<SchemaSource, RequestError> {
    let mut download = Download { client, bytes_left: RESPONSE_BYTES_MAX, seen: BTreeSet::new(), files: Vec::new() };
    let response = download.get(&["schemas", "ids", &id.to_string()]).await?;
    let format = match response.schema_type.as_deref() {
        None | Some("AVRO") => SchemaFormat::Avro,
        Some("PROTOBUF") => SchemaFormat::Protobuf,
        Some("JSON") => SchemaFormat::Json,
        Some(other) => return Err(RequestError::Unusable(format!("its type {:.32} is not supported", other))),
    };
    download.add_references(response.references).await?;
    Ok(SchemaSource { format, text: response.schema, references: download.files })
}

impl Download<'_> {
    async fn add_references(&mut self, references: Option<Vec<Reference>>) -> Result<(), RequestError> {
        for reference in references.into_iter().flatten() {
            if !self.seen.insert(reference.clone()) {
                continue;
            }
            if self.seen.len() > REFERENCES_MAX {
                return Err(RequestError::Unusable(format!("it has more than {REFERENCES_MAX} references")));
            }

            let Reference { name, subject, version } = reference;
            let response = match self.get(&["subjects", &subject, "versions", &version.to_string()]).await {
                Err(RequestError::NotFound) => {
                    let what = format!("the registry lacks its reference, version {version} of {subject:.200}");
                    return Err(RequestError::Unusable(what));
                }
                response => response?,
            };
            Box::pin(self.add_references(response.references)).await?;
            self.files.push(SchemaFile { name, text: response.schema });
        }
        Ok(())
    }

    async fn get(&mut self, path: &[&str]) -> Result<SchemaResponse, RequestError> {
        let Some(body) = self.client.get(path, self.bytes_left).await? else {
            return Err(RequestError::Unusable(format!("it has more than {RESPONSE_BYTES_MAX} bytes")));
        };
        self.bytes_left -= body.len();
        // The parser's error could quote the response.
        serde_json::from_slice(&body).map_err(|_| RequestError::Unusable("the response is not a schema".to_owned()))
    }
}
