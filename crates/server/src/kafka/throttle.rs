//! Throttles a Kafka client that exceeds its quota, as KIP-219 describes: the node responds at once and names the
//! throttle time, and then reads nothing from the connection for that time. This also slows down clients that ignore
//! the response, and a waiting connection holds no memory that others need.

use crate::service::Service;
use seedlog_runtime::clock::{self, Instant};
use seedlog_runtime::select;
use seedlog_state::quotas::QuotaKind;
use std::time::Duration;

/// The longest wait of a connection's first write. Clients give up a request after 30 s by default.
const INHERITED_DELAY_MAX: Duration = Duration::from_secs(10);

/// The throttle of one connection.
#[derive(Default)]
pub struct Throttle {
    muted_until: Option<Instant>,
    has_produced: bool,
}

impl Throttle {
    /// Counts `bytes` against the client's quota, and returns the `throttle_time_ms` for the response.
    pub fn charge(&mut self, service: &Service, kind: QuotaKind, client_id: &str, bytes: usize) -> i32 {
        let delay = service.quota(kind, client_id).map(|quota| quota.charge(bytes)).unwrap_or_default();
        if !delay.is_zero() {
            self.muted_until = Some(clock::now() + delay);
        }
        delay.as_millis() as i32
    }

    /// Lets the first Produce request of a connection wait for the client's debt. Otherwise a client that connects anew
    /// for each request would never be slowed down.
    pub async fn wait_before_produce(&mut self, service: &Service, client_id: &str) {
        if std::mem::replace(&mut self.has_produced, true) {
            return;
        }
        let delay = service.quota(QuotaKind::Producer, client_id).map(|quota| quota.delay()).unwrap_or_default();
        if !delay.is_zero() {
            select! {
                () = service.stopping().wait() => {}
                () = clock::sleep(delay.min(INHERITED_DELAY_MAX)) => {}
            }
        }
    }

    /// Waits until the connection may read its next request, and returns whether it was throttled.
    pub async fn wait(&mut self) -> bool {
        let Some(until) = self.muted_until.take() else { return false };
        clock::sleep_until(until).await;
        true
    }
}
