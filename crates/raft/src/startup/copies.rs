//! Refuses to start on a copy of a running node's data directory.
//!
//! A copy has the addresses of the original's peers, and would call them although no gossip connects it with them. So a
//! node with a new address first asks at its earlier addresses whether the original still runs there. The check cannot
//! tell a copy from a node that has moved while the original is down or out of reach.

use crate::config::NodeConfig;
use crate::error::StartError;
use crate::peer::Peers;
use crate::peer::addresses::Addresses;
use crate::types::Membership;
use seedlog_log::{Identity, atomic_file};
use seedlog_runtime::blocking;
use seedlog_runtime::disk::Disk;
use std::path::Path;
use std::sync::Arc;

/// Identifies the file `moved_to`, which contains the address to which the node last moved. The membership only has the
/// address with which it joined.
const MAGIC: [u8; 8] = *b"SLMOVED1";

/// If the node's address has changed, checks that no node with the same identity runs at an earlier address, and then
/// records the new address in `dir`.
///
/// # Errors
/// [`StartError::Copied`]. A failure to read or write `moved_to` is not an error, so that a node can start on a full
/// disk.
pub async fn check_not_a_copy(
    disk: Arc<dyn Disk>,
    dir: &Path,
    members: &Membership,
    config: &NodeConfig,
) -> Result<(), StartError> {
    let joined_at = members.get_node(&config.node_id).map(|me| me.rpc_addr.clone());
    let Some(joined_at) = joined_at.filter(|joined_at| *joined_at != config.rpc_addr) else { return Ok(()) };
    let path = dir.join("moved_to");
    let read = {
        let disk = disk.clone();
        let path = path.clone();
        blocking(move || atomic_file::read(&*disk, &path, MAGIC)).await
    };

    let moved_to = read.ok().flatten().map(|text| String::from_utf8_lossy(&text).into_owned());
    if moved_to.as_ref() == Some(&config.rpc_addr) {
        return Ok(());
    }

    let owner = Identity { cluster_id: config.cluster_id, node_id: config.node_id };
    for rpc_addr in moved_to.into_iter().chain([joined_at]) {
        let peers = Peers::new(owner, config.dialer.clone(), Addresses::default(), config.peer_timeout());
        // An earlier address may lead to this process. Unlike a ping, this call fails until a start has ended.
        if peers.free_record_bytes(owner.node_id, &rpc_addr).await.is_ok() {
            return Err(StartError::Copied { rpc_addr });
        }
    }

    let rpc_addr = config.rpc_addr.clone();
    if let Err(error) = blocking(move || atomic_file::replace(&*disk, &path, MAGIC, rpc_addr.as_bytes())).await {
        tracing::warn!(%error, "cannot record this node's new address, so a copy of it would not find the original");
    }
    Ok(())
}
