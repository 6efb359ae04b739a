//! Checks in advance whether the other side of a connection would accept a certificate.

use super::explain::{describe_certificate_error, own_fault};
use super::files::{self, BadTlsFile, CertificateWithKey, TlsFiles, provider};
use rustls::client::WebPkiServerVerifier;
use rustls::client::danger::ServerCertVerifier as _;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{Error, RootCertStore};
use std::path::Path;
use std::sync::Arc;

impl TlsFiles {
    /// Why a client that trusts `ca` would refuse the server at `host`, which presents this certificate. The text
    /// continues "the certificate".
    ///
    /// # Errors
    /// If a file cannot be used.
    pub fn fault_as_server(&self, ca: &Path, host: &str) -> Result<Option<String>, BadTlsFile> {
        let (pair, roots) = self.read_with(ca)?;
        server_fault(&pair.chain, roots, ca, host)
    }

    /// Why a server that trusts `ca` would refuse a client that presents this certificate. The text continues "the
    /// certificate".
    ///
    /// # Errors
    /// If a file cannot be used.
    pub fn fault_as_client(&self, ca: &Path) -> Result<Option<String>, BadTlsFile> {
        let (pair, roots) = self.read_with(ca)?;
        Ok(own_fault(&pair.chain, roots).map(|fault| describe_certificate_error(&fault, "clients")))
    }

    fn read_with(&self, ca: &Path) -> Result<(CertificateWithKey, RootCertStore), BadTlsFile> {
        let contents = files::read(&[&self.cert, &self.key, ca])?;
        let pair = self.parse_pair(&contents[0], &contents[1])?;
        let roots = files::parse_roots(ca, &contents[2])?;
        Ok((pair, roots))
    }
}

/// As [`TlsFiles::fault_as_server`], for certificates in memory. `roots` is the content of the file `ca`.
pub(super) fn server_fault(
    chain: &[CertificateDer<'_>],
    roots: RootCertStore,
    ca: &Path,
    host: &str,
) -> Result<Option<String>, BadTlsFile> {
    let unusable = |why: String| BadTlsFile::Unusable { path: ca.to_owned(), why };
    let verifier = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), provider()).build();
    let verifier = verifier.map_err(|error| unusable(error.to_string()))?;
    let name = ServerName::try_from(host.to_owned()).map_err(|error| unusable(error.to_string()))?;

    let Some((own, intermediates)) = chain.split_first() else { return Ok(None) };
    match verifier.verify_server_cert(own, intermediates, &name, &[], UnixTime::now()) {
        Err(Error::InvalidCertificate(fault)) => Ok(Some(describe_certificate_error(&fault, host))),
        Err(error) => Ok(Some(error.to_string())),
        Ok(_) => Ok(None),
    }
}
