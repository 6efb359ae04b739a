//! Conditions under which the log appends records.

use crate::error::Error;
use seedlog_api::v1::{ProduceRequest, Record};
use seedlog_records::{Compression, ProducerSequence};
use seedlog_runtime::clock;

/// Conditions under which the log appends records. There are none by default.
///
/// ```
/// # #[tokio::main]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let dir = tempfile::tempdir()?;
/// # let config = seedlog_agent::Config::new(dir.path().into(), ([127, 0, 0, 1], 0).into());
/// # let node = seedlog_agent::Agent::start(config, std::sync::Arc::new(seedlog_runtime::disk::RealDisk)).await?;
/// # let address = node.rpc_addr().to_string();
/// use seedlog_client::{ApiError, Cluster, Conditions, Error, ProducerSequence, Record};
///
/// let cluster = Cluster::connect([&address])?;
/// let log = cluster.topic("default").only_partition();
/// let record = |value: &'static str| vec![Record { value: value.into(), ..Record::default() }];
///
/// // Only one of two producers can append at the same offset.
/// let only_here = Conditions { expected_offset: Some(log.next_offset().await?), ..Conditions::default() };
/// log.produce_if(record("first"), &only_here).await?;
/// let refused = log.produce_if(record("second"), &only_here).await;
/// assert!(matches!(refused, Err(Error::Server(ApiError::ExpectedOffset { expected: 0, next: 1 }))));
///
/// // The same records sent twice are in the log once.
/// let producer = Some(ProducerSequence { id: cluster.register_producer().await?, epoch: 0, sequence: 0 });
/// let once = Conditions { producer, ..Conditions::default() };
/// assert!(!log.produce_if(record("once"), &once).await?.repeated);
/// assert!(log.produce_if(record("once"), &once).await?.repeated);
/// # node.shutdown().await;
/// # Ok(())
/// # }
/// ```
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Conditions {
    /// Makes the request idempotent: if the same records arrive again with the same sequence, the log returns the
    /// original response instead of appending them. A producer numbers its records from 0 in each partition. The log
    /// remembers its last [`IN_FLIGHT_MAX`](crate::IN_FLIGHT_MAX) requests per partition, so no more may be
    /// outstanding.
    pub producer: Option<ProducerSequence>,
    /// Compare-and-append: append only if the first record gets this offset.
    pub expected_offset: Option<u64>,
    /// Append only if the topic's fencing token is not higher.
    pub fencing_token: Option<u64>,
}

impl Conditions {
    /// Encodes `records` as a request with these conditions.
    pub(crate) fn request(&self, records: &[Record], codec: Compression) -> Result<ProduceRequest, Error> {
        let Conditions { producer, expected_offset, fencing_token } = *self;
        if let Some(producer) = producer {
            check_producer(producer)?;
        }

        let mut request = ProduceRequest { expected_offset, fencing_token, ..ProduceRequest::default() };
        if !records.is_empty() {
            let batch = seedlog_api::encode(records, clock::wall_ms(), codec).map_err(Error::Server)?;
            request.batch = batch.with_producer(producer).bytes().clone();
        }
        Ok(request)
    }
}

/// Checks that the id, the epoch and the sequence fit into a record batch. The node would read an id with the highest
/// bit set as "no producer", and could then append the records twice.
pub(crate) fn check_producer(ProducerSequence { id, epoch, sequence }: ProducerSequence) -> Result<(), Error> {
    ProducerSequence::new(id, epoch.into(), sequence.into()).map(|_| ()).map_err(|bad| Error::Server(bad.into()))
}
