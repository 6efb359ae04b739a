//! The handlers of seedlog's own API, `log.v1`, which both `grpc/` and `http/` call. Kafka's handlers are in `kafka/`.

pub(crate) mod admin;
pub(crate) mod backup;
pub(crate) mod clients;
pub(crate) mod consume;
pub(crate) mod consume_stream;
pub(crate) mod diagnose;
pub(crate) mod erasure;
pub(crate) mod groups;
mod partitioning;
pub(crate) mod produce;
pub(crate) mod produce_stream;
pub(crate) mod scrub;
pub(crate) mod search;
pub(crate) mod servers;
pub(crate) mod survey;
pub(crate) mod tier;
pub(crate) mod topics;
pub(crate) mod transactions;

use crate::batches::decode::RecordDecoder;
use crate::limits::SEARCHES_MAX;
use partitioning::RoundRobin;
use seedlog_schemas::SchemaRegistry;
use std::sync::Arc;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// What the handlers of `log.v1` keep between calls.
pub struct NativeState {
    pub(crate) schema_registry: Option<Arc<dyn SchemaRegistry>>,
    round_robin: RoundRobin,
    decoder: RecordDecoder,
    search_permits: Arc<Semaphore>,
}

impl NativeState {
    /// `schema_registry` has the schemas for callers that ask for decoded records.
    pub fn new(schema_registry: Option<Arc<dyn SchemaRegistry>>) -> NativeState {
        NativeState {
            schema_registry,
            round_robin: RoundRobin::default(),
            decoder: RecordDecoder::default(),
            search_permits: Arc::new(Semaphore::new(SEARCHES_MAX)),
        }
    }

    /// Waits for permission to run one step of a search, or to decode records. Both keep a processor busy, so only a
    /// few run at a time.
    pub(crate) async fn acquire_search_permit(&self) -> OwnedSemaphorePermit {
        self.search_permits.clone().acquire_owned().await.expect("the semaphore is never closed")
    }
}
