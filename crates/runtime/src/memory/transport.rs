//! Estimates the memory inside the HTTP libraries, which do not report it.

use super::{Account, Charge};
use std::sync::{Arc, Mutex};
use tonic::codegen::http::Request;

/// The tasks of a call, and the first buffers of its request and its answer.
const CALL_BYTES: usize = 24 << 10;
/// The head of an answer that waits for the socket, with the state of its stream.
const HEAD_BYTES: usize = 2 << 10;
/// The charge changes in steps of this size, so that small calls do not change it at all.
const STEP_BYTES: usize = 16 << 10;

/// The memory of a call, without its messages.
pub fn call_bytes<B>(request: &Request<B>) -> usize {
    let uri = request.uri();
    let target =
        uri.path_and_query().map_or(0, |it| it.as_str().len()) + uri.authority().map_or(0, |it| it.as_str().len());
    let headers: usize = request.headers().iter().map(|(name, value)| 128 + name.as_str().len() + value.len()).sum();
    CALL_BYTES + 2 * (target + headers)
}

/// Counts what the HTTP/2 library has queued for one connection. Clones share the count.
#[derive(Clone, Default)]
pub struct Transport(Arc<Mutex<Queued>>);

#[derive(Default)]
struct Queued {
    /// Bytes from the socket that no call has read. Some are no part of a request, so the number returns to 0 whenever
    /// all calls have read everything.
    unread_bytes: usize,
    /// How many calls may have unread bytes.
    calls_behind: usize,
    /// The calls since the socket last took all bytes. The library keeps the heads of their answers.
    unsent_heads: usize,
    charge: Charge,
}

impl Transport {
    pub fn new(account: &Account) -> Transport {
        Transport(Arc::new(Mutex::new(Queued { charge: account.charge(0), ..Queued::default() })))
    }

    pub fn received(&self, bytes: usize) {
        self.change(|queued| queued.unread_bytes += bytes);
    }

    pub fn answered(&self) {
        self.change(|queued| queued.unsent_heads += 1);
    }

    pub fn flushed(&self) {
        self.change(|queued| {
            queued.unsent_heads = 0;
            if queued.calls_behind == 0 {
                queued.unread_bytes = 0;
            }
        });
    }

    /// A call has read `bytes` bytes. `behind` says whether it may have unread bytes, before and after this read.
    pub(super) fn read(&self, bytes: usize, behind: [bool; 2]) {
        self.change(|queued| {
            queued.calls_behind = queued.calls_behind + usize::from(behind[1]) - usize::from(behind[0]);
            queued.unread_bytes = queued.unread_bytes.saturating_sub(bytes);
        });
    }

    fn change(&self, change: impl FnOnce(&mut Queued)) {
        let mut queued = self.0.lock().expect("no holder panics");
        change(&mut queued);
        let bytes = queued.unread_bytes + queued.unsent_heads * HEAD_BYTES;
        queued.charge.set(bytes / STEP_BYTES * STEP_BYTES);
    }
}
