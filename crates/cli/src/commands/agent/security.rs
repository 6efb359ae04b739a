//! The settings of TLS, access control and encrypted gossip. A node with TLS has all of them.

use super::error::BadSetting;
use super::layers::Set;
use super::settings::Settings;
use super::source::Source;
use crate::host_port::HostPort;
use crate::moment;
use seedlog_agent::{Config, watch_gossip_keys};
use seedlog_auth::{Acl, Action, Files, Identity};
use seedlog_runtime::clock;
use seedlog_runtime::disk::RealDisk;
use seedlog_runtime::rpc::Dialer;
use seedlog_runtime::tls::{Accepts, ClientFiles, ClientTls, ServerFiles, ServerTls, TlsFiles, certificate_state};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// What a node with TLS needs.
const NAMES: [&str; 6] = [
    "server-tls-cert-file",
    "server-tls-key-file",
    "server-tls-ca-file",
    "acl-model-file",
    "acl-policy-file",
    "gossip-key-file",
];

#[derive(Debug, Clone)]
pub struct Security {
    /// The files of [`NAMES`], in this order.
    files: [Option<Set<PathBuf>>; 6],
    /// Certificate, key and CA for the connections to other nodes. By default those above.
    peer: [Option<Set<PathBuf>>; 3],
    passwords: Set<bool>,
}

/// The files with which a node uses TLS.
#[derive(Debug, Clone)]
pub struct Certificates {
    pub server: ServerFiles,
    /// What the node shows to other nodes when it calls them.
    pub to_peers: TlsFiles,
}

/// The files that `seedlog certs init` creates, by the settings that they are for.
const CREATED: [(&str, &str); 9] = [
    ("server-tls-cert-file", "server.pem"),
    ("server-tls-key-file", "server-key.pem"),
    ("server-tls-ca-file", "ca.pem"),
    ("acl-model-file", "model.conf"),
    ("acl-policy-file", "policy.csv"),
    ("gossip-key-file", "gossip.key"),
    ("peer-tls-cert-file", "server.pem"),
    ("peer-tls-key-file", "server-key.pem"),
    ("peer-tls-ca-file", "ca.pem"),
];

/// The flags of `seedlog agent` for the files in a directory that `seedlog certs init` has made.
pub fn flags_for(dir: &Path) -> Vec<String> {
    CREATED.iter().flat_map(|(name, file)| [format!("--{name}"), dir.join(file).display().to_string()]).collect()
}

impl Settings {
    pub fn security(&self) -> Security {
        let Settings { server_tls_cert_file: cert, server_tls_key_file: key, server_tls_ca_file: ca, .. } = self;
        let files = [cert, key, ca, &self.acl_model_file, &self.acl_policy_file, &self.gossip_key_file];
        let peer = [&self.peer_tls_cert_file, &self.peer_tls_key_file, &self.peer_tls_ca_file];
        Security { files: files.map(Clone::clone), peer: peer.map(Clone::clone), passwords: self.passwords.clone() }
    }
}

impl Security {
    /// The settings for the files in a directory that `seedlog certs init` has made, with passwords.
    pub fn in_dir(dir: &Path) -> Security {
        let file = |(_, name): (&str, &str)| Some(Set { value: dir.join(name), from: Source::Default });
        let [cert, key, ca, model, policy, gossip, peer @ ..] = CREATED.map(file);
        Security {
            files: [cert, key, ca, model, policy, gossip],
            peer,
            passwords: Set { value: true, from: Source::Default },
        }
    }

    /// Whether any security setting other than the gossip key is set.
    pub fn has_tls(&self) -> bool {
        self.given().next().is_some()
    }

    fn given(&self) -> impl Iterator<Item = &Source> {
        let files = self.files[..5].iter().chain(&self.peer).flatten().map(|file| &file.from);
        files.chain(self.passwords.value.then_some(&self.passwords.from))
    }

    /// Loads the files into `config`. The node reloads them when they change.
    ///
    /// # Errors
    /// If a file is missing or cannot be used.
    pub async fn apply(&self, config: &mut Config) -> Result<(), BadSetting> {
        let disk = Arc::new(RealDisk::new());
        if let Some(file) = &self.files[5] {
            let keys = watch_gossip_keys(disk.clone(), absolute(file)?).await;
            config.gossip_keys = keys.map_err(|error| BadSetting::GossipKeys { error, from: file.from.clone() })?;
        }

        let Some(Certificates { server, to_peers }) = self.certificates()? else { return Ok(()) };
        let own = ClientFiles { ca: server.peer_ca.clone(), own: Some(to_peers) };
        let [_, _, _, Some(model), Some(policy), _] = &self.files else { unreachable!("`certificates` demands them") };
        let acl = Acl::open(disk.clone(), Files { model: absolute(model)?, policy: absolute(policy)? }).await?;

        let outside = config.client_addrs.as_ref().and_then(|addrs| addrs.of(&config.node_name));
        let outside: Option<HostPort> = outside.and_then(|addr| addr.parse().ok());
        let hosts = (config.rpc_host(), outside.map(|addr| addr.host));
        config.tls = Some(ServerTls::open(disk, server, hosts, subject_of, only_nodes(acl.clone())).await?);

        let peer_tls = ClientTls::load(own)?.only_to(only_nodes(acl.clone()));
        config.dialer = Dialer::with_tls(peer_tls.followed());
        config.acl = Some(acl);
        config.passwords.is_enabled = self.passwords.value;
        if let Some(fault) = seedlog_runtime::tls::server_certificate_fault() {
            tracing::error!("the server certificate {fault}, so seedlog clients and nodes cannot connect");
        }

        for (name, seconds) in certificate_state().expiries {
            let expires_ms = seconds.saturating_mul(1000);
            if expires_ms < clock::wall_ms() as i64 {
                tracing::error!("the {name} certificate expired at {}: renew it", moment::shown(expires_ms));
            }
        }
        Ok(())
    }

    /// `None` if the node has no TLS.
    ///
    /// # Errors
    /// If a setting is missing.
    pub fn certificates(&self) -> Result<Option<Certificates>, BadSetting> {
        let Some(given) = self.given().next() else { return Ok(None) };
        let [Some(cert), Some(key), Some(ca), Some(_), Some(_), Some(_)] = &self.files else {
            let missing = NAMES.iter().zip(&self.files).filter(|(_, file)| file.is_none()).map(|(name, _)| *name);
            return Err(BadSetting::HalfSecured { from: given.clone(), missing: missing.collect() });
        };

        let own = TlsFiles { cert: absolute(cert)?, key: absolute(key)? };
        let [peer_cert, peer_key, peer_ca] = &self.peer;
        let peer_ca = absolute(peer_ca.as_ref().unwrap_or(ca))?;
        let to_peers = match (peer_cert, peer_key) {
            (None, None) => own.clone(),
            (Some(cert), Some(key)) => TlsFiles { cert: absolute(cert)?, key: absolute(key)? },
            (Some(one), None) | (None, Some(one)) => {
                let missing = if peer_key.is_none() { "peer-tls-key-file" } else { "peer-tls-cert-file" };
                return Err(BadSetting::HalfSecured { from: one.from.clone(), missing: vec![missing] });
            }
        };
        let is_certificate_optional = self.passwords.value;
        let server = ServerFiles { own, client_ca: absolute(ca)?, peer_ca, is_certificate_optional };
        Ok(Some(Certificates { server, to_peers }))
    }
}

fn absolute(file: &Set<PathBuf>) -> Result<PathBuf, BadSetting> {
    std::path::absolute(&file.value).map_err(BadSetting::Dir)
}

/// A node sends the log only to nodes, and not to everyone with a certificate of the right CA.
fn only_nodes(acl: Acl) -> Accepts {
    Arc::new(move |certificate| {
        let identity = Identity::of_certificate(certificate).map_err(|error| error.to_string())?;
        if acl.allows(&identity, Action::Peer, seedlog_auth::CLUSTER) {
            return Ok(());
        }
        Err(format!("the access control list does not allow {:?} the action peer", identity.subject()))
    })
}

fn subject_of(certificate: &[u8]) -> Result<String, String> {
    let identity = Identity::of_certificate(certificate).map_err(|error| error.to_string())?;
    Ok(identity.subject().to_owned())
}
