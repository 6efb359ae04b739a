//! Options of a [`Cluster`](super::Cluster) and of its producers.

use seedlog_records::Compression;
use seedlog_runtime::rpc::Dialer;
use std::time::Duration;

/// The maximum number of outstanding requests of a produce stream, for all partitions together.
pub(super) const REQUESTS_MAX: usize = 128;
pub(super) const BATCH_RECORDS_MAX: usize = 8192;

/// Options of a [`Cluster`](super::Cluster).
#[derive(Debug, Clone)]
pub struct ClusterOptions {
    /// How to connect: without TLS by default.
    pub dialer: Dialer,
    /// How long a call may take with all its attempts. Zero: the call tries each address once.
    pub call_timeout: Duration,
    /// How long a node may take to respond, before the client tries another node. This should be longer than a
    /// node waits for a leader (5 s by default): the node then responds that nothing was written.
    pub attempt_timeout: Duration,
    /// How often the client asks the nodes for the members and the leader. After a failure it asks at once. A
    /// producer asks as often whether its topic has more partitions.
    pub refresh_every: Duration,
    /// As [`Options::tail_records_max`](crate::Options::tail_records_max).
    pub tail_records_max: u32,
    /// After this long without a record, a [`ClusterTail`](super::ClusterTail) asks another node whether there are
    /// new records.
    pub idle_timeout: Duration,
}

impl Default for ClusterOptions {
    fn default() -> ClusterOptions {
        ClusterOptions {
            dialer: Dialer::default(),
            call_timeout: Duration::from_secs(30),
            attempt_timeout: Duration::from_secs(6),
            refresh_every: Duration::from_secs(30),
            tail_records_max: 1024,
            idle_timeout: Duration::from_secs(5),
        }
    }
}

/// Options of a [`Producer`](super::Producer).
#[derive(Debug, Clone)]
pub struct ProducerOptions {
    /// An id that the caller stores, to continue after a restart. By default the producer registers an id of its own.
    pub resume: Option<Resume>,
    /// About how much memory the records without a result may take, 4 GiB at most. `send` waits for free space.
    pub buffer_bytes_max: usize,
    /// Maximum number of records in a batch, 8192 at most. A batch is atomic.
    pub batch_records_max: usize,
    /// The codec for the batches. The log stores and serves them compressed.
    pub compression: Compression,
    /// About how long a record is retried. An attempt in progress may end later. Without `continue_on_error`: how long
    /// the producer retries without getting an acknowledgement.
    pub delivery_timeout: Duration,
    /// Whether to keep sending after a record has failed. If not, the first failure ends the producer, and each
    /// partition contains a prefix of its records.
    pub continue_on_error: bool,
    /// Append only if the topic's fencing token is not higher.
    pub fencing_token: Option<u64>,
    /// Compare-and-append: the first record must get this offset, and each further record the next offset. The producer
    /// then needs a partition if the topic has several, and ends at the first failure.
    pub expected_offset: Option<u64>,
}

impl Default for ProducerOptions {
    fn default() -> ProducerOptions {
        ProducerOptions {
            resume: None,
            buffer_bytes_max: 32 << 20,
            batch_records_max: BATCH_RECORDS_MAX,
            compression: Compression::None,
            delivery_timeout: Duration::from_secs(120),
            continue_on_error: true,
            fencing_token: None,
            expected_offset: None,
        }
    }
}

/// Lets a producer continue after a restart with the same id, so that it appends only the records that the log lacks.
///
/// The log compares sequences, not contents. So **each run must send the same records to the same partitions**, and a
/// record without a key must name its partition if there are several. Store the topic id, too: see
/// [`TopicClient::topic_id`](super::TopicClient::topic_id).
///
/// The batches of two runs may differ, and those of an earlier run may arrive late. If the log has a record and no
/// longer knows its offset, the result is [`ApiError::SequenceTooOld`](crate::ApiError::SequenceTooOld), and the
/// producer continues. Any other error ends the producer: it never raises its epoch or takes another id.
/// [`Error::outcome`](crate::Error::outcome) says nothing about earlier runs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Resume {
    /// From [`Cluster::register_producer`](super::Cluster::register_producer). Store it before the first run.
    pub producer_id: u64,
    /// For each partition, the sequence of the first record that this run sends there: 0 in the first run. The log must
    /// have all earlier records. Keys are spread over these partitions only, even if the topic has grown.
    pub sequences: Vec<u32>,
}
