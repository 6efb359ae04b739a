//! `seedlog certs issue DIR NAME`.

use super::authority::{Authority, CA, Issued, Subject};
use super::files;
use super::init::{SERVER, VALID_FOR_MS};
use super::names::{CommonName, Host, SpiffeId};
use crate::failure::Failure;
use crate::moment::Age;
use clap::Args;
use std::path::PathBuf;

#[derive(Debug, Args)]
#[command(after_help = "\
Issues a server certificate if --host is given, and a client certificate otherwise. The access control list
identifies a caller by its SPIFFE ID if it has one, and otherwise by its common name (CN).

Examples:
  seedlog certs issue certs node-2 --host node-2.example.org,10.0.0.2
  seedlog certs issue certs pods --host '*.seedlog.default.svc.cluster.local'
  seedlog certs issue certs web                                              the CN is `web`
  seedlog certs issue certs web --spiffe-id spiffe://example.org/web")]
pub struct Issue {
    /// CA directory (ca.pem, ca-key.pem); the new files are also written there
    pub dir: PathBuf,

    /// Base name of the new files, NAME.pem and NAME-key.pem
    pub name: String,

    /// Host names and IP addresses of the server; the wildcard in *.example.org matches a single label
    #[arg(long, value_delimiter = ',', value_name = "HOST,..")]
    pub host: Vec<Host>,

    /// Common name [default: `server` for a server, NAME for a client]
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

/// Creates the certificate and its key, and returns their paths.
pub fn create(args: Issue) -> Result<Vec<PathBuf>, Failure> {
    let Issue { dir, name, mut host, mut cn, mut spiffe_id, mut valid_for, force } = args;
    if name.is_empty() || name.starts_with('.') || name.contains(['/', '\0']) {
        return Err(Failure::usage(format!("{name:?} is not a valid file name in {}", dir.display())));
    }

    // Some file systems ignore the case.
    if name.eq_ignore_ascii_case(CA) || name.to_ascii_lowercase().ends_with("-key") {
        return Err(Failure::usage(format!("{name}.pem is reserved for the CA or for a key: choose another name")));
    }

    let is_named = !host.is_empty() || cn.is_some();
    let issued = Issued::read(&dir, &name, is_named)?;
    let old_hosts = issued.as_ref().map(|old| old.subject.hosts.clone()).unwrap_or_default();
    if let Some(Issued { subject: old, valid_for: old_validity }) = issued {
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
        spiffe_id = spiffe_id.or(old.spiffe);
        valid_for = valid_for.or(Some(old_validity));
    }

    let valid_for = valid_for.unwrap_or(Age(VALID_FOR_MS));
    let default = if host.is_empty() { &name } else { SERVER };
    let no_name = |why| Failure::usage(format!("{default:?} is not a valid common name: {why}; set --cn"));
    let cn = match cn {
        Some(cn) => cn,
        None => default.parse().map_err(no_name)?,
    };

    let subject = Subject { name: cn, hosts: host, spiffe: spiffe_id };
    let written = Authority::read(&dir)?.issue(&dir, &name, &subject, valid_for)?;
    files::write(&written, force)?;
    let lost: Vec<_> = old_hosts.iter().filter(|host| !subject.hosts.contains(host)).map(Host::to_string).collect();
    if !lost.is_empty() {
        eprintln!("seedlog: {name}.pem no longer names {}, because --host replaces all hosts", lost.join(","));
    }
    Ok(written.map(|file| file.path).into())
}
