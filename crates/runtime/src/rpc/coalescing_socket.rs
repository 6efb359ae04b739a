//! A socket that delays its writes until all other ready tasks have run, so that more responses fit into one packet.
//!
//! Responses come in bursts, since one sync completes all calls that waited for it. Each response wakes the task of the
//! connection. Without the delay, the first response would be sent alone, with its own system call and packet.
//!
//! The socket also ends a connection that does not begin to speak HTTP/2 in time. Later, tonic's pings do this.

use super::caller::Caller;
use super::socket::Socket;
use crate::accept::{FIRST_REQUEST_DEADLINE, OpenConnection};
use crate::clock;
use crate::memory::{ChargedSocket, TransportMemory};
use futures_util::future::BoxFuture;
use std::io;
use std::io::IoSlice;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tonic::transport::server::Connected;

/// The length of the text with which each HTTP/2 connection begins.
const PREFACE_BYTES: usize = 24;

pub struct CoalescingSocket {
    socket: ChargedSocket<Socket>,
    connection: OpenConnection,
    caller: Caller,
    /// How many bytes the client must still send before the deadline.
    missing_preface_bytes: usize,
    deadline: BoxFuture<'static, ()>,
    /// Whether the other tasks have run since the last write.
    has_yielded: bool,
}

impl CoalescingSocket {
    pub fn new(socket: Socket, connection: OpenConnection, caller: Caller) -> CoalescingSocket {
        let deadline = Box::pin(clock::sleep(FIRST_REQUEST_DEADLINE));
        let socket = ChargedSocket::new(socket, &caller.account);
        CoalescingSocket {
            socket,
            connection,
            caller,
            missing_preface_bytes: PREFACE_BYTES,
            deadline,
            has_yielded: false,
        }
    }

    /// Returns `Pending` the first time, and puts this task at the end of the queue.
    fn yield_once(&mut self, context: &Context<'_>) -> Poll<()> {
        if self.has_yielded {
            return Poll::Ready(());
        }

        self.has_yielded = true;
        context.waker().wake_by_ref();
        Poll::Pending
    }
}

impl Connected for CoalescingSocket {
    type ConnectInfo = (Caller, TransportMemory);

    fn connect_info(&self) -> (Caller, TransportMemory) {
        (self.caller.clone(), self.socket.transport().clone())
    }
}

impl AsyncRead for CoalescingSocket {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, into: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        let before = into.filled().len();
        let read = Pin::new(&mut this.socket).poll_read(context, into);

        if this.missing_preface_bytes > 0 {
            this.missing_preface_bytes = this.missing_preface_bytes.saturating_sub(into.filled().len() - before);
            if read.is_pending() && this.deadline.as_mut().poll(context).is_ready() {
                this.connection.count_as_silent();
                return Poll::Ready(Err(io::ErrorKind::TimedOut.into()));
            }
        }
        read
    }
}

impl AsyncWrite for CoalescingSocket {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        ready!(this.yield_once(context));
        let written = Pin::new(&mut this.socket).poll_write_vectored(context, bytes);
        if written.is_ready() && bytes.first().is_some_and(|first| has_enhance_your_calm(first)) {
            this.connection.count_as_flooding();
        }
        written
    }

    fn is_write_vectored(&self) -> bool {
        self.socket.is_write_vectored()
    }

    /// Everything is written, so the next write waits again.
    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        this.has_yielded = false;
        Pin::new(&mut this.socket).poll_flush(context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().socket).poll_shutdown(context)
    }
}

/// Whether a write has the frame with which HTTP/2 closes the connection of a client that floods it: GOAWAY with the
/// code ENHANCE_YOUR_CALM. tonic does not report this error. Larger writes have responses, and are not searched.
fn has_enhance_your_calm(mut frames: &[u8]) -> bool {
    const SEARCHED_BYTES_MAX: usize = 256;
    const GOAWAY: u8 = 7;
    const ENHANCE_YOUR_CALM: [u8; 4] = [0, 0, 0, 11];
    if frames.len() > SEARCHED_BYTES_MAX {
        return false;
    }

    while let [a, b, c, kind, _, _, _, _, _, rest @ ..] = frames {
        if *kind == GOAWAY && rest.get(4..8) == Some(&ENHANCE_YOUR_CALM) {
            return true;
        }
        let length = u32::from_be_bytes([0, *a, *b, *c]) as usize;
        frames = rest.get(length..).unwrap_or_default();
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    use tokio::net::{TcpListener, TcpStream};

    async fn pair() -> (CoalescingSocket, TcpStream) {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (near, far) = tokio::join!(TcpStream::connect(listener.local_addr().unwrap()), listener.accept());
        let near = near.unwrap();
        let connection = OpenConnection::new(&near);
        (CoalescingSocket::new(Socket::Left(near), connection, Caller::default()), far.unwrap().0)
    }

    #[tokio::test]
    async fn a_write_waits_one_turn_and_then_goes_out() {
        let (mut near, mut far) = pair().await;
        let waker = std::task::Waker::noop();
        let mut context = Context::from_waker(waker);
        let mut write = |bytes| Pin::new(&mut near).poll_write(&mut context, bytes).map(Result::unwrap);
        assert_eq!([write(b"ab"), write(b"ab"), write(b"c")], [Poll::Pending, Poll::Ready(2), Poll::Ready(1)]);
        near.flush().await.unwrap();
        let mut write = |bytes| Pin::new(&mut near).poll_write(&mut context, bytes).map(Result::unwrap);
        assert_eq!([write(b"d"), write(b"d")], [Poll::Pending, Poll::Ready(1)], "after a flush, again");
        let mut read = [0; 4];
        far.read_exact(&mut read).await.unwrap();
        assert_eq!(&read, b"abcd");
    }

    #[test]
    fn a_flooding_client_is_told_to_calm_down_also_after_another_frame() {
        let frame = |kind, payload: &[u8]| [&[0, 0, payload.len() as u8, kind, 0, 0, 0, 0, 0], payload].concat();
        let goodbye = |code| frame(7, &[&[0, 0, 0, 9, 0, 0, 0, code], &b"too_many_resets"[..]].concat());
        let ping = frame(6, &[11; 8]);
        assert!(has_enhance_your_calm(&goodbye(11)));
        assert!(has_enhance_your_calm(&[&ping[..], &goodbye(11)].concat()));
        for other in [&goodbye(0)[..], &ping, &goodbye(11)[..12], &[0, 0, 1, 7], &[]] {
            assert!(!has_enhance_your_calm(other), "{other:?}");
        }
    }

    #[tokio::test]
    async fn tasks_that_are_ready_run_first() {
        let (mut near, mut far) = pair().await;
        let (order, mut ordered) = tokio::sync::mpsc::unbounded_channel();
        let others = order.clone();
        let write = async move {
            near.write_all(b"x").await.unwrap();
            order.send("written").unwrap();
        };
        let other = async move { others.send("other").unwrap() };
        tokio::join!(tokio::spawn(write), tokio::spawn(other)).0.unwrap();
        assert_eq!((ordered.recv().await, ordered.recv().await), (Some("other"), Some("written")));
        far.read_exact(&mut [0]).await.unwrap();
    }
}
