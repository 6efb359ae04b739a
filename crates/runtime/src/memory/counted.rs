//! [`Counted`]: a socket whose traffic counts for the account of its connection.

use super::{Account, Transport};
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// The socket of an HTTP connection. Each operation fails once the node has closed the account.
pub struct Counted<S> {
    socket: S,
    account: Account,
    transport: Transport,
}

impl<S: Unpin> Counted<S> {
    pub fn new(socket: S, account: &Account) -> Counted<S> {
        Counted { socket, account: account.clone(), transport: Transport::new(account) }
    }

    /// The calls of the connection must report to this.
    pub fn transport(&self) -> &Transport {
        &self.transport
    }

    fn open(&mut self, context: &Context<'_>) -> io::Result<Pin<&mut S>> {
        match self.account.poll_closed(context) {
            Poll::Ready(()) => Err(io::Error::other("the node needs the memory or the descriptor of this connection")),
            Poll::Pending => Ok(Pin::new(&mut self.socket)),
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Counted<S> {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, into: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        self.open(context)?;
        ready!(self.account.poll_turn(context));

        let before = into.filled().len();
        ready!(Pin::new(&mut self.socket).poll_read(context, into))?;
        self.transport.received(&into.filled()[before..]);
        // If these bytes have exceeded the budget, the library must not decode them.
        Poll::Ready(self.open(context).map(drop))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Counted<S> {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.open(context)?.poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.open(context)?.poll_write_vectored(context, bytes)
    }

    fn is_write_vectored(&self) -> bool {
        self.socket.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.open(context)?.poll_flush(context))?;
        self.transport.flushed();
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.open(context)?.poll_shutdown(context)
    }
}
