//! TLS 1.3 for the connections between clients and nodes, and between nodes. The simulation has none, because its calls
//! carry no bytes.
//!
//! All files are PEM. A node and a client read them again when they change: see [`ServerTls::open`] and [`ClientTls`].

mod client;
mod client_stream;
mod expiry;
mod explain;
mod faults;
mod files;
mod handshakes;
mod plaintext;
mod refusal;
mod server;

pub use client::{Accepts, ClientFiles, ClientTls};
pub(crate) use client_stream::connect;
pub use expiry::{CertificateState, certificate_state, expired_certificates, server_certificate_fault};
pub use files::{BadTlsFile, TlsFiles, read_pem, set_default_provider};
pub(crate) use handshakes::Handshakes;
pub use refusal::{HandshakeCounts, handshake_counts};
pub use server::{NameOf, ServerFiles, ServerTls};
