//! Accepts TCP connections, but leaves file descriptors for the log: the node stops if the log cannot open its next
//! segment. Like the operating system's limit, the counts apply to the whole process.
//!
//! If too many connections are open, a new one replaces an old one, which `memory/account.rs` chooses.
//! So no client can lock out health checks or other nodes by holding connections.

use crate::Mutex;
use crate::clock::{self, Instant};
use crate::disk::open_files_max;
use crate::memory::socket::SocketBuffers;
use crate::memory::{Account, Charge, accounts};
use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Notify;

/// A connection must send the beginning of its first request within this time.
pub const FIRST_REQUEST_DEADLINE: Duration = Duration::from_secs(30);
/// The buffers of an idle connection.
const CONNECTION_BYTES: usize = 96 << 10;
/// Connections leave a quarter of the file descriptors free, plus this number.
const RESERVED_DESCRIPTORS: u64 = 24;
/// The kernel accepts no more bytes from the node while this many are unsent. Socket buffers count toward a container's
/// memory limit.
#[cfg(target_os = "linux")]
const UNSENT_BYTES_MAX: u32 = 128 << 10;
/// The pause after a failed accept. The cause, such as a lack of file descriptors, does not end at once.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);
/// The shortest time between two warnings with the same reason.
const WARN_EVERY: Duration = Duration::from_secs(60);

static OPEN_CONNECTIONS: AtomicU64 = AtomicU64::new(0);
static CONNECTION_ENDED: Notify = Notify::const_new();
static CLOSED_OVER_LIMIT: AtomicU64 = AtomicU64::new(0);
static CLOSED_AS_SILENT: AtomicU64 = AtomicU64::new(0);
static ACCEPT_FAILURES: AtomicU64 = AtomicU64::new(0);
static CLOSED_FOR_FLOODING: AtomicU64 = AtomicU64::new(0);
static WARNINGS: WarningLimiter = WarningLimiter::new(64);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ConnectionCounts {
    pub open: u64,
    /// Closed because there were too many.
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
        refused: CLOSED_OVER_LIMIT.load(Ordering::Relaxed),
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
        OpenConnection {
            buffers: account.charge(CONNECTION_BYTES),
            _socket_buffers: SocketBuffers::new(socket, &account),
        }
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

/// Returns the next connection. Closes connections over the limit, and continues after errors.
pub async fn accept(listener: &TcpListener) -> (TcpStream, OpenConnection) {
    loop {
        let files_max = open_files_max().unwrap_or(u64::MAX);
        let max = (files_max - files_max / 4).saturating_sub(RESERVED_DESCRIPTORS).max(8);

        let ended = CONNECTION_ENDED.notified();
        if OPEN_CONNECTIONS.load(Ordering::Relaxed) > max {
            let closed = accounts().limit_connections(max as usize);
            CLOSED_OVER_LIMIT.fetch_add(closed, Ordering::Relaxed);
            warn("too many", &format!("closed connections: the limit of {files_max} open files allows {max}"));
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

/// Logs a warning, unless there was one for the same reason within the last minute.
pub(crate) fn warn(reason: &str, what: &str) {
    WARNINGS.warn(reason, what);
}

/// Limits the rate of warnings that clients can cause.
pub(crate) struct WarningLimiter {
    /// The maximum number of lines per minute. A reason can contain text from the client.
    reasons_max: usize,
    last_by_reason: Mutex<BTreeMap<String, Instant>>,
}

impl WarningLimiter {
    pub const fn new(reasons_max: usize) -> WarningLimiter {
        WarningLimiter { reasons_max, last_by_reason: Mutex::new(BTreeMap::new()) }
    }

    /// Logs `what`, unless the last minute had a warning for the same reason, or `reasons_max` warnings in all.
    pub fn warn(&self, reason: &str, what: &str) {
        let mut warned = self.last_by_reason.lock();
        warned.retain(|_, last| last.elapsed() < WARN_EVERY);
        if warned.len() < self.reasons_max && !warned.contains_key(reason) {
            warned.insert(reason.to_owned(), clock::now());
            tracing::warn!("{what}");
        }
    }
}
