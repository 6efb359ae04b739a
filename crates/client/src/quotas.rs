//! Calls that manage the byte-rate quotas of the cluster, and show what its clients use. Any node accepts them.

use crate::client::Client;
use crate::error::Error;
use seedlog_api::v1::{ListClientsRequest, ListClientsResponse, ListQuotasRequest, Quota, SetQuotaRequest};

impl Client {
    /// Sets the rates that `quota` names, in bytes per second. A rate of 0 removes that quota.
    ///
    /// # Errors
    /// [`ApiError::Malformed`](crate::ApiError::Malformed) if the cluster has a feature level below 6. It is safe to
    /// retry the call.
    pub async fn set_quota(&self, quota: Quota) -> Result<(), Error> {
        let call = |request| async { self.admin.clone().set_quota(request).await };
        self.unary(SetQuotaRequest { quota: Some(quota) }, call).await.map(drop)
    }

    /// Returns all quotas, sorted by user and client id.
    ///
    /// # Errors
    /// Any [`Error`]. The call changes nothing.
    pub async fn list_quotas(&self) -> Result<Vec<Quota>, Error> {
        let call = |request| async { self.admin.clone().list_quotas(request).await };
        Ok(self.unary(ListQuotasRequest {}, call).await?.quotas)
    }

    /// Returns the applications that use any node, with their connections, rates, shares and throttling.
    ///
    /// # Errors
    /// Any [`Error`]. The call changes nothing.
    pub async fn list_clients(&self) -> Result<ListClientsResponse, Error> {
        let call = |request| async { self.admin.clone().list_clients(request).await };
        self.unary(ListClientsRequest { all_nodes: true }, call).await
    }
}
