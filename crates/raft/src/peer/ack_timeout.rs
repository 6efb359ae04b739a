//! Response timeouts for the streams between nodes. An idle stream never times out. While requests are outstanding, the
//! next response must arrive within a timeout, which is extended by the time that their bytes take on a slow link.

use seedlog_runtime::clock::{self, Instant};
use seedlog_runtime::{Mutex, select};
use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;

/// The slowest transfer rate for which the timeout allows.
const BYTES_PER_SECOND_MIN: u64 = 512 << 10;

/// The requests of one stream that await a response. Each response completes the oldest request.
#[derive(Clone, Default)]
pub struct InFlightRequests {
    inner: Arc<Mutex<RequestQueue>>,
    first_sent: Arc<Notify>,
    /// Wakes [`InFlightRequests::wait_for_responses`] after each response.
    response_arrived: Arc<Notify>,
}

/// A request that has no response yet.
#[derive(Clone, Copy)]
pub struct SentRequest {
    pub at: Instant,
    pub bytes: usize,
    /// Set if the request has entries.
    pub first_index: Option<u64>,
}

#[derive(Default)]
struct RequestQueue {
    requests: VecDeque<SentRequest>,
    bytes: usize,
    /// The time of the last response, or of the first request after all had completed.
    waiting_since: Option<Instant>,
}

impl InFlightRequests {
    pub fn note_sent(&self, bytes: usize) {
        self.note_sent_entries(bytes, None);
    }

    /// As [`InFlightRequests::note_sent`], for a request whose entries begin at `first_index`.
    pub fn note_sent_entries(&self, bytes: usize, first_index: Option<u64>) {
        let mut inner = self.inner.lock();
        let now = clock::now();
        if inner.requests.is_empty() {
            inner.waiting_since = Some(now);
            self.first_sent.notify_one();
        }
        inner.requests.push_back(SentRequest { at: now, bytes, first_index });
        inner.bytes += bytes;
    }

    /// Whether an entry before `index` has been sent and not acknowledged.
    pub fn has_entry_before(&self, index: u64) -> bool {
        let inner = self.inner.lock();
        inner.requests.iter().find_map(|request| request.first_index).is_some_and(|first| first < index)
    }

    /// Returns the completed request. `None` if no request was open.
    pub fn note_response(&self) -> Option<SentRequest> {
        let mut inner = self.inner.lock();
        let sent = inner.requests.pop_front();
        inner.bytes -= sent.map_or(0, |request| request.bytes);
        inner.waiting_since = (!inner.requests.is_empty()).then(clock::now);
        self.response_arrived.notify_one();
        sent
    }

    /// Returns when every request with entries has its response, or `wait_max` after the last of them. Only one task may
    /// wait at a time.
    ///
    /// Other requests do not count. One of them announces each commit, so a client that sends one write after the other
    /// would always wait behind it.
    pub async fn wait_for_responses(&self, wait_max: Duration) {
        let Some(sent) = self.entries_last_sent() else { return };
        let all_completed = async {
            while self.entries_last_sent().is_some() {
                self.response_arrived.notified().await;
            }
        };

        select! {
            () = all_completed => {}
            () = clock::sleep_until(sent + wait_max) => {}
        }
    }

    /// When the last request with entries was sent; `None` if all of them have completed.
    fn entries_last_sent(&self) -> Option<Instant> {
        let inner = self.inner.lock();
        inner.requests.iter().rfind(|request| request.first_index.is_some()).map(|request| request.at)
    }

    fn deadline(&self, timeout: Duration) -> Option<Instant> {
        let inner = self.inner.lock();
        let transfer_time = Duration::from_millis(inner.bytes as u64 * 1_000 / BYTES_PER_SECOND_MIN);
        inner.waiting_since.map(|since| since + timeout + transfer_time)
    }

    /// Returns when no response has come for `timeout` plus the time that the bytes of the open requests may take.
    pub async fn wait_until_overdue(&self, timeout: Duration) {
        self.wait_until(|| self.deadline(timeout)).await;
    }

    /// Returns when no response has come for `timeout`, however large the open requests are.
    pub async fn wait_until_silent(&self, timeout: Duration) {
        self.wait_until(|| self.inner.lock().waiting_since.map(|since| since + timeout)).await;
    }

    /// Waits for a deadline that each response postpones. It is `None` while no request is open. Only one task may wait
    /// at a time.
    async fn wait_until(&self, deadline: impl Fn() -> Option<Instant>) {
        loop {
            match deadline() {
                None => self.first_sent.notified().await,
                Some(deadline) if clock::now() >= deadline => return,
                Some(deadline) => clock::sleep_until(deadline).await,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures_util::FutureExt as _;

    const MS: Duration = Duration::from_millis(1);

    async fn is_overdue(in_flight: &InFlightRequests, timeout: Duration, wait_max: Duration) -> bool {
        clock::timeout(wait_max, in_flight.wait_until_overdue(timeout)).await.is_ok()
    }

    #[tokio::test]
    async fn silence_is_no_failure_where_nothing_was_asked() {
        let in_flight = InFlightRequests::default();
        assert!(!is_overdue(&in_flight, 2 * MS, 30 * MS).await);
        in_flight.note_sent(1);
        in_flight.note_response();
        assert!(!is_overdue(&in_flight, 2 * MS, 30 * MS).await);
    }

    #[tokio::test]
    async fn a_request_without_a_response_becomes_overdue() {
        let in_flight = InFlightRequests::default();
        in_flight.note_sent(1);
        in_flight.note_sent(1);
        in_flight.note_response();
        assert!(is_overdue(&in_flight, 5 * MS, 10_000 * MS).await);
    }

    #[tokio::test]
    async fn the_next_request_waits_only_behind_entries_and_not_for_long() {
        let in_flight = InFlightRequests::default();
        in_flight.note_sent(1);
        assert!(in_flight.wait_for_responses(10_000 * MS).now_or_never().is_some(), "the request has no entries");
        in_flight.note_sent_entries(1, Some(7));
        in_flight.note_response();
        let start = clock::now();
        in_flight.wait_for_responses(5 * MS).await;
        assert!(start.elapsed() >= 4 * MS, "one request has no response yet");
        let waits = in_flight.clone();
        let settled = seedlog_runtime::spawn(async move { waits.wait_for_responses(Duration::MAX).await });
        in_flight.note_response();
        settled.await.unwrap();
    }

    #[tokio::test]
    async fn a_large_request_has_its_time_on_a_slow_link() {
        let in_flight = InFlightRequests::default();
        in_flight.note_sent(1 << 30);
        assert!(!is_overdue(&in_flight, 2 * MS, 30 * MS).await);
    }
}
