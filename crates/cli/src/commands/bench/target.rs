//! The temporary node that `seedlog bench` measures if the user names no node.

use crate::failure::Failure;
use seedlog_agent::{Agent, Config};
use seedlog_runtime::clock;
use seedlog_runtime::disk::RealDisk;
use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tempfile::TempDir;

/// A node with an empty log is ready within a second.
const READY_TIMEOUT: Duration = Duration::from_secs(30);

pub struct TemporaryNode {
    pub agent: Agent,
    pub dir: TempDir,
}

impl TemporaryNode {
    /// Starts the node on a free port, with a new directory inside `parent`.
    pub async fn start(parent: Option<&Path>) -> Result<TemporaryNode, Failure> {
        let parent = parent.map_or_else(std::env::temp_dir, Path::to_owned);
        let parent = std::path::absolute(parent).map_err(Failure::new)?;
        let dir = tempfile::Builder::new().prefix("seedlog-bench-").tempdir_in(&parent);
        let dir = dir.map_err(|error| {
            Failure::new(format!("--data-dir: cannot create a directory in {}: {error}", parent.display()))
        })?;
        let config = Config::new(dir.path().to_owned(), (Ipv4Addr::LOCALHOST, 0).into());
        let agent = Agent::start(config, Arc::new(RealDisk::new())).await?;
        match clock::timeout(READY_TIMEOUT, agent.node().monitor().ready()).await {
            Ok(Ok(())) => Ok(TemporaryNode { agent, dir }),
            Ok(Err(why)) => Err(Failure::new(format!("the node has stopped: {why}"))),
            Err(_) => Err(Failure::new(format!("the node is not ready after {READY_TIMEOUT:?}"))),
        }
    }
}
