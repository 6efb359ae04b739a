//! The caller of a gRPC or HTTP request, and the certificate that it presented.

use crate::memory::{Account, Rank};
use std::net::SocketAddr;
use std::sync::Arc;

/// The server puts this value into the extensions of each request.
#[derive(Debug, Clone, Default)]
pub struct Caller {
    pub address: Option<SocketAddr>,
    /// `None` on a connection without TLS.
    pub identity: Option<Arc<Identity>>,
    /// The host that the client called, without a port. `None` if it is not known, as in the simulation.
    pub host: Option<Arc<str>>,
    /// Counts the memory of the caller's connection.
    pub account: Account,
}

/// The owner of a client's certificate.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Identity {
    /// The certificate's SPIFFE id, or else its common name.
    pub subject: String,
    /// Whether the client CA has signed the certificate.
    pub is_client: bool,
    /// Whether the peer CA has signed the certificate.
    pub is_node: bool,
}

/// Decides whether a caller may call the method at this path, `/SERVICE/METHOD`. The service itself may check more.
/// Returns what the call proves about the caller.
pub type Guard = Arc<dyn Fn(&str, &Caller) -> Result<Rank, tonic::Status> + Send + Sync>;
