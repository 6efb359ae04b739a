//! The certificate checks of `seedlog doctor`: finds certificates that have expired, expire soon, or would be rejected
//! by other nodes.

// Only the log's files must be accessed through the runtime's disk. Certificates are read directly.
#![allow(clippy::disallowed_methods)]

use crate::args::moment::format_timestamp;
use crate::commands::agent::security::CertificateFiles;
use seedlog_agent::finding;
use seedlog_auth::{Acl, Action, Identity};
use seedlog_client::{Certainty, Finding};
use seedlog_runtime::clock;
use seedlog_runtime::tls::BadTlsFile;
use seedlog_runtime::tls::read_pem;
use std::collections::BTreeSet;
use std::path::Path;
use x509_parser::pem::Pem;

/// A certificate is reported this long before it expires.
const EXPIRY_WARNING_MS: i64 = 14 * 24 * 3600 * 1000;

/// What is wrong with the certificates of a node that others reach at `host`.
pub fn node_findings(certificates: &CertificateFiles, host: &str) -> Vec<Finding> {
    let CertificateFiles { server, to_peers } = certificates;
    let mut found =
        expiry_findings([&server.own.cert, &to_peers.cert, &server.client_ca, &server.peer_ca].map(|it| &**it));
    if found.is_empty() {
        found.extend(refusal_finding(&server.own.cert, server.own.fault_as_server(&server.peer_ca, host)));
        found.extend(refusal_finding(&to_peers.cert, to_peers.fault_as_client(&server.peer_ca)));
    }
    found
}

/// A finding if the policy does not let the node with the certificate `cert` take part in a cluster.
pub fn missing_peer_rule_finding(cert: &Path, acl: &Acl) -> Option<Finding> {
    let content = read_pem(cert).ok()?;
    let mut pems = Pem::iter_from_buffer(content.as_bytes()).flatten();
    let identity = Identity::of_certificate(&pems.find(|pem| pem.label == "CERTIFICATE")?.contents).ok()?;
    let subject = identity.subject();
    (!acl.allows(&identity, Action::Peer, seedlog_auth::CLUSTER)).then(|| {
        let what = format!("nodes with this policy refuse this node: it does not allow {subject:?} the action peer");
        let advice = format!("add the line `p, {subject}, *, peer` to the policy file of each node");
        finding("PEER_NOT_ALLOWED", Certainty::Certain, what, advice)
    })
}

/// The reason of a finding about a certificate that other nodes would not accept.
pub const REFUSED: &str = "CERTIFICATE_REFUSED";

fn refusal_finding(cert: &Path, fault: Result<Option<String>, BadTlsFile>) -> Option<Finding> {
    let cert = cert.display();
    match fault {
        Ok(None) => None,
        Ok(Some(fault)) => Some(finding(
            REFUSED,
            Certainty::Certain,
            format!("other nodes refuse a node that uses this file: the certificate {cert} {fault}"),
            "create a new one with `seedlog certs issue --node`, with the node's host names and the nodes' CA",
        )),
        Err(error) => Some(unusable_finding(error)),
    }
}

fn unusable_finding(why: impl std::fmt::Display) -> Finding {
    let advice = "correct the file; a running node keeps using the previous version";
    finding("CERTIFICATE_UNUSABLE", Certainty::Certain, why.to_string(), advice)
}

/// The certificates among `files` that have expired or soon will.
pub fn expiry_findings<'a>(files: impl IntoIterator<Item = &'a Path>) -> Vec<Finding> {
    let now = clock::wall_ms() as i64;
    let files: BTreeSet<&Path> = files.into_iter().collect();
    let one = |file: &Path| match earliest_expiry_ms(file) {
        Err(why) => Some(unusable_finding(format!("{}: {why}", file.display()))),
        Ok(ms) if ms > now + EXPIRY_WARNING_MS => None,
        Ok(ms) => {
            let (reason, ends) =
                if ms <= now { ("CERTIFICATE_EXPIRED", "expired") } else { ("CERTIFICATE_EXPIRES", "expires") };
            Some(finding(
                reason,
                Certainty::Certain,
                format!("the certificate {} {ends} at {}", file.display(), format_timestamp(ms)),
                "replace the file: `seedlog certs issue DIR NAME --force` renews it (see --valid-for), and nodes need \
                 no restart",
            ))
        }
    };
    files.into_iter().filter_map(one).collect()
}

/// The earliest expiry time among the certificates in a file, in milliseconds since 1970.
fn earliest_expiry_ms(file: &Path) -> Result<i64, String> {
    let content = read_pem(file).map_err(|error| error.to_string())?;
    let mut first = None;
    for pem in Pem::iter_from_buffer(content.as_bytes()) {
        let pem = pem.map_err(|error| format!("it is not in PEM format: {error}"))?;
        if pem.label == "CERTIFICATE" {
            let certificate = pem.parse_x509().map_err(|error| format!("it has a damaged certificate: {error}"))?;
            let ms = certificate.validity().not_after.timestamp().saturating_mul(1000);
            first = Some(first.map_or(ms, |first: i64| first.min(ms)));
        }
    }
    first.ok_or_else(|| "it has no certificate in PEM format".to_owned())
}
