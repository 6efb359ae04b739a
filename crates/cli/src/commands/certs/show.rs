//! `seedlog certs show FILE..`: prints the subject, issuer, expiry date and names of the certificates in PEM files.

use super::files;
use crate::args::moment::format_timestamp;
use crate::failure::{Exit, Failure};
use crate::output::{self, Output};
use clap::Args;
use seedlog_auth::Identity;
use seedlog_runtime::clock;
use serde::Serialize;
use std::fmt::Write as _;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use x509_parser::extensions::GeneralName;
use x509_parser::pem::Pem;

#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  seedlog certs show certs/server.pem
  seedlog certs show certs/*.pem --output json | jq '.[] | select(.expired)'")]
pub struct ShowArgs {
    /// PEM certificate files; private keys are skipped
    #[arg(required = true)]
    pub files: Vec<PathBuf>,
}

#[derive(Debug, Serialize)]
struct CertificateSummary {
    file: String,
    subject: String,
    issuer: String,
    valid_from: String,
    expires: String,
    expired: bool,
    /// The hosts of a server, and URIs.
    names: Vec<String>,
    /// The subject in the access control list, unless the certificate is an authority's.
    identity: Option<String>,
}

pub fn run(args: ShowArgs, format: Output) -> Exit {
    let mut all = Vec::new();
    for file in &args.files {
        all.extend(read_certificates(file)?);
    }
    if all.is_empty() {
        return Err(Failure::new("the files contain only keys: specify a certificate, such as server.pem"));
    }
    let text: String = all.iter().map(as_text).collect();
    output::result(format, &all, &text)
}

fn read_certificates(path: &Path) -> Result<Vec<CertificateSummary>, Failure> {
    let bad = |why: String| Failure::new(format!("{}: {why}", path.display()));
    let mut found = Vec::new();
    let mut keys = 0;
    for pem in Pem::iter_from_buffer(files::read(path)?.as_bytes()) {
        let pem = pem.map_err(|error| bad(format!("it is not in PEM format: {error}")))?;
        if pem.label == "CERTIFICATE" {
            found.push(summarize(path, &pem).map_err(bad)?);
        } else {
            keys += 1;
        }
    }

    if found.is_empty() && keys == 0 {
        return Err(bad("it has no certificate in PEM format".to_owned()));
    }
    Ok(found)
}

fn summarize(path: &Path, pem: &Pem) -> Result<CertificateSummary, String> {
    let parsed = pem.parse_x509().map_err(|error| format!("it has a damaged certificate: {error}"))?;
    let names = parsed.subject_alternative_name().map_err(|error| format!("it has damaged names: {error}"))?;
    let from = parsed.validity().not_before.timestamp();
    let until = parsed.validity().not_after.timestamp();
    let identity = if parsed.is_ca() { None } else { Identity::of_certificate(&pem.contents).ok() };
    Ok(CertificateSummary {
        file: path.display().to_string(),
        subject: parsed.subject().to_string(),
        issuer: parsed.issuer().to_string(),
        valid_from: format_timestamp(from.saturating_mul(1000)),
        expires: format_timestamp(until.saturating_mul(1000)),
        expired: until < (clock::wall_ms() / 1000) as i64,
        names: names.map_or_else(Vec::new, |names| names.value.general_names.iter().map(alt_name_text).collect()),
        identity: identity.map(|identity| identity.to_string()),
    })
}

pub fn alt_name_text(name: &GeneralName<'_>) -> String {
    let ip = |bytes: &[u8]| {
        let ip =
            <[u8; 4]>::try_from(bytes).map(IpAddr::from).or_else(|_| <[u8; 16]>::try_from(bytes).map(IpAddr::from));
        ip.map(|ip| ip.to_string()).ok()
    };
    match name {
        GeneralName::DNSName(name) | GeneralName::URI(name) => (*name).to_owned(),
        GeneralName::IPAddress(bytes) => ip(bytes).unwrap_or_else(|| name.to_string()),
        other => other.to_string(),
    }
}

fn as_text(summary: &CertificateSummary) -> String {
    let CertificateSummary { file, subject, issuer, expires, .. } = summary;
    let mut text = format!("{file}\n  subject   {subject}\n  issuer    {issuer}\n  expires   {expires}");
    text += if summary.expired { "  EXPIRED\n" } else { "\n" };
    if !summary.names.is_empty() {
        let _ = writeln!(text, "  names     {}", summary.names.join(", "));
    }
    if let Some(identity) = &summary.identity {
        let _ = writeln!(text, "  identity  {identity}");
    }
    text
}
