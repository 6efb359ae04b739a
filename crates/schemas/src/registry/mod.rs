//! [`HttpRegistry`]: a client for the API of Confluent's Schema Registry, which Karapace and Apicurio offer as well.
//!
//! `http.rs` sends the requests, `download.rs` follows the references of a schema, and `cache.rs` keeps the results.
//! `subjects.rs` decides which of them a caller gets.

mod cache;
mod download;
mod http;
mod subjects;
#[cfg(test)]
mod tests;

use crate::formats;
use crate::schema::{DecodeError, SchemaLookup, SchemaName, SchemaRegistry, SubjectFilter};
use cache::{CacheEntry, FAILURE_LIFETIME, SchemaCache};
use download::download_schema;
pub use http::{BadRegistrySettings, RegistrySettings};
use http::{RegistryClient, RequestError};
use seedlog_runtime::{Mutex, clock};
use std::fmt;
use std::sync::{Arc, mpsc};
use std::time::Duration;
use subjects::{RegisteredSchema, SchemaRequest, SchemaSubjects};

/// The time limit for a schema with all its references.
const DOWNLOAD_TIMEOUT: Duration = Duration::from_secs(5);

/// Gets schemas from a registry over HTTP or HTTPS, and caches them.
pub struct HttpRegistry {
    client: Arc<RegistryClient>,
    runtime: tokio::runtime::Handle,
    cache: Mutex<SchemaCache>,
}

impl HttpRegistry {
    /// Creates the client on the current tokio runtime. It does not contact the registry yet.
    ///
    /// # Errors
    /// If a setting is invalid.
    pub fn new(settings: &RegistrySettings) -> Result<HttpRegistry, BadRegistrySettings> {
        let client = Arc::new(RegistryClient::new(settings)?);
        Ok(HttpRegistry { client, runtime: tokio::runtime::Handle::current(), cache: Mutex::default() })
    }

    fn download(&self, request: &SchemaRequest) -> RegisteredSchema {
        let (sender, receiver) = mpsc::channel();
        let client = self.client.clone();
        let wanted = request.clone();
        drop(self.runtime.spawn(async move {
            let mut subjects = SchemaSubjects::new();
            let downloaded = clock::timeout(DOWNLOAD_TIMEOUT, download_schema(&client, wanted, &mut subjects)).await;
            // The receiver waits until this task ends.
            let _ = sender.send((downloaded.ok(), subjects));
        }));
        let (downloaded, subjects) = receiver.recv().unwrap_or_default();
        let downloaded = downloaded.unwrap_or_else(|| {
            Err(RequestError::Unavailable(format!("it did not send the references within {DOWNLOAD_TIMEOUT:?}")))
        });

        let id = request.name.id;
        let lookup = match downloaded.map(formats::parse) {
            Ok(parsed) => parsed.map_err(|error| DecodeError::new(format!("schema {id} is invalid: {error}"))),
            Err(error @ (RequestError::NotFound | RequestError::Unusable(_))) => {
                Err(DecodeError::new(format!("cannot get schema {id}: {error}")))
            }
            // An id keeps its schema, so an old copy is better than none.
            Err(error) => match self.cache.lock().expired(request) {
                Some(old_copy) => return old_copy,
                None => Err(DecodeError::transient(format!("cannot get schema {id}: {error}"))),
            },
        };
        RegisteredSchema { lookup, subjects: Arc::new(subjects) }
    }
}

impl SchemaRegistry for HttpRegistry {
    fn cached(&self, name: &SchemaName, filter: Option<&SubjectFilter>) -> Option<SchemaLookup> {
        let now = clock::now();
        let request = SchemaRequest { name: name.clone(), with_subjects: filter.is_some() };
        let CacheEntry { schema, inserted_at, .. } = self.cache.lock().current(&request, now)?;
        Some(schema.lookup_for(name.id, filter)).filter(|lookup| lookup.is_ok() || now < inserted_at + FAILURE_LIFETIME)
    }

    fn fetch(&self, name: &SchemaName, filter: Option<&SubjectFilter>) -> SchemaLookup {
        let request = SchemaRequest { name: name.clone(), with_subjects: filter.is_some() };
        let schema = self.download(&request);
        self.cache.lock().insert(request, schema.clone(), clock::now());
        schema.lookup_for(name.id, filter)
    }
}

/// Leaves out the credentials.
impl fmt::Debug for HttpRegistry {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("HttpRegistry").finish_non_exhaustive()
    }
}
