//! [`ChargedSocket`]: a socket wrapper that charges the bytes buffered by the HTTP library to the connection's memory
//! account.

use super::{Account, TransportMemory};
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// The socket of an HTTP connection. Each operation fails once the node has closed the account.
pub struct ChargedSocket<S> {
    socket: S,
    account: Account,
    transport: TransportMemory,
}

impl<S: Unpin> ChargedSocket<S> {
    pub fn new(socket: S, account: &Account) -> ChargedSocket<S> {
        ChargedSocket { socket, account: account.clone(), transport: TransportMemory::new(account) }
    }

    /// The estimate of the buffered bytes, to which each call on this connection must report what it reads.
    pub fn transport(&self) -> &TransportMemory {
        &self.transport
    }

    fn socket_if_open(&mut self, context: &Context<'_>) -> io::Result<Pin<&mut S>> {
        match self.account.poll_closed(context) {
            Poll::Ready(()) => Err(io::Error::other("the node needs the memory or the descriptor of this connection")),
            Poll::Pending => Ok(Pin::new(&mut self.socket)),
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for ChargedSocket<S> {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, into: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        self.socket_if_open(context)?;
        ready!(self.account.poll_memory_available(context));

        let before = into.filled().len();
        ready!(Pin::new(&mut self.socket).poll_read(context, into))?;
        self.transport.record_received(&into.filled()[before..]);
        // If these bytes have exceeded the budget, the library must not decode them.
        Poll::Ready(self.socket_if_open(context).map(drop))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for ChargedSocket<S> {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.socket_if_open(context)?.poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.socket_if_open(context)?.poll_write_vectored(context, bytes)
    }

    fn is_write_vectored(&self) -> bool {
        self.socket.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.socket_if_open(context)?.poll_flush(context))?;
        self.transport.record_flush();
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.socket_if_open(context)?.poll_shutdown(context)
    }
}
