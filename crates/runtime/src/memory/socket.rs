//! Counts the kernel's buffers of each socket, because they count for the limit of a container. Linux lets a socket
//! keep many MiB that the node has not read.

use super::{Account, Budget, Charge};
use crate::Mutex;
use std::collections::VecDeque;
use std::os::fd::{AsRawFd as _, RawFd};
use std::sync::{Arc, MutexGuard, Weak};
use tokio::net::TcpStream;

/// Limits the system calls of one round of measurements.
const SOCKETS_PER_ROUND_MAX: usize = 128;

/// The socket that was measured longest ago comes first.
static SOCKETS: Mutex<VecDeque<Weak<Mutex<MeasuredSocket>>>> = Mutex::new(VecDeque::new());

/// Charges an account for the buffers of its socket. Drop it with the socket.
#[derive(Debug)]
pub(crate) struct SocketBuffers {
    _measured: Arc<Mutex<MeasuredSocket>>,
}

#[derive(Debug)]
struct MeasuredSocket {
    socket: RawFd,
    last_bytes: usize,
    charge: Charge,
}

impl SocketBuffers {
    pub fn new(socket: &TcpStream, account: &Account) -> SocketBuffers {
        let measured = MeasuredSocket { socket: socket.as_raw_fd(), last_bytes: 0, charge: account.charge(0) };
        let measured = Arc::new(Mutex::new(measured));
        lock(&SOCKETS).push_back(Arc::downgrade(&measured));
        SocketBuffers { _measured: measured }
    }
}

/// Lets the client send only [`Budget::window_bytes`] ahead, as HTTP/2 does for a call. A client that waits for the
/// node then has a small charge, and keeps its connection.
pub fn limit_unread_bytes(socket: &TcpStream) {
    // Linux doubles the value. If the option cannot be set, the bytes still count.
    let _ = socket2::SockRef::from(socket).set_recv_buffer_size(Budget::current().window_bytes() / 2);
}

/// Updates the charges of the next sockets.
pub(super) fn measure_next_sockets() {
    let mut all = lock(&SOCKETS);
    let mut due = Vec::new();
    while due.len() < SOCKETS_PER_ROUND_MAX
        && let Some(socket) = all.pop_front()
    {
        due.extend(socket.upgrade());
    }
    all.extend(due.iter().map(Arc::downgrade));
    drop(all);

    for measured in due {
        let MeasuredSocket { socket, last_bytes, charge } = &mut *lock(&measured);
        let bytes = buffer_bytes(*socket);
        // Take the smaller of the last two measurements, because bytes that the node reads promptly are charged
        // elsewhere.
        charge.set(bytes.min(*last_bytes));
        *last_bytes = bytes;
    }
}

fn lock<T>(value: &Mutex<T>) -> MutexGuard<'_, T> {
    value.lock()
}

/// The memory of the bytes that the node has not read, and of those that the client has not received. Source:
/// sock_diag(7).
#[cfg(target_os = "linux")]
fn buffer_bytes(socket: RawFd) -> usize {
    let mut numbers = [0_u32; 6];
    let mut length = size_of_val(&numbers) as libc::socklen_t;
    // SAFETY: the call writes at most `length` bytes. It changes no socket, so a descriptor that has just been closed
    // gives only a wrong number for a connection that ends.
    unsafe { libc::getsockopt(socket, libc::SOL_SOCKET, libc::SO_MEMINFO, numbers.as_mut_ptr().cast(), &mut length) };

    let unread = numbers[libc::SK_MEMINFO_RMEM_ALLOC as usize];
    let unsent = numbers[libc::SK_MEMINFO_WMEM_QUEUED as usize];
    unread as usize + unsent as usize
}

/// Not measured: only Linux has `SO_MEMINFO`.
#[cfg(not(target_os = "linux"))]
fn buffer_bytes(_socket: RawFd) -> usize {
    0
}
