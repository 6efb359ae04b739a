//! Reads and parses the PEM files with certificates and keys, and selects the cryptographic provider for rustls.

use crate::text::without_bom;
use crate::watched_files::UnreadableFile;
use rustls::RootCertStore;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::{Error as PemError, PemObject as _};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// A certificate and its key. The certificate file may also contain intermediate certificates.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TlsFiles {
    pub cert: PathBuf,
    pub key: PathBuf,
}

/// A file that does not have what TLS needs.
#[derive(Debug, thiserror::Error)]
pub enum BadTlsFile {
    #[error(transparent)]
    Unreadable(#[from] UnreadableFile),
    #[error("{} has no {what} in PEM format", path.display())]
    Missing { path: PathBuf, what: &'static str },
    #[error("{} is not valid PEM: {why}", path.display())]
    NotPem { path: PathBuf, why: String },
    #[error("{} cannot be used: {why}", path.display())]
    Unusable { path: PathBuf, why: String },
    #[error("the key {} does not match the certificate {}", key.display(), cert.display())]
    OtherKey { cert: PathBuf, key: PathBuf },
}

/// A certificate with its key, as read from the files.
pub struct CertificateWithKey {
    pub chain: Vec<CertificateDer<'static>>,
    pub key: PrivateKeyDer<'static>,
}

/// The content of all files, to notice changes.
pub type FileContents = Vec<Vec<u8>>;

pub fn read(paths: &[&Path]) -> Result<FileContents, BadTlsFile> {
    let read = |path: &&Path| {
        let text = std::fs::read(path).map(|text| without_bom(&text).to_vec());
        text.map_err(|error| UnreadableFile { path: path.to_path_buf(), why: error.to_string() }.into())
    };
    paths.iter().map(read).collect()
}

impl TlsFiles {
    /// Takes the certificate and its key out of the contents of the two files.
    pub(super) fn parse_pair(&self, cert: &[u8], key: &[u8]) -> Result<CertificateWithKey, BadTlsFile> {
        let chain = parse_certificates(&self.cert, cert)?;
        let key = PrivateKeyDer::from_pem_slice(key).map_err(|error| bad_pem(&self.key, "private key", &error))?;
        Ok(CertificateWithKey { chain, key })
    }

    /// Converts the error that rustls returned for this certificate and key.
    pub(super) fn unusable(&self, error: &rustls::Error) -> BadTlsFile {
        match error {
            rustls::Error::InconsistentKeys(_) => {
                BadTlsFile::OtherKey { cert: self.cert.clone(), key: self.key.clone() }
            }
            error => BadTlsFile::Unusable { path: self.cert.clone(), why: error.to_string() },
        }
    }
}

/// The certificates of a CA file.
pub fn parse_roots(path: &Path, content: &[u8]) -> Result<RootCertStore, BadTlsFile> {
    let mut roots = RootCertStore::empty();
    for certificate in parse_certificates(path, content)? {
        let added = roots.add(certificate);
        added.map_err(|error| BadTlsFile::Unusable { path: path.to_owned(), why: error.to_string() })?;
    }
    Ok(roots)
}

/// The error for a changed CA file that has no CA of the certificate `own` any more.
pub(super) fn missing_ca_error(ca: &Path, own: &TlsFiles) -> BadTlsFile {
    let why = format!("it lacks the CA of {}; replace this certificate before you remove its CA", own.cert.display());
    BadTlsFile::Unusable { path: ca.to_owned(), why }
}

pub(super) fn parse_certificates(path: &Path, content: &[u8]) -> Result<Vec<CertificateDer<'static>>, BadTlsFile> {
    let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(content).collect();
    let found = found.map_err(|error| bad_pem(path, "certificate", &error))?;
    if found.is_empty() {
        return Err(BadTlsFile::Missing { path: path.to_owned(), what: "certificate" });
    }
    Ok(found)
}

fn bad_pem(path: &Path, what: &'static str, error: &PemError) -> BadTlsFile {
    match error {
        PemError::NoItemsFound => BadTlsFile::Missing { path: path.to_owned(), what },
        error => BadTlsFile::NotPem { path: path.to_owned(), why: error.to_string() },
    }
}

/// The cryptographic provider. It is chosen explicitly, because rustls has no default when several are compiled in.
pub fn provider() -> Arc<CryptoProvider> {
    #[expect(deprecated, reason = "ring has no key exchange that withstands quantum computers")]
    Arc::new(rustls::crypto::ring::default_provider())
}

/// Makes these algorithms the default of the process, for libraries that bring their own HTTP client.
pub fn set_default_provider() {
    // It fails only if the process has a default already.
    let _ = CryptoProvider::install_default((*provider()).clone());
}
