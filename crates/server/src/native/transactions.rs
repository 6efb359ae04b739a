//! The calls with which operators list open transactions and abort one. Only Kafka clients can start transactions.

use crate::limits::LIST_PAGE_BYTES;
use crate::service::Service;
use crate::transactions::{age_ms, topics_of};
use prost::Message as _;
use seedlog_api::ApiError;
use seedlog_api::v1::{
    AbortTransactionRequest, AbortTransactionResponse, ListTransactionsRequest, ListTransactionsResponse, Transaction,
};
use seedlog_auth::Permission;
use seedlog_raft::ProposeError;
use seedlog_state::refusal::{BadTransaction, Refusal};
use seedlog_state::transactions::TransactionChange;

/// The open transactions that the caller may see, by transactional id.
///
/// # Errors
/// If the caller has no permission at all, or if there is no leader.
pub async fn list_transactions(
    service: &Service,
    request: ListTransactionsRequest,
) -> Result<ListTransactionsResponse, ApiError> {
    service.confirm().await?;
    let state = service.monitor().state();
    let may_abort = |name| service.may(Permission::ABORT_TRANSACTION, &seedlog_auth::transaction(name));
    let may_list = |name| service.may_see_transaction(name) || may_abort(name);
    let open = state.transactions.open();
    let mut wanted = open.filter(|(name, ..)| **name > *request.after && may_list(name));

    let mut transactions = Vec::new();
    let mut list_bytes = 0;
    // The simulation's operator reads only the first page.
    while list_bytes <= LIST_PAGE_BYTES.usual
        && let Some((name, transactional, open)) = wanted.next()
    {
        let transaction = Transaction {
            transactional_id: name.to_owned(),
            index: open.index,
            age_ms: age_ms(open),
            timeout_ms: transactional.timeout_ms,
            topics: topics_of(service, &state, open),
            groups: open.groups.iter().filter(|group| service.may_see_group(group)).cloned().collect(),
        };
        list_bytes += transaction.encoded_len();
        transactions.push(transaction);
    }
    Ok(ListTransactionsResponse { transactions, has_more: wanted.next().is_some() })
}

/// Aborts a transaction as its timeout would.
///
/// # Errors
/// [`ApiError::UnknownTransaction`] if this transaction is not open. After [`ApiError::OutcomeUnknown`] it may or
/// may not be aborted.
pub async fn abort_transaction(
    service: &Service,
    request: AbortTransactionRequest,
) -> Result<AbortTransactionResponse, ApiError> {
    let AbortTransactionRequest { transactional_id, index } = request;
    let transaction = service.open_transaction(Permission::ABORT_TRANSACTION, &transactional_id)?;
    match transaction.change(TransactionChange::Expire { index }).await {
        Ok(_) => Ok(AbortTransactionResponse {}),
        Err(ProposeError::Refused(Refusal::Transaction(BadTransaction::NotOpen))) => {
            let what = format!("this transaction of {transactional_id:?} is not open; it may have committed");
            Err(ApiError::UnknownTransaction { what })
        }
        Err(error) => Err(service.propose_error(error, "")),
    }
}
