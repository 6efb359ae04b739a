//! [`SchemaSubjects`]: the subjects under which a schema is registered. They decide who may see it.

use crate::schema::{DecodeError, SchemaLookup, SchemaName, SubjectFilter};
use std::collections::BTreeSet;
use std::sync::Arc;

/// What a node asks its registry for. Only a caller with a [`SubjectFilter`] needs the subjects.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct SchemaRequest {
    pub name: SchemaName,
    pub with_subjects: bool,
}

/// The subjects of a schema, and then those of each schema that it refers to.
pub type SchemaSubjects = Vec<BTreeSet<String>>;

/// The result of a [`SchemaRequest`], which all callers share. After a failure, it has the subjects found until then.
#[derive(Clone)]
pub struct RegisteredSchema {
    pub lookup: SchemaLookup,
    pub subjects: Arc<SchemaSubjects>,
}

impl RegisteredSchema {
    /// What a caller with this filter gets. A denial names no subject, and hides an error, which can quote a schema.
    pub fn lookup_for(self, id: u32, filter: Option<&SubjectFilter>) -> SchemaLookup {
        let is_hidden =
            |subjects: &BTreeSet<String>| filter.is_some_and(|passes| !subjects.iter().any(|it| passes(it)));
        let why = match self.subjects.iter().position(is_hidden) {
            None => return self.lookup,
            Some(0) if self.subjects[0].is_empty() => "the registry lists no subject for it",
            Some(0) => "it belongs only to topics that you may not read",
            Some(_) => "it refers to a schema that belongs only to topics that you may not read",
        };
        Err(DecodeError::denied(format!("schema {id} is not shown, because {why}")))
    }

    /// The approximate memory, in bytes, without that of an error's message.
    pub fn memory(&self) -> usize {
        let subject_bytes: usize = self.subjects.iter().flatten().map(|subject| 64 + subject.len()).sum();
        subject_bytes + self.lookup.as_ref().map_or(0, |schema| schema.memory())
    }
}
