//! The client side of TLS: which servers it trusts, and which certificate it presents. Nodes also use it to call each
//! other. The files are read again for each connection, so certificates can be renewed without a restart.

use super::expiry;
use super::explain::{describe_certificate_error, own_fault};
use super::files::{self, BadTlsFile, FileContents, TlsFiles, provider};
use crate::{Mutex, clock};
use rustls::pki_types::CertificateDer;
use rustls::version::{TLS12, TLS13};
use rustls::{CertificateError, ClientConfig};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};

/// How long a new connection waits for the files, whose disk may hang.
const RELOAD_TIMEOUT: Duration = Duration::from_millis(250);

/// How often [`ClientTls::reload_in_background`] reads the files.
const FOLLOW_EVERY: Duration = Duration::from_secs(2);

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClientFiles {
    /// The server CA.
    pub ca: PathBuf,
    /// The client's certificate and key. A seedlog server requires them unless it accepts passwords.
    pub own: Option<TlsFiles>,
}

/// Decides about the certificate of a server that the CA has signed. The error says why the client refuses it.
pub type Accepts = Arc<dyn Fn(&[u8]) -> Result<(), String> + Send + Sync>;

/// The TLS settings of a client. Each new connection uses the current content of the files. If that is unusable, for
/// example because only one of two files is replaced yet, the connection uses the previous content.
pub struct ClientTls {
    files: ClientFiles,
    server_kind: ServerKind,
    /// Only a node has this further test of its servers.
    accepts: Option<Accepts>,
    current: Mutex<LoadedClientConfig>,
    /// Why the files were rejected when they were last read. Only the holder of this lock reads them.
    last_rejection: Arc<tokio::sync::Mutex<Option<String>>>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum ServerKind {
    Seedlog,
    Kafka,
}

/// The contents of the files, and the configuration that was built from them.
struct LoadedClientConfig {
    contents: FileContents,
    config: Arc<ClientConfig>,
}

/// The positions of the files in [`FileContents`].
const CA: usize = 0;
const CERT: usize = 1;
const KEY: usize = 2;

impl ClientTls {
    /// # Errors
    /// If a file cannot be used.
    pub fn load(files: ClientFiles) -> Result<ClientTls, BadTlsFile> {
        ClientTls::load_for(files, ServerKind::Seedlog)
    }

    /// As [`ClientTls::load`], for the brokers of Apache Kafka: also allows TLS 1.2, and does not offer HTTP/2.
    ///
    /// # Errors
    /// If a file cannot be used.
    pub fn load_for_kafka(files: ClientFiles) -> Result<ClientTls, BadTlsFile> {
        ClientTls::load_for(files, ServerKind::Kafka)
    }

    fn load_for(files: ClientFiles, server_kind: ServerKind) -> Result<ClientTls, BadTlsFile> {
        let contents = files.read()?;
        let config = files.config(&contents, server_kind)?;
        let current = Mutex::new(LoadedClientConfig { contents, config });
        Ok(ClientTls { files, server_kind, accepts: None, current, last_rejection: Arc::default() })
    }

    /// Only connects to servers that `accepts` accepts.
    #[must_use]
    pub fn only_to(self, accepts: Accepts) -> ClientTls {
        let tls = ClientTls { accepts: Some(accepts), ..self };
        tls.record_peer_expiry(&tls.current.lock().contents);
        tls
    }

    /// Reports when the certificate expires, if it is that of a node. The node's process may also have other clients.
    fn record_peer_expiry(&self, contents: &FileContents) {
        if self.accepts.is_some()
            && let Some(own) = &self.files.own
            && let Ok(chain) = files::parse_certificates(&own.cert, &contents[CERT])
        {
            expiry::record_expiry("peer", &chain);
        }
    }

    /// Also reads the files between connections, until the result is dropped. The connections of a node may last longer
    /// than its certificate, and its metrics must show the renewal.
    pub fn reload_in_background(self) -> Arc<ClientTls> {
        let tls = Arc::new(self);
        let followed = Arc::downgrade(&tls);

        crate::supervisor::spawn_restarting("peer certificate reload", move || {
            let followed = followed.clone();
            async move {
                while let Some(tls) = followed.upgrade() {
                    tls.refresh_config().await;
                    drop(tls);
                    clock::sleep(FOLLOW_EVERY).await;
                }
            }
        });
        tls
    }

    pub(super) fn check_server_certificate(&self, chain: &[CertificateDer<'_>]) -> io::Result<()> {
        let Some(accepts) = &self.accepts else { return Ok(()) };
        let accepted = match chain.first() {
            Some(leaf) => accepts(leaf),
            None => Err("the server has no certificate".to_owned()),
        };
        accepted.map_err(|why| io::Error::new(io::ErrorKind::PermissionDenied, why))
    }

    pub(super) async fn refresh_config(self: &Arc<Self>) -> Arc<ClientConfig> {
        _ = clock::timeout(RELOAD_TIMEOUT, self.clone().reload_or_warn()).await;
        self.current.lock().config.clone()
    }

    /// Warns only when the reason for rejecting the files changes.
    async fn reload_or_warn(self: Arc<Self>) {
        let mut last_rejection = self.last_rejection.clone().lock_owned().await;
        crate::blocking(move || {
            let rejection = self.reload().err().map(|error| error.to_string());
            if let Some(why) = &rejection
                && rejection != *last_rejection
            {
                expiry::count_rejected_reload();
                tracing::warn!("cannot reload the certificates; keeping the previous ones: {why}");
            }
            *last_rejection = rejection;
        })
        .await;
    }

    fn reload(&self) -> Result<(), BadTlsFile> {
        let contents = self.files.read()?;
        let mut current = self.current.lock();
        if contents != current.contents {
            self.check_replacement(&current.contents, &contents)?;
            let config = self.files.config(&contents, self.server_kind)?;
            self.record_peer_expiry(&contents);
            *current = LoadedClientConfig { contents, config };
        }
        Ok(())
    }

    /// The error that the client finds in its own certificate. A server that refuses an expired certificate does not
    /// say when it expired.
    pub(super) fn fault_in_own_certificate(&self) -> Option<CertificateError> {
        self.fault_in(&self.current.lock().contents)
    }

    /// Refuses new files if the peers accept this node now and would refuse it with them. The check applies only to
    /// nodes, because an ordinary client does not know which CA its servers trust.
    fn check_replacement(&self, old: &FileContents, new: &FileContents) -> Result<(), BadTlsFile> {
        let Some(own) = &self.files.own else { return Ok(()) };
        let Some(accepts) = &self.accepts else { return Ok(()) };

        let why_refused = |contents: &FileContents| match self.fault_in(contents) {
            Some(fault) => Some(format!("the certificate {}", describe_certificate_error(&fault, "clients"))),
            None => {
                let chain = files::parse_certificates(&own.cert, &contents[CERT]).ok()?;
                accepts(&chain[0]).err()
            }
        };

        match (why_refused(old), why_refused(new)) {
            // The certificate is the same, so the new CA file is at fault.
            (None, Some(_)) if old[CERT] == new[CERT] => Err(files::missing_ca_error(&self.files.ca, own)),
            (None, Some(why)) => Err(BadTlsFile::Unusable { path: own.cert.clone(), why }),
            _ => Ok(()),
        }
    }

    fn fault_in(&self, contents: &FileContents) -> Option<CertificateError> {
        let own = self.files.own.as_ref()?;
        let chain = own.parse_pair(&contents[CERT], &contents[KEY]).ok()?.chain;
        let roots = files::parse_roots(&self.files.ca, &contents[CA]).ok()?;
        own_fault(&chain, roots)
    }
}

impl fmt::Debug for ClientTls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClientTls").field("files", &self.files).finish_non_exhaustive()
    }
}

impl ClientFiles {
    /// Reads all files until their content is the same twice. Otherwise one could be from before a change, and the next
    /// from after it.
    fn read(&self) -> Result<FileContents, BadTlsFile> {
        let own = self.own.iter().flat_map(|own| [&*own.cert, &*own.key]);
        let paths: Vec<_> = std::iter::once(&*self.ca).chain(own).collect();

        let mut last = files::read(&paths)?;
        loop {
            let again = files::read(&paths)?;
            if again == last {
                return Ok(again);
            }
            last = again;
        }
    }

    fn config(&self, contents: &FileContents, server_kind: ServerKind) -> Result<Arc<ClientConfig>, BadTlsFile> {
        let unusable = |error: rustls::Error| BadTlsFile::Unusable { path: self.ca.clone(), why: error.to_string() };
        let roots = files::parse_roots(&self.ca, &contents[CA])?;
        let versions: &[_] = match server_kind {
            ServerKind::Seedlog => &[&TLS13],
            ServerKind::Kafka => &[&TLS13, &TLS12],
        };
        let builder = ClientConfig::builder_with_provider(provider())
            .with_protocol_versions(versions)
            .map_err(unusable)?
            .with_root_certificates(roots);

        let mut config = match &self.own {
            None => builder.with_no_client_auth(),
            Some(own) => {
                let pair = own.parse_pair(&contents[CERT], &contents[KEY])?;
                builder.with_client_auth_cert(pair.chain, pair.key).map_err(|error| own.unusable(&error))?
            }
        };

        if server_kind == ServerKind::Seedlog {
            config.alpn_protocols = vec![b"h2".to_vec()];
        }
        Ok(Arc::new(config))
    }
}
