//! Creates and loads a certificate authority (CA), issues certificates with it, and reads existing ones for renewal.

use super::files::{self, NewFile};
use super::names::{CommonName, Host, SpiffeId};
use super::show::alt_name_text;
use crate::args::moment::{Age, format_timestamp};
use crate::failure::Failure;
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, PKCS_ECDSA_P256_SHA256, date_time_ymd,
};
use seedlog_runtime::clock;
use std::path::{Path, PathBuf};
use std::time::Duration;
use x509_parser::parse_x509_certificate;
use x509_parser::pem::{Pem, parse_x509_pem};

/// The CA is stored in `ca.pem` and `ca-key.pem`.
pub const CA_FILE_STEM: &str = "ca";
const CA_VALID_FOR: Age = Age(10 * 365 * 86_400_000);
/// Certificates are backdated by this much, so that machines whose clock is behind accept them.
const CLOCK_MS_BEHIND_MAX: u64 = 3_600_000;

pub struct CertificateAuthority {
    issuer: Issuer<'static, KeyPair>,
    /// The authority's own certificate, as DER.
    certificate: Vec<u8>,
    expires_ms: u64,
}

/// Whom a certificate is for.
#[derive(Debug, Clone)]
pub struct Subject {
    pub name: CommonName,
    /// A certificate with hosts is for a server. Servers also call each other, so they may show it as clients.
    pub hosts: Vec<Host>,
    pub spiffe: Option<SpiffeId>,
}

impl Subject {
    /// The name by which access control knows the owner.
    pub fn identity(&self) -> &str {
        match &self.spiffe {
            Some(SpiffeId(rcgen::SanType::URI(uri))) => uri.as_str(),
            _ => &self.name.0,
        }
    }
}

/// The subject and the validity period of a certificate on disk. A renewal keeps both.
pub struct ExistingCertificate {
    pub subject: Subject,
    pub valid_for: Age,
}

impl ExistingCertificate {
    /// Reads `NAME.pem` in `dir`, or returns `None` if it does not exist. If the caller already has a common name for
    /// the new certificate (`has_common_name`), a file without a valid certificate also counts as missing.
    ///
    /// # Errors
    /// If the file cannot be read or has no certificate, because a renewal would then lose its names.
    pub fn read(dir: &Path, name: &str, has_common_name: bool) -> Result<Option<ExistingCertificate>, Failure> {
        let path = certificate_path(dir, name);
        if !files::path_exists(&path) {
            return Ok(None);
        }
        let advice = "replace it with `seedlog certs issue --force`, and give --node and --host, or --cn";
        let bad = || Failure::new(format!("{} has no certificate that seedlog can renew: {advice}", path.display()));
        let old = ExistingCertificate::parse(&files::read(&path)?, name);
        if old.is_some() || has_common_name { Ok(old) } else { Err(bad()) }
    }

    fn parse(text: &str, name: &str) -> Option<ExistingCertificate> {
        let pem = parse_x509_pem(text.as_bytes()).ok()?.1;
        let parsed = pem.parse_x509().ok()?;
        let common = parsed.subject().iter_common_name().find_map(|name| name.as_str().ok());
        let names = parsed.subject_alternative_name().ok()?;
        let names = || names.iter().flat_map(|names| &names.value.general_names).map(alt_name_text);
        let subject = Subject {
            name: CommonName(common.unwrap_or(name).to_owned()),
            hosts: names().filter_map(|name| name.parse().ok()).collect(),
            spiffe: names().find_map(|name| name.parse().ok()),
        };

        let seconds = parsed.validity().not_after.timestamp() - parsed.validity().not_before.timestamp();
        let ms = u64::try_from(seconds).ok()? * 1000;
        Some(ExistingCertificate {
            subject,
            valid_for: Age(if ms > CLOCK_MS_BEHIND_MAX { ms - CLOCK_MS_BEHIND_MAX } else { ms }),
        })
    }
}

impl CertificateAuthority {
    /// Creates an authority, and its files for `dir`.
    pub fn create(dir: &Path) -> Result<(CertificateAuthority, [NewFile; 2]), Failure> {
        let mut params = base_params(&CommonName("seedlog CA".to_owned()), CA_VALID_FOR);
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let key = generate_key()?;
        let certificate = params.self_signed(&key).map_err(Failure::new)?;
        let files = cert_and_key_files(dir, CA_FILE_STEM, certificate.pem(), &key);
        let expires_ms = clock::wall_ms() + CA_VALID_FOR.0;
        let certificate = certificate.der().to_vec();
        Ok((CertificateAuthority { issuer: Issuer::new(params, key), certificate, expires_ms }, files))
    }

    /// Reads the authority that is in `dir`. During a CA rotation, `ca.pem` has two; the key selects one.
    pub fn read(dir: &Path) -> Result<CertificateAuthority, Failure> {
        let certificate = certificate_path(dir, CA_FILE_STEM);
        let key = key_path(dir, CA_FILE_STEM);
        let bad = |path: &Path, why: &str| Failure::new(format!("{}: {why}", path.display()));
        let pair = KeyPair::from_pem(&files::read(&key)?)
            .map_err(|error| bad(&key, &format!("it is not a private key that seedlog can use: {error}")))?;
        let text = files::read(&certificate)?;
        let all: Vec<Pem> = Pem::iter_from_buffer(text.as_bytes()).map_while(Result::ok).collect();
        let has_key = |pem: &&Pem| {
            pem.parse_x509().is_ok_and(|it| *it.public_key().subject_public_key.data == *pair.public_key_raw())
        };
        let pem = all.iter().find(has_key).or(all.first());
        let pem = pem.ok_or_else(|| bad(&certificate, "it is not a certificate (PEM)"))?;
        let parsed =
            pem.parse_x509().map_err(|error| bad(&certificate, &format!("it is not a certificate: {error}")))?;
        if !parsed.is_ca() {
            return Err(bad(&certificate, "it is not a CA certificate, so it cannot sign others"));
        }
        if !has_key(&pem) {
            return Err(bad(&key, &format!("it is not the key of {}", certificate.display())));
        }

        let expires_ms = parsed.validity().not_after.timestamp().max(0) as u64 * 1000;
        let issuer = Issuer::from_ca_cert_der(&pem.contents.as_slice().into(), pair);
        let issuer = issuer.map_err(|error| bad(&certificate, &error.to_string()))?;
        Ok(CertificateAuthority { issuer, certificate: pem.contents.clone(), expires_ms })
    }

    /// Creates a key and a certificate, as the files `NAME.pem` and `NAME-key.pem` in `dir`.
    pub fn issue(&self, dir: &Path, file: &str, subject: &Subject, valid_for: Age) -> Result<[NewFile; 2], Failure> {
        if clock::wall_ms().saturating_add(valid_for.0) > self.expires_ms {
            let expires = format_timestamp(self.expires_ms as i64);
            return Err(Failure::usage(format!("--valid-for {valid_for}: the CA itself expires at {expires}")));
        }

        let mut params = base_params(&subject.name, valid_for);
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        if !subject.hosts.is_empty() {
            params.extended_key_usages.push(ExtendedKeyUsagePurpose::ServerAuth);
        }

        params.use_authority_key_identifier_extension = true;
        let hosts = subject.hosts.iter().map(|host| host.0.clone());
        params.subject_alt_names = hosts.chain(subject.spiffe.clone().map(|id| id.0)).collect();
        let key = generate_key()?;
        let certificate = params.signed_by(&key, &self.issuer).map_err(Failure::new)?;
        self.check_is_issuer_of(certificate.der())?;
        Ok(cert_and_key_files(dir, file, certificate.pem(), &key))
    }

    /// Checks that the issuer name in `certificate` is exactly the CA's subject. They can differ because rcgen keeps
    /// only one value for each attribute of a name, and clients would then fail to find the CA.
    fn check_is_issuer_of(&self, certificate: &[u8]) -> Result<(), Failure> {
        let parse = |der| parse_x509_certificate(der).map(|(_, parsed)| parsed).map_err(Failure::new);
        let own = parse(&self.certificate)?;
        let issued = parse(certificate)?;
        if own.subject().as_raw() == issued.issuer().as_raw() {
            return Ok(());
        }

        Err(Failure::new(format!(
            "nothing was written: seedlog cannot sign for the CA \"{}\", because it would write this name as \
             \"{}\". Use the program that created the CA",
            own.subject(),
            issued.issuer()
        )))
    }
}

fn base_params(name: &CommonName, valid_for: Age) -> CertificateParams {
    let now = date_time_ymd(1970, 1, 1) + Duration::from_millis(clock::wall_ms());
    let mut params = CertificateParams::default();
    params.not_before = now - Duration::from_millis(CLOCK_MS_BEHIND_MAX);
    params.not_after = now + Duration::from_millis(valid_for.0);
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, name.0.as_str());
    params
}

fn generate_key() -> Result<KeyPair, Failure> {
    KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).map_err(Failure::new)
}

fn certificate_path(dir: &Path, name: &str) -> PathBuf {
    dir.join(format!("{name}.pem"))
}

fn key_path(dir: &Path, name: &str) -> PathBuf {
    dir.join(format!("{name}-key.pem"))
}

fn cert_and_key_files(dir: &Path, name: &str, certificate: String, key: &KeyPair) -> [NewFile; 2] {
    [
        NewFile::public(certificate_path(dir, name), certificate),
        NewFile::secret(key_path(dir, name), key.serialize_pem()),
    ]
}
