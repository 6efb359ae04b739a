//! Calls that show and abort the transactions of Kafka producers. This library does not write transactions.

use crate::client::Client;
use crate::error::Error;
use seedlog_api::v1::{AbortTransactionRequest, ListTransactionsRequest, Transaction};

impl Client {
    /// Returns the open transactions that the caller may see, sorted by transactional id.
    ///
    /// # Errors
    /// Any [`Error`]. The call changes nothing.
    pub async fn list_transactions(&self) -> Result<Vec<Transaction>, Error> {
        let mut transactions: Vec<Transaction> = Vec::new();
        loop {
            let after = transactions.last().map(|last| last.transactional_id.clone()).unwrap_or_default();
            let call = |request| async { self.admin.clone().list_transactions(request).await };
            let page = self.unary(ListTransactionsRequest { after }, call).await?;
            let has_more = page.has_more && !page.transactions.is_empty();
            transactions.extend(page.transactions);
            if !has_more {
                return Ok(transactions);
            }
        }
    }

    /// Aborts a transaction that [`Client::list_transactions`] has returned, as if it had timed out. A later
    /// transaction with the same transactional id is not affected.
    ///
    /// # Errors
    /// [`ApiError::UnknownTransaction`](crate::ApiError::UnknownTransaction) if it has ended. If [`Error::outcome`] is
    /// unknown, the transaction may be aborted.
    pub async fn abort_transaction(&self, transaction: &Transaction) -> Result<(), Error> {
        let transactional_id = transaction.transactional_id.clone();
        let call = |request| async { self.admin.clone().abort_transaction(request).await };
        self.unary(AbortTransactionRequest { transactional_id, index: transaction.index }, call).await.map(drop)
    }
}
