//! The interfaces of a schema and of a registry. They let `seedlog-server` decode records without depending on the
//! readers or on an HTTP client.

use std::sync::Arc;

/// Why a key or a value could not be decoded, as text for people. It never contains credentials.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct DecodeError {
    message: Arc<str>,
    kind: DecodeErrorKind,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum DecodeErrorKind {
    Lasting,
    Transient,
    Denied,
}

impl DecodeError {
    pub fn new(message: impl Into<Arc<str>>) -> DecodeError {
        DecodeError { message: message.into(), kind: DecodeErrorKind::Lasting }
    }

    /// An error that says nothing about the record, such as a registry that is down.
    pub fn transient(message: impl Into<Arc<str>>) -> DecodeError {
        DecodeError { message: message.into(), kind: DecodeErrorKind::Transient }
    }

    /// The caller may not see the schema.
    pub fn denied(message: impl Into<Arc<str>>) -> DecodeError {
        DecodeError { message: message.into(), kind: DecodeErrorKind::Denied }
    }

    pub fn is_transient(&self) -> bool {
        self.kind == DecodeErrorKind::Transient
    }

    pub fn is_denied(&self) -> bool {
        self.kind == DecodeErrorKind::Denied
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SchemaFormat {
    Avro,
    Protobuf,
    Json,
}

impl SchemaFormat {
    /// `avro`, `protobuf` or `json`.
    pub fn name(self) -> &'static str {
        match self {
            SchemaFormat::Avro => "avro",
            SchemaFormat::Protobuf => "protobuf",
            SchemaFormat::Json => "json",
        }
    }
}

/// The text of a schema, and of all schemas that it refers to directly or indirectly.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SchemaSource {
    pub format: SchemaFormat,
    pub text: String,
    /// Each file comes after those that it refers to.
    pub references: Vec<SchemaFile>,
}

impl SchemaSource {
    /// The approximate memory of a schema with this text, whose tables are a few times larger than the text.
    pub fn estimated_memory(&self) -> usize {
        let reference_bytes: usize = self.references.iter().map(|file| file.name.len() + file.text.len()).sum();
        2048 + 8 * (self.text.len() + reference_bytes)
    }
}

/// A schema that another one refers to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SchemaFile {
    /// The name in the referring schema: a type for Avro, an import path for Protobuf, and a URL for JSON Schema.
    pub name: String,
    pub text: String,
}

/// A parsed schema.
pub trait Schema: Send + Sync {
    /// The schema as text for people.
    fn source(&self) -> &SchemaSource;

    /// The approximate memory of the schema, in bytes.
    fn memory(&self) -> usize {
        self.source().estimated_memory()
    }

    /// Converts `payload`, the bytes after the schema id, to JSON in UTF-8, which it appends to the empty `json`.
    ///
    /// # Errors
    /// If the payload does not fit the schema, is nested too deeply, or would take more than `bytes_max` bytes as JSON.
    fn write_json(&self, payload: &[u8], json: &mut Vec<u8>, bytes_max: usize) -> Result<(), DecodeError>;
}

/// A schema, or the reason why it is not available.
pub type SchemaLookup = Result<Arc<dyn Schema>, DecodeError>;

/// Says whether a caller may see the schemas of a subject.
pub type SubjectFilter = dyn Fn(&str) -> bool + Send + Sync;

/// What a record says about its schema. Each context of a registry has its own ids, and the subject selects one.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct SchemaName {
    pub id: u32,
    /// `TOPIC-key` or `TOPIC-value`. The schema need not be registered under it.
    pub subject: String,
}

/// Finds the schemas that records name.
///
/// With a `filter`, a schema is denied unless it, and each schema that it refers to, has a subject that passes.
pub trait SchemaRegistry: std::fmt::Debug + Send + Sync {
    /// The result of a recent lookup, if there is one. Does not block.
    fn cached(&self, name: &SchemaName, filter: Option<&SubjectFilter>) -> Option<SchemaLookup>;

    /// Asks the registry. Blocks for up to a few seconds, so call it on a thread for blocking work.
    fn fetch(&self, name: &SchemaName, filter: Option<&SubjectFilter>) -> SchemaLookup;
}
