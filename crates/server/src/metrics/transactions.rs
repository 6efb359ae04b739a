//! Metrics about Kafka transactions, from this node's applied state.

use super::page::MetricsPage;
use crate::transactions::age_ms;
use seedlog_raft::Monitor;
use std::time::Duration;

pub fn add(page: &mut MetricsPage, node: &Monitor) {
    let transactions = node.state().transactions;
    page.gauge("transactional_ids", "Transactional ids that the cluster remembers", transactions.len() as u64);
    page.gauge("transactions_open", "Transactions that have not ended", transactions.open().count() as u64);

    let with_records = transactions.open().filter(|(.., open)| !open.partitions.is_empty());
    let oldest_ms = with_records.map(|(.., open)| age_ms(open)).max().unwrap_or(0);
    let help = "The age of the oldest open transaction that holds back a partition. 0 without one";
    page.seconds("transaction_oldest_open", help, Duration::from_millis(oldest_ms).as_secs_f64());
}
