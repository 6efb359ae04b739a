//! The calls with which operators list open transactions and abort one. Only Kafka clients can start transactions.

use crate::limits::LIST_PAGE_BYTES;
use crate::service::Service;
use prost::Message as _;
use seedlog_api::ApiError;
use seedlog_api::v1::{
    AbortTransactionRequest, AbortTransactionResponse, BlockingTransaction, ListTransactionsRequest,
    ListTransactionsResponse, Transaction, TransactionTopic,
};
use seedlog_auth::Permission;
use seedlog_raft::ProposeError;
use seedlog_runtime::clock;
use seedlog_state::State;
use seedlog_state::refusal::{BadTransaction, Refusal};
use seedlog_state::topics::TopicId;
use seedlog_state::transactions::{OpenTransaction, TransactionChange};
use std::collections::BTreeMap;

impl Service {
    /// The open transactions that the caller may see, by transactional id.
    ///
    /// # Errors
    /// If the caller has no permission at all, or if there is no leader.
    pub async fn list_transactions(
        &self,
        request: ListTransactionsRequest,
    ) -> Result<ListTransactionsResponse, ApiError> {
        self.confirm().await?;
        let state = self.monitor().state();
        let may_abort = |name| self.may(Permission::ABORT_TRANSACTION, &seedlog_auth::transaction(name));
        let may_list = |name| self.may_see_transaction(name) || may_abort(name);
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
                topics: topics_of(self, &state, open),
                groups: open.groups.iter().filter(|group| self.may_see_group(group)).cloned().collect(),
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
        &self,
        request: AbortTransactionRequest,
    ) -> Result<AbortTransactionResponse, ApiError> {
        let AbortTransactionRequest { transactional_id, index } = request;
        let transaction = self.open_transaction(Permission::ABORT_TRANSACTION, &transactional_id)?;
        match transaction.change(TransactionChange::Expire { index }).await {
            Ok(_) => Ok(AbortTransactionResponse {}),
            Err(ProposeError::Refused(Refusal::Transaction(BadTransaction::NotOpen))) => {
                let what = format!("this transaction of {transactional_id:?} is not open; it may have committed");
                Err(ApiError::UnknownTransaction { what })
            }
            Err(error) => Err(self.propose_error(error, "")),
        }
    }

    /// The oldest open transaction of each partition of a topic, in the applied state of this node.
    pub(crate) fn blocking_transactions(&self, topic: TopicId) -> Vec<BlockingTransaction> {
        let state = self.monitor().state();
        let partitions = state.topics.get(topic).into_iter().flat_map(|topic| topic.partitions.iter());

        // One transaction can hold back thousands of partitions, and its id can be long.
        let mut by_name: BTreeMap<&str, BlockingTransaction> = BTreeMap::new();
        for (number, id) in (0..).zip(partitions) {
            if let Some(start) = state.topics.ranges_of(*id).and_then(|ranges| ranges.oldest_open())
                && let Some(name) = state.transactions.name_of(start.producer_id)
                && let Some(transactional) = state.transactions.get(name)
                && let Some(open) = transactional.open()
            {
                let blocking = by_name.entry(name).or_insert_with(|| BlockingTransaction {
                    transactional_id: if self.may_see_transaction(name) { name.to_string() } else { String::new() },
                    age_ms: age_ms(open),
                    timeout_ms: transactional.timeout_ms,
                    partitions: Vec::new(),
                });
                blocking.partitions.push(number);
            }
        }

        let mut oldest: Vec<BlockingTransaction> = by_name.into_values().collect();
        oldest.sort_by_key(|blocking| std::cmp::Reverse(blocking.age_ms));
        oldest.truncate(BLOCKING_TRANSACTIONS_MAX);
        oldest
    }
}

/// The most transactions in the description of a topic.
const BLOCKING_TRANSACTIONS_MAX: usize = 1000;

/// How long the transaction has been open. Its start comes from the leader's clock, so clock skew affects the result.
pub(crate) fn age_ms(open: &OpenTransaction) -> u64 {
    clock::wall_ms().saturating_sub(open.began_ms)
}

/// The partitions in which a transaction has written, as far as the caller may see their topics. Sorted by name.
pub(crate) fn topics_of(service: &Service, state: &State, open: &OpenTransaction) -> Vec<TransactionTopic> {
    let mut by_name: BTreeMap<&str, Vec<u32>> = BTreeMap::new();
    for id in &open.partitions {
        if let Some(partition) = state.topics.partition(*id)
            && let Some(topic) = state.topics.get(partition.topic)
            && let Ok(number) = topic.partitions.binary_search(id)
        {
            by_name.entry(&topic.name).or_default().push(number as u32);
        }
    }

    let visible = by_name.into_iter().filter(|(name, _)| service.may_see_topic(name));
    visible.map(|(name, partitions)| TransactionTopic { name: name.to_owned(), partitions }).collect()
}
