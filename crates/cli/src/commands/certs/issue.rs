//! `seedlog certs issue DIR NAME`: issues or renews one certificate, signed by the CA in `DIR`. A renewal keeps the
//! names and the validity period of the old certificate unless flags override them.

use super::authority::{CA_FILE_STEM, CertificateAuthority, ExistingCertificate, Subject};
use super::files;
use super::init::{DEFAULT_VALIDITY_MS, NODE_COMMON_NAME};
use super::names::{CommonName, Host, SpiffeId};
use crate::args::moment::Age;
use crate::failure::{Exit, Failure};
use crate::output::{self, Output};
use clap::Args;
use serde_json::json;
use std::path::PathBuf;

#[derive(Debug, Args)]
#[command(after_help = "\
Prints the new files and the identity, by which access control knows the owner: the SPIFFE ID if there is one, and
otherwise the common name (CN). The common name is NAME, or `server` with --node. The generated policy lets `server`
join the cluster and receive all records, so use --node only for nodes.

Examples:
  seedlog certs issue certs node-2 --node --host node-2.example.org,10.0.0.2
  seedlog certs issue certs pods --node --host '*.seedlog.default.svc.cluster.local'
  seedlog certs issue certs web                                              the CN is `web`
  seedlog certs issue certs web --spiffe-id spiffe://example.org/web")]
pub struct IssueArgs {
    /// CA directory (ca.pem, ca-key.pem); the new files are also written there
    pub dir: PathBuf,

    /// Base name of the new files, NAME.pem and NAME-key.pem
    pub name: String,

    /// Issue the certificate of a node, with the identity `server`
    #[arg(long, requires = "host", conflicts_with_all = ["cn", "spiffe_id"])]
    pub node: bool,

    /// Host names and IP addresses of a server; the wildcard in *.example.org matches a single label
    #[arg(long, value_delimiter = ',', value_name = "HOST,..")]
    pub host: Vec<Host>,

    /// Common name [default: NAME]
    #[arg(long, value_name = "CN")]
    pub cn: Option<CommonName>,

    /// SPIFFE ID of the caller
    #[arg(long, value_name = "URI")]
    pub spiffe_id: Option<SpiffeId>,

    /// How long the certificate is valid [default: 365d]
    #[arg(long, value_name = "DURATION")]
    pub valid_for: Option<Age>,

    /// Renew an existing certificate, keeping its hosts, names and validity period unless other flags override them
    #[arg(long)]
    pub force: bool,
}

/// Creates the certificate and its key.
pub fn run(args: IssueArgs, format: Output) -> Exit {
    let IssueArgs { dir, name, node, mut host, mut cn, mut spiffe_id, mut valid_for, force } = args;
    if name.is_empty() || name.starts_with('.') || name.contains(['/', '\0']) {
        return Err(Failure::usage(format!("{name:?} is not a valid file name in {}", dir.display())));
    }

    // Some file systems ignore the case.
    if name.eq_ignore_ascii_case(CA_FILE_STEM) || name.to_ascii_lowercase().ends_with("-key") {
        return Err(Failure::usage(format!("{name}.pem is reserved for the CA or for a key: choose another name")));
    }

    if node {
        cn = Some(CommonName(NODE_COMMON_NAME.to_owned()));
    }
    let issued = ExistingCertificate::read(&dir, &name, cn.is_some())?;
    let old_hosts = issued.as_ref().map(|old| old.subject.hosts.clone()).unwrap_or_default();
    if let Some(ExistingCertificate { subject: old, valid_for: old_validity }) = issued {
        if force && old.hosts.is_empty() && !host.is_empty() {
            return Err(Failure::usage(format!(
                "nothing was written: {name}.pem is for a client, and --host would make it a server's certificate; \
                 choose another name, or remove the file"
            )));
        }
        if host.is_empty() {
            host = old.hosts;
        }
        cn = cn.or(Some(old.name));
        spiffe_id = spiffe_id.or(old.spiffe).filter(|_| !node);
        valid_for = valid_for.or(Some(old_validity));
    }

    let valid_for = valid_for.unwrap_or(Age(DEFAULT_VALIDITY_MS));
    let cn = match cn {
        Some(cn) => cn,
        None => default_common_name(&name)?,
    };

    let subject = Subject { name: cn, hosts: host, spiffe: spiffe_id };
    let written = CertificateAuthority::read(&dir)?.issue(&dir, &name, &subject, valid_for)?;
    files::write(&written, force)?;
    let lost: Vec<_> = old_hosts.iter().filter(|host| !subject.hosts.contains(host)).map(Host::to_string).collect();
    if !lost.is_empty() {
        eprintln!("seedlog: {name}.pem no longer names {}, because --host replaces all hosts", lost.join(","));
    }

    let paths = written.map(|file| file.path.display().to_string());
    let identity = subject.identity();
    let text = format!("{}\nidentity: {identity}{}\n", paths.join("\n"), identity_note(&subject));
    output::change(format, &json!({ "files": paths, "identity": identity }), &text)
}

fn default_common_name(name: &str) -> Result<CommonName, Failure> {
    if name == NODE_COMMON_NAME {
        return Err(Failure::usage(format!(
            "{NODE_COMMON_NAME:?} is the identity of the nodes: use --node, or another name"
        )));
    }
    name.parse().map_err(|why| Failure::usage(format!("{name:?} is not a valid common name: {why}; set --cn")))
}

fn identity_note(subject: &Subject) -> &'static str {
    if subject.identity() == NODE_COMMON_NAME {
        " (a node: it may join the cluster and receive all records)"
    } else if subject.hosts.is_empty() {
        ""
    } else {
        " (for the identity of a node, use --node)"
    }
}
