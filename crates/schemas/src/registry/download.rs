//! Downloads a schema and, recursively, the schemas that it refers to. On request, also finds their subjects.

use super::http::{RegistryClient, RequestError};
use super::subjects::{SchemaRequest, SchemaSubjects};
use crate::schema::{SchemaFile, SchemaFormat, SchemaSource};
use serde::Deserialize;
use std::collections::BTreeSet;

/// The limits for a schema and its references together.
const RESPONSE_BYTES_MAX: usize = 512 << 10;
const REFERENCES_MAX: usize = 100;
/// The limit for their lists of subjects. The schema of a key can belong to every topic.
const SUBJECT_BYTES_MAX: usize = 2 << 20;

/// The response for a schema id, and for a version of a subject.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct SchemaResponse {
    /// Absent in the response for a schema id.
    id: Option<i64>,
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

#[derive(Deserialize)]
struct SubjectVersion {
    subject: String,
}

struct Download<'a> {
    client: &'a RegistryClient,
    bytes_left: usize,
    subject_bytes_left: usize,
    /// `None` unless the subjects are wanted.
    subjects: Option<&'a mut SchemaSubjects>,
    /// Includes the references that are in progress, which ends a cycle.
    seen: BTreeSet<Reference>,
    files: Vec<SchemaFile>,
}

/// Adds the `subjects` of each schema before it looks at its content, so that they also cover what an error reveals.
pub async fn download_schema(
    client: &RegistryClient,
    SchemaRequest { id, with_subjects }: SchemaRequest,
    subjects: &mut SchemaSubjects,
) -> Result<SchemaSource, RequestError> {
    let mut download = Download {
        client,
        bytes_left: RESPONSE_BYTES_MAX,
        subject_bytes_left: SUBJECT_BYTES_MAX,
        subjects: with_subjects.then_some(subjects),
        seen: BTreeSet::new(),
        files: Vec::new(),
    };
    let response = download.get(&["schemas", "ids", &id.to_string()]).await?;
    download.add_subjects(Some(id.into()), None).await?;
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
            self.add_subjects(response.id, Some(subject)).await?;
            Box::pin(self.add_references(response.references)).await?;
            self.files.push(SchemaFile { name, text: response.schema });
        }
        Ok(())
    }

    /// Adds the subjects of the schema with this id. A reference names one of them, `named`.
    async fn add_subjects(&mut self, id: Option<i64>, named: Option<String>) -> Result<(), RequestError> {
        if self.subjects.is_none() {
            return Ok(());
        }
        let mut listed = match id {
            Some(id) => self.list_subjects(id).await?,
            None => BTreeSet::new(),
        };
        // The same id is another schema in another context of the registry.
        if let Some(named) = named.filter(|named| !listed.contains(named)) {
            listed = BTreeSet::from([named]);
        }
        if let Some(subjects) = &mut self.subjects {
            subjects.push(listed);
        }
        Ok(())
    }

    /// Includes soft-deleted subjects, whose records may still exist. Apicurio's older API has only this route, and not
    /// `schemas/ids/ID/subjects`.
    async fn list_subjects(&mut self, id: i64) -> Result<BTreeSet<String>, RequestError> {
        let path = ["schemas", "ids", &id.to_string(), "versions"];
        let unusable = |why| RequestError::Unusable(format!("its list of subjects {why}"));
        let body = match self.client.get(&path, Some("deleted=true"), self.subject_bytes_left).await {
            Err(RequestError::NotFound) => return Ok(BTreeSet::new()),
            body => body?.ok_or_else(|| unusable(format!("has more than {SUBJECT_BYTES_MAX} bytes")))?,
        };
        self.subject_bytes_left -= body.len();
        let versions: Vec<SubjectVersion> =
            serde_json::from_slice(&body).map_err(|_| unusable("is invalid".to_owned()))?;
        Ok(versions.into_iter().map(|version| version.subject).collect())
    }

    async fn get(&mut self, path: &[&str]) -> Result<SchemaResponse, RequestError> {
        let Some(body) = self.client.get(path, None, self.bytes_left).await? else {
            return Err(RequestError::Unusable(format!("it has more than {RESPONSE_BYTES_MAX} bytes")));
        };
        self.bytes_left -= body.len();
        // The parser's error could quote the response.
        serde_json::from_slice(&body).map_err(|_| RequestError::Unusable("the response is not a schema".to_owned()))
    }
}
