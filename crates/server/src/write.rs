//! The write path of all protocols: proposes a checked batch, counts and times it, and translates Raft's errors.
//!
//! The produce handlers in `native/` and `kafka/` decode a request, check its batch with `batches/valid_batch.rs`, find
//! its partition, and then create a [`Write`].

use crate::service::Service;
use seedlog_api::ApiError;
use seedlog_broker::{Partition, PendingBatch, ProducedBatch};
use seedlog_raft::ProposeError;
use seedlog_runtime::clock::{self, Instant};
use seedlog_state::entry::Append;
use seedlog_trace::Call;
use std::sync::Arc;

/// A checked batch on its way to the log.
pub(crate) struct Write<'a> {
    service: &'a Service,
    /// The name in the request.
    topic: &'a str,
    append: Append,
    measurement: WriteMeasurement,
}

/// The size and start time of a write, which are added to the metrics when it succeeds.
#[derive(Clone, Copy)]
struct WriteMeasurement {
    records: u64,
    bytes: u64,
    began: Instant,
}

/// A write that Raft has accepted. Dropping it does not withdraw the batch.
pub(crate) struct ProposedWrite {
    pending: PendingBatch,
    measurement: WriteMeasurement,
}

impl<'a> Write<'a> {
    pub fn new(service: &'a Service, topic: &'a str, append: Append) -> Write<'a> {
        let bytes = service.usage().traffic.record_request(&append);
        let measurement = WriteMeasurement { records: append.batch.count().into(), bytes, began: clock::now() };
        Write { service, topic, append, measurement }
    }

    /// Proposes the batch once, and does not wait for its commit. If a caller proposes two batches in turn, the log has
    /// them in this order.
    pub async fn propose(self, partition: &Partition, trace: Option<&Arc<Call>>) -> Result<ProposedWrite, ApiError> {
        let proposed = partition.propose_for(trace, self.append).await;
        let pending = proposed.map_err(|error| self.service.propose_error(error, self.topic))?;
        Ok(ProposedWrite { pending, measurement: self.measurement })
    }

    /// Proposes the batch and waits for its outcome. Tries the next leader if it is certain that nothing was appended.
    /// Only a unary call may do this: in a pipeline, a retried batch would end up behind later ones.
    pub async fn commit_with_retries(&self, partition: &Partition) -> Result<ProducedBatch, ApiError> {
        let outcome = partition.produce_for(self.service.trace(), self.append.clone()).await;
        record_outcome(self.service, self.topic, self.measurement, outcome)
    }
}

impl ProposedWrite {
    /// Waits until the batch is committed and applied. `service` and `topic` are those of the [`Write`].
    ///
    /// # Errors
    /// After [`ApiError::OutcomeUnknown`] the batch may be in the log. After any other error, nothing was appended.
    pub async fn outcome(self, service: &Service, topic: &str) -> Result<ProducedBatch, ApiError> {
        let outcome = self.pending.outcome().await;
        record_outcome(service, topic, self.measurement, outcome)
    }
}

/// Updates the metrics after a successful write, or translates its error.
fn record_outcome(
    service: &Service,
    topic: &str,
    measurement: WriteMeasurement,
    outcome: Result<ProducedBatch, ProposeError>,
) -> Result<ProducedBatch, ApiError> {
    let produced = outcome.map_err(|error| service.propose_error(error, topic))?;
    service.usage().traffic.acks.record_duration(measurement.began.elapsed());
    if !produced.repeated {
        service.usage().traffic.produced.add(measurement.records, measurement.bytes);
        service.disk_full_log().note_space();
    }
    Ok(produced)
}
