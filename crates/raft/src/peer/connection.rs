//! [`Connection`]: a connection to another node, which a new one replaces after a failed call.
//!
//! A connection keeps the response of the name service and the certificate with which it began. Both may have been
//! wrong only for a moment: after a restart of pods, a name may still lead to the address that another node has now.
//!
//! A gap: the simulation connects anew for each call, so only real processes test this.

use seedlog_api::raft_v1::raft_client::RaftClient;
use seedlog_runtime::clock::{self, Instant};
use seedlog_runtime::rpc::{Dialer, MESSAGE_BYTES_MAX};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tonic::Status;
use tonic::transport::Channel;

/// A connection stays at least this long, so that many failed calls cause few handshakes.
const KEPT_MIN: Duration = Duration::from_secs(1);

pub type Client = RaftClient<Channel>;

pub struct Connection {
    address: String,
    client: Client,
    since: Instant,
    has_failed: AtomicBool,
}

impl Connection {
    /// Connects at the first call.
    ///
    /// # Errors
    /// If the address is invalid.
    pub fn new(dialer: &Dialer, address: String) -> Result<Connection, Status> {
        let client = RaftClient::new(dialer.channel(&address).map_err(|bad| Status::unavailable(bad.to_string()))?);
        let client = client.max_decoding_message_size(MESSAGE_BYTES_MAX).max_encoding_message_size(MESSAGE_BYTES_MAX);
        Ok(Connection { address, client, since: clock::now(), has_failed: false.into() })
    }

    pub fn client(&self) -> Client {
        self.client.clone()
    }

    /// Whether a new call to `address` may use this connection. Open calls continue in any case.
    pub fn is_fit_for(&self, address: &str) -> bool {
        self.address == address && (!self.has_failed.load(Ordering::Relaxed) || self.since.elapsed() < KEPT_MIN)
    }

    /// Notes that a call has ended with an error. A late response does not count, because the node may only be busy.
    pub fn note_failure(&self) {
        self.has_failed.store(true, Ordering::Relaxed);
    }

    /// Waits for the response to a call of [`Connection::client`].
    ///
    /// # Errors
    /// The status of the call, or `DEADLINE_EXCEEDED` after `longest`.
    pub async fn response<T>(
        &self,
        longest: Duration,
        call: impl Future<Output = Result<tonic::Response<T>, Status>>,
    ) -> Result<T, Status> {
        let late = |_| Status::deadline_exceeded(format!("no response within {longest:?}"));
        Ok(clock::timeout(longest, call).await.map_err(late)?.inspect_err(|_| self.note_failure())?.into_inner())
    }
}
