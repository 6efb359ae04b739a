//! Records the validity of this process's certificates, for the metrics and the health checks.

use crate::Mutex;
use rustls::pki_types::CertificateDer;
use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::GeneralName;
use x509_parser::prelude::FromDer as _;

static EXPIRIES: Mutex<BTreeMap<&'static str, i64>> = Mutex::new(BTreeMap::new());
static SERVER_VALIDITY: Mutex<ChainValidity> = Mutex::new(ChainValidity { not_before: 0, permanent_fault: None });
static REJECTED_RELOADS: AtomicU64 = AtomicU64::new(0);

/// What decides whether a server's certificate chain is usable, apart from its expiry.
#[derive(Default)]
struct ChainValidity {
    /// The Unix time from which the whole chain is valid.
    not_before: i64,
    permanent_fault: Option<&'static str>,
}

impl ChainValidity {
    fn of(chain: &[CertificateDer<'_>]) -> ChainValidity {
        let Some(leaf) = chain.first().and_then(parse_certificate) else { return ChainValidity::default() };

        let is_for_servers = leaf.extended_key_usage().ok().flatten().is_none_or(|usage| usage.value.server_auth);
        let permanent_fault = if !is_for_servers {
            Some("is not for servers")
        } else if leaf.is_ca() {
            Some("is a CA certificate")
        } else if hosts_of(chain).is_empty() {
            Some("names no host")
        } else {
            None
        };

        let starts =
            chain.iter().filter_map(parse_certificate).map(|certificate| certificate.validity().not_before.timestamp());
        ChainValidity { not_before: starts.max().unwrap_or_default(), permanent_fault }
    }

    fn fault_at(&self, now: i64) -> Option<&'static str> {
        match self.permanent_fault {
            None if self.not_before > now => Some("is not valid yet"),
            fault => fault,
        }
    }
}

/// The certificates of this process.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CertificateState {
    /// For each file, the Unix time at which the earliest of its certificates expires.
    pub expiries: BTreeMap<&'static str, i64>,
    /// How often changed files were broken, so that the old certificates stayed in use.
    pub rejected: u64,
}

pub fn certificate_state() -> CertificateState {
    let expiries = EXPIRIES.lock().clone();
    CertificateState { expiries, rejected: REJECTED_RELOADS.load(Ordering::Relaxed) }
}

/// The kinds of the files with an expired certificate, such as `server`. Open connections continue, and new ones fail.
pub fn expired_certificates() -> Vec<&'static str> {
    let now = unix_seconds();
    certificate_state().expiries.into_iter().filter(|(_, second)| *second < now).map(|(file, _)| file).collect()
}

/// Why seedlog's clients and nodes refuse the server's certificate, whichever CA they trust and whichever name they
/// call, apart from its expiry. The text continues "the certificate".
pub fn server_certificate_fault() -> Option<&'static str> {
    SERVER_VALIDITY.lock().fault_at(unix_seconds())
}

/// As [`record_expiry`], for the chain that the server presents.
pub fn record_server_chain(chain: &[CertificateDer<'_>]) {
    record_expiry("server", chain);
    *SERVER_VALIDITY.lock() = ChainValidity::of(chain);
}

/// Why every caller refuses a server with this chain now. The text continues "the certificate".
pub fn fault_now(chain: &[CertificateDer<'_>]) -> Option<&'static str> {
    let now = unix_seconds();
    if let Some(fault) = ChainValidity::of(chain).fault_at(now) {
        return Some(fault);
    }

    let has_expired = chain.iter().filter_map(expiry).any(|second| second < now);
    has_expired.then_some("has expired")
}

fn unix_seconds() -> i64 {
    (crate::clock::wall_ms() / 1000).cast_signed()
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
    let own = chain.first().and_then(parse_certificate);
    let names = own.as_ref().and_then(|own| own.subject_alternative_name().ok().flatten());
    names.map(|names| names.value.general_names.iter().filter_map(host).collect()).unwrap_or_default()
}

/// Notes that the `certificates` of a file are in use from now on.
pub fn record_expiry(file: &'static str, certificates: &[CertificateDer<'_>]) {
    if let Some(first) = certificates.iter().filter_map(expiry).min() {
        EXPIRIES.lock().insert(file, first);
    }
}

pub fn count_rejected_reload() {
    REJECTED_RELOADS.fetch_add(1, Ordering::Relaxed);
}

fn expiry(certificate: &CertificateDer<'_>) -> Option<i64> {
    parse_certificate(certificate).map(|x509| x509.validity().not_after.timestamp())
}

fn parse_certificate<'a>(certificate: &'a CertificateDer<'_>) -> Option<X509Certificate<'a>> {
    X509Certificate::from_der(certificate).ok().map(|(_, x509)| x509)
}
