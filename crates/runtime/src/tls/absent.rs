//! The simulation has no TLS, because its calls carry no bytes. So these types have no values.

#[derive(Debug, Clone)]
pub enum ServerTls {}

#[derive(Debug, Clone)]
pub enum ClientTls {}

/// The simulation has no certificates.
pub fn server_certificate_fault() -> Option<&'static str> {
    None
}

/// The simulation has no certificates.
pub fn expired_certificates() -> Vec<&'static str> {
    Vec::new()
}
