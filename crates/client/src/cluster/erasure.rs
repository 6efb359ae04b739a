//! The calls of [`Client`] that erase deleted records, with failover between nodes.

use super::{Cluster, RetryPolicy};
use crate::client::Client;
use crate::error::Error;
use seedlog_api::v1::GetErasureResponse;

impl Cluster {
    /// Like [`Client::erase_deleted`], but retries if a node fails.
    pub async fn erase_deleted(&self) -> Result<(), Error> {
        self.write(|client: Client| async move { client.erase_deleted().await }, RetryPolicy::Always).await
    }

    /// Like [`Client::erasure`], but asks the leader, which knows the obstacles, and retries if a node fails.
    pub async fn erasure(&self) -> Result<GetErasureResponse, Error> {
        self.read_at_leader(|client: Client| async move { client.erasure().await }).await
    }
}
