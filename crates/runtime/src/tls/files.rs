//! Reads and parses the PEM files with certificates and keys, and selects the cryptographic provider for rustls.

use crate::text;
use crate::watched_files::UnreadableFile;
use rustls::RootCertStore;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::pem::{Error as PemError, PemObject as _};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use x509_parser::x509::X509Version;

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
pub type FileContents = Vec<String>;

pub fn read(paths: &[&Path]) -> Result<FileContents, BadTlsFile> {
    let read = |path: &&Path| {
        text::read_file(path)
            .map_err(|error| UnreadableFile { path: path.to_path_buf(), why: error.to_string() }.into())
    };
    paths.iter().map(read).collect()
}

/// Reads a PEM file, and returns it in the form that every parser reads alike.
///
/// # Errors
/// If the file cannot be read, or is not PEM.
pub fn read_pem(path: &Path) -> Result<String, BadTlsFile> {
    canonical_pem(path, &read(&[path])?[0])
}

/// Parsers skip each line that is not exactly a marker. So they would silently drop a certificate that is indented, or
/// that was appended to a file without a final newline.
fn canonical_pem(path: &Path, content: &str) -> Result<String, BadTlsFile> {
    let not_pem = |why: String| Err(BadTlsFile::NotPem { path: path.to_owned(), why });
    if let Err(error) = text::check_decoded(content) {
        if !content.contains("-----BEGIN") {
            let forms =
                "`openssl pkcs12 -nodes` converts PKCS#12 (.p12, .pfx), and `openssl x509 -inform der` converts DER";
            return not_pem(format!("it is binary, or UTF-16 without a byte order mark; {forms}"));
        } else if content.contains('\0') {
            return not_pem(format!("in part, {error}"));
        }
    }
    if content.contains("BEGIN TRUSTED CERTIFICATE") || content.contains("BEGIN PKCS7") {
        return not_pem(
            "it has a TRUSTED CERTIFICATE or PKCS#7; `openssl x509` and `openssl pkcs7` convert these".to_owned(),
        );
    }
    let separated = content.replace("-----BEGIN", "\n-----BEGIN");
    Ok(separated
        .split(['\r', '\n'])
        .map(str::trim)
        .filter(|line| !line.is_empty())
        .flat_map(|line| [line, "\n"])
        .collect())
}

impl TlsFiles {
    /// Takes the certificate and its key out of the contents of the two files.
    pub(super) fn parse_pair(&self, cert: &str, key: &str) -> Result<CertificateWithKey, BadTlsFile> {
        let unusable =
            |path: &Path, why: &str| Err(BadTlsFile::Unusable { path: path.to_owned(), why: why.to_owned() });
        let chain = parse_certificates(&self.cert, cert)?;
        let key = canonical_pem(&self.key, key)?;
        if key.contains("BEGIN ENCRYPTED") || key.contains("Proc-Type: 4,ENCRYPTED") {
            return unusable(&self.key, "the key is encrypted; `openssl pkey -in OLD -out NEW` removes the passphrase");
        }
        let key =
            PrivateKeyDer::from_pem_slice(key.as_bytes()).map_err(|error| bad_pem(&self.key, "private key", &error))?;

        if x509_parser::parse_x509_certificate(&chain[0]).is_ok_and(|(_, own)| own.version() != X509Version::V3) {
            return unusable(
                &self.cert,
                "it is an X.509 version 1 certificate; issue one of version 3, with extensions",
            );
        }
        let has_key = |it: &CertificateDer<'static>| {
            CertifiedKey::from_der(vec![it.clone()], key.clone_key(), &provider()).is_ok()
        };
        if chain.len() > 1 && chain.iter().position(has_key) > Some(0) {
            return unusable(
                &self.cert,
                "the chain is in the wrong order; put the key's certificate first, and then its CAs",
            );
        }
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
pub fn parse_roots(path: &Path, content: &str) -> Result<RootCertStore, BadTlsFile> {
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

pub(super) fn parse_certificates(path: &Path, content: &str) -> Result<Vec<CertificateDer<'static>>, BadTlsFile> {
    let found: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(canonical_pem(path, content)?.as_bytes()).collect();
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
