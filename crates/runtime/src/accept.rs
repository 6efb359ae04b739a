//! Accepts TCP connections, but leaves file descriptors for the log: the node stops if the log cannot open its next
//! segment. Like the operating system's limit, the counts apply to the whole process.
//!
//! If too many connections are open, a new one replaces an unauthenticated one, which `memory/accounts.rs` chooses.
//! Clients cannot fill the limit, because `memory/admission.rs` refuses them earlier. So no client can lock out health
//! checks or other nodes by holding connections.

use crate::clock;
use crate::memory::socket::SocketBuffers;
use crate::memory::{Account, Charge, accounts, connections_max};
use crate::warnings::warn;
use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream, ToSocketAddrs};
use tokio::sync::Notify;

/// A connection must send the beginning of its first request within this time.
pub const FIRST_REQUEST_DEADLINE: Duration = Duration::from_secs(30);
/// The memory of an idle Kafka connection, mostly its task and two buffers. A new connection starts with this charge.
/// docs/internals/isolation.md has the measurements.
const KAFKA_CONNECTION_BYTES: usize = 32 << 10;
/// The same with TLS.
pub(crate) const KAFKA_TLS_CONNECTION_BYTES: usize = 40 << 10;
/// The memory of an idle gRPC or HTTP connection, with or without TLS.
pub const HTTP_CONNECTION_BYTES: usize = 96 << 10;
/// The kernel accepts no more bytes from the node while this many are unsent. Socket buffers count toward a container's
/// memory limit.
#[cfg(target_os = "linux")]
const UNSENT_BYTES_MAX: u32 = 128 << 10;
/// The pause after a failed accept. The cause, such as a lack of file descriptors, does not end at once.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);

static OPEN_CONNECTIONS: AtomicU64 = AtomicU64::new(0);
static CONNECTION_ENDED: Notify = Notify::const_new();
static CLOSED_OVER_LIMIT: AtomicU64 = AtomicU64::new(0);
static CLOSED_AS_SILENT: AtomicU64 = AtomicU64::new(0);
static ACCEPT_FAILURES: AtomicU64 = AtomicU64::new(0);
static CLOSED_FOR_FLOODING: AtomicU64 = AtomicU64::new(0);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ConnectionCounts {
    pub open: u64,
    /// Closed or refused because there were too many.
    pub refused: u64,
    /// Closed because no request came.
    pub silent: u64,
    /// How often `accept` failed, for example for lack of file descriptors.
    pub failed: u64,
    /// Closed because the client reset too many calls, or sent too many headers.
    pub flooding: u64,
    /// Closed because the client held too much memory.
    pub memory: u64,
}

pub fn connection_counts() -> ConnectionCounts {
    ConnectionCounts {
        open: OPEN_CONNECTIONS.load(Ordering::Relaxed),
        refused: CLOSED_OVER_LIMIT.load(Ordering::Relaxed) + accounts().refused_count(),
        silent: CLOSED_AS_SILENT.load(Ordering::Relaxed),
        failed: ACCEPT_FAILURES.load(Ordering::Relaxed),
        flooding: CLOSED_FOR_FLOODING.load(Ordering::Relaxed),
        memory: accounts().evicted_count(),
    }
}

/// Counts a connection as open until it is dropped.
#[derive(Debug)]
pub struct OpenConnection {
    buffers: Charge,
    _socket_buffers: SocketBuffers,
}

impl OpenConnection {
    pub(crate) fn new(socket: &TcpStream) -> OpenConnection {
        OPEN_CONNECTIONS.fetch_add(1, Ordering::Relaxed);
        let account = accounts().open();
        let mut connection =
            OpenConnection { buffers: account.charge(0), _socket_buffers: SocketBuffers::new(socket, &account) };
        connection.charge_idle_bytes(KAFKA_CONNECTION_BYTES);
        connection
    }

    /// Sets the memory that the connection needs while it is idle, as more becomes known about its protocol.
    pub fn charge_idle_bytes(&mut self, bytes: usize) {
        self.account().set_idle_bytes(bytes);
        self.buffers.set(bytes);
    }

    pub fn account(&self) -> &Account {
        self.buffers.account()
    }

    /// Notes that the connection is closed because no request came.
    pub fn count_as_silent(&self) {
        CLOSED_AS_SILENT.fetch_add(1, Ordering::Relaxed);
    }

    /// Notes that the server closes the connection because the client floods it.
    pub fn count_as_flooding(&self) {
        CLOSED_FOR_FLOODING.fetch_add(1, Ordering::Relaxed);
    }
}

impl Drop for OpenConnection {
    fn drop(&mut self) {
        self.account().close();
        OPEN_CONNECTIONS.fetch_sub(1, Ordering::Relaxed);
        CONNECTION_ENDED.notify_waiters();
    }
}

/// Binds a port, with the longest queue of unaccepted connections that the system allows (`net.core.somaxconn`). After
/// a leader change, all clients connect at once, and each one that does not fit waits a second or more.
///
/// # Errors
/// The error of the operating system, for example that the address is in use.
pub async fn listen(address: impl ToSocketAddrs) -> io::Result<TcpListener> {
    let listener = TcpListener::bind(address).await?;
    // tokio has asked for 128. Linux accepts a second call, and reduces the number to its limit.
    #[cfg(target_os = "linux")]
    socket2::SockRef::from(&listener).listen(i32::MAX)?;
    Ok(listener)
}

/// Returns the next connection. Closes connections over the limit, and continues after errors.
pub async fn accept(listener: &TcpListener) -> (TcpStream, OpenConnection) {
    loop {
        let max = connections_max();
        let ended = CONNECTION_ENDED.notified();
        if OPEN_CONNECTIONS.load(Ordering::Relaxed) > max as u64 {
            let closed = accounts().limit_connections(max);
            CLOSED_OVER_LIMIT.fetch_add(closed, Ordering::Relaxed);
            warn("too many", &format!("closed connections: the limit on open files allows {max}"));
            ended.await;
            continue;
        }

        match listener.accept().await {
            Ok((socket, _)) => {
                // Sends each small response at once. If the option cannot be set, responses are slower.
                let _ = socket.set_nodelay(true);
                #[cfg(target_os = "linux")]
                let _ = socket2::SockRef::from(&socket).set_tcp_notsent_lowat(UNSENT_BYTES_MAX);
                let connection = OpenConnection::new(&socket);
                return (socket, connection);
            }
            // The client has closed the connection already.
            Err(error) if error.kind() == io::ErrorKind::ConnectionAborted => {}
            Err(error) => {
                ACCEPT_FAILURES.fetch_add(1, Ordering::Relaxed);
                warn("accept", &format!("cannot accept connections: {error}; trying again"));
                clock::sleep(ACCEPT_RETRY_DELAY).await;
            }
        }
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[tokio::test]
    async fn hundreds_of_connections_can_wait_to_be_accepted() {
        let system_max: usize =
            std::fs::read_to_string("/proc/sys/net/core/somaxconn").unwrap().trim().parse().unwrap();
        let listener = listen("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        // A connection keeps its place in the queue after the client has closed it.
        for _ in 0..system_max.min(1_100) {
            std::net::TcpStream::connect_timeout(&address, Duration::from_secs(10)).unwrap();
        }
    }
}
