//! The client's side: which server it trusts, and which certificate it shows.

use super::expiry;
use super::explain::{own_fault, to_client};
use super::files::{self, BadTlsFile, Contents, TlsFiles, provider};
use crate::clock;
use rustls::pki_types::ServerName;
use rustls::{CertificateError, ClientConfig};
use std::fmt;
use std::future::poll_fn;
use std::io;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, ready};
use std::time::Duration;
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
    /// The CA of the servers.
    pub ca: PathBuf,
    /// What the client shows. A server of seedlog refuses a client without it.
    pub own: Option<TlsFiles>,
}

/// Decides about the certificate of a server that the CA has signed. The error says why the client refuses it.
pub type Accepts = Arc<dyn Fn(&[u8]) -> Result<(), String> + Send + Sync>;

/// The TLS settings of a client. Each new connection uses the current content of the files. If that is unusable, for
/// example because only one of two files is replaced yet, the connection uses the content from before.
pub struct ClientTls {
    files: ClientFiles,
    accepts: Option<Accepts>,
    current: Mutex<(Contents, Arc<ClientConfig>)>,
    /// One thread at a time reads the files. The value says why the last read was rejected.
    reading: Arc<tokio::sync::Mutex<Option<String>>>,
}

impl ClientTls {
    /// # Errors
    /// If a file cannot be used.
    pub fn load(files: ClientFiles) -> Result<ClientTls, BadTlsFile> {
        let contents = files.read()?;
        let config = files.config(&contents)?;
        Ok(ClientTls { files, accepts: None, current: Mutex::new((contents, config)), reading: Arc::default() })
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
        let accepted =
            chain.first().map_or_else(|| Err("the server has no certificate".to_owned()), |own| accepts(own));
        accepted.map_err(|why| io::Error::new(io::ErrorKind::PermissionDenied, why))
    }

    async fn current(self: &Arc<Self>) -> Arc<ClientConfig> {
        let reloaded = async {
            let (tls, mut rejected) = (self.clone(), self.reading.clone().lock_owned().await);
            crate::blocking(move || {
                let why = tls.reload().err().map(|error| error.to_string());
                if let Some(why) = why.as_ref().filter(|_| why != *rejected) {
                    expiry::count_rejected();
                    tracing::warn!("new connections use the certificates from before: {why}");
                }
                *rejected = why;
            })
            .await;
        };
        _ = clock::timeout(READ_MAX, reloaded).await;
        self.current.lock().expect("no holder panics").1.clone()
    }

    fn reload(&self) -> Result<(), BadTlsFile> {
        let contents = self.files.read()?;
        let mut current = self.current.lock().expect("no holder panics");
        if contents != current.0 {
            self.may_replace(&current.0, &contents)?;
            let config = self.files.config(&contents)?;
            *current = (contents, config);
        }
        Ok(())
    }

    /// The error that the client finds in its own certificate. A server that refuses an expired certificate does not say
    /// when it expired.
    fn own_fault(&self) -> Option<CertificateError> {
        self.fault_in(&self.current.lock().expect("no holder panics").0)
    }

    /// Refuses a new certificate or CA of a node if its peers would refuse the node, while they accept it now. Only a node
    /// knows which CA its servers trust: its own.
    fn may_replace(&self, old: &Contents, new: &Contents) -> Result<(), BadTlsFile> {
        let (Some(own), Some(accepts)) = (&self.files.own, &self.accepts) else { return Ok(()) };
        let why_refused = |contents: &Contents| match self.fault_in(contents) {
            Some(fault) => Some(format!("the certificate {}", super::explain::of_certificate(&fault, "clients"))),
            None => accepts(&files::certificates(&own.cert, &contents[1]).ok()?[0]).err(),
        };
        match (why_refused(old), why_refused(new)) {
            (None, Some(_)) if old[1] == new[1] => Err(files::other_ca(&self.files.ca, own)),
            (None, Some(why)) => Err(BadTlsFile::Unusable { path: own.cert.clone(), why }),
            _ => Ok(()),
        }
    }

    fn fault_in(&self, contents: &Contents) -> Option<CertificateError> {
        let own = self.files.own.as_ref()?;
        let chain = own.pair(&contents[1], &contents[2]).ok()?.chain;
        own_fault(&chain, files::roots(&self.files.ca, &contents[0]).ok()?)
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
        let builder =
            ClientConfig::builder_with_provider(provider()).with_protocol_versions(&[&rustls::version::TLS13]);
        let builder = builder.map_err(unusable)?.with_root_certificates(files::roots(&self.ca, &contents[0])?);
        let mut config = match &self.own {
            None => builder.with_no_client_auth(),
            Some(own) => {
                let pair = own.pair(&contents[1], &contents[2])?;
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
    let stream = TlsConnector::from(tls.current().await).connect(name, socket).await.map_err(explained)?;
    tls.check(&stream)?;
    let mut connection = Explained { stream, host: host.clone(), first: None };
    // A server that takes longer is asked all the same.
    clock::timeout(VERDICT_MAX, connection.verdict()).await.unwrap_or(Ok(())).map_err(explained)?;
    Ok(connection)
}

/// A connection whose errors say in words what is wrong.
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
