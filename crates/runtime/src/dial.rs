//! Opens TCP connections. If the name of another node does not resolve, the connection goes to the IP address that
//! gossip knows, so that a cluster can elect a leader while its name service fails.

use crate::{Mutex, clock, member_ips};
use std::collections::BTreeSet;
use std::io;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::net::{TcpStream, lookup_host};
use tonic::codegen::http::Uri;

/// How long a node waits for the address of another node. A call between nodes has about a second.
const LOOKUP_TIMEOUT: Duration = Duration::from_millis(100);

pub async fn dial(uri: &Uri) -> io::Result<TcpStream> {
    let address = uri.authority().map_or("", |authority| authority.as_str());
    let found: Vec<SocketAddr> = match member_ips::lookup(address) {
        None => lookup_host(address).await?.collect(),
        Some(ip) => {
            let fallback = SocketAddr::new(ip, uri.port_u16().unwrap_or_default());
            resolve_with_timeout(address).await.unwrap_or_else(|| vec![fallback])
        }
    };

    let socket = TcpStream::connect(&found[..]).await?;
    socket.set_nodelay(true)?;
    Ok(socket)
}

/// `None` if the name service fails or is slow. A lookup keeps a thread until it ends, and the disk needs the same
/// threads. So only one lookup of an address runs at a time.
async fn resolve_with_timeout(address: &str) -> Option<Vec<SocketAddr>> {
    static LOOKUPS_IN_PROGRESS: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());
    if let Ok(numeric) = address.parse() {
        return Some(vec![numeric]);
    }

    let address = address.to_owned();
    if !LOOKUPS_IN_PROGRESS.lock().insert(address.clone()) {
        return None;
    }

    let lookup = crate::spawn(async move {
        let found = crate::resolve(&address).await;
        LOOKUPS_IN_PROGRESS.lock().remove(&address);
        found.ok()
    });
    match clock::timeout(LOOKUP_TIMEOUT, lookup).await {
        Ok(Ok(found)) => found,
        Ok(Err(_)) | Err(_) => None,
    }
}
