//! The flags with which a client command uses TLS.

use crate::failure::Failure;
use clap::{Args, ValueHint};
use seedlog_client::Dialer;
use seedlog_client::tls::{ClientFiles, ClientTls, TlsFiles};
use std::path::PathBuf;

#[derive(Debug, Clone, Default, Args)]
pub struct Tls {
    /// Enable TLS, and trust server certificates signed by this CA
    #[arg(long, env = "SEEDLOG_TLS_CA", value_name = "FILE", value_hint = ValueHint::FilePath, help_heading = "TLS")]
    pub tls_ca: Option<PathBuf>,

    /// Client certificate
    #[arg(long, env = "SEEDLOG_TLS_CERT", value_name = "FILE", value_hint = ValueHint::FilePath, help_heading = "TLS")]
    pub tls_cert: Option<PathBuf>,

    /// Private key for the client certificate
    #[arg(long, env = "SEEDLOG_TLS_KEY", value_name = "FILE", value_hint = ValueHint::FilePath, help_heading = "TLS")]
    pub tls_key: Option<PathBuf>,
}

impl Tls {
    /// # Errors
    /// If a flag is missing, or a file cannot be used.
    pub fn dialer(&self) -> Result<Dialer, Failure> {
        let (ca, own) = match (&self.tls_ca, &self.tls_cert, &self.tls_key) {
            (None, None, None) => return Ok(Dialer::default()),
            (Some(ca), None, None) => (ca, None),
            (Some(ca), Some(cert), Some(key)) => (ca, Some(TlsFiles { cert: cert.clone(), key: key.clone() })),
            (ca, cert, _) => {
                let missing = match (ca, cert) {
                    (None, _) => "--tls-ca (or SEEDLOG_TLS_CA)",
                    (_, None) => "--tls-cert (or SEEDLOG_TLS_CERT)",
                    _ => "--tls-key (or SEEDLOG_TLS_KEY)",
                };
                return Err(Failure::usage(format!("TLS also needs {missing}")));
            }
        };
        let tls = ClientTls::load(ClientFiles { ca: ca.clone(), own });
        tls.map(Dialer::with_tls).map_err(|error| Failure::usage(format!("TLS: {error}")))
    }
}
