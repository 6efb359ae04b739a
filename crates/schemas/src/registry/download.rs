//! Downloads a schema and, recursively, the schemas that it refers to. On request, also finds their subjects.

use super::http::{RegistryClient, RequestError};
use super::subjects::{SchemaRequest, SchemaSubjects};
use crate::schema::{SchemaFile, SchemaFormat, SchemaName, SchemaSource};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use std::collections::BTreeSet;

/// The limits for a schema and its references together.
const RESPONSE_BYTES_MAX: usize = 512 << 10;
const REFERENCES_MAX: usize = 100;
/// The limit for their lists of subjects. The schema of a key can belong to every topic.
const SUBJECT_BYTES_MAX: usize = 2 << 20;
/// A soft-deleted schema may still have records.
const INCLUDING_DELETED: (&str, &str) = ("deleted", "true");

/// The response for a schema id, and for a version of a subject.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct SchemaResponse {
    /// Absent in the response for a schema id.
    id: Option<i64>,
    /// With its context. Some registries leave it out for a schema id.
    subject: Option<String>,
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
    SchemaRequest { name: SchemaName { id, subject }, with_subjects }: SchemaRequest,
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
    let response = download.get(&["schemas", "ids", &id.to_string()], ("subject", &subject)).await?;
    if with_subjects {
        let listed = download.list_subjects(id.into(), &subject).await?;
        download.add_subjects(listed);
    }
    let format = match response.schema_type.as_deref() {
        None | Some("AVRO") => SchemaFormat::Avro,
        Some("PROTOBUF") => SchemaFormat::Protobuf,
        Some("JSON") => SchemaFormat::Json,
        Some(other) => return Err(RequestError::Unusable(format!("its type {:.32} is not supported", other))),
    };
    download.add_references(&response).await?;
    Ok(SchemaSource { format, text: response.schema, references: download.files })
}

impl Download<'_> {
    async fn add_references(&mut self, parent: &SchemaResponse) -> Result<(), RequestError> {
        for mut reference in parent.references.iter().flatten().cloned() {
            if context_prefix(&reference.subject).is_empty() {
                reference.subject.insert_str(0, parent.subject.as_deref().map_or("", context_prefix));
            }
            if !self.seen.insert(reference.clone()) {
                continue;
            }
            if self.seen.len() > REFERENCES_MAX {
                return Err(RequestError::Unusable(format!("it has more than {REFERENCES_MAX} references")));
            }

            let Reference { name, subject, version } = reference;
            let path = ["subjects", &subject, "versions", &version.to_string()];
            let response = match self.get(&path, INCLUDING_DELETED).await {
                Err(RequestError::NotFound) => {
                    let what = format!("the registry lacks its reference, version {version} of {subject:.200}");
                    return Err(RequestError::Unusable(what));
                }
                response => response?,
            };
            if self.subjects.is_some() {
                let listed = self.subjects_of_reference(response.id, subject).await?;
                self.add_subjects(listed);
            }
            Box::pin(self.add_references(&response)).await?;
            self.files.push(SchemaFile { name, text: response.schema });
        }
        Ok(())
    }

    fn add_subjects(&mut self, listed: BTreeSet<String>) {
        if let Some(subjects) = &mut self.subjects {
            subjects.push(listed);
        }
    }

    /// A reference names one subject of the schema with this id.
    async fn subjects_of_reference(
        &mut self,
        id: Option<i64>,
        named: String,
    ) -> Result<BTreeSet<String>, RequestError> {
        let listed = match id {
            Some(id) => self.list_subjects(id, &named).await?,
            None => BTreeSet::new(),
        };
        // Otherwise the list belongs to another context of the registry, where the same id is another schema.
        Ok(if listed.contains(&named) { listed } else { BTreeSet::from([named]) })
    }

    /// `subject` selects the context. Apicurio's older API has only this route, and not `schemas/ids/ID/subjects`.
    async fn list_subjects(&mut self, id: i64, subject: &str) -> Result<BTreeSet<String>, RequestError> {
        let path = ["schemas", "ids", &id.to_string(), "versions"];
        let too_long =
            || RequestError::Unusable(format!("its list of subjects has more than {SUBJECT_BYTES_MAX} bytes"));
        let body =
            match self.client.get(&path, &[("subject", subject), INCLUDING_DELETED], self.subject_bytes_left).await {
                Err(RequestError::NotFound) => return Ok(BTreeSet::new()),
                body => body?.ok_or_else(too_long)?,
            };
        self.subject_bytes_left -= body.len();
        let versions: Vec<SubjectVersion> = parse(&body, "a list of subjects")?;
        Ok(versions.into_iter().map(|version| version.subject).collect())
    }

    async fn get(&mut self, path: &[&str], parameter: (&str, &str)) -> Result<SchemaResponse, RequestError> {
        let Some(body) = self.client.get(path, &[parameter], self.bytes_left).await? else {
            return Err(RequestError::Unusable(format!("it has more than {RESPONSE_BYTES_MAX} bytes")));
        };
        self.bytes_left -= body.len();
        parse(&body, "a schema")
    }
}

fn parse<T: DeserializeOwned>(body: &[u8], expected: &str) -> Result<T, RequestError> {
    // The parser's error could quote the response.
    serde_json::from_slice(body)
        .map_err(|_| RequestError::UnexpectedResponse(format!("the response is not {expected}")))
}

/// The `:.CONTEXT:` at the start of a subject. It is empty in the default context.
fn context_prefix(subject: &str) -> &str {
    let context_bytes = subject.strip_prefix(":.").and_then(|rest| rest.find(':'));
    &subject[..context_bytes.map_or(0, |bytes| bytes + ":.:".len())]
}
