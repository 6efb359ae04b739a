//! A gRPC connection to another node, and the rule for replacing it after a failed call.
//!
//! A connection keeps the DNS result and the certificate with which it was opened. Either may have been wrong only
//! briefly: after pods restart, a name can still resolve to an address that now belongs to another node.
//!
//! The simulation opens a new connection for each call, so only tests with real processes cover this.

use seedlog_api::raft_v1::raft_client::RaftClient;
use seedlog_runtime::clock::{self, Instant};
use seedlog_runtime::rpc::{Dialer, MESSAGE_BYTES_MAX};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tonic::Status;
use tonic::transport::Channel;

/// A connection stays at least this long, so that many failed calls cause few handshakes.
const LIFETIME_MIN: Duration = Duration::from_secs(1);

pub type Client = RaftClient<Channel>;

pub struct Connection {
    address: String,
    client: Client,
    since: Instant,
    has_failed: AtomicBool,
}

impl Connection {
    /// Creates a lazy connection, which is established by the first call.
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
    pub fn is_reusable_for(&self, address: &str) -> bool {
        self.address == address && (!self.has_failed.load(Ordering::Relaxed) || self.since.elapsed() < LIFETIME_MIN)
    }

    /// Notes that a call has ended with an error. A late response does not count, because the node may only be busy.
    pub fn note_failure(&self) {
        self.has_failed.store(true, Ordering::Relaxed);
    }

    /// Waits for the response to a call of [`Connection::client`].
    ///
    /// # Errors
    /// The status of the call, or `DEADLINE_EXCEEDED` after `timeout`.
    pub async fn response<T>(
        &self,
        timeout: Duration,
        call: impl Future<Output = Result<tonic::Response<T>, Status>>,
    ) -> Result<T, Status> {
        let late = |_| Status::deadline_exceeded(format!("no response within {timeout:?}"));
        Ok(clock::timeout(timeout, call).await.map_err(late)?.inspect_err(|_| self.note_failure())?.into_inner())
    }
}
