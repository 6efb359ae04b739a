//! Throttles a Kafka client that exceeds its quota, as KIP-219 describes: the node responds at once and names the
//! throttle time, and then reads nothing from the connection for that time. This also slows down clients that ignore
//! the response, and a waiting connection holds no memory that others need.

use super::frame::protocol_error;
use crate::service::{RECHECK_INTERVAL, Service};
use seedlog_runtime::clock::{self, Instant};
use seedlog_runtime::rpc::ByteReader;
use seedlog_runtime::select;
use seedlog_state::quotas::QuotaKind;
use std::io;
use std::time::Duration;

/// A connection is closed after it has been muted for this long. With default settings, its client has given up all
/// requests that wait in the socket by then, and the node cannot see the end of the connection behind them.
const MUTE_MAX: Duration = Duration::from_secs(300);

/// The throttle of one connection.
#[derive(Default)]
pub struct Throttle {
    mute: Option<Mute>,
    has_produced: bool,
    /// Whether the connection has waited for the client's debt since its last Fetch.
    has_turn_to_fetch: bool,
}

/// Until when the connection is not read, and which quota has caused this.
struct Mute {
    until: Instant,
    kind: QuotaKind,
    client_id: String,
}

impl Throttle {
    /// Counts `bytes` against the client's quota, and returns the `throttle_time_ms` for the response.
    pub fn charge(&mut self, service: &Service, kind: QuotaKind, client_id: &str, bytes: usize) -> i32 {
        let delay = service.charge_quota(kind, client_id, bytes);
        service.record_client_traffic(kind, bytes, delay);
        if !delay.is_zero() {
            service.usage().throttle_counters.count(kind);
            self.mute = Some(Mute { until: clock::now() + delay, kind, client_id: client_id.to_owned() });
        }
        delay.as_millis() as i32
    }

    /// Returns the `throttle_time_ms` with which a Fetch gets an empty response, or 0 if it may read.
    ///
    /// A connection that has waited for the debt may read even if others have added to it since. Otherwise the fastest
    /// consumer would take the whole quota that it shares with others.
    pub fn check_before_fetch(&mut self, service: &Service, client_id: &str) -> i32 {
        if std::mem::take(&mut self.has_turn_to_fetch) {
            return 0;
        }
        self.charge(service, QuotaKind::Consumer, client_id, 0)
    }

    /// Lets the first Produce request of a connection wait for the client's debt. Otherwise a client that connects anew
    /// for each request would never be slowed down.
    ///
    /// # Errors
    /// If the wait is too long, and the connection must close.
    pub async fn wait_before_produce(&mut self, service: &Service, client_id: &str) -> io::Result<()> {
        if std::mem::replace(&mut self.has_produced, true) {
            return Ok(());
        }
        self.charge(service, QuotaKind::Producer, client_id, 0);
        let Some(mute) = self.mute.take() else { return Ok(()) };
        select! {
            () = service.stopping().wait() => Ok(()),
            waited = mute.wait(service) => waited,
        }
    }

    /// Waits until the connection may read its next request, and returns whether it was throttled. The wait ends early
    /// if the quota is raised or removed, or if the client closes the connection without another request.
    ///
    /// # Errors
    /// If the wait is too long, and the connection must close.
    pub async fn wait(&mut self, service: &Service, reader: &mut ByteReader) -> io::Result<bool> {
        let Some(mute) = self.mute.take() else { return Ok(false) };
        let closed = async {
            if reader.readable().await {
                std::future::pending().await
            }
        };
        select! {
            waited = mute.wait(service) => waited?,
            () = closed => {}
        }
        self.has_turn_to_fetch |= mute.kind == QuotaKind::Consumer;
        Ok(true)
    }
}

impl Mute {
    async fn wait(&self, service: &Service) -> io::Result<()> {
        let began_at = clock::now();
        while clock::now() + RECHECK_INTERVAL < self.until {
            clock::sleep(RECHECK_INTERVAL).await;
            let debt = service.charge_quota(self.kind, &self.client_id, 0);
            if debt.is_zero() {
                return Ok(());
            }
            if began_at.elapsed() >= MUTE_MAX {
                return Err(protocol_error(format!("the client has been over its quota for {MUTE_MAX:?}")));
            }
            service.record_client_traffic(self.kind, 0, debt);
        }
        clock::sleep_until(self.until).await;
        Ok(())
    }
}
