//! The client side of TLS: which servers it trusts, and which certificate it presents. Nodes also use it to call each
//! other. The files are read again for each connection, so certificates can be renewed without a restart.

use super::expiry;
use super::explain::{client_error_message, own_fault};
use super::files::{self, BadTlsFile, FileContents, TlsFiles, provider};
use crate::{Mutex, clock};
use rustls::pki_types::ServerName;
use rustls::version::{TLS12, TLS13};
use rustls::{CertificateError, ClientConfig};
use std::future::poll_fn;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use std::{fmt, io};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tonic::codegen::http::Uri;

/// How long a new connection waits for the server's verdict on the client's certificate.
const VERDICT_TIMEOUT: Duration = Duration::from_millis(500);

/// How long a new connection waits for the files, whose disk may hang.
const RELOAD_TIMEOUT: Duration = Duration::from_millis(250);

/// How often [`ClientTls::followed`] reads the files.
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
    accepts: Option<Accepts>,
    current: Mutex<LoadedClientConfig>,
    /// One thread at a time reads the files. The value says why the last read was rejected.
    reload_lock: Arc<tokio::sync::Mutex<Option<String>>>,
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
        Ok(ClientTls { files, server_kind, accepts: None, current, reload_lock: Arc::default() })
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
        if let Some(own) = self.files.own.as_ref().filter(|_| self.accepts.is_some())
            && let Ok(chain) = files::parse_certificates(&own.cert, &contents[CERT])
        {
            expiry::record_expiry("peer", &chain);
        }
    }

    /// Also reads the files between connections, until the result is dropped. The connections of a node may last longer
    /// than its certificate, and its metrics must show the renewal.
    pub fn followed(self) -> Arc<ClientTls> {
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

    fn check_server_certificate(&self, stream: &TlsStream<TcpStream>) -> io::Result<()> {
        let Some(accepts) = &self.accepts else { return Ok(()) };
        let chain = stream.get_ref().1.peer_certificates().unwrap_or_default();
        let accepted = match chain.first() {
            Some(leaf) => accepts(leaf),
            None => Err("the server has no certificate".to_owned()),
        };
        accepted.map_err(|why| io::Error::new(io::ErrorKind::PermissionDenied, why))
    }

    async fn refresh_config(self: &Arc<Self>) -> Arc<ClientConfig> {
        _ = clock::timeout(RELOAD_TIMEOUT, self.clone().reload_or_warn()).await;
        self.current.lock().config.clone()
    }

    /// Warns only when the reason for rejecting the files changes.
    async fn reload_or_warn(self: Arc<Self>) {
        let mut last_rejection = self.reload_lock.clone().lock_owned().await;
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
    fn own_fault(&self) -> Option<CertificateError> {
        self.fault_in(&self.current.lock().contents)
    }

    /// Refuses new files if the peers accept this node now and would refuse it with them. The check applies only to
    /// nodes, because an ordinary client does not know which CA its servers trust.
    fn check_replacement(&self, old: &FileContents, new: &FileContents) -> Result<(), BadTlsFile> {
        let Some(own) = &self.files.own else { return Ok(()) };
        let Some(accepts) = &self.accepts else { return Ok(()) };

        let why_refused = |contents: &FileContents| match self.fault_in(contents) {
            Some(fault) => {
                Some(format!("the certificate {}", super::explain::describe_certificate_error(&fault, "clients")))
            }
            None => {
                let chain = files::parse_certificates(&own.cert, &contents[CERT]).ok()?;
                accepts(&chain[0]).err()
            }
        };

        match (why_refused(old), why_refused(new)) {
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

/// `origin` is the host for which the server must have a certificate. `uri` may be an address of this host.
pub async fn connect(tls: &Arc<ClientTls>, uri: &Uri, origin: &Uri) -> io::Result<ClientTlsStream> {
    let host = &origin.host().unwrap_or_default().trim_matches(['[', ']']).to_owned();
    let name = ServerName::try_from(host.clone()).map_err(io::Error::other)?;
    let socket = crate::dial::dial(uri).await?;

    let explain =
        |error: io::Error| io::Error::new(error.kind(), client_error_message(&error, host, || tls.own_fault()));
    let connector = TlsConnector::from(tls.refresh_config().await);
    let stream = connector.connect(name, socket).await.map_err(explain)?;
    tls.check_server_certificate(&stream)?;

    let mut connection = ClientTlsStream { stream, host: host.clone(), first: None };
    // If the server takes longer, the connection is used anyway.
    if let Ok(verdict) = clock::timeout(VERDICT_TIMEOUT, connection.wait_for_verdict()).await {
        verdict.map_err(explain)?;
    }
    Ok(connection)
}

/// A connection that turns TLS errors into readable messages.
pub struct ClientTlsStream {
    stream: TlsStream<TcpStream>,
    host: String,
    /// A byte that [`ClientTlsStream::wait_for_verdict`] has read.
    first: Option<u8>,
}

impl ClientTlsStream {
    /// Waits until the server has accepted or refused the client's certificate. With TLS 1.3, the client's handshake
    /// ends before that. A server that accepts the client sends tickets for later handshakes, or begins to speak.
    async fn wait_for_verdict(&mut self) -> io::Result<()> {
        if self.stream.get_ref().1.protocol_version() == Some(TLS12.version) {
            return Ok(());
        }
        let mut first = [0];
        poll_fn(|context| {
            let mut buffer = ReadBuf::new(&mut first);
            match Pin::new(&mut self.stream).poll_read(context, &mut buffer) {
                Poll::Pending if self.stream.get_ref().1.tls13_tickets_received() > 0 => Poll::Ready(Ok(())),
                Poll::Ready(Ok(())) if buffer.filled().is_empty() => {
                    Poll::Ready(Err(io::ErrorKind::UnexpectedEof.into()))
                }
                Poll::Ready(Ok(())) => {
                    self.first = buffer.filled().first().copied();
                    Poll::Ready(Ok(()))
                }
                verdict => verdict,
            }
        })
        .await
    }
}

impl AsyncRead for ClientTlsStream {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, into: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        if into.remaining() > 0
            && let Some(first) = this.first.take()
        {
            into.put_slice(&[first]);
            return Poll::Ready(Ok(()));
        }
        let read = ready!(Pin::new(&mut this.stream).poll_read(context, into));
        Poll::Ready(
            read.map_err(|error| io::Error::new(error.kind(), client_error_message(&error, &this.host, || None))),
        )
    }
}

impl AsyncWrite for ClientTlsStream {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.get_mut().stream).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.get_mut().stream).poll_write_vectored(context, bytes)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().stream).poll_flush(context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().stream).poll_shutdown(context)
    }
}
