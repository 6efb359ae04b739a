//! [`Options`]: how a client connects, how long it waits, and how it sends.

use seedlog_records::Compression;
use seedlog_runtime::rpc::Dialer;
use std::time::Duration;

/// Options of a [`Client`](crate::Client).
#[derive(Debug, Clone)]
pub struct Options {
    /// How to connect: without TLS and without a login by default.
    pub dialer: Dialer,
    /// How long the node may take to respond to a call. In a produce stream, the time for each response starts after
    /// the previous one.
    pub response_timeout: Duration,
    /// Maximum number of outstanding requests in a produce stream. They are kept in memory until they are sent.
    pub in_flight_max: usize,
    /// Whether a produce stream continues after a failed request. If not, the stream ends and the node appends no later
    /// request, so the log contains a prefix of the requests.
    pub continue_on_error: bool,
    /// The codec for produced records. The log stores and serves them compressed.
    pub compression: Compression,
    /// The approximate number of records in one response of a [`Tail`](crate::Tail). The node sends whole batches, so
    /// the last one may exceed the limit.
    pub tail_records_max: u32,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            dialer: Dialer::default(),
            response_timeout: Duration::from_secs(10),
            in_flight_max: 128,
            continue_on_error: true,
            compression: Compression::None,
            tail_records_max: 1024,
        }
    }
}
