//! `seedlog certs init DIR`: creates all files that a cluster with TLS needs: a certificate authority (CA),
//! certificates for the nodes and two clients, a gossip key, and an access policy.

use super::authority::{CertificateAuthority, ExistingCertificate, Subject};
use super::files::{self, NewFile};
use super::names::{CommonName, Host};
use crate::args::moment::Age;
use crate::failure::Failure;
use clap::Args;
use rand::RngExt as _;
use seedlog_agent::GossipKeys;
use seedlog_runtime::text::shell_word;
use std::path::PathBuf;

/// The common name of all servers' certificates. The policy allows it the action `peer`.
pub const NODE_COMMON_NAME: &str = "server";

/// A year.
pub const DEFAULT_VALIDITY_MS: u64 = 365 * 24 * 3600 * 1000;

const POLICY: &str = "\
# subject, topic (* for all, shop.* for a prefix), action: produce, consume, admin or peer (to take part as a node)
p, server, *, peer
p, root, *, produce
p, root, *, consume
p, root, *, admin
";

#[derive(Debug, Default, Args)]
#[command(after_help = "\
Creates these files; keys are readable only by their owner:
  ca.pem, ca-key.pem                       the certificate authority (CA); keep its key off the nodes
  server.pem, server-key.pem               for the nodes
  root-client.pem, root-client-key.pem     for a client with full access
  nobody-client.pem, nobody-client-key.pem for a client with no permissions
  gossip.key                               the gossip key, shared by all nodes
  model.conf, policy.csv                   the access control list, in Casbin format

Examples:
  seedlog certs init certs                                     for nodes on this machine
  seedlog certs init certs --host '*.seedlog.default.svc.cluster.local'")]
pub struct InitArgs {
    /// Output directory; created if it does not exist
    pub dir: PathBuf,

    /// Host names and IP addresses of the nodes, in addition to localhost, 127.0.0.1 and ::1
    #[arg(long, value_delimiter = ',', value_name = "HOST,..")]
    pub host: Vec<Host>,

    /// Validity period of the certificates; the CA is valid for 10 years [default: 365d]
    #[arg(long, value_name = "DURATION")]
    pub valid_for: Option<Age>,

    /// Replace the CA and reissue its three certificates with the same names. Other certificates signed by the old CA
    /// stop working. The gossip key, model and policy are kept
    #[arg(long)]
    pub force: bool,
}

/// Creates all files and returns their paths.
pub fn create(args: &InitArgs) -> Result<Vec<PathBuf>, Failure> {
    let InitArgs { dir, host, valid_for, force } = args;
    let (authority, ca) = CertificateAuthority::create(dir)?;
    if let Some(old) = ca.iter().find(|file| !force && files::path_exists(&file.path)) {
        return Err(Failure::new(format!(
            "{} already exists; nothing was written. `seedlog certs issue` adds or renews one certificate. --force \
             deletes the CA's key, and nodes then refuse all certificates that it has signed",
            old.path.display()
        )));
    }

    let local = ["localhost", "127.0.0.1", "::1"].map(|host| host.parse::<Host>().expect("it is a host"));
    let subject = |name: &str, hosts| Subject { name: CommonName(name.to_owned()), hosts, spiffe: None };
    let mut written: Vec<NewFile> = ca.into();
    for (file, subject) in [
        ("server", subject(NODE_COMMON_NAME, local.into_iter().chain(host.iter().cloned()).collect())),
        ("root-client", subject("root", Vec::new())),
        ("nobody-client", subject("nobody", Vec::new())),
    ] {
        let old = ExistingCertificate::read(dir, file, false)?;
        let valid_for = valid_for.or(old.as_ref().map(|old| old.valid_for)).unwrap_or(Age(DEFAULT_VALIDITY_MS));
        let subject = match old {
            Some(ExistingCertificate { subject: mut old, .. }) => {
                if !host.is_empty() {
                    let further: Vec<Host> = subject.hosts.into_iter().filter(|it| !old.hosts.contains(it)).collect();
                    old.hosts.extend(further);
                }
                old
            }
            None => subject,
        };
        written.extend(authority.issue(dir, file, &subject, valid_for)?);
    }

    let gossip_key = GossipKeys::line(seedlog_runtime::rng("gossip key").random());
    let others = [
        NewFile::secret(dir.join("gossip.key"), gossip_key + "\n"),
        NewFile::public(dir.join("model.conf"), seedlog_auth::PREFIX_MODEL.to_owned()),
        NewFile::public(dir.join("policy.csv"), POLICY.to_owned()),
    ];
    written.extend(others.into_iter().filter(|file| !files::path_exists(&file.path)));
    files::create_dir(dir)?;

    let is_replaced = files::path_exists(&written[0].path);
    files::write(&written, *force)?;
    if is_replaced {
        eprintln!(
            "seedlog: the CA was replaced. Nodes that load it refuse all certificates of the old one; renew every \
             other certificate with `seedlog certs issue {} NAME --force`",
            shell_word(dir.display())
        );
    }
    Ok(written.into_iter().map(|file| file.path).collect())
}
