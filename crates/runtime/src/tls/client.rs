//! The client's side: which server it trusts, and which certificate it presents.

use super::expiry;
use super::explain::{own_fault, to_client};
use super::files::{self, BadTlsFile, Contents, TlsFiles, provider};
use crate::{Mutex, clock};
use rustls::pki_types::ServerName;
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
const VERDICT_MAX: Duration = Duration::from_millis(500);

/// How long a new connection waits for the files, whose disk may hang.
const READ_MAX: Duration = Duration::from_millis(250);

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
    accepts: Option<Accepts>,
    current: Mutex<Loaded>,
    /// One thread at a time reads the files. The value says why the last read was rejected.
    reading: Arc<tokio::sync::Mutex<Option<String>>>,
}

/// The contents of the files, and the configuration that was built from them.
struct Loaded {
    contents: Contents,
    config: Arc<ClientConfig>,
}

/// The positions of the files in [`Contents`].
const CA: usize = 0;
const CERT: usize = 1;
const KEY: usize = 2;

impl ClientTls {
    /// # Errors
    /// If a file cannot be used.
    pub fn load(files: ClientFiles) -> Result<ClientTls, BadTlsFile> {
        let contents = files.read()?;
        let config = files.config(&contents)?;
        let current = Mutex::new(Loaded { contents, config });
        Ok(ClientTls { files, accepts: None, current, reading: Arc::default() })
    }

    /// Only connects to servers that `accepts` accepts.
    #[must_use]
    pub fn only_to(self, accepts: Accepts) -> ClientTls {
        ClientTls { accepts: Some(accepts), ..self }
    }

    /// Also reads the files between connections, until the result is dropped. The connections of a node may last longer
    /// than its certificate, and its metrics must show the renewal.
    pub fn followed(self) -> Arc<ClientTls> {
        let tls = Arc::new(self);
        let followed = Arc::downgrade(&tls);

        drop(crate::spawn(async move {
            while let Some(tls) = followed.upgrade() {
                tls.current().await;
                drop(tls);
                clock::sleep(FOLLOW_EVERY).await;
            }
        }));
        tls
    }

    fn check(&self, stream: &TlsStream<TcpStream>) -> io::Result<()> {
        let Some(accepts) = &self.accepts else { return Ok(()) };
        let chain = stream.get_ref().1.peer_certificates().unwrap_or_default();
        let accepted = match chain.first() {
            Some(leaf) => accepts(leaf),
            None => Err("the server has no certificate".to_owned()),
        };
        accepted.map_err(|why| io::Error::new(io::ErrorKind::PermissionDenied, why))
    }

    async fn current(self: &Arc<Self>) -> Arc<ClientConfig> {
        _ = clock::timeout(READ_MAX, self.clone().reload_or_warn()).await;
        self.current.lock().config.clone()
    }

    /// Warns only when the reason for rejecting the files changes.
    async fn reload_or_warn(self: Arc<Self>) {
        let mut last_rejection = self.reading.clone().lock_owned().await;
        crate::blocking(move || {
            let rejection = self.reload().err().map(|error| error.to_string());
            if let Some(why) = &rejection
                && rejection != *last_rejection
            {
                expiry::count_rejected();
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
            self.may_replace(&current.contents, &contents)?;
            let config = self.files.config(&contents)?;
            *current = Loaded { contents, config };
        }
        Ok(())
    }

    /// The error that the client finds in its own certificate. A server that refuses an expired certificate does not
    /// say when it expired.
    fn own_fault(&self) -> Option<CertificateError> {
        self.fault_in(&self.current.lock().contents)
    }

    /// Refuses a new certificate or CA of a node if its peers would refuse the node, while they accept it now. Only a
    /// node knows which CA its servers trust: its own.
    fn may_replace(&self, old: &Contents, new: &Contents) -> Result<(), BadTlsFile> {
        let Some(own) = &self.files.own else { return Ok(()) };
        let Some(accepts) = &self.accepts else { return Ok(()) };

        let why_refused = |contents: &Contents| match self.fault_in(contents) {
            Some(fault) => Some(format!("the certificate {}", super::explain::of_certificate(&fault, "clients"))),
            None => {
                let chain = files::certificates(&own.cert, &contents[CERT]).ok()?;
                accepts(&chain[0]).err()
            }
        };

        match (why_refused(old), why_refused(new)) {
            (None, Some(_)) if old[CERT] == new[CERT] => Err(files::other_ca(&self.files.ca, own)),
            (None, Some(why)) => Err(BadTlsFile::Unusable { path: own.cert.clone(), why }),
            _ => Ok(()),
        }
    }

    fn fault_in(&self, contents: &Contents) -> Option<CertificateError> {
        let own = self.files.own.as_ref()?;
        let chain = own.pair(&contents[CERT], &contents[KEY]).ok()?.chain;
        let roots = files::roots(&self.files.ca, &contents[CA]).ok()?;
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
    fn read(&self) -> Result<Contents, BadTlsFile> {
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

    fn config(&self, contents: &Contents) -> Result<Arc<ClientConfig>, BadTlsFile> {
        let unusable = |error: rustls::Error| BadTlsFile::Unusable { path: self.ca.clone(), why: error.to_string() };
        let roots = files::roots(&self.ca, &contents[CA])?;
        let builder = ClientConfig::builder_with_provider(provider())
            .with_protocol_versions(&[&rustls::version::TLS13])
            .map_err(unusable)?
            .with_root_certificates(roots);

        let mut config = match &self.own {
            None => builder.with_no_client_auth(),
            Some(own) => {
                let pair = own.pair(&contents[CERT], &contents[KEY])?;
                expiry::note("peer", &pair.chain);
                builder.with_client_auth_cert(pair.chain, pair.key).map_err(|error| own.unusable(&error))?
            }
        };

        config.alpn_protocols = vec![b"h2".to_vec()];
        Ok(Arc::new(config))
    }
}

/// `named` is the host for which the server must have a certificate. `uri` may be an address of this host.
pub async fn connect(tls: &Arc<ClientTls>, uri: &Uri, named: &Uri) -> io::Result<Explained> {
    let host = &named.host().unwrap_or_default().trim_matches(['[', ']']).to_owned();
    let name = ServerName::try_from(host.clone()).map_err(io::Error::other)?;
    let socket = crate::dial::dial(uri).await?;

    let explained = |error: io::Error| io::Error::new(error.kind(), to_client(&error, host, || tls.own_fault()));
    let connector = TlsConnector::from(tls.current().await);
    let stream = connector.connect(name, socket).await.map_err(explained)?;
    tls.check(&stream)?;

    let mut connection = Explained { stream, host: host.clone(), first: None };
    // If the server takes longer, the connection is used anyway.
    if let Ok(verdict) = clock::timeout(VERDICT_MAX, connection.verdict()).await {
        verdict.map_err(explained)?;
    }
    Ok(connection)
}

/// A connection that turns TLS errors into readable messages.
pub struct Explained {
    stream: TlsStream<TcpStream>,
    host: String,
    /// A byte that [`Explained::verdict`] has read.
    first: Option<u8>,
}

impl Explained {
    /// Waits until the server has accepted or refused the client's certificate. With TLS 1.3, the client's handshake
    /// ends before that. A server that accepts the client sends tickets for later handshakes, or begins to speak.
    async fn verdict(&mut self) -> io::Result<()> {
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

impl AsyncRead for Explained {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, into: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let explained = self.get_mut();
        if into.remaining() > 0
            && let Some(first) = explained.first.take()
        {
            into.put_slice(&[first]);
            return Poll::Ready(Ok(()));
        }
        let read = ready!(Pin::new(&mut explained.stream).poll_read(context, into));
        Poll::Ready(read.map_err(|error| io::Error::new(error.kind(), to_client(&error, &explained.host, || None))))
    }
}

impl AsyncWrite for Explained {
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
