//! [`HttpRegistry`]: a client for the API of Confluent's Schema Registry, which Karapace and Apicurio offer as well.
//!
//! `http.rs` sends the requests, `download.rs` follows the references of a schema, and `cache.rs` keeps the results.

mod cache;
mod download;
mod http;
#[cfg(test)]
mod tests;

use crate::formats;
use crate::schema::{DecodeError, SchemaLookup, SchemaRegistry};
use cache::SchemaCache;
use download::download_schema;
pub use http::{BadRegistrySettings, RegistrySettings};
use http::{RegistryClient, RequestError};
use seedlog_runtime::{Mutex, clock};
use std::fmt;
use std::sync::{Arc, mpsc};
use std::time::Duration;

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
}

impl SchemaRegistry for HttpRegistry {
    fn cached(&self, id: u32) -> Option<SchemaLookup> {
        self.cache.lock().current(id, clock::now())
    }

    fn fetch(&self, id: u32) -> SchemaLookup {
        let (sender, receiver) = mpsc::channel();
        let client = self.client.clone();
        drop(self.runtime.spawn(async move {
            let downloaded = clock::timeout(DOWNLOAD_TIMEOUT, download_schema(&client, id)).await;
            // The receiver waits until this task ends.
            let _ = sender.send(downloaded.ok());
        }));
        let downloaded = receiver.recv().ok().flatten().unwrap_or_else(|| {
            Err(RequestError::Unavailable(format!("it did not send the references within {DOWNLOAD_TIMEOUT:?}")))
        });

        let lookup = match downloaded.map(formats::parse) {
            Ok(parsed) => parsed.map_err(|error| DecodeError::new(format!("schema {id} is invalid: {error}"))),
            Err(error @ RequestError::NotFound) => Err(DecodeError::new(format!("cannot get schema {id}: {error}"))),
            Err(error) => {
                // An id keeps its schema, so an old copy is better than none.
                let old_copy = self.cache.lock().expired(id);
                old_copy.ok_or_else(|| DecodeError::transient(format!("cannot get schema {id}: {error}")))
            }
        };
        self.cache.lock().insert(id, lookup.clone(), clock::now());
        lookup
    }
}

/// Leaves out the credentials.
impl fmt::Debug for HttpRegistry {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("HttpRegistry").finish_non_exhaustive()
    }
}
