//! Estimates the memory that the HTTP libraries hold for a connection, since they do not report it.
//!
//! The estimate grows with the bytes and HTTP/2 frames that arrive on the socket, and shrinks as calls begin and read
//! their bodies. The difference is what the library has queued, and is charged to the connection's account.

use super::{Account, Charge};
use crate::Mutex;
use crate::clock::{self, Instant};
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;
use tonic::codegen::http::Request;

/// The tasks of a call, and the first buffers of its request and its response.
const CALL_BYTES: usize = 24 << 10;
/// The bytes that the HTTP/2 library needs for each frame in its queues.
pub(super) const QUEUED_FRAME_OVERHEAD_BYTES: usize = 512;
/// The library never shrinks its queue of received frames, so this part of each frame stays with the connection.
const KEPT_FRAME_BYTES: usize = 320;
/// The stream and the task of a call that has not begun, without its headers.
const WAITING_CALL_BYTES: usize = 6 << 10;
/// The memory of one decoded header. With HPACK, each byte of a frame can expand to a header, up to the limit below.
const HEADER_BYTES: usize = 128;
const HEADERS_BYTES_MAX: usize = 64 << 10;
/// A frame with headers may never become a call, for example if it is invalid. It counts for this time at most.
const WAITING_CALL_AGE_MAX: Duration = Duration::from_secs(5);
const FRAME_HEADER_BYTES: usize = 9;
/// The types of frames.
const DATA: u8 = 0;
const HEADERS: u8 = 1;
const CONTINUATION: u8 = 9;
/// The charge changes in steps of this size, so that small calls do not change it at all.
const STEP_BYTES: usize = 16 << 10;

/// The memory of a call, without its messages.
pub fn call_bytes<B>(request: &Request<B>) -> usize {
    let uri = request.uri();
    let path = uri.path_and_query().map_or(0, |path| path.as_str().len());
    let authority = uri.authority().map_or(0, |authority| authority.as_str().len());
    let headers: usize =
        request.headers().iter().map(|(name, value)| HEADER_BYTES + name.as_str().len() + value.len()).sum();
    CALL_BYTES + 2 * (path + authority + headers)
}

/// Counts the bytes that the HTTP/2 library has queued for one connection. Clones share the count.
#[derive(Clone, Default)]
pub struct TransportMemory(Arc<Mutex<QueuedInput>>);

#[derive(Default)]
struct QueuedInput {
    /// Bytes from the socket that no call has read. Some are not part of a request, so the number returns to 0 whenever
    /// all calls have read everything.
    unread_bytes: usize,
    /// The frames among these bytes, and the most that there have ever been.
    unread_frames: usize,
    unread_frames_peak: usize,
    /// How many calls may have unread bytes.
    calls_with_unread_bytes: usize,
    /// The arrival time and the memory of each call whose task has not run yet. The library decodes request headers on
    /// arrival.
    waiting_calls: VecDeque<(Instant, usize)>,
    waiting_bytes: usize,
    frames: FrameScanner,
    charge: Charge,
}

impl TransportMemory {
    pub fn new(account: &Account) -> TransportMemory {
        TransportMemory(Arc::new(Mutex::new(QueuedInput { charge: account.charge(0), ..QueuedInput::default() })))
    }

    /// Adds bytes that were read from the socket to the estimate.
    pub fn record_received(&self, bytes: &[u8]) {
        self.update_estimate(|queued| {
            queued.unread_bytes += bytes.len();
            queued.frames.scan(bytes, |kind, length| match kind {
                DATA => {
                    queued.unread_bytes += QUEUED_FRAME_OVERHEAD_BYTES;
                    queued.unread_frames += 1;
                }
                HEADERS | CONTINUATION => {
                    let bytes = WAITING_CALL_BYTES + (length * HEADER_BYTES).min(HEADERS_BYTES_MAX);
                    queued.waiting_calls.push_back((clock::now(), bytes));
                    queued.waiting_bytes += bytes;
                }
                _ => {}
            });
        });
    }

    /// Removes the oldest waiting call from the estimate. Its task has started, and charges its own memory from now on.
    pub fn record_call_start(&self) {
        self.update_estimate(|queued| {
            if let Some((_, bytes)) = queued.waiting_calls.pop_front() {
                queued.waiting_bytes -= bytes;
            }
        });
    }

    /// Called after each flush of the socket. Resets the unread bytes if all calls have read everything.
    pub fn record_flush(&self) {
        self.update_estimate(|queued| {
            if queued.calls_with_unread_bytes == 0 {
                queued.unread_bytes = 0;
                queued.unread_frames = 0;
            }
        });
    }

    /// Records that a call has begun, whose body may have unread bytes.
    pub(super) fn record_body_start(&self) {
        self.update_estimate(|queued| queued.calls_with_unread_bytes += 1);
    }

    /// Records that a call has polled its body, and has read a frame of `frame_bytes`. Unless it has read one, the call
    /// has no unread bytes afterwards.
    pub(super) fn record_body_poll(&self, frame_bytes: Option<usize>, had_unread_bytes: bool) {
        self.update_estimate(|queued| {
            if had_unread_bytes {
                queued.calls_with_unread_bytes -= 1;
            }
            if let Some(bytes) = frame_bytes {
                queued.calls_with_unread_bytes += 1;
                queued.unread_bytes = queued.unread_bytes.saturating_sub(QUEUED_FRAME_OVERHEAD_BYTES + bytes);
                queued.unread_frames = queued.unread_frames.saturating_sub(1);
            }
        });
    }

    fn update_estimate(&self, change: impl FnOnce(&mut QueuedInput)) {
        let mut queued = self.0.lock();
        change(&mut queued);

        while let Some((_, bytes)) =
            queued.waiting_calls.pop_front_if(|(since, _)| since.elapsed() > WAITING_CALL_AGE_MAX)
        {
            queued.waiting_bytes -= bytes;
        }

        queued.unread_frames_peak = queued.unread_frames_peak.max(queued.unread_frames);
        let received_bytes = queued.unread_bytes.max(queued.unread_frames_peak * KEPT_FRAME_BYTES);
        let bytes = received_bytes + queued.waiting_bytes;
        queued.charge.set(bytes / STEP_BYTES * STEP_BYTES);
    }
}

/// Finds the frames in the bytes of a client. Source: RFC 9113, sections 3.4 and 4.1.
#[derive(Default)]
struct FrameScanner {
    frame_header: Vec<u8>,
    /// The bytes before the next frame header.
    bytes_to_skip: usize,
    has_seen_preface: bool,
}

impl FrameScanner {
    /// Passes the type and the length of each frame that begins in these next bytes to `visit`.
    fn scan(&mut self, mut bytes: &[u8], mut visit: impl FnMut(u8, usize)) {
        const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
        loop {
            let bytes_to_skip = self.bytes_to_skip.min(bytes.len());
            bytes = &bytes[bytes_to_skip..];
            self.bytes_to_skip -= bytes_to_skip;

            let (frame_header, rest) = bytes.split_at(bytes.len().min(FRAME_HEADER_BYTES - self.frame_header.len()));
            self.frame_header.extend_from_slice(frame_header);
            let [a, b, c, kind, _, _, _, _, _] = self.frame_header[..] else { return };

            if self.has_seen_preface {
                let length = u32::from_be_bytes([0, a, b, c]) as usize;
                visit(kind, length);
                self.bytes_to_skip = length;
            } else {
                self.has_seen_preface = true;
                self.bytes_to_skip = match PREFACE.strip_prefix(&self.frame_header[..]) {
                    Some(rest_of_preface) => rest_of_preface.len(),
                    // HTTP/1 has no frames.
                    None => usize::MAX,
                };
            }
            bytes = rest;
            self.frame_header.clear();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_frame_counts_once_however_its_bytes_arrive() {
        let frame = |kind| [0, 0, 1, kind, 0, 0, 0, 0, 1, 0];
        let bytes = [&b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"[..], &frame(0), &frame(1), &frame(0)].concat();
        for step in 1..=bytes.len() {
            let mut frames = FrameScanner::default();
            let mut found = Vec::new();
            for part in bytes.chunks(step) {
                frames.scan(part, |kind, length| found.push((kind, length)));
            }
            assert_eq!(found, [(DATA, 1), (HEADERS, 1), (DATA, 1)]);
        }
    }

    #[tokio::test]
    async fn the_longest_queue_of_frames_counts_until_the_connection_ends() {
        let accounts = &*Box::leak(Box::new(crate::memory::Accounts::new(1 << 30)));
        let transport = TransportMemory::new(&accounts.open());
        transport.record_received(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
        for _ in 0..3 {
            transport.record_received(&[0, 0, 1, DATA, 0, 0, 0, 0, 1, 0].repeat(1024));
            transport.record_body_start();
            for _ in 0..1024 {
                transport.record_body_poll(Some(1), true);
            }
            transport.record_body_poll(None, true);
            transport.record_flush();
            assert_eq!(accounts.bytes(), 1024 * KEPT_FRAME_BYTES);
        }
    }

    #[tokio::test]
    async fn a_call_counts_from_the_arrival_of_its_headers() {
        let account = Box::leak(Box::new(crate::memory::Accounts::new(1 << 20))).open();
        let transport = TransportMemory::new(&account);
        let heads = |count| transport.record_received(&[0, 0, 1, HEADERS, 4, 0, 0, 0, 1, 0x83].repeat(count));
        transport.record_received(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n");
        for _ in 0..1000 {
            heads(1);
            transport.record_call_start();
        }
        assert!(!account.is_closed());
        heads(1000);
        assert!(account.is_closed());
    }
}
