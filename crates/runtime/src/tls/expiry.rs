//! Records the validity of this process's certificates, for the metrics and the health checks.

use rustls::pki_types::CertificateDer;
use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::GeneralName;
use x509_parser::prelude::FromDer as _;

static EXPIRIES: Mutex<BTreeMap<&'static str, i64>> = Mutex::new(BTreeMap::new());
/// The Unix time from which the server's certificate is valid, and its fault that no time corrects.
static SERVER: Mutex<(i64, Option<&str>)> = Mutex::new((0, None));
static REJECTED: AtomicU64 = AtomicU64::new(0);

/// The certificates of this process.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CertificateState {
    /// For each file, the Unix time at which its first certificate expires.
    pub expiries: BTreeMap<&'static str, i64>,
    /// How often changed files were broken, so that the old certificates stayed in use.
    pub rejected: u64,
}

pub fn certificate_state() -> CertificateState {
    let expiries = EXPIRIES.lock().expect("no holder panics").clone();
    CertificateState { expiries, rejected: REJECTED.load(Ordering::Relaxed) }
}

/// The kinds of the files with an expired certificate, such as `server`. Open connections go on, and new ones fail.
pub fn expired_certificates() -> Vec<&'static str> {
    let now = (crate::clock::wall_ms() / 1000).cast_signed();
    certificate_state().expiries.into_iter().filter(|(_, second)| *second < now).map(|(file, _)| file).collect()
}

/// Why seedlog's clients and nodes refuse the server's certificate, whichever CA they trust and whichever name they
/// call, apart from its expiry. The text continues "the certificate".
pub fn server_certificate_fault() -> Option<&'static str> {
    match *SERVER.lock().expect("no holder panics") {
        (_, Some(fault)) => Some(fault),
        (from, _) if from > (crate::clock::wall_ms() / 1000).cast_signed() => Some("is not valid yet"),
        _ => None,
    }
}

/// As [`note`], for the chain that the server shows.
pub fn note_server(chain: &[CertificateDer<'_>]) {
    note("server", chain);
    if let Some(Ok((_, own))) = chain.first().map(|own| X509Certificate::from_der(own)) {
        let is_for_servers = own.extended_key_usage().ok().flatten().is_none_or(|usage| usage.value.server_auth);
        let names = own.subject_alternative_name().ok().flatten();
        let is_host = |name: &GeneralName<'_>| matches!(name, GeneralName::DNSName(_) | GeneralName::IPAddress(_));
        let faults = [
            (!is_for_servers, "is not for servers"),
            (own.is_ca(), "is that of a CA"),
            (!names.is_some_and(|names| names.value.general_names.iter().any(is_host)), "names no host"),
        ];
        let fault = faults.into_iter().find_map(|(applies, fault)| applies.then_some(fault));
        *SERVER.lock().expect("no holder panics") = (own.validity().not_before.timestamp(), fault);
    }
}

/// Notes that the `certificates` of a file are in use from now on.
pub fn note(file: &'static str, certificates: &[CertificateDer<'_>]) {
    if let Some(first) = certificates.iter().filter_map(expiry).min() {
        EXPIRIES.lock().expect("no holder panics").insert(file, first);
    }
}

pub fn count_rejected() {
    REJECTED.fetch_add(1, Ordering::Relaxed);
}

fn expiry(certificate: &CertificateDer<'_>) -> Option<i64> {
    X509Certificate::from_der(certificate).ok().map(|(_, parsed)| parsed.validity().not_after.timestamp())
}
