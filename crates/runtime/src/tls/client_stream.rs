//! Opens a TLS connection with the settings of a [`ClientTls`], and explains why a server refuses it.

use super::ClientTls;
use super::explain::client_error_message;
use crate::clock;
use rustls::pki_types::ServerName;
use rustls::version::TLS12;
use std::future::poll_fn;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tonic::codegen::http::Uri;

/// How long a new connection waits for the server's verdict on the client's certificate.
const VERDICT_TIMEOUT: Duration = Duration::from_millis(500);

/// `origin` is the host for which the server must have a certificate. `uri` may be an address of this host.
pub async fn connect(tls: &Arc<ClientTls>, uri: &Uri, origin: &Uri) -> io::Result<ClientTlsStream> {
    let host = &origin.host().unwrap_or_default().trim_matches(['[', ']']).to_owned();
    let name = ServerName::try_from(host.clone()).map_err(io::Error::other)?;
    let socket = crate::dial::dial(uri).await?;

    let explain = |error: io::Error| {
        io::Error::new(error.kind(), client_error_message(&error, host, || tls.fault_in_own_certificate()))
    };
    let connector = TlsConnector::from(tls.refresh_config().await);
    let stream = connector.connect(name, socket).await.map_err(explain)?;
    tls.check_server_certificate(stream.get_ref().1.peer_certificates().unwrap_or_default())?;

    let mut connection = ClientTlsStream { stream, host: host.clone(), first_byte: None };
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
    first_byte: Option<u8>,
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
                    self.first_byte = buffer.filled().first().copied();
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
            && let Some(first) = this.first_byte.take()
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
