//! Records the validity of this process's certificates, for the metrics and the health checks.

use rustls::pki_types::CertificateDer;
use std::collections::BTreeMap;
use std::net::IpAddr;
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
    *SERVER.lock().expect("no holder panics") = start_and_fault(chain);
}

/// Why every caller refuses a server with this chain now. The text continues "the certificate".
pub fn fault_now(chain: &[CertificateDer<'_>]) -> Option<&'static str> {
    let ((from, fault), now) = (start_and_fault(chain), (crate::clock::wall_ms() / 1000).cast_signed());
    let has_expired = chain.iter().filter_map(expiry).any(|second| second < now);
    fault.or((from > now).then_some("is not valid yet")).or(has_expired.then_some("has expired"))
}

/// The Unix time from which the whole chain is valid, and the fault of a server's certificate that no time corrects.
fn start_and_fault(chain: &[CertificateDer<'_>]) -> (i64, Option<&'static str>) {
    let Some(own) = chain.first().and_then(parsed) else { return (0, None) };
    let is_for_servers = own.extended_key_usage().ok().flatten().is_none_or(|usage| usage.value.server_auth);
    let faults = [
        (!is_for_servers, "is not for servers"),
        (own.is_ca(), "is that of a CA"),
        (hosts_of(chain).is_empty(), "names no host"),
    ];
    let from = chain.iter().filter_map(parsed).map(|it| it.validity().not_before.timestamp()).max();
    (from.unwrap_or_default(), faults.into_iter().find_map(|(applies, fault)| applies.then_some(fault)))
}

/// A host for each name and IP address of the chain's first certificate.
pub fn hosts_of(chain: &[CertificateDer<'_>]) -> Vec<String> {
    let host = |name: &GeneralName<'_>| match *name {
        GeneralName::DNSName(name) => Some(name.replace('*', "any")),
        GeneralName::IPAddress(bytes) => {
            let v4 = <[u8; 4]>::try_from(bytes).map(IpAddr::from);
            v4.or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from)).ok().map(|ip| ip.to_string())
        }
        _ => None,
    };
    let own = chain.first().and_then(parsed);
    let names = own.as_ref().and_then(|own| own.subject_alternative_name().ok().flatten());
    names.map(|names| names.value.general_names.iter().filter_map(host).collect()).unwrap_or_default()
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
    parsed(certificate).map(|parsed| parsed.validity().not_after.timestamp())
}

fn parsed<'a>(certificate: &'a CertificateDer<'_>) -> Option<X509Certificate<'a>> {
    X509Certificate::from_der(certificate).ok().map(|(_, parsed)| parsed)
}
