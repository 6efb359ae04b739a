//! Counts failed TLS handshakes by reason, for the metrics.

use super::explain::tls_error;
use rustls::Error;
use std::io;
use std::sync::atomic::{AtomicU64, Ordering};

/// Why a server refused a connection before the first request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HandshakeFailure {
    /// The client presented no certificate.
    NoCertificate,
    /// The client's certificate is not valid here.
    BadCertificate,
    /// The client did not speak TLS.
    Plaintext,
    /// The handshake took too long.
    Timeout,
    /// Too many handshakes were in progress. The server gave up the oldest.
    TooMany,
    /// The client ended the handshake, for example because it does not trust the server.
    Other,
}

static COUNTS: [AtomicU64; 6] = [const { AtomicU64::new(0) }; 6];

/// How many handshakes failed, by reason.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HandshakeCounts(pub [(&'static str, u64); 6]);

/// The failed handshakes of all servers of this process.
pub fn handshake_counts() -> HandshakeCounts {
    // In the order of the variants of `HandshakeFailure`.
    let names = ["no_certificate", "bad_certificate", "plaintext", "late", "too_many", "other"];
    let counts = std::array::from_fn(|index| (names[index], COUNTS[index].load(Ordering::Relaxed)));
    HandshakeCounts(counts)
}

impl HandshakeFailure {
    pub fn count(self) {
        COUNTS[self as usize].fetch_add(1, Ordering::Relaxed);
    }

    /// The reason that the server's error shows.
    pub fn of(error: &io::Error) -> HandshakeFailure {
        match tls_error(error) {
            Some(Error::NoCertificatesPresented) => HandshakeFailure::NoCertificate,
            Some(Error::InvalidCertificate(_)) => HandshakeFailure::BadCertificate,
            _ => HandshakeFailure::Other,
        }
    }
}
