//! The write path of all protocols: proposes a checked batch, counts and times it, and translates Raft's errors.
//!
//! `produce.rs`, `produce_stream.rs` and `kafka/produce.rs` decode a request, check its batch with `valid_batch.rs`,
//! find its partition, and then make a [`Write`].

use crate::service::Service;
use seedlog_api::ApiError;
use seedlog_broker::{Partition, PendingBatch, Produced};
use seedlog_raft::ProduceError;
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
    measured: Measured,
}

/// What a write adds to the metrics. The offsets of a mirror's gaps do not count.
#[derive(Clone, Copy)]
struct Measured {
    records: u64,
    bytes: u64,
    began: Instant,
}

/// A write that Raft has accepted. Dropping it does not withdraw the batch.
pub(crate) struct ProposedWrite {
    pending: PendingBatch,
    measured: Measured,
}

impl<'a> Write<'a> {
    pub fn new(service: &'a Service, topic: &'a str, append: Append) -> Write<'a> {
        let bytes = service.traffic().requested(&append);
        let measured = Measured { records: append.batch.count().into(), bytes, began: clock::now() };
        Write { service, topic, append, measured }
    }

    /// Proposes the batch once, and does not wait for its commit. If a caller proposes two batches in turn, the log has
    /// them in this order.
    pub async fn propose(self, partition: &Partition, trace: Option<&Arc<Call>>) -> Result<ProposedWrite, ApiError> {
        let proposed = partition.propose_for(trace, self.append).await;
        let pending = proposed.map_err(|error| self.service.produce_error(error, self.topic))?;
        Ok(ProposedWrite { pending, measured: self.measured })
    }

    /// Proposes the batch and waits for its outcome. Tries the next leader if it is certain that nothing was appended.
    /// Only a unary call may do this: in a pipeline, a retried batch would end up behind later ones.
    pub async fn commit_with_retries(&self, partition: &Partition) -> Result<Produced, ApiError> {
        let outcome = partition.produce_for(self.service.trace(), self.append.clone()).await;
        finish(self.service, self.topic, self.measured, outcome)
    }
}

impl ProposedWrite {
    /// Waits until the batch is committed and applied. `service` and `topic` are those of the [`Write`].
    ///
    /// # Errors
    /// After [`ApiError::OutcomeUnknown`] the batch may be in the log. After any other error, nothing was appended.
    pub async fn outcome(self, service: &Service, topic: &str) -> Result<Produced, ApiError> {
        let outcome = self.pending.outcome().await;
        finish(service, topic, self.measured, outcome)
    }
}

fn finish(
    service: &Service,
    topic: &str,
    measured: Measured,
    outcome: Result<Produced, ProduceError>,
) -> Result<Produced, ApiError> {
    let produced = outcome.map_err(|error| service.produce_error(error, topic))?;
    service.traffic().acks.took(measured.began.elapsed());
    if !produced.repeated {
        service.traffic().produced.add(measured.records, measured.bytes);
        service.note_disk_has_space();
    }
    Ok(produced)
}
