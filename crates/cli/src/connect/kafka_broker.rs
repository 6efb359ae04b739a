//! Detects that an address given to `seedlog mirror` belongs to a Kafka broker. A gRPC call fails there just as it does
//! for a seedlog node that is down, so the mirror would otherwise wait forever.

use crate::connect::{self, Connection};
use futures_util::future::join_all;
use seedlog_client::{Dialer, kafka};
use seedlog_runtime::clock;
use std::time::Duration;

const PROBE_TIMEOUT: Duration = Duration::from_secs(5);
const PROBE_INTERVAL: Duration = Duration::from_secs(3);

/// Waits until a server of `connection` responds. Returns its address if it is a Kafka broker, and `None` for a node.
pub async fn find(connection: &Connection) -> Option<&str> {
    // A broker lists its APIs before a login, so it never sees the password.
    let dialer = connection.credentials.with_login(None).dialer().ok()?;
    while connect::responding_nodes(connection).await.is_err() {
        let probes = connection.addr.iter().map(|addr| offers_unknown_apis(&dialer, addr));
        if let Some(index) = join_all(probes).await.iter().position(|offers| *offers) {
            // A node of a later version may have more APIs too, and may have started just now.
            match connect::responding_nodes(connection).await {
                Err(failure) if !failure.is_starting() => return Some(&connection.addr[index]),
                _ => return None,
            }
        }
        clock::sleep(PROBE_INTERVAL).await;
    }
    None
}

async fn offers_unknown_apis(dialer: &Dialer, addr: &str) -> bool {
    let opened = clock::timeout(PROBE_TIMEOUT, kafka::Connection::open(dialer, addr)).await;
    matches!(opened, Ok(Ok(connection)) if connection.offers_unknown_apis())
}
