//! Throttles a Kafka client that exceeds its quota, as KIP-219 describes: the node responds at once and names the
//! throttle time, and then reads nothing from the connection for that time. This also slows down clients that ignore
//! the response, and a waiting connection holds no memory that others need.

use crate::quotas::RECHECK_INTERVAL;
use crate::service::Service;
use seedlog_runtime::clock::{self, Instant};
use seedlog_runtime::rpc::ByteReader;
use seedlog_runtime::select;
use seedlog_state::quotas::QuotaKind;
use std::time::Duration;

/// The longest wait of a connection's first write. Clients give up a request after 30 s by default.
const INHERITED_DELAY_MAX: Duration = Duration::from_secs(10);

/// The throttle of one connection.
#[derive(Default)]
pub struct Throttle {
    mute: Option<Mute>,
    has_produced: bool,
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
            self.mute = Some(Mute { until: clock::now() + delay, kind, client_id: client_id.to_owned() });
        }
        delay.as_millis() as i32
    }

    /// Lets the first Produce request of a connection wait for the client's debt. Otherwise a client that connects anew
    /// for each request would never be slowed down.
    pub async fn wait_before_produce(&mut self, service: &Service, client_id: &str) {
        if std::mem::replace(&mut self.has_produced, true) {
            return;
        }
        let delay = service.charge_quota(QuotaKind::Producer, client_id, 0);
        if !delay.is_zero() {
            select! {
                () = service.stopping().wait() => {}
                () = clock::sleep(delay.min(INHERITED_DELAY_MAX)) => {}
            }
        }
    }

    /// Waits until the connection may read its next request, and returns whether it was throttled. The wait ends early
    /// if the quota is raised or removed, or if the client closes the connection without another request.
    pub async fn wait(&mut self, service: &Service, reader: &mut ByteReader) -> bool {
        let Some(mute) = self.mute.take() else { return false };
        let closed = async {
            if reader.readable().await {
                std::future::pending().await
            }
        };
        select! {
            () = mute.wait(service) => {}
            () = closed => {}
        }
        true
    }
}

impl Mute {
    async fn wait(&self, service: &Service) {
        while clock::now() + RECHECK_INTERVAL < self.until {
            clock::sleep(RECHECK_INTERVAL).await;
            if service.charge_quota(self.kind, &self.client_id, 0).is_zero() {
                return;
            }
        }
        clock::sleep_until(self.until).await;
    }
}
