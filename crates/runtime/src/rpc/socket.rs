//! A server's connection, with or without TLS.

use tokio::io::AsyncBufReadExt as _;
use tokio::net::TcpStream;
use tokio_rustls::server::TlsStream;
use tokio_util::either::Either;

pub type Socket = Either<TcpStream, Box<TlsStream<TcpStream>>>;

pub fn tcp(socket: &Socket) -> &TcpStream {
    match socket {
        Either::Left(plain) => plain,
        Either::Right(tls) => tls.get_ref().0,
    }
}

/// The host that the client named in the TLS handshake (SNI).
pub fn server_name(socket: &Socket) -> Option<&str> {
    let Either::Right(tls) = socket else { return None };
    tls.get_ref().1.server_name()
}

/// Waits for the next byte, and leaves it for the next read. `None` if the connection ends first.
pub async fn peek(socket: &mut Socket) -> Option<u8> {
    let mut first = [0];
    match socket {
        Either::Left(plain) => {
            let length = plain.peek(&mut first).await.ok()?;
            (length > 0).then_some(first[0])
        }
        Either::Right(tls) => tls.fill_buf().await.ok()?.first().copied(),
    }
}
