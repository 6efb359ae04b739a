//! Decodes keys and values in Confluent's wire format to JSON, for searches, the web UI and `seedlog consume`.
//!
//! Such a key or value begins with the id of its schema (see [`schema_id`]). A [`Decoder`] gets that schema from a
//! [`SchemaRegistry`], and the [`Schema`] converts the rest of the bytes. A [`FieldCondition`] compares one field of
//! the result, or of a plain JSON record.
//!
//! Records and schemas are untrusted input, so every reader bounds its depth, its memory and its output. The feature
//! `registry` adds the readers (`formats/`) and the HTTP client of a registry (`registry/`).

mod decoder;
mod field;
#[cfg(feature = "registry")]
mod formats;
#[cfg(all(feature = "registry", any(test, fuzzing)))]
pub mod fuzzing;
#[cfg(feature = "registry")]
mod registry;
mod schema;

pub use decoder::{Decoded, Decoder, RecordPart, RegistryView, schema_id};
pub use field::{BadFieldCondition, Comparison, FieldCondition, FieldOutcome};
#[cfg(feature = "registry")]
pub use registry::{BadRegistrySettings, HttpRegistry, RegistrySettings};
pub use schema::{
    DecodeError, Schema, SchemaFile, SchemaFormat, SchemaLookup, SchemaName, SchemaRegistry, SchemaSource,
    SubjectFilter,
};
